using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Replica;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Topics;

namespace Chorus.Simulation.Site;

/// <summary>What must hold for a Logger of a site at every moment, and how far it is.</summary>
internal sealed class SiteWatch(Cluster cluster, SimulatedLogger logger)
{
    // An upstream that has delivered within this time is working.
    private const long DeliveringMicros = 900_000;

    // An upstream that has restarted may still be left for the silence of its former process.
    private const long RestartMicros = 2_000_000;

    // A lag that has lasted for less is no danger to what the replicas keep.
    private const long HarmlessMicros = 20_000_000;

    private readonly SimulationContext _context = cluster.Context;
    private readonly HashSet<string> _reportedFiles = [];
    private SiteArchive? _archive;
    private ulong _reported;
    private ulong _reached;
    private long _reachedAtMicros;
    private long _levelAtMicros;
    private bool _followedUpstream;
    private LoggerProcess? _upstreamProcess;
    private long _upstreamStartedMicros;

    public SimulatedLogger Logger => logger;

    /// <summary>Whether it has lost its disk, so that it cannot have the messages that were deleted before.</summary>
    public bool WasWiped { get; set; }

    /// <summary>The files that no source within its reach has had for a while, so that it may have a gap.</summary>
    public HashSet<string> Hidden { get; } = [];

    /// <summary>Whether its archive removes old files.</summary>
    public bool HasLimit => LimitBytes is not null;

    /// <summary>How often references have failed in its present process.</summary>
    public long ReferenceFailures => logger.Process?.Archive!.Loop.Waiting.Policy.FailuresTotal ?? 0;

    /// <summary>When its log last grew.</summary>
    public long AdvancedAtMicros { get; private set; }

    private long? LimitBytes => _context.Plan.Site!.KeepBytesOf(logger.Name);

    /// <summary>The present end of the log and of each partition.</summary>
    public static Position EndOf(SimulationContext context) => new(
        context.Invariants.Committed.Last,
        [.. context.Applied.Store.Topics.StoredTopics.SelectMany(topic => topic.Partitions)
            .Select(partition => new ExtentKey(partition.Topic.Files, partition.Number, partition.End))]);

    /// <summary>Whether its log and its archive have come so far.</summary>
    public bool HasReached(Position position) => logger.Reached >= position.Index && HasMessages(position);

    public bool HasMessages(Position position) => Lacks(position) == 0;

    /// <summary>Whether it has all of a file.</summary>
    public bool Has(string name) => _context.Files!.IsWhole(logger.Messages!, name, isDurable: false);

    /// <summary>Whether it tells operators or readers that it has been in touch with the cluster lately.</summary>
    public bool ClaimsContactWithin(long micros) => _archive is not null && (_archive.Report?.State == "live"
        || _archive.Freshness.State == ArchiveState.Current || _archive.Freshness.AgeMicros < micros);

    /// <summary>Called many times a second.</summary>
    public void Check()
    {
        if (_archive != logger.Process?.Archive)
        {
            _archive = logger.Process?.Archive;
            _reported = 0;
            _followedUpstream = false;
        }
        if (_archive?.Loop.Worker is not { } worker)
            return;
        // No run sets the cluster back.
        if (_archive.Divergence.IsDiverged)
            throw new Violation("a verdict needs a fresh answer", $"{logger.Name} calls itself diverged");
        // The replicas have room for all trimmed files that a Logger has not copied.
        if (worker.Mirror.LostTotal > 0 && !WasWiped && Hidden.Count == 0)
            throw new Violation("a gap needs proof", $"{logger.Name} gives up {worker.Mirror.LostTotal} messages");
        if (worker.DurableIndex > _reported)
            CheckReport(worker.Copied);
        CheckUpstream();
        if (logger.Reached != _reached)
            AdvancedAtMicros = _context.Events.Now;
        _reached = logger.Reached;
    }

    /// <summary>At the end, it must have every file that was ever written, byte for byte.</summary>
    public void CheckFiles()
    {
        foreach (string name in _context.Files!.Names.Where(IsOwed))
        {
            if (!Has(name))
                throw new Violation("a Logger has all messages", $"{logger.Name} lacks {name}, or a part of it");
        }
    }

