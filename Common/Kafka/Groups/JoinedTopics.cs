using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Groups;

/// <summary>
/// Which topics a member's subscription meant when it was stored. Its positions belong to those, and not to a later
/// topic of the same name. Immutable.
/// </summary>
internal sealed class JoinedTopics
{
    /// <summary>How many deleted topics are remembered. A pattern may see topics come and go without end.</summary>
    public const int DeletedMax = 64;

    public static readonly JoinedTopics None = new([]);

    private readonly Dictionary<string, KafkaTopic> _topics = [];

    /// <param name="subscribed">The topics of the subscription.</param>
    /// <param name="owned">The member also has positions in a topic that it has dropped, until it releases it.</param>
    public JoinedTopics(IEnumerable<KafkaTopic> subscribed, KafkaAssignment? owned = null)
    {
        foreach (KafkaTopic topic in subscribed)
            _topics[topic.Name] = topic;
        foreach (KafkaPartitionSet set in owned?.Topics ?? [])
            _topics.TryAdd(set.Topic, new KafkaTopic { Name = set.Topic, Files = set.Files });
    }

    /// <summary>All topics of the note.</summary>
    public IEnumerable<string> Names => _topics.Keys;

    /// <summary>The topics that have existed.</summary>
    public IEnumerable<string> Found => Names.Where(name => _topics[name].Files != 0);

    /// <summary>The topics that the join has not found. The member must join again before it reads one.</summary>
    public IEnumerable<string> Missing => Names.Where(name => _topics[name].Files == 0);

    /// <summary>The topics that a classic consumer subscribes to, each once.</summary>
    public static string[] SubscriptionOf(KafkaMember member) =>
        member.Protocols.Count == 0
            ? []
            : [.. (ConsumerSubscription.TopicsOf(member.Protocols[0].Metadata.Memory) ?? []).Distinct()];

    /// <summary>Reads those of a member.</summary>
    public static JoinedTopics Of(KafkaGroupInfo group, KafkaMember member)
    {
        if (group.SubscriptionOf(member) is not { } subscription)
            return new(ProtocolNote.Read(member));
        if (member.IsClassic())
            return new(subscription.Topics);
        Dictionary<uint, KafkaAssignment> owned = group.Table.ByMember(
            (row, partition) => row.Owners[partition] == member.Number ? member.Number : KafkaGroupViews.Nobody);
        return new(subscription.Topics, owned.GetValueOrDefault(member.Number));
    }

    /// <summary>What a subscription keeps of a topic.</summary>
    public static KafkaTopic EntryOf(TopicInfo topic) =>
        new() { Name = topic.Name, Files = topic.Files, Partitions = topic.Partitions.Count };

    /// <summary>What is known of a topic.</summary>
    public KafkaTopic EntryOf(string name) => _topics.GetValueOrDefault(name) ?? new KafkaTopic { Name = name };

    /// <summary>The same after a lookup. A deleted topic keeps its identity, since its name may come back.</summary>
    /// <param name="name">The topic.</param>
    /// <param name="present">The topics that were found.</param>
    /// <param name="isCertain">Whether it does not exist if it was not found.</param>
    public KafkaTopic EntryOf(string name, IReadOnlyDictionary<string, TopicInfo> present, bool isCertain)
    {
        if (present.TryGetValue(name, out TopicInfo? topic))
            return EntryOf(topic);
        return isCertain ? new KafkaTopic(EntryOf(name)) { Partitions = 0 } : EntryOf(name);
    }

    /// <summary>Adds subscription and claims to the join of a classic member, whose topics these were.</summary>
    /// <param name="join">An ADD or a JOIN.</param>
    /// <param name="present">The topics that exist now.</param>
    /// <param name="isComplete">Whether all could be looked up.</param>
    /// <param name="mayUse">Whether the member has the rights for a topic.</param>
    public void AddTo(
        KafkaGroupStep join, IReadOnlyDictionary<string, TopicInfo> present, bool isComplete, Func<string, bool> mayUse)
    {
        string[] subscribed = SubscriptionOf(join.Member);
        // librdkafka leaves a topic out of its subscription while it does not exist.
        IEnumerable<KafkaTopic> deleted = Found.Except(subscribed).Except(present.Keys).Take(DeletedMax)
            .Select(name => EntryOf(name, present, isCertain: true));
        IEnumerable<KafkaTopic> topics = subscribed.Where(name => mayUse(name) || _topics.ContainsKey(name))
            .Select(name => EntryOf(name, present, isComplete));
        join.Subscription = new KafkaSubscription();
        join.Subscription.Topics.Add(topics.Concat(deleted).OrderBy(topic => topic.Name, StringComparer.Ordinal));
        join.Member.Claimed = new KafkaAssignment();
        foreach (KafkaPartitionSet set in ConsumerSubscription.OwnedOf(join.Member.Protocols[0].Metadata.Memory))
        {
            set.Files = present.GetValueOrDefault(set.Topic)?.Files ?? 0;
            join.Member.Claimed.Topics.Add(set);
        }
    }

    /// <summary>Whether the name of a topic meant another one at the join.</summary>
    public bool IsReplacedBy(TopicInfo? topic) =>
        topic is not null && EntryOf(topic.Name).Files != 0 && !Has(topic);

    /// <summary>Whether the member has joined with exactly this topic.</summary>
    public bool Has(TopicInfo topic) =>
        ProtocolNote.MarkOf(EntryOf(topic.Name).Files) == ProtocolNote.MarkOf(topic.Files);

    /// <summary>Whether a topic has appeared or grown.</summary>
    public bool LacksPartitionsOf(TopicInfo topic) => EntryOf(topic.Name).Partitions < topic.Partitions.Count;
}
