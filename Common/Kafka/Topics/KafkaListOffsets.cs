using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>Answers ListOffsets and OffsetForLeaderEpoch: the ends of partitions and epochs, and times.</summary>
internal sealed class KafkaListOffsets(IKafkaStore store, KafkaTopics topics)
{
    private static readonly Place Nowhere = new(-1, -1);

    public async Task<ListOffsetsResponse> AnswerAsync(ListOffsetsRequest request, KafkaCall call)
    {
        OffsetResets resets = call.Connection.State<OffsetResets>();
        FoundTopic[] found = await KafkaTopics
            .ForEachOnceAsync(request.Topics.Select(one => one.Name), name => FindTopicAsync(request, call, name))
            .ConfigureAwait(false);
        HashSet<(string, int)> seen = [];
        List<ListOffsetsResponse.Topic> responses = [];
        foreach ((FoundTopic topic, ListOffsetsRequest.Topic asked) in found.Zip(request.Topics))
        {
            async Task<ListOffsetsResponse.Partition> AnswerOnceAsync(ListOffsetsRequest.Partition partition) =>
                seen.Add((asked.Name, partition.PartitionIndex))
                    ? await AnswerAsync(call, resets, topic, partition).ConfigureAwait(false)
                    : new(partition.PartitionIndex, KafkaError.InvalidRequest);

            List<ListOffsetsResponse.Partition> partitions = [];
            foreach (ListOffsetsRequest.Partition[] some in asked.Partitions.Chunk(ITopicPages.PartitionsAtOnce))
                partitions.AddRange(await Task.WhenAll(some.Select(AnswerOnceAsync)).ConfigureAwait(false));
            responses.Add(new(asked.Name, [.. partitions]));
        }
        return new([.. responses]);
    }

    public async Task<OffsetForLeaderEpochResponse> EndEpochsAsync(OffsetForLeaderEpochRequest request, KafkaCall call)
    {
        FoundTopic[] found = await FindTopicsAsync(call, request.Topics.Select(one => one.Topic)).ConfigureAwait(false);
        HashSet<(string, int)> seen = [];
        List<OffsetForLeaderEpochResponse.TopicData> responses = [];
        foreach ((FoundTopic topic, OffsetForLeaderEpochRequest.TopicData asked) in found.Zip(request.Topics))
        {
            List<OffsetForLeaderEpochResponse.PartitionData> partitions = [];
            foreach (OffsetForLeaderEpochRequest.PartitionData partition in asked.Partitions)
            {
                partitions.Add(seen.Add((asked.Topic, partition.Partition))
                    ? await EndEpochAsync(call, topic, partition).ConfigureAwait(false)
                    : new(KafkaError.InvalidRequest, partition.Partition));
            }
            responses.Add(new(asked.Topic, [.. partitions]));
        }
        return new([.. responses]);
    }

    // Of the messages in a range: the first that reaches the time, or without one the first with the highest time.
    private static Place Scan(ReadResult read, TimeSearch search, Place best)
    {
        foreach (StoredMessage message in read.Messages())
        {
            long timeMs = MessageBatch.TimeMsOf(message.Bytes.Span, message.TimeMicros);
            if (search.HasTimeMs ? timeMs < search.TimeMs : timeMs <= best.TimeMs)
                continue;
            best = new Place(message.Offset, timeMs);
            if (search.HasTimeMs)
                return best;
        }
        return best;
    }

    // Looking for doubts takes a walk over all open transactions, so no other lookup does it.
    private async Task<FoundTopic> FindTopicAsync(ListOffsetsRequest request, KafkaCall call, string name)
    {
        FoundTopic found = await topics.FindAsync(call, name).ConfigureAwait(false);
        if (request.IsolationLevel != ListOffsetsRequest.ReadUncommitted || found.Info?.HasOpenTransactions != true)
            return found;
        try
        {
            TopicInfo? topic = await store.FindWithDoubtsAsync(name, call.Closed).ConfigureAwait(false);
            return topic is null ? new(KafkaError.UnknownTopicOrPartition) : new(KafkaError.None, topic);
        }
        catch (Exception failure) when (KafkaCall.IsStoreFailure(failure))
        {
            return new(call.Unreachable());
        }
    }

