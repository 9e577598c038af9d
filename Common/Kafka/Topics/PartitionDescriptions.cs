using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>Answers DescribeLogDirs and DescribeProducers.</summary>
internal sealed class PartitionDescriptions(IKafkaStore store, TopicRequests requests)
{
    // The folder of the message files within the data directory, whose path is no business of a client.
    private const string LogDir = "topics";

    /// <summary>Every replica has every partition, so all brokers give the same sizes.</summary>
    public async Task<DescribeLogDirsResponse> DescribeSizesAsync(DescribeLogDirsRequest request, KafkaCall call)
    {
        KafkaListing listing = await store.ListAsync(call.Closed).ConfigureAwait(false);
        HashSet<(string Topic, int Partition)>? asked = request.Topics
            ?.SelectMany(one => one.Partitions.Select(partition => (one.Topic, partition))).ToHashSet();
        List<DescribeLogDirsResponse.Topic> topics = [];
        foreach (TopicInfo topic in listing.Topics.Where(topic => call.Has(Rights.Read, topic.Name)))
        {
            DescribeLogDirsResponse.Partition[] partitions =
            [
                .. topic.Partitions
                    .Select((partition, index) => new DescribeLogDirsResponse.Partition(index, (long)partition.Bytes))
                    .Where(partition => asked is null || asked.Contains((topic.Name, partition.PartitionIndex))),
            ];
            if (partitions.Length > 0)
                topics.Add(new(topic.Name, partitions));
        }
        return new(KafkaError.None, [new(KafkaError.None, LogDir, [.. topics])]);
    }

    public async Task<DescribeProducersResponse> DescribeProducersAsync(
        DescribeProducersRequest request, KafkaCall call)
    {
        List<DescribeProducersResponse.Topic> topics = [];
        // One topic at a time, since each query walks through all producers in the leader's loop.
        foreach (IGrouping<string, DescribeProducersRequest.Topic> asked in request.Topics.GroupBy(one => one.Name))
        {
            FoundTopic found = await FindWithProducersAsync(call, asked.Key).ConfigureAwait(false);
            IEnumerable<int> indexes = asked.SelectMany(one => one.PartitionIndexes).Distinct();
            topics.Add(new(asked.Key, [.. indexes.Select(index => ProducersOf(found, index))]));
        }
        return new([.. topics]);
    }

    private static DescribeProducersResponse.Partition ProducersOf(FoundTopic found, int index)
    {
        if (found.Info is not { } topic)
            return new(index, found.Error, []);
        if (topic.Partitions.ElementAtOrDefault(index) is not { } partition)
            return new(index, KafkaError.UnknownTopicOrPartition, []);
        // The messages of an open transaction have no offsets yet. They would begin at the end if it committed now.
        IEnumerable<DescribeProducersResponse.Producer> producers =
            from entry in topic.KafkaProducers.Entries
            where entry.Partition == index
            select new DescribeProducersResponse.Producer(
                (long)entry.Producer.Id, (int)entry.Producer.Epoch,
                LastSequence: ((int)entry.NextSequence - 1) & int.MaxValue, LastTimestamp: entry.UsedMicros / 1_000,
                CoordinatorEpoch: -1, CurrentTxnStartOffset: entry.InTransaction ? (long)partition.End : -1);
        return new(index, KafkaError.None, [.. producers]);
    }

    private async Task<FoundTopic> FindWithProducersAsync(KafkaCall call, string name)
    {
        if (!call.Allows(Rights.Read, name))
            return new(KafkaError.TopicAuthorizationFailed);
        if (TopicRules.CheckName("topic", name) is not null)
            return new(KafkaError.InvalidTopic);
        var query = new TopicQuery { KafkaProducers = true };
        TopicInfo? topic = await requests.PollAsync(name, query, call.Closed).ConfigureAwait(false);
        return topic is null ? new(KafkaError.UnknownTopicOrPartition) : new(KafkaError.None, topic);
    }
}
