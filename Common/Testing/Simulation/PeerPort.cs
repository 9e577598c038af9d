using Chorus.Common.Replica;

namespace Chorus.Simulation.Network;

/// <summary>The peer socket of one process.</summary>
/// <param name="network">What carries the messages.</param>
/// <param name="machine">The machine that the process runs on.</param>
/// <param name="wake">Called when something has arrived.</param>
/// <param name="received">Sees every message that is taken.</param>
/// <param name="sent">Sees every header sent, before it leaves.</param>
internal sealed class PeerPort(
    SimulatedNetwork network, string machine, Action wake, Action<byte[], byte[]> received,
    Action<byte[]> sent)
    : IPeerTransport, IEndpoint
{
    private const int WaitingMax = 20_000;
    private readonly Queue<(string Sender, byte[] Header, byte[] Records)> _waiting = new();
    private readonly Dictionary<string, ConnectionTraffic> _traffic = [];

    public long DroppedTotal { get; private set; }

    public bool TryReceive(out PeerFrame frame)
    {
        bool any = _waiting.TryDequeue(out (string Sender, byte[] Header, byte[] Records) next);
        if (any)
            received(next.Header, next.Records);
        frame = any ? new PeerFrame(next.Header, next.Records) { Traffic = TrafficOf(next.Sender) } : default;
        return any;
    }

    public void Send(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> records)
    {
        byte[] copy = header.ToArray();
        sent(copy);
        network.SendBetweenPeers(machine, address, copy, records.ToArray());
    }

    public void Retain(IReadOnlyCollection<string> addresses)
    {
    }

    public void Arrive(string sender, byte[] first, byte[] second)
    {
        if (_waiting.Count >= WaitingMax)
        {
            DroppedTotal++;
            return;
        }
        _waiting.Enqueue((sender, first, second));
        wake();
    }

    /// <summary>Part of a long message has arrived.</summary>
    public void ArrivePart(string sender) => TrafficOf(sender).PartsReceived++;

    private ConnectionTraffic TrafficOf(string sender)
    {
        if (!_traffic.TryGetValue(sender, out ConnectionTraffic? traffic))
            _traffic[sender] = traffic = new ConnectionTraffic();
        return traffic;
    }
}
