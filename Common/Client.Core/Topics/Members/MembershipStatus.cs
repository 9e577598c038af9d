using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>A <see cref="ConsumerMembership"/> at one moment.</summary>
internal sealed record MembershipStatus
{
    /// <summary>The topic; null while it is not found.</summary>
    public required TopicInfo? Topic { get; init; }

    /// <summary>The partitions to deliver. One that is lost and gained again is a new object.</summary>
    public required IReadOnlyList<OwnedPartition> Partitions { get; init; }

    /// <summary>The numbers of the partitions that the cluster has assigned; null before the first response.</summary>
    public required IReadOnlyList<uint>? Assigned { get; init; }

    /// <summary>Whether the member waits for the topic to be created.</summary>
    public required bool AwaitsTopic { get; init; }

    /// <summary>Whether it waits for other members to finish their messages of its partitions.</summary>
    public required bool AwaitsHandover { get; init; }

    /// <summary>Whether an operator has paused the consumer.</summary>
    public required bool IsPaused { get; init; }

    /// <summary>Whether its lease has ended without a renewal.</summary>
    public required bool HasLostLease { get; init; }

    /// <summary>Why its last request has failed; null if it has succeeded. The member keeps trying.</summary>
    public required ChorusClientException? Outage { get; init; }

    /// <summary>Why a commit is being repeated; null if none is.</summary>
    public required ChorusClientException? CommitOutage { get; init; }

    /// <summary>Why the member cannot go on; null if it can.</summary>
    public required ChorusClientException? Failure { get; init; }

    /// <summary>Whether it has a lease, and delivers every partition that is assigned to it.</summary>
    public bool IsSettled => !HasLostLease && Partitions.Count == Assigned?.Count;
}
