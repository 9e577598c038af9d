using Chorus.Common.Feed;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>The members from which an archive may copy.</summary>
/// <param name="Near">Transfer addresses of the log's source, which may be a Logger, and of the replicas.</param>
/// <param name="Loggers">Those of the other Loggers, which are asked for what the replicas lack.</param>
internal sealed record ArchiveSources(string[] Near, string[] Loggers)
{
    public static readonly ArchiveSources None = new([], []);

    public string[] All => [.. Near, .. Loggers];

    /// <summary>The transfer address of the named upstream, if the log comes from that.</summary>
    public string? Upstream { get; init; }

    /// <summary>Whether a replica other than the upstream is heard.</summary>
    public bool HearsReplica { get; init; }

    /// <summary>Whether the upstream's log lags, so that the recorder decides whether to leave it.</summary>
    public bool IsUpstreamLogBehind { get; init; }

    /// <summary>Whether none is named only because the feeds are silent. An open stream then goes on.</summary>
    /// <remarks>
    /// The cluster may be set back meanwhile, but that would end the process at the other end of the stream. And on a
    /// link that loses packets, feeds are silent so often that a large batch would never arrive.
    /// </remarks>
    public bool IsOnlySilent { get; init; }
}

/// <summary>Runs an <see cref="ArchiveWorker"/> with what the recorder of the same cluster has found out.</summary>
/// <remarks>
/// A Logger has two threads for each cluster: one records the log, and this one copies the messages. The recorder
/// chooses the member to follow and compares the logs, and <see cref="Observe"/> hands both results over. The class has
/// neither a thread nor a socket of its own, so the simulator runs it as it is. See docs/design/copying.md.
/// </remarks>
internal sealed class ArchiveLoop(
    string name, TopicArchive archive, ArchiveReads reads, ArchiveDivergence divergence, ArchiveContact contact,
    LogView view, IClock clock, ILogger logger)
{
    // The messages follow the log to another source within a few seconds, which is not worth a notice.
    private const long ApartMicros = 5_000_000;

    private volatile ArchiveSources _sources = ArchiveSources.None;
    private TopicTransferClient _client = null!;
    private volatile ArchiveWorker? _worker;
    private volatile string _notice = "";
    private bool _wasDiverged;
    private long _togetherAtMicros;

    /// <summary>Null until <see cref="Start"/>. Any thread.</summary>
    public ArchiveWorker? Worker => _worker;

    /// <summary>Resolves the references of the stream.</summary>
    public WaitingChunks Waiting { get; } = new(archive, view, clock);

    /// <summary>See <see cref="ArchiveWorker.ShortageBytes"/>.</summary>
    public Func<long> ShortageBytes { get; init; } = () => 0;

    /// <summary>Other work of the thread.</summary>
    public Action? BeforeRound { get; init; }

    /// <summary>Names the source of the messages if the log has another one; otherwise empty. Any thread.</summary>
    public string Notice => _notice;

    /// <summary>Names a silent Logger whose history it waits for; otherwise empty. Any thread.</summary>
    public string WaitNotice { get; private set; } = "";

    /// <summary>What the replicas are told. Any thread.</summary>
    public CopyReport Copied => _worker?.Copied ?? CopyReport.Nothing;

    /// <summary>Takes a new report of the recorder. Called by the recorder's thread.</summary>
    /// <param name="recorder">Records the log of the same cluster.</param>
    /// <param name="report">Its newest report.</param>
    /// <param name="awaitsGroups">Whether the Logger has yet to learn which other shards it must record.</param>
    /// <returns>The members from which anything may be copied now.</returns>
    public IReadOnlyList<FollowSource> Observe(Recorder recorder, FollowingReport report, bool awaitsGroups)
    {
        LogFollower follower = recorder.Follower;
        if (view.Extent is { } log
            && divergence.Observe(follower.Heard, log, follower.IsLogConfirmed, clock.MonotonicMicros) is { } leader)
            follower.Ask(leader);
        contact.Note(report.State == "searching", awaitsGroups, report.ContactAgeMicros ?? 0);
        Waiting.Policy.Observe(recorder, report.IsDiskFull);
        // The cluster may have been set back, and its messages must not continue those of the recorded history.
        // After a gap there is no record to compare.
        bool mayCopy = follower.IsLogConfirmed || follower.State == FollowerState.Gap;
        IReadOnlyList<FollowSource> members = mayCopy ? recorder.Sources : [];
        string followed = report.Source;
        bool hearsReplica = follower.Heard.Any(source => source.Role != FeedRole.Logger && !source.Who.IsPreferred);
        ILookup<bool, string> isNear = members.Where(member => member.TransferAddress.Length > 0)
            .OrderBy(member => SourceOrder.RankOf(
                SourcePurpose.Archive, new(member.IsLogger, IsPreferred: member.Id == followed)))
            .ToLookup(member => !member.IsLogger || member.Id == followed, member => member.TransferAddress);
        _sources = new ArchiveSources([.. isNear[true].Distinct()], [.. isNear[false].Distinct()])
        {
            Upstream = members.FirstOrDefault(one => one.IsPreferred && one.Id == followed)?.TransferAddress,
            HearsReplica = hearsReplica,
            IsUpstreamLogBehind = follower.IsUpstreamBehind,
            IsOnlySilent = follower.State == FollowerState.Searching && recorder.Sources.Count > 0,
        };
        CompareSources(members, followed);
        string? awaited = _worker?.Mirror.AwaitedLogger;
        WaitNotice = members.FirstOrDefault(member => member.TransferAddress == awaited) is { } silent
            ? $"it waits for {silent.Id}, which may have older messages. Start that Logger, or remove it if it is gone"
            : "";
        return members;
    }

    /// <summary>Nothing is copied until the next report. Any thread.</summary>
    public void DropSources()
    {
        _sources = ArchiveSources.None;
        _notice = "";
    }

    /// <summary>Prepares the copying. The archive and the log are open.</summary>
    /// <param name="requests">Carries the requests.</param>
    /// <param name="stream">Carries the message stream.</param>
    /// <param name="firstId">See <see cref="TopicTransferClient"/>.</param>
    public void Start(ITransferClientTransport requests, ITransferClientTransport stream, ulong? firstId = null)
    {
        Guid clusterId = view.Extent!.ClusterId;
        _client = new TopicTransferClient(requests, clusterId, clock, firstId);
        var parts = new ArchiveParts(name, archive, _client, new(), clock, logger)
        {
            Signal = () => reads.Signal,
            Waiting = Waiting,
        };
        _worker = new ArchiveWorker(parts, stream, clusterId)
        {
            ShortageBytes = ShortageBytes,
            BeforeRound = BeforeRound,
        };
    }

    /// <inheritdoc cref="ArchiveWorker.Work"/>
    public long Work()
    {
        // Only its catalog names the slots of a shard, which readers need to wait for its first topic.
        _client.AsksEmptySources = archive.LastId == 0 && reads.Shards.Others.Count > 0;
        return _worker!.Work(CheckDivergence() ? ArchiveSources.None : _sources, view.Extent!.Limit.Index);
    }

    private void CompareSources(IReadOnlyList<FollowSource> members, string followed)
    {
        string? address = _worker?.Choice.Source;
        string copied = members.FirstOrDefault(member => member.TransferAddress == address)?.Id ?? followed;
        long now = clock.MonotonicMicros;
        if (copied == followed || followed.Length == 0)
            _togetherAtMicros = now;
        _notice = now - _togetherAtMicros < ApartMicros
            ? ""
            : $"it copies messages from {copied}, because {followed} does not deliver them";
    }

    // Stores and logs a new verdict, and returns whether the archive has diverged.
    private bool CheckDivergence()
    {
        divergence.Store();
        bool isDiverged = divergence.IsDiverged;
        if (isDiverged && !_wasDiverged)
            logger.ArchiveStops(name, divergence.Trouble);
        else if (!isDiverged && _wasDiverged)
            logger.ArchiveResumes(name);
        _wasDiverged = isDiverged;
        return isDiverged;
    }
}
