using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Faults;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Topics;

/// <summary>A Logger's production archive on simulated disks.</summary>
/// <param name="cluster">The replicas. The archive shares the network links of the operator's machine.</param>
/// <param name="name">Names it.</param>
/// <param name="keepBytes">Its size limit.</param>
/// <param name="all">All archives.</param>
/// <param name="random">Chance.</param>
internal sealed class SimulatedArchive(
    Cluster cluster, string name, long? keepBytes, IReadOnlyList<SimulatedArchive> all, SeededRandom random)
{
    // A run lasts only seconds, so all intervals and waits are shorter.
    private static readonly ArchivePace Pace = new()
    {
        RoundMicros = 20_000,
        CheckMicros = 300_000,
        ScrubPauseMicros = 1_500_000,
        StreamRetryMicros = 500_000,
    };

    private readonly SimulationContext _context = cluster.Context;
    private readonly SimulatedClock _clock = new(cluster.Context.Events, 1, 0);
    private Life? _life;
    private (long Messages, long Topics) _missedEarlier;

    public string Name => name;

    /// <summary>The archive that it prefers to the replicas; null if there is none.</summary>
    public SimulatedArchive? Upstream { get; init; }

    /// <summary>Hears each new index up to which it tells the replicas that they may delete trimmed files.</summary>
    public Action<ulong>? Reported { get; set; }

    /// <summary>The Logger's folder, which holds the index.</summary>
    public SimulatedStorage Directory { get; } = new(name, random.Fork());

    public SimulatedStorage Messages { get; } = new($"{name}/topics", random.Fork()) { ReadsPastCache = true };

    public bool HasLimit => keepBytes is not null;

    /// <summary>That of the running process; null while there is none.</summary>
    public TopicArchive? Archive => _life?.Archive;

    /// <summary>Serves <see cref="Archive"/>.</summary>
    public ArchiveReads? Reads => Messages.HasDied ? null : _life?.Reads;

    /// <summary>What all its processes have reported as lost.</summary>
    public (long Messages, long Topics) Missed => (
        _missedEarlier.Messages + (_life?.Worker.Mirror.LostTotal ?? 0),
        _missedEarlier.Topics + (_life?.Worker.Catalogs.MissedTopicsTotal ?? 0));

    private string Address => $"{name}:1";

    private bool HasFailedSync => Directory.HasFailedSync || Messages.HasFailedSync || Messages.HasDroppedSync;

    /// <summary>Starts the process, unless one runs.</summary>
    public void Start()
    {
        if (_life is not null)
            return;
        _context.Trace.Add(name, "starts");
        var archive = new TopicArchive(Directory, Messages, keepBytes);
        Directory.IsSharedLockHeld = Messages.IsSharedLockHeld = () => archive.Lock.IsHeldByCurrentThread;
        archive.Load(unixMicros: 0, default);
        var thread = new ArchiveThread(_context.Events, _clock, random.Fork(), Guard);
        TransferClientPort streamPort = Connect(thread.Wake);
        TransferClientPort port = Connect(thread.Wake);
        // Some processes only poll, as they do beside a replica of 0.9.0.
        var requests = new FilteredRequests(port, _context.Network, hidesStreams: random.Chance(0.15));
        var client = new TopicTransferClient(requests, _context.ClusterId, _clock, random.NextBits())
        {
            TimeoutMicros = 100_000,
            ReadTimeoutMicros = 300_000,
        };
        var parts = new ArchiveParts(name, archive, client, Pace, _clock, new TraceLogger(_context.Trace, name));
        var worker = new ArchiveWorker(parts, streamPort, _context.ClusterId);
        thread.Work = () => Work(archive, worker, port, streamPort);
        var reads = new ArchiveReads(archive);
        var served = new ArchivePort(_context, Address, reads, _clock, random.Fork(), Guard);
        _life = new Life(archive, worker, reads, () =>
        {
            thread.Work = null;
            streamPort.End();
            port.End();
            served.End();
        });
        thread.Wake();
    }

    /// <summary>The process ends at once. Unless power fails, the page cache stays as it is.</summary>
    public void Stop(bool losesPower)
    {
        _context.Trace.Add(name, losesPower ? "loses power" : "is killed");
        _missedEarlier = Missed;
        _life?.End();
        _life = null;
        foreach (SimulatedStorage disk in (SimulatedStorage[])[Directory, Messages])
        {
            disk.CheckNoCallUnderLock();
            if (disk.SyncsAfterFailure > 0)
                throw new Violation("a failed sync is final", $"{disk.Location} is synced again");
            if (losesPower)
                disk.LosePower(random.Pick([0.0, 0.3, 0.7]));
            else
                disk.Revive();
        }
    }

    private long Work(TopicArchive archive, ArchiveWorker worker, params TransferClientPort[] ports)
    {
        string[] replicas = [.. cluster.Nodes.Where(node => !node.IsRetired).Select(node => node.TransferAddress)];
        var sources = new ArchiveSources(
            Upstream is null ? replicas : [Upstream.Address, .. replicas],
            [.. all.Where(other => other != this && other != Upstream).Select(other => other.Address)]);
        (ulong reported, long bytes) = (worker.DurableIndex, archive.Bytes);
        long nextMicros = worker.Work(sources, new LogIndex(_context.Invariants.Committed.Last));
        bool hasStreamed = worker.StreamSource is not null && archive.Bytes > bytes;
        _context.Invariants.Situations.NoteIf(hasStreamed, Situation.MessagesStreamed);
        if (worker.DurableIndex > reported)
            Reported?.Invoke(worker.DurableIndex);
        // It may go on if that was the catalog's draft. Otherwise the check of its next index fails.
        Messages.HasDroppedSync = false;
        // A step on the disk takes time, in which the stream brings more.
        long stepEndMicros = _clock.MonotonicMicros + 1 + random.Exponential(3_000);
        bool isBusy = nextMicros <= _clock.MonotonicMicros || ports.Any(port => port.HasMessages);
        return isBusy ? stepEndMicros : nextMicros;
    }

    private TransferClientPort Connect(Action wake) =>
        new(_context.Events, _context.Network, random.Fork(), Operator.Machine, wake) { Tap = (_, _) => { } };

    private void Guard(Action work)
    {
        try
        {
            work();
        }
        catch (Exception error) when (error is CrashException || (error is IOException && HasFailedSync))
        {
            Stop(losesPower: error is CrashException);
            _context.Events.After(1_000 + random.Exponential(100_000), Start);
        }
    }

    private sealed record Life(TopicArchive Archive, ArchiveWorker Worker, ArchiveReads Reads, Action End);

    // Only batches have checksums by which a liar's changes can be told from the truth, so other responses are lost
    // if one may have changed them.
    private sealed class FilteredRequests(TransferClientPort port, SimulatedNetwork network, bool hidesStreams)
        : ITransferClientTransport
    {
        private readonly Dictionary<ulong, TopicTransferRequest> _open = [];

        public bool TrySend(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> body)
        {
            TransferHeader.TryDecode(header, out TransferHeader asked);
            _open[asked.Stream] = TopicTransferRequest.Parser.ParseFrom(body);
            ForgetIfLiar();
            return port.TrySend(address, header, body);
        }

        public bool TryReceive(out string address, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body)
        {
            ForgetIfLiar();
            while (port.TryReceive(out address, out header, out body))
            {
                if (!TransferHeader.TryDecode(header, out TransferHeader reply)
                    || !_open.Remove(reply.Stream, out TopicTransferRequest? request))
                    continue;
                if (hidesStreams && request.Catalog is not null && reply.Type == TransferMessageType.TopicReply)
                    body = new TopicCatalog(TopicCatalog.Parser.ParseFrom(body)) { Streams = false }.ToByteArray();
                return true;
            }
            return false;
        }

        public void Disconnect(string address) => port.Disconnect(address);

        private void ForgetIfLiar()
        {
            if (network.Feed.Distort is null)
                return;
            foreach (ulong id in _open.Where(one => one.Value.Read is null).Select(one => one.Key).ToArray())
                _open.Remove(id);
        }
    }
}
