using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Site;

/// <summary>The archive of one process of a Logger, with the production loop and its default intervals.</summary>
internal sealed class SiteArchive : ITopicSource
{
    private readonly ArchiveReads _reads;
    private readonly SimulatedClock _clock;
    private readonly SimulatedThread _thread;
    private readonly TransferClientPort _requests;
    private readonly TransferClientPort _stream;
    private readonly ulong _firstId;
    private long _busyUntilMicros;

    public SiteArchive(
        SimulationContext context, Machine machine, LogView view, SeededRandom random, Action<Action> guard)
    {
        Files = new TopicArchive(machine.Storage, machine.Messages!, context.Plan.Site!.KeepBytesOf(machine.Name));
        Divergence = new ArchiveDivergence(machine.Storage);
        var contact = new ArchiveContact(Files, Divergence, machine.Clock);
        _reads = new ArchiveReads(Files) { Freshness = () => contact.Judge(Loop!.Worker) };
        Loop = new ArchiveLoop(
            machine.Name, Files, _reads, Divergence, contact, view, machine.Clock,
            new TraceLogger(context.Trace, machine.Name));
        _clock = machine.Clock;
        _thread = new SimulatedThread(context, machine, random, lagMicros: 100) { Work = () => guard(Work) };
        TransferClientPort Connect() =>
            new(context.Events, context.Network, random.Fork(), machine.Name, _thread.Wake) { Tap = (_, _) => { } };
        _requests = Connect();
        _stream = Connect();
        _firstId = random.NextBits();
    }

    public TopicArchive Files { get; }

    public ArchiveDivergence Divergence { get; }

    public ArchiveLoop Loop { get; }

    /// <summary>The newest of the recorder.</summary>
    public FollowingReport? Report { get; private set; }

    /// <summary>How fast its thread writes messages; null if that takes no time.</summary>
    public long? BytesPerSecond { get; set; }

    /// <summary>What its readers are told.</summary>
    public ArchiveFreshness Freshness => _reads.Freshness();

    /// <summary>Begins to copy. The log is open.</summary>
    public void Start()
    {
        Divergence.Load();
        // All topics are younger than this, so the archive owes all their messages.
        Files.Load(unixMicros: 0, default);
        Loop.Start(_requests, _stream, _firstId);
        _thread.Wake();
    }

    /// <summary>The recorder has done a round.</summary>
    public void Observe(Recorder recorder, FollowingReport? report)
    {
        if (report is null || ReferenceEquals(report, Report))
            return;
        Report = report;
        Loop.Observe(recorder, report, awaitsGroups: false);
    }

    public void End()
    {
        _thread.End();
        _requests.End();
        _stream.End();
    }

    public IMessage? Answer(TopicTransferRequest request) => _reads.Answer(request);

    public PacedServing Stream(int chunkBytes, IClock clock, Action wake) =>
        new MessageServing(_reads.Messages, chunkBytes, clock, wake);

    public void Describe(LogDescription description) => description.HasTopics = Files.LastId != 0;

    private void Work()
    {
        if (_clock.MonotonicMicros < _busyUntilMicros)
        {
            _thread.WakeAt(_clock.TrueTimeOf(_busyUntilMicros));
            return;
        }
        long bytesBefore = Files.Bytes;
        long nextMicros = Loop.Work();
        if (BytesPerSecond is { } rate)
            _busyUntilMicros = _clock.MonotonicMicros + ((Files.Bytes - bytesBefore) * 1_000_000 / rate);
        // A real poller does not sleep while a socket has messages.
        if (_requests.HasMessages || _stream.HasMessages)
            nextMicros = Math.Min(nextMicros, _clock.MonotonicMicros + 1_000);
        _thread.WakeAt(_clock.TrueTimeOf(nextMicros));
    }
}
