using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using static Chorus.Kafka.Groups.KafkaMemberRequests;
using Described = Chorus.Kafka.Wire.ConsumerGroupDescribeResponse;

namespace Chorus.Kafka.Groups;

/// <summary>Puts a group into the terms of Kafka's admin clients.</summary>
internal static class GroupDescriptions
{
    /// <summary>An entry of ListGroups.</summary>
    public static ListGroupsResponse.Group ForList(KafkaGroupInfo summary)
    {
        string id = KafkaGroupNames.IdOf(summary.Name);
        return summary.Progress == KafkaProgress.None
            ? new(id, summary.ProtocolType, StateOf(summary.Phase), "classic")
            : new(id, summary.ProtocolType, StateOf(summary.Progress), "consumer");
    }

    /// <summary>An entry of DescribeGroups. Older lag monitors know no other request, so it shows any group.</summary>
    public static DescribeGroupsResponse.Group AsClassic(string id, KafkaGroupInfo group, AclOperations rights)
    {
        if (group.Table is not null)
            return TableAsClassic(id, group, rights);
        bool isStable = group.Phase == KafkaPhase.Stable;
        IEnumerable<DescribeGroupsResponse.Member> members = group.Members.Select(member => isStable
            ? AsClassic(member, MetadataOf(group, member), member.Assignment.Memory)
            : AsClassic(member, metadata: default, assignment: default));
        string protocol = isStable ? group.Protocol : "";
        return new(KafkaError.None, id, StateOf(group.Phase), group.ProtocolType, protocol, [.. members], rights);
    }

    /// <summary>An entry of ConsumerGroupDescribe.</summary>
    public static Described.Group WithTable(string id, KafkaGroupInfo group, AclOperations rights)
    {
        KafkaTable table = group.Table;
        Dictionary<uint, KafkaAssignment> owned = table.ByMember((row, partition) => row.Owners[partition]);
        Dictionary<uint, KafkaAssignment> targets = table.ByMember((row, partition) => row.Targets[partition]);
        IEnumerable<Described.Member> members = group.Members.Select(member => new Described.Member(
            member.Id,
            InstanceOf(member),
            RackId: null,
            EpochOf(group, member),
            member.ClientId,
            member.ClientHost,
            member.IsClassic() ? JoinedTopics.SubscriptionOf(member) : [.. group.SubscriptionOf(member)!.Names],
            group.SubscriptionOf(member) is { Pattern: not "" and var pattern } ? pattern : null,
            Describe(owned.GetValueOrDefault(member.Number)),
            Describe(targets.GetValueOrDefault(member.Number)),
            member.IsClassic() ? Described.MemberType.Classic : Described.MemberType.Consumer));
        return new(
            KafkaError.None, ErrorMessage: null, id, StateOf(group.ProgressOf()), table.Epoch, table.PlannedEpoch,
            table.Assignor, [.. members], rights);
    }

    private static DescribeGroupsResponse.Group TableAsClassic(string id, KafkaGroupInfo group, AclOperations rights)
    {
        Dictionary<uint, KafkaAssignment> owned = group.Table.ByMember((row, partition) => row.Owners[partition]);
        byte[][] subscriptions =
        [
            .. group.Subscriptions.Select(subscription => ConsumerSubscription.EncodeWhole(
                [.. subscription.Topics.Where(topic => topic.Partitions > 0).Select(topic => topic.Name)])),
        ];
        IEnumerable<DescribeGroupsResponse.Member> members = group.Members.Select(member => AsClassic(
            member,
            member.IsClassic() ? member.Protocols[0].Metadata.Memory : subscriptions[member.Subscription - 1],
            ConsumerSubscription.EncodeAssignment(owned.GetValueOrDefault(member.Number) ?? new())));
        KafkaPhase phase = group.ProgressOf() == KafkaProgress.Stable ? KafkaPhase.Stable : KafkaPhase.Syncing;
        return new(KafkaError.None, id, StateOf(phase), group.ProtocolType, group.Table.Assignor, [.. members], rights);
    }

    private static DescribeGroupsResponse.Member AsClassic(
        KafkaMember member, ReadOnlyMemory<byte> metadata, ReadOnlyMemory<byte> assignment) =>
        new(member.Id, InstanceOf(member), member.ClientId, member.ClientHost, metadata, assignment);

    private static int EpochOf(KafkaGroupInfo group, KafkaMember member)
    {
        if (member.Away)
            return ConsumerGroupHeartbeatRequest.StaticLeaveEpoch;
        return member.IsClassic() ? group.Generation : member.Epoch;
    }

    private static Described.Assignment Describe(KafkaAssignment? assignment) => new(
    [
        .. (assignment?.Topics ?? []).Select(
            set => new Described.Topic(TopicUuid.Of(set.Topic, set.Files), set.Topic, [.. set.Partitions])),
    ]);

    private static string StateOf(KafkaPhase phase) => phase switch
    {
        KafkaPhase.Joining => "PreparingRebalance",
        KafkaPhase.Syncing => "CompletingRebalance",
        KafkaPhase.Stable => "Stable",
        _ => "Empty",
    };

    private static string StateOf(KafkaProgress progress) => progress switch
    {
        KafkaProgress.Assigning => "Assigning",
        KafkaProgress.Reconciling => "Reconciling",
        _ => "Stable",
    };
}
