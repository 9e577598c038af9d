using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Recovery;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Runs the rounds of an <see cref="ArchiveWorker"/>, and the waits between them.</summary>
/// <remarks>
/// A Logger has two threads for each cluster: one records the log, and this one copies the messages. The recorder
/// chooses the member to follow and compares the logs, and <see cref="Observe"/> hands both results over. The class has
/// neither a thread nor a socket of its own, so that the simulator runs the same waits as a Logger. See
/// docs/design/copying.md.
/// </remarks>
internal sealed class ArchiveLoop(
    string name, TopicArchive archive, ArchiveReads reads, ArchiveDivergence divergence, ArchiveContact contact,
    LogView view, IClock clock, ILogger logger)
{
    private const int TickMs = 200;

    // While readers wait and no stream is open, a round follows new records after this pause, or after a multiple of
    // the last round's time. That limits what the Logger asks of its source, however many readers there are.
    private const int HurriedPauseMs = 10;
    private const int HurriedPauseFactor = 4;

    // The messages follow the log to another source within a few seconds, which is not worth a notice.
    private const long ApartMicros = 5_000_000;

    private volatile Sources _sources = new([], []);
    private volatile ArchiveWorker? _worker;
    private volatile string _notice = "";
    private bool _wasDiverged;
    private long _togetherAtMicros;

    /// <summary>Null until <see cref="Run"/> has begun. Any thread.</summary>
    public ArchiveWorker? Worker => _worker;

    /// <summary>See <see cref="ArchiveWorker.ShortageBytes"/>.</summary>
    public Func<long> ShortageBytes { get; init; } = () => 0;

    /// <summary>Other work of the thread.</summary>
    public Action? BeforeRound { get; init; }

    /// <summary>Names the source of the messages if the log has another one; otherwise empty. Any thread.</summary>
    public string Notice => _notice;

    /// <summary>See <see cref="ObserverReport.ArchivedUntil"/>. Any thread.</summary>
    public LogIndex ArchivedUntil => new((_worker?.DurableIndex ?? 0) + 1);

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
        contact.Note(report.State == "searching", awaitsGroups);
        // The cluster may have been set back, and its messages must not continue those of the recorded history.
        // After a gap there is no record to compare.
        bool mayCopy = follower.IsLogConfirmed || follower.State == FollowerState.Gap;
        IReadOnlyList<FollowSource> members = mayCopy ? recorder.Sources : [];
        ILookup<bool, string> isNear = members.Where(member => member.TransferAddress.Length > 0)
            .OrderBy(member => SourceOrder.RankOf(
                SourcePurpose.Archive, new(member.IsLogger, IsPreferred: member.Id == report.Source)))
            .ToLookup(member => !member.IsLogger || member.Id == report.Source, member => member.TransferAddress);
        _sources = new Sources([.. isNear[true].Distinct()], [.. isNear[false].Distinct()])
        {
            Upstream = members.FirstOrDefault(one => one.IsPreferred && one.Id == report.Source)?.TransferAddress,
            HearsReplica = follower.Heard.Any(source => source.Role != FeedRole.Logger && !source.Who.IsPreferred),
            IsOnlySilent = follower.State == FollowerState.Searching && recorder.Sources.Count > 0,
        };
        CompareSources(members, report.Source);
        return members;
    }

    /// <summary>Nothing is copied until the next report. Any thread.</summary>
    public void DropSources()
    {
        _sources = new([], []);
        _notice = "";
    }

    /// <summary>Copies until it is stopped, and then flushes. The archive and the log are open.</summary>
    /// <param name="pump">Carries the requests, and does all waiting.</param>
    /// <param name="stream">Carries the message stream. Its messages must end the waits of the pump.</param>
    /// <param name="stop">Also ends the waits of the pump.</param>
    /// <exception cref="IOException">A sync has failed.</exception>
    public void Run(IPump pump, ITransferClientTransport stream, CancellationToken stop)
    {
        Guid clusterId = view.Extent!.ClusterId;
        var peers = new TopicPeers(pump, clock, clusterId);
        var links = new ArchiveLinks(stream, clusterId, peers.Expect) { Signal = () => reads.Signal };
        var worker = new ArchiveWorker(name, archive, peers.Call, new ArchivePace(), clock, logger, links)
        {
            ShortageBytes = ShortageBytes,
        };
        peers.Meanwhile = worker.Serve;
        _worker = worker;
        try
        {
            while (true)
                RunRound(worker, peers, stop);
        }
        catch (OperationCanceledException)
        {
            worker.Finish();
        }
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

    private void RunRound(ArchiveWorker worker, TopicPeers peers, CancellationToken stop)
    {
        Sources sources = CheckDivergence() ? new([], []) : _sources;
        stop.ThrowIfCancellationRequested();
        LogIndex recorded = view.Extent!.Limit.Index;
        ulong version = archive.Version;
        long startMicros = clock.MonotonicMicros;
        // Only its catalog names the slots of a shard, which readers need to wait for its first topic.
        peers.AsksEmptySources = archive.LastId == 0 && reads.Shards.Others.Count > 0;
        long noTopics = peers.NoTopicsTotal;
        BeforeRound?.Invoke();
        worker.Choice.Prefer(sources.Upstream, sources.HearsReplica, recorded);
        worker.KeepsStream = sources.IsOnlySilent;
        bool hasMore = worker.Work(sources.Near, sources.Loggers, recorded);
        if (peers.NoTopicsTotal > noTopics)
            worker.Mirror.NoteNoTopics();
        if (archive.Version != version)
            reads.Signal?.NoteChange();
        if (hasMore)
            worker.Serve();
        else
            AwaitNextRound(worker, peers, recorded, (clock.MonotonicMicros - startMicros) / 1_000);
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

    private void AwaitNextRound(ArchiveWorker worker, TopicPeers peers, LogIndex recorded, long lastRoundMs)
    {
        int pauseMs = reads.Signal is { IsAwaited: true } && worker is { IsStreaming: false, Trouble: "" }
            ? (int)Math.Clamp(HurriedPauseFactor * lastRoundMs, HurriedPauseMs, TickMs)
            : TickMs;
        for (int waitedMs = 0; waitedMs < TickMs; waitedMs += pauseMs)
        {
            peers.Pause(pauseMs * 1_000L);
            if (view.Extent!.Limit.Index != recorded || worker.Mirror.Lag > 0)
                return;
        }
    }

    private sealed record Sources(string[] Near, string[] Loggers)
    {
        /// <summary>The transfer address of the named upstream, if the log comes from that.</summary>
        public string? Upstream { get; init; }

        /// <summary>Whether a replica other than the upstream is heard.</summary>
        public bool HearsReplica { get; init; }

        /// <summary>Whether the recorder has no source at the moment, but no reason to doubt its log.</summary>
        public bool IsOnlySilent { get; init; }
    }
}
