using Chorus.Common.Store;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Chorus.Web;

namespace Chorus.Kafka.Topics;

/// <summary>The requests that describe and read topics, which every port serves.</summary>
internal static class KafkaReads
{
    public static void AddTo(KafkaPort port, KafkaTopics topics, Func<LocalPages?>? localPages = null)
    {
        var metadata = new KafkaMetadata(port.Store, topics);
        port.Add(KafkaApi.Metadata, MetadataRequest.Read, metadata.AnswerAsync);
        port.Add(KafkaApi.DescribeCluster, DescribeClusterRequest.Read, metadata.DescribeClusterAsync);
        var offsets = new KafkaListOffsets(port.Store, topics);
        port.Add(KafkaApi.ListOffsets, ListOffsetsRequest.Read, offsets.AnswerAsync);
        if (topics.HasEpochs)
            port.Add(KafkaApi.OffsetForLeaderEpoch, OffsetForLeaderEpochRequest.Read, offsets.EndEpochsAsync);
        var fetches = new SharedFetches(port.Store, port.Stop, localPages);
        port.AddFetch((request, response, call) =>
            new KafkaFetch(request, response, call, topics, fetches).AnswerAsync());
    }
}