    private Task<FoundTopic[]> FindTopicsAsync(KafkaCall call, IEnumerable<string> names) =>
        KafkaTopics.ForEachOnceAsync(names, name => topics.FindAsync(call, name));

    private async ValueTask<ListOffsetsResponse.Partition> AnswerAsync(
        KafkaCall call, OffsetResets resets, FoundTopic found, ListOffsetsRequest.Partition asked)
    {
        int partition = asked.PartitionIndex;
        if (found.ErrorOf(partition) is not KafkaError.None and var error)
            return new(partition, error);
        // Later versions give these a meaning for tiered storage.
        if (asked.Timestamp < ListOffsetsRequest.HighestTime)
            return new(partition, KafkaError.UnsupportedVersion);
        // Streams restores its state up to this end, and only then waits for the offsets (KAFKA-10167).
        if (asked.Timestamp == ListOffsetsRequest.Latest && found.Info!.Partitions[partition].EndInDoubt)
            return new(partition, KafkaError.LeaderNotAvailable);
        try
        {
            Place place =
                asked.Timestamp == ListOffsetsRequest.Earliest && resets.TryTake(found.Info!, partition, out ulong next)
                    ? new((long)next, -1)
                    : await FindAsync(call, found.Info!, partition, asked.Timestamp).ConfigureAwait(false);
            int epoch = place == Nowhere ? KafkaEpochs.None : topics.EpochOf(found.Info!);
            return new(partition, KafkaError.None, place.TimeMs, place.Offset, epoch);
        }
        catch (Exception failure) when (KafkaCall.IsStoreFailure(failure))
        {
            return new(partition, call.Unreachable());
        }
    }

    // A consumer whose position is beyond the end of its epoch goes back there.
    private async ValueTask<OffsetForLeaderEpochResponse.PartitionData> EndEpochAsync(
        KafkaCall call, FoundTopic found, OffsetForLeaderEpochRequest.PartitionData asked)
    {
        int partition = asked.Partition;
        if (found.ErrorOf(partition) is not KafkaError.None and var error)
            return new(error, partition);
        TopicInfo topic = found.Info!;
        int epoch = topics.EpochOf(topic);
        // The end of the partition would make a consumer that is beyond it seek there, whatever its reset policy.
        if (!KafkaEpochs.IsEarlier(asked.LeaderEpoch, topic))
            return new(KafkaError.None, partition, epoch, EndOffset: long.MaxValue);
        try
        {
            PartitionInfo range = topic.Partitions[partition];
            long sinceMicros = KafkaEpochs.EndMicrosOf(asked.LeaderEpoch, topic);
            var fetch =
                new TopicFetch { Partition = (uint)partition, Offset = range.First, NotBeforeMicros = sinceMicros };
            Place first = await FindFirstAsync(call, topic, fetch).ConfigureAwait(false);
            return new(KafkaError.None, partition, epoch, first == Nowhere ? (long)range.End : first.Offset);
        }
        catch (Exception failure) when (KafkaCall.IsStoreFailure(failure))
        {
            return new(call.Unreachable(), partition);
        }
    }

    private async ValueTask<Place> FindAsync(KafkaCall call, TopicInfo topic, int partition, long timeMs)
    {
        PartitionInfo range = topic.Partitions[partition];
        if (timeMs == ListOffsetsRequest.Latest)
            return new Place((long)range.End, -1);
        if (timeMs == ListOffsetsRequest.Earliest)
            return new((long)await store.FirstOffsetAsync(topic, partition, call.Closed).ConfigureAwait(false), -1);
        Place found = await SearchAsync(call, topic, partition, timeMs).ConfigureAwait(false);
        // The index may have chosen a file for a message that a pass or a trim has removed, or for one of the time 0,
        // which it takes for one of the log's time. Loggers have no index.
        bool mayBeOutdated = !store.MayLag && (topic.Compacted || range.First > 0);
        return timeMs == ListOffsetsRequest.HighestTime && (store.ServesHistory || mayBeOutdated || found.TimeMs == 0)
            ? await FindHighestAsync(call, topic, partition, Math.Max(found.TimeMs, 0)).ConfigureAwait(false)
            : found;
    }

