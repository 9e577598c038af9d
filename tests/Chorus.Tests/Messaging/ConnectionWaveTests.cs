using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Chorus.Common.Client;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;
using Chorus.Tests.Web;

namespace Chorus.Tests.Messaging;

/// <summary>Thousands of callers connect to the leader of an encrypted cluster at once.</summary>
[Collection(nameof(MeasuringAlone))]
[Trait("Needs", "libzmq")]
[Trait("Run", "long")]
public sealed class ConnectionWaveTests : IDisposable
{
    private const int Connections = 2_000;

    private readonly TemporaryDirectory _folder = new();
    private readonly Dictionary<string, ReplicaProcess> _replicas = [];
    private readonly Dictionary<string, int[]> _tlsPorts = [];
    private readonly TestCertificate _authority = TestCertificate.Root("root");
    private readonly Keyring _keys;
    private readonly ChorusClient _client;

    public ConnectionWaveTests()
    {
        string[] ids = ["a", "b", "c"];
        var keys = new KeyFolder(Path.Combine(_folder.Path, "keys"));
        // Only this role opens every port.
        foreach (string name in ids.Append("crowd"))
            keys.Make(name, KeyRole.Member);
        _authority.Issue("server").WriteTo(_folder.Path);
        foreach (string id in ids)
        {
            _replicas[id] = new ReplicaProcess(id, Path.Combine(_folder.Path, id));
            string[] join = id == "a" ? [] : ["-join", _replicas["a"].Join];
            int[] ports = _tlsPorts[id] = FreePorts.Take(3);
            _replicas[id].Start(
            [
                "-keyring", keys.Path, "-http", $":{ports[0]}", "-kafka", $":{ports[1]}", "-memcached", $":{ports[2]}",
                "-tls-cert", Path.Combine(_folder.Path, "tls.crt"), "-tls-key", Path.Combine(_folder.Path, "tls.key"),
                .. join,
            ]);
        }
        _keys = keys.Open("crowd");
        _client = new ChorusClient(Waiting.PatientOptions(_replicas["a"].Client) with { Keys = _keys });
    }

    [Fact]
    public async Task No_wave_at_a_port_for_callers_causes_an_election_even_after_a_fail_over()
    {
        Status first = await _client.UntilStatusAsync(
            _replicas["a"].Client,
            status => status.Members.Count(one => one.Member.Kind == Member.Types.Kind.Voter) == 3, "three voters");
        ReplicaProcess leader = _replicas[first.Leader];
        string witness = _replicas.Values.First(replica => replica != leader).Client;
        foreach (string address in new[] { leader.Client, leader.Join, leader.Transfer, leader.Feed })
        {
            ConnectAll(address, isFeed: address == leader.Feed);
            Assert.Equal(first.Term, await TermAtAsync(witness));
        }
        foreach (int port in _tlsPorts[first.Leader])
        {
            await ConnectAllByTlsAsync(port);
            Assert.Equal(first.Term, await TermAtAsync(witness));
        }

        leader.Kill();
        Status second = await _client.UntilStatusAsync(
            witness, status => status.Leader.Length > 0 && status.Leader != first.Leader, "a new leader");
        Task byTls = Task.WhenAll(_tlsPorts[second.Leader].Select(ConnectAllByTlsAsync));
        ConnectAll(_replicas[second.Leader].Client, isFeed: false);
        await byTls;

        Assert.Equal(second.Term, await TermAtAsync(witness));
    }

    public void Dispose()
    {
        _client.Dispose();
        foreach (ReplicaProcess replica in _replicas.Values)
            replica.Dispose();
        _folder.Dispose();
    }

    private async Task<ulong> TermAtAsync(string address) =>
        (await _client.UntilStatusAsync(address, status => status.Leader.Length > 0, "a leader")).Term;

    private async Task ConnectAllByTlsAsync(int port)
    {
        TcpClient[] callers = [.. Enumerable.Range(0, Connections).Select(_ => new TcpClient())];
        try
        {
            bool[] outcomes = await Task.WhenAll(callers.Select(caller => TryShakeHandsAsync(caller, port)));
            Assert.InRange(outcomes.Count(succeeded => succeeded), Connections / 10, Connections);
        }
        finally
        {
            Array.ForEach(callers, caller => caller.Dispose());
        }
    }

    // On a busy machine, a part of a wave exceeds the server's time limit for a handshake.
    private async Task<bool> TryShakeHandsAsync(TcpClient caller, int port)
    {
        SslClientAuthenticationOptions options = _authority.Trusting();
        // Otherwise most callers would spare the server its signature.
        options.AllowTlsResume = false;
        using var patience = new CancellationTokenSource(Waiting.Patience);
        try
        {
            await caller.ConnectAsync(IPAddress.Loopback, port, patience.Token);
            using var stream = new SslStream(caller.GetStream(), leaveInnerStreamOpen: true);
            await stream.AuthenticateAsClientAsync(options, patience.Token);
            return true;
        }
        catch (Exception error) when (error is IOException or SocketException or OperationCanceledException)
        {
            return false;
        }
    }

    // Returns when the last connections have finished their handshakes. A monitor for each would exceed the sockets of
    // a context.
    private void ConnectAll(string address, bool isFeed)
    {
        using var context = new ZmqContext(_keys);
        ZmqSocket[] sockets = new ZmqSocket[Connections];
        for (int i = 0; i < sockets.Length; i++)
            sockets[i] = isFeed ? new SubscriberSocket(context) : new DealerSocket(context);
        try
        {
            using var last = new SocketMonitor(sockets[^1]);
            foreach (ZmqSocket socket in sockets)
                socket.Connect(Endpoint.Parse(address));
            Waiting.Poll(
                () => last.TryReceive(out SocketEvent news) && news.Kind == SocketEventKind.HandshakeSucceeded,
                $"the handshakes with {address}");
        }
        finally
        {
            Array.ForEach(sockets, socket => socket.Dispose());
        }
    }
}
