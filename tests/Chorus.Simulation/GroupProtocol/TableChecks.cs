using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Simulation.Checks;

namespace Chorus.Simulation.GroupProtocol;

/// <summary>What must hold of a group after each step.</summary>
internal static class TableChecks
{
    public static void Check(KafkaGroupInfo group, KafkaGroupInfo summary)
    {
        if ((summary.Phase == KafkaPhase.Empty) != (group.Members.Count == 0))
            throw new Violation("only a group without members looks idle", Describe(group));
        if ((group.Table is null) != group.Members.All(member => member.IsClassic()))
            throw new Violation("a client assigns if all members are classic", Describe(group));
        foreach (KafkaRow row in group.Table?.Rows ?? [])
            Check(group, row);
    }

    /// <summary>One line for the trace.</summary>
    public static string Describe(KafkaGroupInfo group)
    {
        IEnumerable<string> members = group.Members.Select(member => $"{member.Number}={member.Id}@{member.Epoch}");
        IEnumerable<string> rows = (group.Table?.Rows ?? [])
            .Select(row => $"{row.Topic}:{string.Concat(row.Owners)}>{string.Concat(row.Targets)}");
        return $"{group.Phase} {group.Generation} {string.Join(' ', members.Concat(rows))}";
    }

    private static void Check(KafkaGroupInfo group, KafkaRow row)
    {
        bool Subscribes(KafkaMember member) => (group.SubscriptionOf(member)?.Topics ?? [])
            .Any(topic => topic.Name == row.Topic && topic.Files == row.Files && topic.Partitions > 0);
        int LoadOf(uint member) => group.Table.Rows.Sum(one => one.Targets.Count(target => target == member));

        uint[] subscribers = [.. group.Members.Where(Subscribes).Select(member => member.Number)];
        if (row.Targets.Except(subscribers).Any(target => target != KafkaGroupViews.Nobody))
            throw new Violation("a target subscribes to its topic", Describe(group));
        if (subscribers.Length == 0 || group.Table.NeedsPlan())
            return;
        if (!SubscribedTopics.NamesOf(group)!.Contains(row.Topic))
            throw new Violation("OffsetDelete spares what is being read", Describe(group));
        bool isUneven = group.Table.Assignor == KafkaGroupRules.UniformAssignor
            && row.Targets.Max(LoadOf) > subscribers.Min(LoadOf) + 1;
        if (isUneven || row.Targets.Contains(KafkaGroupViews.Nobody))
            throw new Violation("every change is planned", Describe(group));
    }
}