    // Loggers can only search for a given time, so this bisects the times above the highest that the replicas keep.
    private async ValueTask<Place> FindHighestAsync(KafkaCall call, TopicInfo topic, int partition, long keptMs)
    {
        Place best = await SearchAsync(call, topic, partition, keptMs).ConfigureAwait(false);
        long highestMs = long.MaxValue;
        // Usually the replicas keep the highest time, and the first search shows that.
        long stepMs = 1;
        while (best != Nowhere && best.TimeMs < highestMs)
        {
            long timeMs = best.TimeMs + stepMs;
            Place later = await SearchAsync(call, topic, partition, timeMs).ConfigureAwait(false);
            // A message that is newer than the request does not count, or a live topic would need all steps.
            if (later.TimeMs >= timeMs && later.Offset < (long)topic.Partitions[partition].End)
                best = later;
            else
                highestMs = timeMs - 1;
            stepMs = ((highestMs - best.TimeMs) / 2) + 1;
        }
        return best;
    }

    private async ValueTask<Place> SearchAsync(KafkaCall call, TopicInfo topic, int partition, long timeMs)
    {
        PartitionInfo range = topic.Partitions[partition];
        var search = new TimeSearch { Partition = (uint)partition, Offset = range.First };
        if (timeMs != ListOffsetsRequest.HighestTime)
            search.TimeMs = timeMs;
        // An extent may owe its highest time to a message that is trimmed; then the search goes on behind it.
        while (search.Offset < range.End)
        {
            OffsetRange? extent = await store.SearchAsync(topic.Name, search, call.Closed).ConfigureAwait(false);
            if (extent is null)
                return await FindByLogTimeAsync(call, topic, search).ConfigureAwait(false);
            if (extent.From == extent.Until)
                break;
            Place best = Nowhere;
            for (ulong next = extent.From; next < extent.Until && (best == Nowhere || !search.HasTimeMs);)
            {
                var fetch = new TopicFetch { Partition = search.Partition, Offset = next };
                ReadResult read = await ReadAsync(call, topic, fetch).ConfigureAwait(false);
                best = Scan(read, search, best);
                next = read.Next;
            }
            if (best != Nowhere)
                return best;
            search.Offset = extent.Until;
        }
        return Nowhere;
    }

    private ValueTask<Place> FindByLogTimeAsync(KafkaCall call, TopicInfo topic, TimeSearch search)
    {
        var fetch = new TopicFetch
        {
            Partition = search.Partition,
            Offset = search.HasTimeMs ? search.Offset : topic.Partitions[(int)search.Partition].End - 1,
            NotBeforeMicros = Math.Clamp(search.TimeMs, 0, long.MaxValue / 1_000) * 1_000,
        };
        return FindFirstAsync(call, topic, fetch);
    }

    // The first message that a fetch would get.
    private async ValueTask<Place> FindFirstAsync(KafkaCall call, TopicInfo topic, TopicFetch fetch)
    {
        fetch.TopicId = topic.Id;
        await call.Connection.Port.WaitForRoomAsync(TopicLimits.DefaultPageBytes).ConfigureAwait(false);
        ulong end = topic.Partitions[(int)fetch.Partition].End;
        ReadResult found = await store.Open(topic.Name).SeekAsync(fetch, end, call.Closed).ConfigureAwait(false);
        return found.Outcome is ReadOutcome.Messages or ReadOutcome.AtEnd
            ? Scan(found, new TimeSearch { TimeMs = long.MinValue }, Nowhere)
            : throw found.ToException();
    }

    // Returns messages or a gap.
    private async ValueTask<ReadResult> ReadAsync(KafkaCall call, TopicInfo topic, TopicFetch fetch)
    {
        fetch.TopicId = topic.Id;
        await call.Connection.Port.WaitForRoomAsync(TopicLimits.DefaultPageBytes).ConfigureAwait(false);
        ReadResult read = await store.Open(topic.Name).ReadAsync(fetch, call.Closed).ConfigureAwait(false);
        return read.Outcome is ReadOutcome.Messages or ReadOutcome.Gap ? read : throw read.ToException();
    }

    private readonly record struct Place(long Offset, long TimeMs);
}
