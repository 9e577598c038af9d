using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Error = Chorus.Common.Protocol.KafkaGroupError;

namespace Chorus.Kafka.Groups;

/// <summary>What a ConsumerGroupHeartbeat means, and what its sender is told when it is refused.</summary>
internal static class HeartbeatRules
{
    /// <summary>Most topics that a member may name.</summary>
    public const int NamesMax = 16_384;

    /// <summary>Checks what does not depend on the group.</summary>
    public static KafkaOutcome Check(ConsumerGroupHeartbeatRequest request) => request switch
    {
        { MemberId: "" } or { MemberEpoch: < ConsumerGroupHeartbeatRequest.StaticLeaveEpoch } =>
            new(KafkaError.InvalidRequest, "a heartbeat must have a member id, and an epoch of at least -2"),
        { MemberEpoch: < 0 } => default,
        { MemberEpoch: 0, RebalanceTimeoutMs: < 0 }
            or { MemberEpoch: 0, SubscribedTopicNames: null, SubscribedTopicRegex: null } =>
            new(KafkaError.InvalidRequest, "a member's first heartbeat must have its rebalance timeout and its topics"),
        { SubscribedTopicNames.Length: > NamesMax } =>
            new(KafkaError.InvalidRequest, $"a member may name up to {NamesMax} topics; subscribe by a pattern"),
        { ServerAssignor: not (null or KafkaGroupRules.UniformAssignor or KafkaGroupRules.RangeAssignor) } =>
            new(KafkaError.UnsupportedAssignor, "unknown assignor; set group.remote.assignor to uniform or range"),
        _ => default,
    };

    /// <summary>The subscription that a request asks for, without topics; null if it is the stored one.</summary>
    public static KafkaSubscription? SubscriptionOf(ConsumerGroupHeartbeatRequest request, KafkaSubscription? stored)
    {
        if (request is { SubscribedTopicNames: null, SubscribedTopicRegex: null, ServerAssignor: null })
            return null;
        IEnumerable<string>? names = request.SubscribedTopicNames?.Distinct().Order(StringComparer.Ordinal);
        var asked = new KafkaSubscription
        {
            Names = { names ?? stored?.Names ?? [] },
            Pattern = request.SubscribedTopicRegex ?? stored?.Pattern ?? "",
            Assignor = request.ServerAssignor ?? stored?.Assignor ?? "",
        };
        bool isSame = stored is not null && asked.Names.Equals(stored.Names) && asked.Pattern == stored.Pattern
            && asked.Assignor == stored.Assignor;
        return isSame ? null : asked;
    }

    /// <summary>The revoked partitions that a request no longer lists; null if there are none.</summary>
    public static KafkaAssignment? ReleasedBy(ConsumerGroupHeartbeatRequest request, KafkaAssignment? revoked)
    {
        if (revoked is not { Topics.Count: > 0 } || request.TopicPartitions is null)
            return null;
        ILookup<Guid, int[]> listed = request.TopicPartitions.ToLookup(one => one.TopicId, one => one.Partitions);
        var released = new KafkaAssignment();
        foreach (KafkaPartitionSet set in revoked.Topics)
        {
            IEnumerable<int> kept = listed[TopicUuid.Of(set.Topic, set.Files)].SelectMany(partitions => partitions);
            var gone = new KafkaPartitionSet { Topic = set.Topic, Files = set.Files };
            gone.Partitions.Add(set.Partitions.Except(kept));
            if (gone.Partitions.Count > 0)
                released.Topics.Add(gone);
        }
        return released.Topics.Count > 0 ? released : null;
    }

    /// <summary>Whether the server can take over a running classic group without ending any of its members.</summary>
    public static Error CheckMigration(KafkaGroupInfo group)
    {
        foreach (KafkaMember member in group.Members)
        {
            // librdkafka copies the user data of that assignor into the assignments, but never reads it there.
            bool needsOnlyPartitions = group.Protocol == "cooperative-sticky" || member.Assignment.IsEmpty
                || ConsumerSubscription.IsPlainAssignment(member.Assignment.Memory);
            if (!needsOnlyPartitions || ConsumerSubscription.TopicsOf(member.Protocols[0].Metadata.Memory) is null)
                return Error.GroupIdNotFound;
        }
        // Their next joins add subscriptions, claims and rows, and must find room.
        return group.CalculateSize() > KafkaGroupRules.GroupBytesMax / 2 ? Error.GroupMaxSizeReached : Error.None;
    }

    /// <summary>The group's answer. Only the errors that a person must mend have a message.</summary>
    public static KafkaOutcome OutcomeOf(Error error) => error switch
    {
        Error.GroupIdNotFound => new(
            KafkaError.GroupIdNotFound,
            "its members use Kafka Connect, Kafka Streams or an assignor with data of its own; stop them first, or "
                + "choose another group.id"),
        Error.UnreleasedInstanceId => new(
            KafkaError.UnreleasedInstanceId,
            "another member has this group.instance.id; stop it, or wait for the end of its session if it has crashed"),
        Error.FencedInstanceId => new(
            KafkaError.FencedInstanceId,
            "another member has this member id; restart the consumer"),
        Error.GroupMaxSizeReached => new(
            KafkaError.GroupMaxSizeReached,
            "the group, or all groups together, have no room; use fewer members or subscriptions"),
        _ => new((KafkaError)error),
    };
}
