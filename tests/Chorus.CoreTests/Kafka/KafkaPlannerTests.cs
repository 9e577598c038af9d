using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Kafka;

/// <summary>The assignors, on random groups.</summary>
public sealed class KafkaPlannerTests
{
    private readonly Random _random = new(848);

    [Fact]
    public void With_equal_subscriptions_a_join_or_a_leave_moves_only_that_members_partitions()
    {
        for (int round = 0; round < 50; round++)
        {
            var group = new KafkaGroupInfo { Table = new() };
            KafkaTopic[] topics = NewTopics();
            Add(group, "first", topics);
            for (int change = 0; change < 20; change++)
            {
                uint[] before = TargetsOf(group);
                uint changed = group.Members.Count > 1 && _random.Next(3) == 0
                    ? Remove(group, _random.Next(group.Members.Count))
                    : Add(group, $"{change}", topics);

                Assert.All(before.Zip(TargetsOf(group)), one => Assert.True(
                    one.First == one.Second || one.First == changed || one.Second == changed));
                AssertEven(group);
            }
        }
    }

    [Fact]
    public void With_any_subscriptions_no_single_move_would_be_more_even_and_a_second_plan_changes_nothing()
    {
        for (int round = 0; round < 50; round++)
        {
            var group = new KafkaGroupInfo { Table = new() };
            KafkaTopic[] topics = NewTopics();
            for (int member = 0; member < 10; member++)
            {
                Add(group, $"{member}", topics.Where(_ => _random.Next(2) == 0));

                AssertEven(group);
                Assert.Empty(KafkaPlanner.Plan(group).Plan.Rows);
            }
        }
    }

    [Fact]
    public void Ranges_follow_the_order_of_the_ids_in_every_topic()
    {
        var group = new KafkaGroupInfo { Table = new() };
        KafkaTopic[] topics = [new() { Name = "t", Partitions = 5 }, new() { Name = "u", Partitions = 5 }];
        Add(group, "b", topics);

        Add(group, "a", topics, KafkaGroupRules.RangeAssignor);

        Assert.Equal("2221122211", string.Concat(TargetsOf(group)));
    }

    private static uint[] TargetsOf(KafkaGroupInfo group) => [.. group.Table.Rows.SelectMany(row => row.Targets)];

    private static uint Add(KafkaGroupInfo group, string id, IEnumerable<KafkaTopic> topics, string assignor = "")
    {
        var member = new KafkaMember { Id = id, Epoch = 1 };
        group.Members.Add(member);
        KafkaRoster.Subscribe(group, member, new KafkaSubscription { Assignor = assignor, Topics = { topics } });
        Plan(group);
        return member.Number;
    }

    private static uint Remove(KafkaGroupInfo group, int index)
    {
        uint number = group.Members[index].Number;
        group.Members.RemoveAt(index);
        Plan(group);
        return number;
    }

    private static void Plan(KafkaGroupInfo group)
    {
        KafkaRoster.FollowMembers(group);
        new KafkaTableChanges(group).Assign(KafkaPlanner.Plan(group).Plan, version: 1);
    }

    private static void AssertEven(KafkaGroupInfo group)
    {
        var loads = TargetsOf(group).CountBy(target => target).ToDictionary();
        foreach (KafkaRow row in group.Table.Rows)
        {
            HashSet<uint> subscribers =
            [
                .. group.Members.Where(one => group.SubscriptionOf(one)!.Topics.Any(topic => topic.Name == row.Topic))
                    .Select(member => member.Number),
            ];
            Assert.Subset(subscribers, row.Targets.ToHashSet());
            Assert.InRange(row.Targets.Max(one => loads[one]) - subscribers.Min(loads.GetValueOrDefault), 0, 1);
        }
    }

    private KafkaTopic[] NewTopics() =>
    [
        .. Enumerable.Range(0, _random.Next(1, 6))
            .Select(number => new KafkaTopic { Name = $"t{number}", Partitions = _random.Next(1, 20) }),
    ];
}
