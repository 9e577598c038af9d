using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Faults;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Topics;

/// <summary>
/// A Logger's production archive on simulated disks. Its thread blocks while it waits for a replica, so the rest of
/// the world runs inside that call.
/// </summary>
/// <param name="cluster">The replicas. The archive shares the network links of the operator's machine.</param>
/// <param name="name">Names it, and is the address at which other archives reach it.</param>
/// <param name="keepBytes">Its size limit.</param>
/// <param name="all">All archives.</param>
/// <param name="random">Chance.</param>
internal sealed class SimulatedArchive(
    Cluster cluster, string name, long? keepBytes, IReadOnlyList<SimulatedArchive> all, SeededRandom random)
{
    private const long TimeoutMicros = 100_000;
    private const long AvoidMicros = 500_000;

    private static readonly ArchivePace Pace = new() { CheckMicros = 300_000, ScrubPauseMicros = 1_500_000 };

    private readonly SimulationContext _context = cluster.Context;
    private readonly SimulatedClock _clock = new(cluster.Context.Events, 1, 0);
    private readonly Dictionary<string, long> _avoidedUntil = [];
    private Life? _life;
    private (long Messages, long Topics) _missedEarlier;

    public string Name => name;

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
        _missedEarlier.Topics + (_life?.Worker.Mirror.MissedTopicsTotal ?? 0));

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
        var port = new TransferClientPort(_context.Events, _context.Network, random.Fork(), Operator.Machine, () => { })
        {
            Tap = (_, _) => { },
        };
        var client = new TopicTransferClient(port, _context.ClusterId, random.NextBits());
        var worker = new ArchiveWorker(
            name, archive, (address, request) => Call(archive, client, address, request), Pace, _clock,
            new TraceLogger(_context.Trace, name));
        Life life = _life = new Life(archive, worker, new ArchiveReads(archive), port);
        _context.Events.After(1_000, () => Work(life));
    }

    /// <summary>The process ends at once. Unless power fails, the page cache stays as it is.</summary>
    public void Stop(bool losesPower)
    {
        _context.Trace.Add(name, losesPower ? "loses power" : "is killed");
        _missedEarlier = Missed;
        _life?.Port.End();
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
        try
        {
            string[] replicas = [.. cluster.Nodes.Where(node => !node.IsRetired).Select(node => node.TransferAddress)];
            bool hasMore = life.Worker.Work(
                replicas, [.. all.Where(other => other != this).Select(other => other.Name)],
                new LogIndex(_context.Invariants.Committed.Last));
            // It may go on if that was the catalog's draft. Otherwise the check of its next index fails.
            Messages.HasDroppedSync = false;
            _context.Events.After(hasMore ? 1_000 : 50_000, () => Work(life));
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

    private byte[]? Call(TopicArchive caller, TopicTransferClient client, string address, TopicTransferRequest request)
    {
        if (all.FirstOrDefault(other => other.Name == address) is { } peer)
            return peer.Reads?.Answer(request)?.ToByteArray();
        EventQueue events = _context.Events;
        if (events.Now < _avoidedUntil.GetValueOrDefault(address))
            return null;
        client.Send(address, request);
        // Only batches have checksums by which a liar's changes can be told from the truth.
        bool mayBeLie = false;
        for (long deadline = events.Now + TimeoutMicros; events.Now < deadline;)
        {
            mayBeLie |= request.Read is null && _context.Network.Feed.Distort is not null;
            events.RunNext(deadline);
            if (caller != Archive)
                throw new OperationCanceledException();
            if (client.TryReceive(out ReadOnlySpan<byte> body, out bool isRefused))
                return isRefused || mayBeLie ? null : body.ToArray();
        }
        client.Close();
        _avoidedUntil[address] = events.Now + AvoidMicros;
        return null;
    }

    private sealed record Life(TopicArchive Archive, ArchiveWorker Worker, ArchiveReads Reads, TransferClientPort Port);
}
