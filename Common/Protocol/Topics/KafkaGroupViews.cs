namespace Chorus.Common.Protocol;

/// <summary>What both the store and the ports read from the record of a Kafka group.</summary>
internal static class KafkaGroupViews
{
    /// <summary>In a table, the number of no member.</summary>
    public const uint Nobody = 0;

    /// <summary>Whether a member uses the classic protocol, and not the consumer protocol of KIP-848.</summary>
    public static bool IsClassic(this KafkaMember member) => member.Epoch == 0;

    /// <summary>A member's subscription; null for a classic one that has joined without it.</summary>
    public static KafkaSubscription? SubscriptionOf(this KafkaGroupInfo group, KafkaMember? member) =>
        member is { Subscription: > 0 } ? group.Subscriptions[member.Subscription - 1] : null;

    /// <summary>Whether members or topics have changed since the targets were set.</summary>
    public static bool NeedsPlan(this KafkaTable table) => table.PlannedEpoch != table.Epoch;

    /// <summary>How far the members are from their targets.</summary>
    public static KafkaProgress ProgressOf(this KafkaGroupInfo group) => group.Table switch
    {
        null => group.Progress,
        var table when table.NeedsPlan() => KafkaProgress.Assigning,
        { AwaitsClaims: false } table when table.Rows.All(row => row.Owners.Equals(row.Targets)) =>
            KafkaProgress.Stable,
        _ => KafkaProgress.Reconciling,
    };

    /// <summary>Sorts the partitions by the member's number that a function gives for each.</summary>
    public static Dictionary<uint, KafkaAssignment> ByMember(this KafkaTable table, Func<KafkaRow, int, uint> memberOf)
    {
        Dictionary<uint, KafkaAssignment> assignments = [];
        foreach (KafkaRow row in table.Rows)
        {
            for (int partition = 0; partition < row.Owners.Count; partition++)
            {
                uint member = memberOf(row, partition);
                if (member == Nobody)
                    continue;
                if (!assignments.TryGetValue(member, out KafkaAssignment? assignment))
                    assignments[member] = assignment = new KafkaAssignment();
                assignment.Add(row, partition);
            }
        }
        return assignments;
    }

    /// <summary>Adds a partition. Those of one row must be added in succession.</summary>
    public static void Add(this KafkaAssignment assignment, KafkaRow row, int partition)
    {
        if (assignment.Topics is not [.., var last] || last.Files != row.Files || last.Topic != row.Topic)
            assignment.Topics.Add(new KafkaPartitionSet { Topic = row.Topic, Files = row.Files });
        assignment.Topics[^1].Partitions.Add(partition);
    }

    /// <summary>Lists the partitions one by one.</summary>
    public static IEnumerable<(string Topic, ulong Files, int Partition)> Flatten(this KafkaAssignment assignment) =>
        assignment.Topics.SelectMany(set => set.Partitions, (set, partition) => (set.Topic, set.Files, partition));

    /// <summary>The partitions of a commit in one topic.</summary>
    public static KafkaPartitionSet PartitionsOf(string topic, IEnumerable<KafkaOffset> offsets) =>
        new() { Topic = topic, Partitions = { offsets.Select(offset => (int)offset.Partition) } };
}
