using System.Collections.Concurrent;
using System.Net;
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
    private readonly ZmqContext _context;
    private readonly DealerSocket _client;
    private readonly DealerSocket _replica;

    public ConnectionWorkTests()
    {
        _context = new ZmqContext(ZmqLibrary.Direct, keys: null) { Logger = _heard };
        _client = new DealerSocket(_context);
        _replica = new DealerSocket(_context) { Options = { Door = PortKind.Peers } };
    }

    public void Dispose()
    {
        foreach (IDisposable part in (IDisposable[])[_client, _replica, _context, _mayFinish])
            part.Dispose();
    }

    [Fact]
    public void Replicas_go_first_and_ended_connections_are_skipped_and_no_key_is_erased_while_in_use()
    {
        Work running = Start("running", _client, () => _mayFinish.Wait(Waiting.Patience));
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
    public void An_exception_ends_one_connection_and_is_logged()
    {
        using var events = new SocketMonitor(_client);
        Start("broken", _client, () => throw new InvalidOperationException());
        Start("next", _client);

        Waiting.Until(() => _done.Count == 3, "the next step");
        Assert.Equal(["broken computes", "next computes", "next resumes"], _done);
        events.Await(SocketEventKind.Disconnected);
        Assert.Single(_heard.Warnings);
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

    private Work Start(string name, DealerSocket socket, Action? compute = null)
    {
        // The connection is not among the socket's, so it never connects.
        var wire = new ZmtpConnection(socket.Direct!, name, new IPEndPoint(IPAddress.Loopback, 0));
        var work = new Work(wire, what => _done.Enqueue($"{name} {what}"), compute);
        lock (wire.Socket.Gate)
            work.Begin(_queue);
        return work;
    }

    private sealed class Work(ZmtpConnection wire, Action<string> note, Action? compute) : ConnectionWork(wire)
    {
        public void Begin(WorkQueue queue) => Start(queue);

        protected override void Compute()
        {
            note("computes");
            compute?.Invoke();
        }

        protected override void Resume() => note("resumes");

        protected override void Release() => note("is erased");
    }
}
