using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// What observers have said about how far their records are durable. No commit depends on it: a leader shows it, and
/// keeps log for it. Written by the transfer thread, read by the loop.
/// </summary>
internal sealed class ObserverReports
{
    private readonly Lock _gate = new();
    private readonly Dictionary<NodeId, ObserverReport> _reports = [];

    /// <summary>Takes a report; the newest counts. Beyond as many names as a cluster can have members, none is taken.
    /// </summary>
    public void Set(ObserverReport report)
    {
        lock (_gate)
        {
            if (_reports.Count < Configuration.MembersMax || _reports.ContainsKey(report.Id))
                _reports[report.Id] = report;
        }
    }

    /// <summary>What an observer said last; null when nothing, or when another incarnation said it.</summary>
    public ObserverReport? Find(Member observer)
    {
        lock (_gate)
        {
            return _reports.TryGetValue(observer.Id, out ObserverReport report)
                && report.Incarnation == observer.Incarnation ? report : null;
        }
    }

    /// <summary>Forgets those who are not named.</summary>
    public void Retain(Configuration configuration)
    {
        lock (_gate)
        {
            foreach (NodeId id in _reports.Keys.Where(id => configuration.Find(id) is null).ToArray())
                _reports.Remove(id);
        }
    }
}

/// <summary>How far an observer is, by its own words.</summary>
/// <param name="Id">The observer.</param>
/// <param name="Incarnation">Of its data directory.</param>
/// <param name="DurableIndex">Last index that it has made durable.</param>
/// <param name="DurableTimeMicros">Time of that record, the leader's clock at append.</param>
/// <param name="ReceivedAtMicros">When the report came, on the receiver's monotonic clock.</param>
internal readonly record struct ObserverReport(
    NodeId Id, ulong Incarnation, LogIndex DurableIndex, long DurableTimeMicros, long ReceivedAtMicros)
{
    /// <summary>It has copied all messages that were trimmed before this index, but for <see cref="Gaps"/>.</summary>
    internal LogIndex ArchivedUntil { get; init; }

    /// <summary>The messages that it has gone on without, and still wants; null if there are none.</summary>
    internal ReportedGap[]? Gaps { get; init; }

    /// <summary>The newest command version that it supports.</summary>
    internal uint CommandVersion { get; init; }

    /// <summary>A bit for each kind of finding that it has (<c>ReportedFindings</c>).</summary>
    internal ulong Findings { get; init; }

    /// <summary>Which messages it keeps beyond those of the replicas.</summary>
    internal HistoryReport History { get; init; }
}

/// <summary>Describes a Logger's history well enough for a leader to tell whether another Logger has it too.</summary>
/// <param name="Traits">What the Logger can vouch for.</param>
/// <param name="Lacking">A digest of the messages of existing topics that it will never have; 0 if it has all.</param>
/// <param name="Deleted">A digest of its messages of deleted topics; 0 if it has none.</param>
/// <remarks>Neither digest changes with a publish or a trim, so those of two Loggers agree under load too.</remarks>
internal readonly record struct HistoryReport(HistoryTraits Traits, uint Lacking, uint Deleted)
{
    /// <summary>Whether it has all these traits.</summary>
    public bool Is(HistoryTraits traits) => (Traits & traits) == traits;
}

/// <summary>What a Logger can vouch for in a <see cref="HistoryReport"/>.</summary>
[Flags]
internal enum HistoryTraits : uint
{
    None = 0,

    /// <summary>It has heard of the cluster's topics, so the digests are valid.</summary>
    Known = 1,

    /// <summary>It has caught up, and knows of no damage.</summary>
    Sound = 2,

    /// <summary>Its bucket keeps up with it.</summary>
    InBucket = 4,
}
