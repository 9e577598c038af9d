using System.Text;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;

namespace Chorus.Kafka.Hosts;

/// <summary>The store as a Kafka port sees it; in a sharded one, the topics of all groups.</summary>
/// <param name="requests">The way to the store.</param>
/// <param name="brokers">The ports of this cluster.</param>
/// <param name="partitions">See <see cref="KafkaOptions.Partitions"/>.</param>
/// <param name="pages">The messages.</param>
/// <param name="lookups">Limits the waits for other groups.</param>
internal sealed class KafkaClusterStore(
    TopicRequests requests, KafkaBrokers brokers, int partitions, ClusterPages pages, ShardLookups lookups)
    : IKafkaStore
{
    private volatile string[] _listed = [];

    public bool IsCutOff => brokers.IsCutOff;

    public ValueTask<KafkaCluster> DescribeAsync(CancellationToken cancellation) => brokers.DescribeAsync(cancellation);

    public bool ServesHistory => pages.ServesHistory;

    public async ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation)
    {
        ShardGroup? group = lookups.GroupOf(ShardSlots.Of(Encoding.ASCII.GetBytes(topic)));
        return (await lookups.RunAsync(group, token => pages.FindAsync(topic, token), cancellation)
            .ConfigureAwait(false)).WithoutPurged();
    }

    public async ValueTask<ulong> FirstOffsetAsync(TopicInfo topic, int partition, CancellationToken cancellation) =>
        topic.NotPurged(partition, await pages.FirstOffsetAsync(topic, partition, cancellation).ConfigureAwait(false));

    public TopicInfo WithTrimmedOffsets(TopicInfo topic) => pages.WithTrimmedOffsets(topic).WithoutPurged();

    public TieredPartition Open(string topic) => pages.Open(topic);

    // Some clients begin by asking for all topics, so one group that is down must not fail the listing.
    public async ValueTask<KafkaListing> ListAsync(CancellationToken cancellation)
    {
        byte[] query = TopicCommand.Query("", new TopicQuery { Prefix = true });
        ClientResult[] results =
            await requests.ReadAllAsync(query, lookups.ReadAsync, cancellation).ConfigureAwait(false);
        ClientResult[] read = results.Any(result => result.IsOk) ? [.. results.Where(result => result.IsOk)] : results;
        TopicInfo[] topics =
        [
            .. read.SelectMany(result => TopicResponses.ListOf(result))
                .OrderBy(topic => topic.Name, StringComparer.Ordinal),
        ];
        IEnumerable<string> names = topics.Select(topic => topic.Name);
        string[]? unreachable = read.Length < results.Length ? [.. _listed.Except(names)] : null;
        _listed = [.. names, .. unreachable ?? []];
        return new KafkaListing(topics, unreachable);
    }

    public async ValueTask<bool> TryCreateAsync(string topic)
    {
        if (partitions == 0)
            return false;
        // A mere look creates the topic, and must not choose a limit for those who publish to it later.
        TopicStep step = KafkaTopicAdmin.Creation(topic, TopicState.Defaults, partitions);
        TopicReply reply = await requests.TryAsync(step, default).ConfigureAwait(false);
        return reply.Failure is Failure.None or Failure.Exists ? true : throw TopicException.Of(reply);
    }

    public async ValueTask<TopicInfo?> FindWithDoubtsAsync(string topic, CancellationToken cancellation)
    {
        byte[] query = TopicCommand.Query(topic, new TopicQuery { EndsInDoubt = true });
        ClientResult result = await requests.Client.ReadAsync(query, cancellation).ConfigureAwait(false);
        return TopicList.Parser.ParseFrom(result.EnsureAnswered().Payload.Span).Topics.FirstOrDefault();
    }

    public async ValueTask<OffsetRange?> SearchAsync(string topic, TimeSearch search, CancellationToken cancellation)
    {
        byte[] query = TopicCommand.Query(topic, new TopicQuery { Search = search });
        ClientResult result = await requests.Client.ReadAsync(query, cancellation).ConfigureAwait(false);
        TopicList list = TopicList.Parser.ParseFrom(result.EnsureAnswered().Payload.Span);
        TopicInfo? info = list.Topics.FirstOrDefault();
        OffsetRange? kept = info?.Found;
        if (!ServesHistory || !search.HasTimeMs)
            return kept;
        // This comes second, so that it covers what was trimmed before the first search.
        ulong firstKept = info?.Partitions.ElementAtOrDefault((int)search.Partition)?.First ?? 0;
        return await Open(topic).SearchTrimmedAsync(search, firstKept, cancellation).ConfigureAwait(false) ?? kept;
    }
}
