using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Chorus.Web;

namespace Chorus.Kafka.Topics;

/// <summary>The requests that describe and read topics, which every port serves.</summary>
internal static class KafkaReads
{
    public static void AddTo(KafkaPort port, KafkaTopics topics)
    {
        var metadata = new KafkaMetadata(port.Store, topics);
        port.Add(KafkaApi.Metadata, metadata.AnswerAsync);
        port.Add(KafkaApi.DescribeCluster, metadata.DescribeClusterAsync);
        port.Add(KafkaApi.ListOffsets, new KafkaListOffsets(port.Store, topics).AnswerAsync);
        var fetches = new SharedFetches(port.Store, port.Stop);
        port.Add(KafkaApi.Fetch, request => new KafkaFetch(request, topics, fetches).AnswerAsync());
    }
}
