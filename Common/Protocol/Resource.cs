using System.Text;

namespace Chorus.Common.Protocol;

/// <summary>What an operation names. The default names nothing, so that only the caller's role counts.</summary>
internal readonly ref struct Resource
{
    private Resource(ResourceKind kind, ReadOnlySpan<byte> name, string consumer = "")
    {
        Kind = kind;
        Name = name;
        ConsumerName = consumer;
    }

    public ResourceKind Kind { get; }

    /// <summary>The key, topic or prefix.</summary>
    public ReadOnlySpan<byte> Name { get; }

    /// <summary>Of a consumer or a Kafka group.</summary>
    public string ConsumerName { get; }

    /// <summary>A stored key, or all keys that begin with it.</summary>
    public static Resource Key(ReadOnlySpan<byte> key) => new(ResourceKind.Plain, key);

    /// <summary>Another name that only a prefix of its own covers: a transactional id, or a ticket's topic.</summary>
    public static Resource Plain(string name) => Key(Encoding.UTF8.GetBytes(name));

    public static Resource Topic(ReadOnlySpan<byte> name) => new(ResourceKind.Topic, name);

    public static Resource Topic(string name) => Topic(Encoding.UTF8.GetBytes(name));

    /// <summary>All topics that begin with a prefix.</summary>
    public static Resource TopicListing(ReadOnlySpan<byte> prefix) => new(ResourceKind.TopicListing, prefix);

    /// <summary>The offsets and jobs of one consumer of a topic.</summary>
    public static Resource Consumer(string topic, string consumer) =>
        new(ResourceKind.Consumer, Encoding.UTF8.GetBytes(topic), consumer);

    /// <summary>A Kafka group, which may span topics, by the name that it has as a consumer.</summary>
    public static Resource KafkaGroup(string name) => new(ResourceKind.KafkaGroup, default, name);
}

/// <summary>See the methods of <see cref="Resource"/>.</summary>
internal enum ResourceKind
{
    None,
    Plain,
    Topic,
    TopicListing,
    Consumer,
    KafkaGroup,
}
