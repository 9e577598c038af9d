using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Everything that the loop measures or publishes about itself, as one call for each event. Nothing here affects what
/// the replica does. Loop thread only.
/// </summary>
internal sealed class ReplicaTelemetry(RaftNode node, ReplicaCounters counters, WriteTimes times, IClock clock)
{
    private readonly CommitWatch _commits = new(node, counters);

    /// <summary>How long the members take to answer heartbeats.</summary>
    public RoundTrips Trips { get; } = new(clock);

    /// <summary>Shows the status to other threads; null if none reads it.</summary>
    public StatusPublisher? Status { get; set; }

    /// <summary>Called before work that may append records. Pass the result to <see cref="Appended"/>.</summary>
    public long BeginAppend() => times.Begin();

    public void Appended(long begin, LogIndex before, LogIndex last, bool isLeader) =>
        times.Appended(begin, before, last, isLeader);

    public void Reached(WriteStage stage, LogIndex index) => times.Reach(stage, index);

    public void Flushed(LogIndex last, long flushMicros)
    {
        counters.DiskBatches++;
        counters.FlushDuration.Add(flushMicros);
        times.Reach(WriteStage.Flushed, last);
        times.Reach(WriteStage.Synced, last);
    }

    public void BeginApply(long nowMicros) => _commits.Work(nowMicros);

    public void EndRound(LogIndex applied)
    {
        times.Reach(WriteStage.Published, applied);
        Status?.Work();
    }
}
