using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Topics;

/// <summary>The transfer port at which one process of a <see cref="SimulatedArchive"/> serves the others.</summary>
internal sealed class ArchivePort : ITopicSource
{
    private readonly SimulationContext _context;
    private readonly string _address;
    private readonly ArchiveReads _reads;
    private readonly TransferServerPort _port;
    private readonly ArchiveThread _thread;

    public ArchivePort(
        SimulationContext context, string address, ArchiveReads reads, SimulatedClock clock, SeededRandom random,
        Action<Action> guard)
    {
        _context = context;
        _address = address;
        _reads = reads;
        _thread = new ArchiveThread(context.Events, clock, random.Fork(), guard);
        _port = new TransferServerPort(context.Network, random.Fork(), _thread.Wake);
        var source = new TransferSource { Id = address, View = new(), Storage = new MemoryStorage(), Topics = this };
        source.View.Show(new LogExtent(context.ClusterId, new LogIndex(1), default, []));
        var server = new TransferServer(source, _port, clock, context.Plan.Following.Serve) { Wake = _thread.Wake };
        _thread.Work = () =>
        {
            server.DoWork();
            return server.NextWorkMicros;
        };
        context.Network.Listen(address, _port);
    }

    public IMessage? Answer(TopicTransferRequest request) => _reads.Answer(request);

    public PacedServing Stream(int chunkBytes, IClock clock, Action wake) =>
        new MessageServing(_reads.Messages, chunkBytes, clock, wake);

    public void Describe(LogDescription description) => description.HasTopics = true;

    public void End()
    {
        _thread.Work = null;
        _context.Network.StopListening(_address, _port);
        _port.End();
    }
}

/// <summary>Calls a loop of an archive's process when it is woken, or its time has come.</summary>
internal sealed class ArchiveThread(EventQueue events, SimulatedClock clock, SeededRandom random, Action<Action> guard)
{
    private long _wakeAt = long.MaxValue;

    /// <summary>One round, which returns when the next is due; null when the thread has ended.</summary>
    public Func<long>? Work { get; set; }

    public void Wake() => WakeAt(events.Now + random.Next(300));

    private void WakeAt(long at)
    {
        at = Math.Max(at, events.Now + 1);
        if (at >= _wakeAt)
            return;
        _wakeAt = at;
        events.At(at, () => guard(() => Run(at)));
    }

    private void Run(long at)
    {
        if (at != _wakeAt)
            return;
        _wakeAt = long.MaxValue;
        long nextMicros = Work?.Invoke() ?? long.MaxValue;
        if (nextMicros < long.MaxValue)
            WakeAt(clock.TrueTimeOf(nextMicros));
    }
}
