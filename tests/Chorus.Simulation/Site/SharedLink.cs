using Chorus.Simulation.Network;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Site;

/// <summary>One direction of a link whose rate all its connections share.</summary>
/// <remarks>
/// Connections with something to send take turns, one packet each, which is about what TCP achieves. The router's queue
/// fills while the link is busy, and delays every packet. A lost packet is sent again after a timeout that doubles with
/// each loss, and all later bytes of its connection wait for it.
/// </remarks>
/// <param name="events">Time.</param>
/// <param name="random">Chance.</param>
/// <param name="delayMicros">Half of the round trip of the idle link.</param>
internal sealed class SharedLink(EventQueue events, SeededRandom random, long delayMicros) : IBottleneck
{
    private const int PacketBytes = 1_400;
    private const int PacketHeaderBytes = 60;
    private const int BusyBytes = 8_000;
    private const long RetransmissionMicros = 200_000;

    private readonly Dictionary<Pipe, Flow> _flows = [];
    private readonly Queue<Flow> _turns = new();
    private bool _isBusy;
    private long _idleAtMicros;
    private long _queuedMicros;

    public long BytesPerSecond { get; set; } = 100_000_000;

    public long DelayMicros { get; set; } = delayMicros;

    /// <summary>The chance that a packet is lost.</summary>
    public double Loss { get; set; }

    /// <summary>How long a packet waits in the router's queue when that is full.</summary>
    public long QueueMicrosMax { get; set; }

    /// <summary>All that it has carried, with headers.</summary>
    public long BytesTotal { get; private set; }

    public MessageTap Tap { get; } = new();

    public void Carry(Pipe pipe, byte[][] frames)
    {
        if (Tap.Pass(frames) is not { } passed)
            return;
        if (!_flows.TryGetValue(pipe, out Flow? flow))
            _flows[pipe] = flow = new Flow(pipe);
        flow.Unsent.Enqueue(passed);
        if (flow.Unsent.Count == 1)
            _turns.Enqueue(flow);
        if (_isBusy)
            return;
        _queuedMicros = Math.Max(0, _queuedMicros - (events.Now - _idleAtMicros));
        SendNext();
    }

    public override string ToString() =>
        $"the link has carried {BytesTotal / 1_000} kB, and was given {Tap.BatchBytesTotal / 1_000} kB of batches";

    /// <summary>What the busy connections have carried since the last call.</summary>
    public string TakeTraffic()
    {
        string traffic = string.Join(", ", _flows.Values.Where(flow => flow.RecentBytes >= BusyBytes)
            .Select(flow => $"{flow.Pipe} {flow.RecentBytes / 1_000} kB"));
        foreach (Flow flow in _flows.Values)
            flow.RecentBytes = 0;
        return traffic;
    }

    private void SendNext()
    {
        while (_turns.TryPeek(out Flow? first) && first.Pipe.IsClosed)
            _flows.Remove(_turns.Dequeue().Pipe);
        _isBusy = _turns.TryDequeue(out Flow? flow);
        if (flow is null)
        {
            _idleAtMicros = events.Now;
            return;
        }
        List<byte[][]> completed = [];
        int bytes = PacketHeaderBytes + flow.FillPacket(completed);
        if (flow.Unsent.Count > 0)
            _turns.Enqueue(flow);
        int attempts = 1;
        long lateMicros = 0;
        for (; random.Chance(Loss); attempts++)
            lateMicros += (RetransmissionMicros + (2 * DelayMicros) + _queuedMicros) << Math.Min(attempts - 1, 3);
        BytesTotal += attempts * bytes;
        flow.RecentBytes += attempts * bytes;
        long sendMicros = attempts * bytes * 1_000_000L / BytesPerSecond;
        if (_turns.Count > 0)
            _queuedMicros = Math.Min(QueueMicrosMax, _queuedMicros + (sendMicros / 4));
        long arrivalMicros = events.Now + sendMicros + _queuedMicros + DelayMicros + lateMicros;
        // The receiver's system counts a packet that waits for an earlier one.
        if (arrivalMicros + _queuedMicros < flow.ArrivalMicros)
            events.At(arrivalMicros, () => flow.Pipe.Arrive([], endsInPart: true));
        flow.ArrivalMicros = Math.Max(flow.ArrivalMicros, arrivalMicros);
        bool endsInPart = flow.SentBytes > 0;
        events.At(flow.ArrivalMicros, () => flow.Pipe.Arrive(completed, endsInPart));
        events.After(sendMicros, SendNext);
    }

    private sealed class Flow(Pipe pipe)
    {
        public Pipe Pipe => pipe;

        public Queue<byte[][]> Unsent { get; } = new();

        /// <summary>Of the first unsent message.</summary>
        public int SentBytes { get; private set; }

        /// <summary>Of its last packet.</summary>
        public long ArrivalMicros { get; set; }

        public long RecentBytes { get; set; }

        public int FillPacket(List<byte[][]> completed)
        {
            int bytes = 0;
            while (bytes < PacketBytes && Unsent.TryPeek(out byte[][]? message))
            {
                int leftBytes = message.Sum(frame => frame.Length) - SentBytes;
                int takenBytes = Math.Min(leftBytes, PacketBytes - bytes);
                bytes += takenBytes;
                SentBytes += takenBytes;
                if (takenBytes < leftBytes)
                    break;
                completed.Add(Unsent.Dequeue());
                SentBytes = 0;
            }
            return bytes;
        }
    }
}