    /// <summary>Beyond its limit, an archive keeps only the last file of each partition that the cluster has.</summary>
    public void CheckLimit()
    {
        TopicArchive archive = _archive!.Files;
        // What has come since its last round is not trimmed yet.
        if (LimitBytes is not { } limit || archive.Bytes <= limit + _context.Plan.Site!.LoadBytesPerSecond)
            return;
        HashSet<ulong> living = [.. _context.Applied.Store.Topics.StoredTopics.Select(topic => topic.Files)];
        if (archive.Partitions.FirstOrDefault(one => one.Extents.Count > 0 && !living.Contains(one.Files))
            is { } deleted)
        {
            throw new Violation(
                "a limit holds", $"{logger.Name} has {archive.Bytes} bytes, and keeps {deleted.Extents[0].Key}");
        }
    }

    public override string ToString()
    {
        Position end = EndOf(_context);
        return $"{logger.Name} lacks {end.Index - logger.Reached} records and {Lacks(end)} messages, is "
            + $"{logger.Standing}, streams from {_archive?.Loop.Worker?.StreamSource ?? "nobody"}, "
            + $"{ReferenceFailures} failures of references";
    }

    private long Lacks(Position position) => position.Ends.Sum(end =>
    {
        ArchivedPartition? partition = logger.Process?.Archive!.Files.Find(end.Files, end.Partition);
        return partition is null ? 1 + (long)end.First : Math.Max(0, (long)end.First - (long)partition.Next);
    });

    private bool IsOwed(string name) => !HasLimit && (!WasWiped || _context.Files!.TrimmedAt(name) == 0);

    private void CheckReport(CopyReport report)
    {
        CheckSummaries();
        ulong index = _reported = report.Index.Value;
        FileLedger files = _context.Files!;
        foreach (string name in files.Names.Where(name => IsOwed(name) && !_reportedFiles.Contains(name)))
        {
            ulong trimmedAt = files.TrimmedAt(name);
            if (trimmedAt == 0 || trimmedAt > index)
                continue;
            if (files.IsWhole(logger.Messages!, name, isDurable: true))
                _reportedFiles.Add(name);
            else if (!Hidden.Contains(name))
                throw new Violation("a report covers what is durable", $"{logger.Name} reports {index}: {name}");
            else if (!report.Gaps.Any(gap => gap.Overlaps(RangeOf(files.KeyOf(name)))))
                throw new Violation("no gap is reported as copied", $"{logger.Name} reports {index}: {name}");
        }
    }

    // The offsets from the beginning of a file to that of the next.
    private ReportedGap RangeOf(ExtentKey key)
    {
        FileLedger files = _context.Files!;
        ulong until = files.Names.Select(files.KeyOf)
            .Where(next => next.Files == key.Files && next.Partition == key.Partition && next.First > key.First)
            .Select(next => next.First).Append(ulong.MaxValue).Min();
        return new ReportedGap(key.Files, key.Partition, key.First, until);
    }

    private void CheckUpstream()
    {
        // The first Logger has an upstream only by mistake, and must ignore it.
        if (cluster.Find(logger.Upstream) is not SimulatedLogger upstream || logger == cluster.Loggers[0])
            return;
        long now = _context.Events.Now;
        if (upstream.Process != _upstreamProcess)
            _upstreamStartedMicros = now;
        _upstreamProcess = upstream.Process;
        bool follows = logger.Process!.FollowedName == upstream.Name;
        bool isDelivering = upstream.IsRunning && now - _upstreamStartedMicros >= RestartMicros
            && now - _reachedAtMicros < DeliveringMicros;
        if (_followedUpstream && !follows && isDelivering && now - _levelAtMicros < HarmlessMicros)
        {
            throw new Violation(
                "catching up adds no load to the link", $"{logger.Name} leaves {upstream.Name}, which delivers");
        }
        if (follows && _followedUpstream && logger.Reached > _reached)
            _reachedAtMicros = now;
        if (logger.Reached + 2 >= _context.Invariants.Committed.Last)
            _levelAtMicros = now;
        _followedUpstream = follows;
    }

    // The archive finds its work by these, and would neither fetch nor report a partition that they omit.
    private void CheckSummaries()
    {
        TopicArchive archive = _archive!.Files;
        if (!archive.Changes.Lagging.ToHashSet().SetEquals(archive.Partitions.Where(partition => partition.Lag > 0))
            || archive.EndsTotal != archive.Partitions.Aggregate(0ul, (sum, partition) => sum + partition.Next))
            throw new Violation("an archive knows what it lacks", $"{logger.Name} has overlooked a change");
    }

    /// <summary>A place in the history of the cluster.</summary>
    /// <param name="Index">Of the log.</param>
    /// <param name="Ends">The next offset of each partition.</param>
    internal sealed record Position(ulong Index, ExtentKey[] Ends);
}
