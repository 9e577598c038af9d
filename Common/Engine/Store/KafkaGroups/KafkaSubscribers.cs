using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Which members of a group may get the partitions of a topic. Valid until its members change.</summary>
internal sealed class KafkaSubscribers
{
    private readonly KafkaMember?[] _members;
    private readonly Dictionary<RowKey, List<int>> _subscriptions = [];

    public KafkaSubscribers(KafkaGroupInfo group)
    {
        _members = new KafkaMember?[group.Members.Max(member => member.Number) + 1];
        foreach (KafkaMember member in group.Members.Where(member => member.Number != KafkaGroupViews.Nobody))
            _members[member.Number] = member;
        foreach ((int index, KafkaSubscription subscription) in group.Subscriptions.Index())
        {
            foreach (KafkaTopic topic in subscription.Topics.Where(topic => topic.Partitions > 0))
            {
                if (!_subscriptions.TryGetValue(new(topic), out List<int>? numbers))
                    _subscriptions[new(topic)] = numbers = [];
                numbers.Add(index + 1);
            }
        }
    }

    /// <summary>Finds a member by its number in the table.</summary>
    public KafkaMember? Find(uint number) => number < _members.Length ? _members[number] : null;

    /// <summary>The numbers of the subscriptions that have a topic, in ascending order.</summary>
    public List<int> SubscriptionsOf(KafkaRow row) => _subscriptions.GetValueOrDefault(new(row)) ?? [];

    /// <summary>Whether a member exists, and has one of the subscriptions of a topic.</summary>
    public bool Includes(List<int> subscriptions, uint number) =>
        Find(number) is { } member && subscriptions.BinarySearch(member.Subscription) >= 0;
}

/// <summary>The topic of a row.</summary>
internal readonly record struct RowKey(string Topic, ulong Files)
{
    public RowKey(KafkaRow row)
        : this(row.Topic, row.Files)
    {
    }

    public RowKey(KafkaTopic topic)
        : this(topic.Name, topic.Files)
    {
    }

    /// <summary>Topics seldom share their time of creation, so the name need not be hashed.</summary>
    public override int GetHashCode() => Files.GetHashCode();
}
