using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>The requests that describe and read topics, which every port serves.</summary>
internal static class KafkaReads
{
    public static void AddTo(KafkaPort port, KafkaTopics topics)
    {
        var metadata = new KafkaMetadata(port.Store, topics);
        port.Add(KafkaApi.Metadata, MetadataRequest.Read, metadata.AnswerAsync);
        port.Add(KafkaApi.DescribeCluster, DescribeClusterRequest.Read, metadata.DescribeClusterAsync);
        var offsets = new KafkaListOffsets(port.Store, topics);
        port.Add(KafkaApi.ListOffsets, ListOffsetsRequest.Read, offsets.AnswerAsync);
        if (topics.HasEpochs)
            port.Add(KafkaApi.OffsetForLeaderEpoch, OffsetForLeaderEpochRequest.Read, offsets.EndEpochsAsync);
        var reads = new SharedReads(port.Store, TimeProvider.System, port.Stop);
        var recent = new RecentTopics();
        var lookups = new SharedLookups(topic => FindForFetchAsync(port, topic));
        port.AddFetch((request, response, call) =>
            new FetchResponder(request, response, call, topics, recent, lookups, TimeProvider.System)
                .AnswerAsync(reads));
    }

    // "Out of range" makes a consumer skip messages, so a fetch must not get it before the Loggers were asked.
    private static async ValueTask<TopicInfo?> FindForFetchAsync(KafkaPort port, string name)
    {
        TopicInfo? topic = await port.Store.FindAsync(name, port.Stop).ConfigureAwait(false);
        return topic is null ? null : port.Store.WithTrimmedOffsets(topic);
    }
}
