using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Chooses the targets of a group's partitions. Only the leader runs it, and the log has the result, so the assignors
/// can change without a command version.
/// </summary>
internal static class KafkaPlanner
{
    private static readonly EqualityComparer<List<int>> ByContent =
        EqualityComparer<List<int>>.Create((left, right) => left!.SequenceEqual(right!), HashOf);

    /// <summary>The ASSIGN for a group that has a table.</summary>
    public static KafkaGroupStep Plan(KafkaGroupInfo group)
    {
        var plan = new KafkaTable { Epoch = group.Table.Epoch, Assignor = ChooseAssignor(group) };
        List<TopicPool> pools = PoolsOf(group);
        if (plan.Assignor == KafkaGroupRules.RangeAssignor)
            pools.ForEach(AssignRanges);
        else
            new UniformAssignor().Assign(pools);
        foreach ((KafkaRow row, uint[] targets) in pools.SelectMany(pool => pool.Topics))
        {
            if (!row.Targets.SequenceEqual(targets))
                plan.Rows.Add(new KafkaRow { Topic = row.Topic, Files = row.Files, Targets = { targets } });
        }
        return new KafkaGroupStep { Kind = KafkaGroupStep.Types.Kind.Assign, Plan = plan };
    }

    // The oldest voter breaks a tie.
    private static string ChooseAssignor(KafkaGroupInfo group) => group.Members
        .Select(member => group.SubscriptionOf(member)?.Assignor)
        .Where(name => !string.IsNullOrEmpty(name))
        .GroupBy(name => name)
        .MaxBy(votes => votes.Count())?.Key ?? KafkaGroupRules.UniformAssignor;

    private static List<TopicPool> PoolsOf(KafkaGroupInfo group)
    {
        var subscribers = new KafkaSubscribers(group);
        // A static member has a new id after each restart, and must keep its place in the ranges.
        KafkaMember[] ordered =
            [.. group.Members.OrderBy(one => one.Instance.Length > 0 ? one.Instance : one.Id, StringComparer.Ordinal)];
        List<TopicPool> pools = [];
        foreach (IGrouping<List<int>, KafkaRow> rows in
            group.Table.Rows.GroupBy(subscribers.SubscriptionsOf, ByContent))
        {
            bool IsSubscriber(uint member) => subscribers.Includes(rows.Key, member);
            if (rows.Key.Count > 0)
                pools.Add(new(MembersWith(rows.Key, ordered), [.. rows.Select(row => Begin(row, IsSubscriber))]));
        }
        return pools;
    }

    private static int HashOf(List<int> numbers)
    {
        var hash = new HashCode();
        foreach (int number in numbers)
            hash.Add(number);
        return hash.ToHashCode();
    }

    private static uint[] MembersWith(List<int> subscriptions, KafkaMember[] members)
    {
        Span<bool> isIncluded = stackalloc bool[KafkaGroupRules.MembersMax + 1];
        isIncluded.Clear();
        foreach (int subscription in subscriptions)
            isIncluded[subscription] = true;
        Span<uint> numbers = stackalloc uint[KafkaGroupRules.MembersMax];
        int count = 0;
        foreach (KafkaMember member in members)
        {
            if (isIncluded[member.Subscription])
                numbers[count++] = member.Number;
        }
        return numbers[..count].ToArray();
    }

    // A partition whose target has left may as well stay with its owner.
    private static PlannedTopic Begin(KafkaRow row, Predicate<uint> isSubscriber)
    {
        uint[] targets = new uint[row.Targets.Count];
        for (int partition = 0; partition < targets.Length; partition++)
        {
            bool stays = row.Targets[partition] == KafkaGroupViews.Nobody && isSubscriber(row.Owners[partition]);
            targets[partition] = stays ? row.Owners[partition] : row.Targets[partition];
        }
        return new PlannedTopic(row, targets);
    }

    private static void AssignRanges(TopicPool pool)
    {
        foreach (PlannedTopic topic in pool.Topics)
        {
            (int share, int remainder) = Math.DivRem(topic.Targets.Length, pool.Members.Length);
            int from = 0;
            for (int rank = 0; from < topic.Targets.Length; rank++)
            {
                int count = rank < remainder ? share + 1 : share;
                Array.Fill(topic.Targets, pool.Members[rank], from, count);
                from += count;
            }
        }
    }
}

/// <summary>Topics that have the same subscribers. Most groups have only one such pool.</summary>
/// <param name="Members">The numbers of the subscribers, ordered by instance or id.</param>
/// <param name="Topics">The topics.</param>
internal sealed record TopicPool(uint[] Members, PlannedTopic[] Topics);

/// <summary>A row of the table, and the targets that an assignor changes.</summary>
internal sealed record PlannedTopic(KafkaRow Row, uint[] Targets);
