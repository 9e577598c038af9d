using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;

namespace Chorus.Kafka.Hosts;

/// <summary>The messages that a Logger has archived, as a Kafka cluster with one broker.</summary>
/// <param name="view">The Logger.</param>
/// <param name="record">Its name in the cluster, or in the home of a sharded store.</param>
/// <param name="pages">The messages of that cluster or store.</param>
/// <param name="own">Where clients are told to connect.</param>
internal sealed class ArchiveBroker(LoggerView view, string record, ArchivePages pages, KafkaBroker own) : IKafkaStore
{
    private const string Starting = "the Logger has not opened its archive yet";

    public bool IsArchive => true;

    public ValueTask<KafkaCluster> DescribeAsync(CancellationToken cancellation) =>
        view.Records.FirstOrDefault(one => one.Id == record)?.Describe() is { } log
            ? new(new KafkaCluster(new Guid(log.ClusterId.Span), [own], own, own))
            : throw TopicException.Unavailable(Starting);

    public ValueTask<KafkaListing> ListAsync(CancellationToken cancellation) => pages.IsLoaded
        ? new(new KafkaListing(pages.List(), Unreachable: pages.DoubtAboutList() is null ? null : []))
        : throw TopicException.Unavailable(Starting);

    public async ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation)
    {
        // Any description has the ends, at which a consumer may begin or stop.
        (TopicInfo? info, ArchiveDoubt? doubt) = pages.LookUp(topic);
        if (doubt is { AllowsAnswer: false })
            (info, doubt) = await pages.FindCurrentAsync(topic, _ => true, cancellation).ConfigureAwait(false);
        // Clients take an unknown topic for a deleted one.
        return doubt is null || (info is not null && doubt.AllowsAnswer)
            ? info.WithoutPurged()
            : throw doubt.ToException();
    }

    public async ValueTask<ulong> FirstOffsetAsync(TopicInfo topic, int partition, CancellationToken cancellation) =>
        topic.NotPurged(partition, await pages.FirstOffsetAsync(topic, partition, cancellation).ConfigureAwait(false));

    public TieredPartition Open(string topic) => pages.Open(topic);
}
