using System.Diagnostics;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Bench.Cost;

/// <summary>How long the leader's loop takes to plan the largest Kafka group of one cluster.</summary>
internal static class GroupPlans
{
    private const int Repeats = 7;

    /// <summary>Prints a line for each case: its name, a tab, and the median in milliseconds.</summary>
    public static void Measure()
    {
        foreach (int topics in (int[])[64, TopicLimits.TopicsMax])
        {
            Measure($"{topics} topics, range", NewGroup(topics, KafkaGroupRules.RangeAssignor, targetOf: _ => 0));
            Measure($"{topics} topics, all free", NewGroup(topics, "", targetOf: _ => 0));
            Measure($"{topics} topics, all at one member", NewGroup(topics, "", targetOf: _ => 1));
            Measure(
                $"{topics} topics, one member joins",
                NewGroup(topics, "", targetOf: place => 1 + (place % (KafkaGroupRules.MembersMax - 1))));
            Measure($"{topics} topics, 8 subscriptions", WithSubscriptions(NewGroup(topics, "", _ => 0), 8));
            KafkaGroupInfo joined = NewGroup(topics, "", targetOf: place => 1 + (place % KafkaGroupRules.MembersMax));
            Measure($"{topics} topics, applying a join", () => Join(joined));
        }
    }

    private static void Measure(string name, KafkaGroupInfo group) =>
        Measure(name, () => KafkaGroupCommand.Write("bench", KafkaPlanner.Plan(group)));

    private static void Measure(string name, Action work)
    {
        double[] milliseconds = new double[Repeats];
        for (int i = 0; i < Repeats; i++)
        {
            long start = Stopwatch.GetTimestamp();
            work();
            milliseconds[i] = Stopwatch.GetElapsedTime(start).TotalMilliseconds;
        }
        Console.WriteLine(FormattableString.Invariant($"{name}\t{milliseconds.Order().ElementAt(Repeats / 2)}"));
    }

    // What every replica does when a member joins again.
    private static void Join(KafkaGroupInfo group)
    {
        KafkaMember known = group.Members[^1];
        var step = new KafkaGroupStep
        {
            Kind = KafkaGroupStep.Types.Kind.Beat,
            Caller = new KafkaCaller { Id = known.Id },
            Member = new KafkaMember { Id = known.Id },
            Subscription = group.Subscriptions[0].Clone(),
            Replaces = known.Id,
            Revision = known.Revision,
        };
        long roomBytes = KafkaGroupRules.GroupBytesMax - group.CalculateSize();
        KafkaGroupError error = new KafkaGroupChanges(new KafkaGroup(group), version: 1, roomBytes).Apply(step).Error;
        if (error != KafkaGroupError.None)
            throw new InvalidOperationException($"the join has failed with {error}");
    }

    // Each has a random half of the topics.
    private static KafkaGroupInfo WithSubscriptions(KafkaGroupInfo group, int count)
    {
        var random = new Random(1);
        KafkaSubscription all = group.Subscriptions[0];
        for (int i = 0; i < count; i++)
            group.Subscriptions.Add(new KafkaSubscription { Topics = { all.Topics.Where(IsChosen) } });
        foreach ((int index, KafkaMember member) in group.Members.Index())
            member.Subscription = 2 + (index % count);
        KafkaRoster.FollowMembers(group);
        return group;

        bool IsChosen(KafkaTopic _) => random.Next(2) == 0;
    }

    private static KafkaGroupInfo NewGroup(int topics, string assignor, Func<uint, uint> targetOf)
    {
        var subscription = new KafkaSubscription { Assignor = assignor };
        int partitions = TopicLimits.AllPartitionsMax / topics;
        for (uint i = 1; i <= topics; i++)
            subscription.Topics.Add(new KafkaTopic { Name = $"events-{i}", Files = i, Partitions = partitions });
        var group = new KafkaGroupInfo { Table = new(), Subscriptions = { subscription } };
        for (int i = 0; i < KafkaGroupRules.MembersMax; i++)
            group.Members.Add(new KafkaMember { Id = $"{Guid.NewGuid()}", Epoch = 1, Subscription = 1 });
        KafkaRoster.FollowMembers(group);
        uint place = 0;
        foreach (KafkaRow row in group.Table.Rows)
        {
            for (int partition = 0; partition < partitions; partition++)
                row.Owners[partition] = row.Targets[partition] = targetOf(place++);
        }
        return group;
    }
}
