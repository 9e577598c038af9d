using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Chorus.Common.Client;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;
using Chorus.Tests.Web;
using SocketType = System.Net.Sockets.SocketType;

namespace Chorus.Tests.Messaging;

/// <summary>Thousands of callers connect to the leader of an encrypted cluster at once.</summary>
[Collection(nameof(MeasuringAlone))]
[Trait("Needs", "direct-driver")]
[Trait("Run", "long")]
public sealed class ConnectionWaveTests : IDisposable
{
    private const int Connections = 2_000;
    private const byte TlsHandshakeRecord = 22;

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
                "-auth=false", .. join,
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
            ConnectAllByTls(port);
            Assert.Equal(first.Term, await TermAtAsync(witness));
        }

        leader.Kill();
        Status second = await _client.UntilStatusAsync(
            witness, status => status.Leader.Length > 0 && status.Leader != first.Leader, "a new leader");
        ConnectAll(
            _replicas[second.Leader].Client, isFeed: false, meanwhile: () => ConnectAllByTls(_tlsPorts[second.Leader]));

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

    // Returns when the server has done its costly part of each handshake, the key exchange and the signature. Real
    // callers compute their part on other machines. Here it would starve the replicas, so all send one recorded hello.
    private void ConnectAllByTls(params int[] ports)
    {
        byte[] hello = RecordClientHello();
        List<Socket> callers = [];
        try
        {
            for (int i = 0; i < Connections * ports.Length; i++)
            {
                var caller = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
                callers.Add(caller);
                caller.Connect(IPAddress.Loopback, ports[i % ports.Length]);
                caller.Send(hello);
            }
            // On a busy machine, a part of a wave exceeds the server's time limit for a handshake.
            foreach (var ofOnePort in callers.Index().GroupBy(one => one.Index % ports.Length, one => one.Item))
                Assert.InRange(ofOnePort.Count(GetsServerHello), Connections / 10, Connections);
        }
        finally
        {
            callers.ForEach(caller => caller.Dispose());
        }
    }

    private byte[] RecordClientHello()
    {
        using var sent = new MemoryStream();
        using var stream = new SslStream(sent);
        // It writes its hello, and then finds the end of the stream in place of a response.
        Assert.Throws<IOException>(() => stream.AuthenticateAsClient(_authority.Trusting()));
        return sent.ToArray();
    }

    private static bool GetsServerHello(Socket caller)
    {
        Assert.True(caller.Poll(Waiting.Patience, SelectMode.SelectRead), "the server neither responds nor closes");
        Span<byte> first = stackalloc byte[1];
        return caller.Receive(first, SocketFlags.None, out _) == 1 && first[0] == TlsHandshakeRecord;
    }

    // Returns when the last connections have finished their handshakes. A monitor for each would exceed the sockets of
    // a context.
    private void ConnectAll(string address, bool isFeed, Action? meanwhile = null)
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
            meanwhile?.Invoke();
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
