using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Chorus.Web;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Kafka.Topics;

/// <summary>Answers ListOffsets: the ends of partitions, and the offsets of times.</summary>
internal sealed class KafkaListOffsets(IKafkaStore store, KafkaTopics topics)
{
    private const long Latest = -1, Earliest = -2, HighestTime = -3;

    private static readonly Place Nowhere = new(-1, -1);

    public async Task AnswerAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response, int version) = (request.Body, request.Response, request.Version);
        // The replica and the isolation level.
        _ = (body.Int32(), version >= 2 ? body.Int8() : 0);
        (string Name, (int Partition, int Epoch, long TimeMs)[] Partitions)[] asked = body.Structs(
            () => (body.String(), body.Structs(() => (body.Int32(), version >= 4 ? body.Int32() : -1, body.Int64()))));
        FoundTopic[] found = await KafkaTopics.ForEachOnceAsync(
            asked.Select(one => one.Name), name => topics.FindAsync(request, name)).ConfigureAwait(false);
        HashSet<(string, int)> seen = [];
        response.Throttle(version >= 2).Length(asked.Length);
        foreach (var (topic, (name, partitions)) in found.Zip(asked))
        {
            response.String(name).Length(partitions.Length);
            foreach ((int partition, _, long timeMs) in partitions)
            {
                KafkaError error = seen.Add((name, partition)) ? topic.ErrorOf(partition) : KafkaError.InvalidRequest;
                Place place = Nowhere;
                try
                {
                    if (error == KafkaError.None)
                        place = await FindAsync(request, topic.Info!, partition, timeMs).ConfigureAwait(false);
                }
                catch (Exception failure) when (KafkaRequest.IsStoreFailure(failure))
                {
                    error = request.Unreachable();
                }
                response.Int32(partition).Error(error).Int64(place.TimeMs).Int64(place.Offset);
                if (version >= 4)
                    response.Int32(-1);
                response.Tags();
            }
            response.Tags();
        }
    }

    // Of the messages in a range: the first that reaches the time, or without one the first with the highest time.
    private static Place Scan(FetchedPage page, ulong from, TimeSearch search, Place best)
    {
        foreach ((ulong first, long timeMicros, ReadOnlyMemory<byte> batch) in page.Batches)
        {
            ulong offset = first;
            for (var messages = new WireReader(batch.Span); messages.Read(); offset++)
            {
                long timeMs = MessageBatch.TimeMsOf(messages.Bytes, timeMicros);
                if (offset < from || (search.HasTimeMs ? timeMs < search.TimeMs : timeMs <= best.TimeMs))
                    continue;
                best = new Place((long)offset, timeMs);
                if (search.HasTimeMs)
                    return best;
            }
        }
        return best;
    }

    private async ValueTask<Place> FindAsync(KafkaRequest request, TopicInfo topic, int partition, long timeMs)
    {
        PartitionInfo range = topic.Partitions[partition];
        if (timeMs is Latest or Earliest)
            return new Place((long)(timeMs == Latest ? range.End : range.First), -1);
        var search = new TimeSearch { Partition = (uint)partition, Offset = range.First };
        if (timeMs != HighestTime)
            search.TimeMs = timeMs;
        // An extent may owe its highest time to a message that is trimmed; then the search goes on behind it.
        while (search.Offset < range.End)
        {
            OffsetRange? extent = await store.SearchAsync(topic.Name, search, request.Closed).ConfigureAwait(false);
            if (extent is null)
                return await FindByLogTimeAsync(request, topic, search).ConfigureAwait(false);
            if (extent.From == extent.Until)
                break;
            Place best = Nowhere;
            for (ulong next = extent.From; next < extent.Until && (best == Nowhere || !search.HasTimeMs);)
            {
                var fetch = new TopicFetch { Partition = search.Partition, Offset = next };
                FetchedPage page = await FetchAsync(request, topic, fetch).ConfigureAwait(false);
                best = Scan(page, next, search, best);
                next = page.State == PageState.Trimmed ? page.First
                    : page.HasMessages ? page.Next : throw TopicProblems.Unavailable("this replica is behind");
            }
            if (best != Nowhere)
                return best;
            search.Offset = extent.Until;
        }
        return Nowhere;
    }

    private async ValueTask<Place> FindByLogTimeAsync(KafkaRequest request, TopicInfo topic, TimeSearch search)
    {
        var fetch = new TopicFetch
        {
            Partition = search.Partition,
            Offset = search.HasTimeMs ? search.Offset : topic.Partitions[(int)search.Partition].End - 1,
            NotBeforeMicros = Math.Clamp(search.TimeMs, 0, long.MaxValue / 1_000) * 1_000,
            BytesMax = 1,
        };
        while (true)
        {
            FetchedPage page = await FetchAsync(request, topic, fetch).ConfigureAwait(false);
            ulong next = page.State == PageState.Trimmed ? page.First : page.Next;
            if (page.HasMessages || next <= fetch.Offset)
                return Scan(page, fetch.Offset, new TimeSearch { TimeMs = long.MinValue }, Nowhere);
            fetch.Offset = next;
        }
    }

    private async ValueTask<FetchedPage> FetchAsync(KafkaRequest request, TopicInfo topic, TopicFetch fetch)
    {
        fetch.TopicId = topic.Id;
        await request.Connection.Port.WaitForRoomAsync(TopicLimits.DefaultPageBytes).ConfigureAwait(false);
        FetchedPage page = await store.FetchAsync(topic.Name, fetch, request.Closed).ConfigureAwait(false);
        return page.State == PageState.Ok || (page.State == PageState.Trimmed && page.First > fetch.Offset)
            ? page
            : throw TopicProblems.Unavailable("the topic has changed, or its messages are being repaired");
    }

    private readonly record struct Place(long Offset, long TimeMs);
}
