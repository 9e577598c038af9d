using System.Buffers.Text;
using System.Text;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;

namespace Chorus.Kafka.Port;

/// <summary>
/// Where a <see cref="KafkaPort"/> gets brokers, topics and messages. Thread-safe; fails as <see cref="ITopicPages"/>
/// does. The default members are those of a source that can only be read.
/// </summary>
internal interface IKafkaStore : ITopicPages
{
    /// <summary>Whether this server has lost its cluster, so that clients should try another one.</summary>
    bool IsCutOff => false;

    /// <summary>The brokers that are alive.</summary>
    ValueTask<KafkaCluster> DescribeAsync(CancellationToken cancellation);

    /// <summary>All topics.</summary>
    ValueTask<KafkaListing> ListAsync(CancellationToken cancellation);

    /// <summary>Creates a topic that a client has asked about; false if this server creates none, or no more.</summary>
    ValueTask<bool> TryCreateAsync(string topic) => new(false);

    /// <summary>Finds a topic, and says which of its ends are in doubt because of open transactions.</summary>
    ValueTask<TopicInfo?> FindWithDoubtsAsync(string topic, CancellationToken cancellation) =>
        FindAsync(topic, cancellation);

    /// <summary>Answers a search; null if this source knows only the times of the log.</summary>
    ValueTask<OffsetRange?> SearchAsync(string topic, TimeSearch search, CancellationToken cancellation) =>
        new((OffsetRange?)null);
}

/// <summary>The topics of a store.</summary>
/// <param name="Topics">By name, without their consumers.</param>
/// <param name="Unreachable">
/// Null if all groups of the store have answered; otherwise the other topics, as far as they are known.
/// </param>
internal sealed record KafkaListing(IReadOnlyList<TopicInfo> Topics, string[]? Unreachable = null);

/// <summary>What clients are told about a cluster.</summary>
/// <param name="ClusterId">Of the cluster, or of the home of a sharded store.</param>
/// <param name="Brokers">By id.</param>
/// <param name="Leader">Named for all partitions and groups, although every broker serves them.</param>
/// <param name="Own">The broker that answers.</param>
internal sealed record KafkaCluster(
    Guid ClusterId, IReadOnlyList<KafkaBroker> Brokers, KafkaBroker Leader, KafkaBroker Own)
{
    /// <summary>The ids of the voters that are down. Kafka counts such brokers among a partition's replicas.</summary>
    public int[] OfflineIds { get; init; } = [];

    /// <summary>The replication factor that clients are told.</summary>
    public int ReplicaCount => Brokers.Count + OfflineIds.Length;

    /// <summary>The id in Kafka's form.</summary>
    public string Id => Base64Url.EncodeToString(ClusterId.ToByteArray(bigEndian: true));
}

/// <summary>An address at which Kafka's clients connect. Servers with the same address are one broker.</summary>
internal sealed record KafkaBroker(HostEndpoint Address)
{
    private const uint IdsMax = 1_000_000_000;

    /// <summary>Follows from the address, so all servers agree on it.</summary>
    public int Id { get; } = 1 + (int)(Crc32C.Compute(Encoding.UTF8.GetBytes(Address.ToString())) % IdsMax);
}
