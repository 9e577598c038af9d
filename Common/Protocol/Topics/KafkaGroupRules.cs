using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Common.Protocol;

/// <summary>The limits of Kafka's consumer groups, and what makes their commands valid, whatever the state.</summary>
internal static class KafkaGroupRules
{
    /// <summary>Most groups of a cluster. A new one displaces the group that has been empty for longest.</summary>
    public const int GroupsMax = 16_384;

    /// <summary>Most members of a group, with those that are invited.</summary>
    public const int MembersMax = 1024;

    /// <summary>Most protocols of a member.</summary>
    public const int ProtocolsMax = 32;

    /// <summary>Largest group, with the subscriptions and assignments of its members.</summary>
    public const int GroupBytesMax = 4 << 20;

    /// <summary>The same for all groups of a cluster.</summary>
    public const int AllBytesMax = 32 << 20;

    /// <summary>Longest metadata of an offset; Kafka's default.</summary>
    public const int MetadataBytesMax = 4096;

    /// <summary>The same for all offsets of a cluster.</summary>
    public const int AllMetadataBytesMax = 16 << 20;

    /// <summary>Shortest session of a member.</summary>
    public const int SessionMsMin = 1_000;

    /// <summary>Longest session of a member; Kafka's default.</summary>
    public const int SessionMsMax = 1_800_000;

    /// <summary>How long an empty group is remembered, and how often the use of its offsets is noted.</summary>
    public const long DayMicros = 86_400_000_000;

    /// <summary>How long offsets outlast the use of their group.</summary>
    public const long UnusedMicrosMax = 7 * DayMicros;

    /// <summary>The protocol type of the groups of consumers, as opposed to those of Kafka Connect.</summary>
    public const string ConsumerType = "consumer";

    /// <summary>The server's default assignor.</summary>
    public const string UniformAssignor = "uniform";

    /// <summary>The assignor that gives a member the same partitions of each topic.</summary>
    public const string RangeAssignor = "range";

    private const uint HeartbeatMsMax = 3_000;

    /// <summary>How often a member of the consumer protocol is asked to send a heartbeat.</summary>
    public static int HeartbeatMsOf(KafkaMember member) => (int)Math.Min(HeartbeatMsMax, member.SessionMs / 3);

    /// <summary>Whether a group may have a name. It is also the name of its consumers.</summary>
    public static bool IsName(string group) => TopicRules.CheckName("group", group) is null;

    /// <summary>Why the offsets of a group with members cannot be changed in another way.</summary>
    public static string RunningText(string group) =>
        $"consumer {group} is a Kafka group with running members; stop them, and wait for the session of any that has "
        + "crashed";

    /// <summary>Whether a step has all that its kind needs.</summary>
    public static bool IsValid(KafkaGroupStep step) => step.Kind switch
    {
        Kind.Invite or Kind.Add or Kind.Join => step is
        {
            ProtocolType.Length: > 0 and <= byte.MaxValue,
            Member: { Id.Length: > 0, Protocols.Count: > 0 and <= ProtocolsMax, Assignment.IsEmpty: true },
        } && HasValidMember(step) && (step.Subscription is null) == (step.Member.Claimed is null),
        Kind.Beat => step is { Caller: { Id.Length: > 0, Generation: >= 0 }, Member.Protocols.Count: 0 }
            && step.Member.Id == step.Caller.Id && step.Member.Instance == step.Caller.Instance
            && HasValidMember(step) && (step.Caller.Generation > 0 || step.Subscription is not null),
        Kind.Assign => step.Plan is not null,
        Kind.Sync or Kind.Depart => step.Caller is not null,
        Kind.Leave or Kind.Expire => step.Members.Count <= MembersMax,
        _ => step.Kind == Kind.Delete,
    };

    /// <summary>Whether a commit has all that its kind needs.</summary>
    public static bool IsValid(KafkaCommit commit) => IsName(commit.Group)
        && commit.Kind is >= KafkaCommit.Types.Kind.Store and <= KafkaCommit.Types.Kind.Expire
        && (commit.Kind != KafkaCommit.Types.Kind.Store || commit.Caller is not null)
        && commit.Offsets.Count <= TopicLimits.PartitionsMax
        && commit.Offsets.DistinctBy(one => one.Partition).Count() == commit.Offsets.Count
        && commit.Offsets.All(one => one.Metadata.Length <= MetadataBytesMax);

    /// <summary>Whether a topic's consumer is deleted unless its group is in use.</summary>
    public static bool IsUnused(TopicSettings topic, ConsumerInfo consumer, long timeMicros) =>
        consumer.Kafka is { Expires: true } use && !topic.UntilConsumed
        && timeMicros - use.UsedMicros >= UnusedMicrosMax;

    /// <summary>
    /// The messages that any consumer has still to read in a partition. Kafka's may commit beyond the end, and until
    /// they commit, nobody knows where they begin.
    /// </summary>
    public static ulong LagOf(TopicSettings topic, ConsumerPosition position, ulong first, ulong end)
    {
        if (position.HasUntaken)
            return end - position.Untaken + position.OpenJobs;
        if (position.Kafka is { Uncommitted: true } && !topic.UntilConsumed)
            return 0;
        ulong from = Math.Min(end, Math.Max(first, position.Offset));
        ulong lag = end - from;
        for (int i = 0; i < position.Skipped.Count; i++)
        {
            if (position.Skipped[i] >= from)
                lag--;
        }
        return lag;
    }

    // A member is stored as it comes, so it must not bring what only the group may set.
    private static bool HasValidMember(KafkaGroupStep step) =>
        step.Member is { Subscription: 0, Number: 0, Epoch: 0, PreviousEpoch: 0, Revision: 0, Away: false }
        && step.Member.Granted is null
        && (step.Subscription?.Topics ?? []).All(topic => topic.Partitions is >= 0 and <= TopicLimits.PartitionsMax);
}
