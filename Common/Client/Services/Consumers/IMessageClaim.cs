using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>The right to handle and commit one message: the ownership of its partition, or a job's lease.</summary>
internal interface IMessageClaim
{
    /// <summary>Cancels the handler.</summary>
    CancellationToken Aborted { get; }

    /// <summary>Whether the later messages of its partition wait for this one.</summary>
    bool KeepsOrder { get; }

    /// <summary>Another call of the handler begins; false if it must not.</summary>
    bool TryBegin();

    /// <summary>The message is done, and has no effects.</summary>
    void CommitLater();

    /// <summary>Commits it with effects.</summary>
    ValueTask<CommitOutcome> CommitAsync(CommitEffects effects);
}

/// <summary>The claim of an ordered consumer to a message.</summary>
internal sealed class PartitionClaim(OwnedPartition partition, long offset, CancellationToken aborted) : IMessageClaim
{
    public CancellationToken Aborted => aborted;

    public bool KeepsOrder => true;

    private ulong Next => (ulong)offset + 1;

    public bool TryBegin() => partition.TryBegin(Next);

    public void CommitLater() => partition.CommitLater(Next);

    public ValueTask<CommitOutcome> CommitAsync(CommitEffects effects) =>
        RunningMember.CommitAsync(partition, Next, effects, aborted);
}

/// <summary>The claim of a shared consumer to a message.</summary>
internal sealed class JobClaim(HeldJob job) : IMessageClaim
{
    public CancellationToken Aborted => job.Lost;

    public bool KeepsOrder => job.Topic.Order() != JobOrder.None;

    public bool TryBegin() => job.TryBegin();

    public void CommitLater() => job.Acknowledge();

    public ValueTask<CommitOutcome> CommitAsync(CommitEffects effects) => JobRunner.CommitAsync(job, effects);
}
