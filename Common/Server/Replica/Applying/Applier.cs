using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>Applies committed records in order and answers those who wait for them.</summary>
/// <param name="state">What they are applied to.</param>
/// <param name="writes">Writes waiting for their entry.</param>
/// <param name="reads">Reads waiting for their index.</param>
/// <param name="changes">Configuration changes waiting for their entry.</param>
/// <param name="filter">What a leader lets in by; learns what came of it.</param>
/// <param name="responder">Where answers go.</param>
/// <param name="counters">Counts what is applied.</param>
internal abstract class Applier(
    ReplicatedState state, PendingWrites writes, PendingReads reads, PendingChanges changes, DuplicateFilter? filter,
    Responder responder, ReplicaCounters counters)
{
    /// <summary>Last index applied and answered.</summary>
    public LogIndex AppliedIndex { get; private set; } = state.RestoredIndex;

    /// <summary>Term of the last entry applied since the start; 0 before the first.</summary>
    public Term AppliedTerm { get; private set; }

    /// <summary>Sessions of clients at <see cref="AppliedIndex"/>, and their digest.</summary>
    public abstract (int Count, ulong Digest) Sessions { get; }

    /// <summary>Digest of the state at <see cref="AppliedIndex"/>.</summary>
    public abstract ulong Digest { get; }

    /// <summary>Writes waiting for their entry.</summary>
    public PendingWrites Writes => writes;

    /// <summary>Reads waiting for their index.</summary>
    public PendingReads Reads => reads;

    /// <summary>Configuration changes waiting for their entry.</summary>
    public PendingChanges Changes => changes;

    /// <summary>What records are applied to.</summary>
    public ReplicatedState State => state;

    /// <summary>Snapshots of the state; null: none are taken.</summary>
    public SnapshotTaker? Snapshots { get; set; }

    /// <summary>Learns what came of commands whose effect depends on the state; null: nobody wants to know.</summary>
    public OutcomeNotes? Outcomes { get; set; }

    /// <summary>Looks for what the state machine wants written; null: nobody does.</summary>
    public DueCommands? Due { get; set; }

    /// <summary>Adds its proof to the response that opens a session; null: sessions have none.</summary>
    public Func<ReadOnlySpan<byte>, ulong, byte[]>? ProveSession { get; set; }

    /// <summary>Whether another thread works on the state. That thread wakes the loop when it has finished.</summary>
    public virtual bool IsBusy => false;

    /// <summary>What a leader lets in by.</summary>
    protected DuplicateFilter? Filter => filter;

    /// <summary>Applies what is committed, up to a limit, and serves the reads that waited for it.</summary>
    /// <param name="commit">Last committed index.</param>
    /// <param name="bytesMax">Most bytes of records in one call; one record may be larger.</param>
    /// <param name="leader">Where clients find the leader, for those whose write was overwritten.</param>
    /// <returns>Whether anything was done.</returns>
    /// <exception cref="ReplicaStoppedException">The disk that holds the state failed.</exception>
    public abstract bool Apply(LogIndex commit, long bytesMax, string leader);

    /// <summary>Whether <see cref="Apply"/> could go on at once.</summary>
    public abstract bool HasWork(LogIndex commit);

    /// <summary>The log was cut: those who waited for what stood there are told.</summary>
    public void Truncate(LogIndex from)
    {
        Check.That(from > AppliedIndex, "what is applied is committed and never truncated");
        writes.Truncate(from);
        changes.Truncate(from);
    }

    /// <summary>An entry has been applied: those who waited for it are told.</summary>
    protected void Note(
        LogIndex index, Term term, RecordKind kind, in ReplicatedState.Outcome outcome, ReadOnlySpan<byte> answer,
        string leader)
    {
        Check.That(index == AppliedIndex.Next, "entries are applied one by one, without a gap");
        (AppliedIndex, AppliedTerm) = (index, term);
        Outcomes?.Applied(index, outcome, answer);
        if (kind == RecordKind.Configuration)
            changes.Applied(index, term);
        if (!ReplicatedState.IsAnswered(kind))
            return;
        if (kind != RecordKind.Session)
            counters.Applied++;
        if (outcome.IsRefused)
            counters.SessionCommandsRefused++;
        filter?.Applied(index, outcome, answer);
        if (!writes.TryTake(index, term, leader, out ReplyTarget target))
            return;
        if (outcome.Code == Code.SessionExpired)
            responder.Fail(target, outcome.Code, SessionMessages.Expired, SessionMessages.ExpiredCure);
        else if (kind == RecordKind.Session && !answer.IsEmpty && ProveSession is { } prove)
            responder.Reply(target, outcome.Code, prove(answer, index.Value), index.Value);
        else
            responder.Reply(target, outcome.Code, answer, outcome.Index.Value);
    }
}
