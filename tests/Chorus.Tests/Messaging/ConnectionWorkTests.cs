using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Chorus.Common.Messaging;
using Chorus.Tests.Hosting;

namespace Chorus.Tests.Messaging;

/// <summary>What is computed for encrypted connections beside the loop, and in which order.</summary>
[Trait("Needs", "direct-driver")]
public sealed class ConnectionWorkTests : IDisposable
{
    private readonly WorkQueue _queue = new("test", 1);
    private readonly ConcurrentQueue<string> _done = [];
    private readonly ManualResetEventSlim _mayFinish = new();
    private readonly Heard _heard = new();
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly List<Socket> _accepted = [];
    private readonly List<ZmtpConnection> _wires = [];
    private readonly ZmqContext _context;
    private readonly DealerSocket _client;
    private readonly DealerSocket _replica;

    public ConnectionWorkTests()
    {
        _queue.Start();
        _listener.Start();
        _context = new ZmqContext(ZmqLibrary.Direct, keys: null) { Logger = _heard };
        _client = new DealerSocket(_context);
        _replica = new DealerSocket(_context) { Options = { Door = PortKind.Peers } };
    }

    public void Dispose()
    {
        foreach (ZmtpConnection wire in _wires)
        {
            lock (wire.Socket.Gate)
                wire.Close();
        }
        foreach (IDisposable part in (IDisposable[])[.. _accepted, _listener, _client, _replica, _context, _mayFinish])
            part.Dispose();
    }

    [Fact]
    public void Replicas_go_first_and_ended_connections_are_skipped_and_no_key_is_erased_while_in_use()
    {
        Work running = Start("running", _client, _ => _mayFinish.Wait(Waiting.Patience));
        Waiting.Until(() => !_done.IsEmpty, "the first step");
        Start("client", _client);
        Work ended = Start("ended", _client);
        Start("replica", _replica);
        lock (_client.Direct!.Gate)
        {
            running.Close();
            ended.Close();
        }
        Assert.Equal(["running computes"], _done);
        _mayFinish.Set();

        Waiting.Until(() => _done.Count == 7, "all steps");
        Assert.Equal(
            [
                "running computes", "running is erased", "replica computes", "replica resumes", "client computes",
                "client resumes", "ended is erased",
            ],
            _done);
    }

    [Fact]
    public void Replicas_do_not_keep_the_others_waiting_for_ever()
    {
        Start("running", _client, _ => _mayFinish.Wait(Waiting.Patience));
        Waiting.Until(() => !_done.IsEmpty, "the first step");
        for (int i = 0; i < 50; i++)
            Start("replica", _replica);
        Start("client", _client);
        _mayFinish.Set();

        Waiting.Until(() => _done.Count == 104, "all steps");
        Assert.InRange(_done.ToList().IndexOf("client computes"), 4, 30);
    }

    [Theory]
    [InlineData("computes")]
    [InlineData("resumes")]
    public void An_exception_ends_one_connection_and_is_logged(string when)
    {
        using var events = new SocketMonitor(_client);
        Start("broken", _client, what => Assert.NotEqual(when, what));
        Start("next", _client);

        Waiting.Until(() => _done.Contains("next resumes"), "the next step");
        events.Await(SocketEventKind.Disconnected);
        Assert.Single(_heard.Warnings);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_end_of_a_connection_erases_its_keys(bool isInput)
    {
        BoxKey key = BoxKey.Generate();
        var wire = new ZmtpConnection(_client.Direct!, "", target: null);
        ConnectionWork work = isInput
            ? new SealedInput(wire, new ReceiveBuffer(-1), new CurveOpener(key, isServer: true, 1))
            : new SealedOutput(wire, new SendBuffer(), new CurveSealer(key, isServer: true, 1));
        work.Close();
        Assert.Throws<ObjectDisposedException>(key.Copy);
    }

    [Fact]
    public void The_end_of_a_connection_ends_its_handshake()
    {
        CurveClientHandshake handshake = Curve.Handshakes.NewClient();
        new HandshakeWork(new ZmtpConnection(_client.Direct!, "", target: null), handshake).Close();
        Assert.IsType<HandshakeStep.Failed>(handshake.Begin());
    }

    // The socket looks for the connections of a revoked key only once, and this one had no key at that time.
    [Fact]
    public void A_key_that_is_revoked_during_its_handshake_gets_no_further()
    {
        ZmtpConnection wire = Connect(_client);
        lock (wire.Socket.Gate)
        {
            wire.Inlet.Caller = new TrustedKey("leaver", new Grant(KeyRole.Reader, [])) { IsTrusted = false };
            wire.Follow(new HandshakeStep.Continued());
            Assert.False(wire.IsOpen);
        }
    }

    [Fact]
    public void A_loop_seals_short_frames_always_and_long_ones_never()
    {
        var budget = new CipherBudget();
        Assert.False(budget.TryTake(128 << 10));
        Assert.True(budget.TryTake(32 << 10));
        // As for many subscribers: it cannot be that a new period begins before each of them.
        Waiting.Until(() => Enumerable.Range(0, 100).Any(_ => !budget.TryTake(32 << 10)), "a refusal");
        Assert.True(budget.TryTake(200));
    }

    // To a port that never greets.
    private ZmtpConnection Connect(DealerSocket socket)
    {
        var wire = new ZmtpConnection(socket.Direct!, "", (IPEndPoint)_listener.LocalEndpoint);
        _wires.Add(wire);
        lock (wire.Socket.Gate)
            wire.Connect();
        Socket accepted = _listener.AcceptSocket();
        _accepted.Add(accepted);
        Assert.True(accepted.Poll(Waiting.Patience, SelectMode.SelectRead), "no greeting has come");
        return wire;
    }

    private Work Start(string name, DealerSocket socket, Action<string>? then = null)
    {
        ZmtpConnection wire = Connect(socket);
        var work = new Work(wire, what =>
        {
            _done.Enqueue($"{name} {what}");
            then?.Invoke(what);
        });
        lock (wire.Socket.Gate)
            work.Begin(_queue);
        return work;
    }

    private sealed class Work(ZmtpConnection wire, Action<string> note) : ConnectionWork(wire)
    {
        public void Begin(WorkQueue queue) => Start(queue);

        protected override void Compute() => note("computes");

        protected override void Resume() => note("resumes");

        protected override void Release() => note("is erased");
    }
}
