using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Web;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;

namespace Chorus.Doors;

/// <summary>The store as a Kafka port sees it; in a sharded one, the topics of all groups.</summary>
/// <param name="requests">The way to the store.</param>
/// <param name="brokers">The ports of this cluster.</param>
/// <param name="partitions">See <see cref="KafkaOptions.Partitions"/>.</param>
internal sealed class KafkaClusterStore(TopicRequests requests, KafkaBrokers brokers, int partitions) : IKafkaStore
{
    private readonly ClusterPages _pages = new(requests);

    public bool MayLag => false;

    public bool IsCutOff => brokers.IsCutOff;

    public ValueTask<KafkaCluster> DescribeAsync(CancellationToken cancellation) => brokers.DescribeAsync(cancellation);

    public ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation) =>
        _pages.FindAsync(topic, cancellation);

    public ValueTask<FetchedPage> FetchAsync(string topic, TopicFetch fetch, CancellationToken cancellation) =>
        _pages.FetchAsync(topic, fetch, cancellation);

    public ValueTask<IReadOnlyList<TopicInfo>> ListAsync(CancellationToken cancellation) =>
        requests.ListAsync("", new TopicQuery { Prefix = true }, cancellation);

    public async ValueTask<bool> TryCreateAsync(string topic)
    {
        if (partitions == 0)
            return false;
        TopicStep step = KafkaTopicAdmin.Creation(topic, new TopicSettings { Partitions = (uint)partitions });
        TopicReply reply = await requests.TryAsync(step, default).ConfigureAwait(false);
        return reply.Failure is Failure.None or Failure.Exists ? true : throw TopicException.Of(reply);
    }

    public async ValueTask<OffsetRange?> SearchAsync(string topic, TimeSearch search, CancellationToken cancellation)
    {
        byte[] query = TopicCommand.Query(topic, new TopicQuery { Search = search });
        ClientResult result = await requests.Client.ReadAsync(query, cancellation).ConfigureAwait(false);
        return TopicList.Parser.ParseFrom(result.EnsureAnswered().Payload.Span).Topics.FirstOrDefault()?.Found;
    }
}
