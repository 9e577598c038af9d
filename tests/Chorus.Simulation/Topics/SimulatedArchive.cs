using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Faults;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Topics;

/// <summary>
/// A Logger's production archive on simulated disks. Its thread blocks while it waits for a replica, so the rest of
/// the world runs inside that call.
/// </summary>
/// <param name="cluster">The replicas. The archive shares the network links of the operator's machine.</param>
/// <param name="name">Names it.</param>
/// <param name="keepBytes">Its size limit.</param>
/// <param name="all">All archives.</param>
/// <param name="random">Chance.</param>
internal sealed class SimulatedArchive(
    Cluster cluster, string name, long? keepBytes, IReadOnlyList<SimulatedArchive> all, SeededRandom random)
{
    private static readonly ArchivePace Pace =
        new() { CheckMicros = 300_000, ScrubPauseMicros = 1_500_000, StreamRetryMicros = 500_000 };

    private readonly SimulationContext _context = cluster.Context;
    private readonly SimulatedClock _clock = new(cluster.Context.Events, 1, 0);
    private Life? _life;
    private bool _hasMetLiar;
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
        var streaming = new ArchiveThread(_context.Events, _clock, random.Fork(), Guard);
        TransferClientPort streamPort = Connect(streaming.Wake);
        TransferClientPort port = Connect(NoteLiar);
        var clock = new HurriedClock(_context.Events);
        var pump = new NestedPump(port, clock, until => RunWorld(archive, until));
        var peers = new TopicPeers(pump, clock, _context.ClusterId, firstId: random.NextBits());
        // Some processes copy only in rounds, as they do beside a replica of 0.9.0.
        ArchiveLinks? links = random.Chance(0.85) ? new(streamPort, _context.ClusterId, peers.Expect) : null;
        var worker = new ArchiveWorker(
            name, archive, (address, request) => Call(peers, address, request), Pace, _clock,
            new TraceLogger(_context.Trace, name), links);
        streaming.Work = () => Stream(archive, worker);
        archive.BetweenSyncs = () =>
        {
            for (long until = _context.Events.Now + random.Exponential(3_000); _context.Events.Now < until;)
                RunWorld(archive, until);
        };
        var reads = new ArchiveReads(archive);
        var served = new ArchivePort(_context, Address, reads, _clock, random.Fork(), Guard);
        Life life = _life = new Life(archive, worker, reads, () =>
        {
            streaming.Work = null;
            streamPort.End();
            port.End();
            served.End();
        });
        streaming.Wake();
        _context.Events.After(1_000, () => Work(life));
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

    private void Work(Life life)
    {
        if (life != _life)
            return;
        // That round runs the world, too, and must continue at its time.
        if (_context.IsStoppedInRound)
        {
            _context.Events.After(50_000, () => Work(life));
            return;
        }
        Guard(() =>
        {
            string[] replicas = [.. cluster.Nodes.Where(node => !node.IsRetired).Select(node => node.TransferAddress)];
            ulong reported = life.Worker.DurableIndex;
            _hasMetLiar = false;
            bool hasMore = life.Worker.Work(
                Upstream is null ? replicas : [Upstream.Address, .. replicas],
                [.. all.Where(other => other != this && other != Upstream).Select(other => other.Address)],
                new LogIndex(_context.Invariants.Committed.Last));
            if (life.Worker.DurableIndex > reported)
                Reported?.Invoke(life.Worker.DurableIndex);
            // It may go on if that was the catalog's draft. Otherwise the check of its next index fails.
            Messages.HasDroppedSync = false;
            _context.Events.After(hasMore ? 1_000 : 50_000, () => Work(life));
        });
    }

    // The real thread does this whenever it waits, which is when the world runs here.
    private long Stream(TopicArchive archive, ArchiveWorker worker)
    {
        long bytes = archive.Bytes;
        NoteLiar();
        long nextMicros = worker.Serve();
        _context.Invariants.Situations.NoteIf(archive.Bytes > bytes, Situation.MessagesStreamed);
        return Math.Min(nextMicros, _clock.MonotonicMicros + 20_000);
    }

    private TransferClientPort Connect(Action wake) =>
        new(_context.Events, _context.Network, random.Fork(), Operator.Machine, wake) { Tap = (_, _) => NoteLiar() };

    private void NoteLiar() => _hasMetLiar |= _context.Network.Feed.Distort is not null;

    private void Guard(Action work)
    {
        try
        {
            work();
        }
        catch (OperationCanceledException)
        {
        }
        catch (Exception error) when (error is CrashException || (error is IOException && HasFailedSync))
        {
            Stop(losesPower: error is CrashException);
            _context.Events.After(1_000 + random.Exponential(100_000), Start);
        }
    }

    // Only batches have checksums by which a liar's changes can be told from the truth.
    private byte[]? Call(TopicPeers peers, string address, TopicTransferRequest request) =>
        peers.Call(address, request) is { } response && (request.Read is not null || !_hasMetLiar) ? response : null;

    private void RunWorld(TopicArchive caller, long deadline)
    {
        NoteLiar();
        _context.Events.RunNext(deadline);
        if (caller != Archive)
            throw new OperationCanceledException();
    }

    private sealed record Life(TopicArchive Archive, ArchiveWorker Worker, ArchiveReads Reads, Action End);

    // A run lasts only seconds, so the waits for a source and its pauses must pass more quickly.
    private sealed class HurriedClock(EventQueue events) : IClock
    {
        public const int Speed = 30;

        public long MonotonicMicros => Speed * events.Now;

        public long UnixMicros => MonotonicMicros;
    }

    private sealed class NestedPump(TransferClientPort port, HurriedClock clock, Action<long> runWorld) : IPump
    {
        public ITransferClientTransport Transport => port;

        public void WorkUntil(Func<bool> isOver, Action work, Func<long> nextMicros)
        {
            for (work(); !isOver(); work())
                runWorld(1 + (Math.Max(nextMicros(), clock.MonotonicMicros) / HurriedClock.Speed));
        }
    }
}
