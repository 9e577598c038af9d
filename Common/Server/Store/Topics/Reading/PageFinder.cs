using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Google.Protobuf;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Common.Store;

/// <summary>What a fetch has found. The batches from the cache are in the page that was passed.</summary>
/// <param name="Rest">All of the response but its batches and its next offset.</param>
/// <param name="File">What must run before the page is complete; null: nothing.</param>
/// <param name="MissingBytes">How much must be appended before the fetch has what it waits for.</param>
/// <param name="AwaitsProof">Whether its messages are withheld until there is a proof of freshness.</param>
/// <param name="FurtherBytes">What was copied for further pages, also for those that did not fit.</param>
internal readonly record struct FoundPage(
    TopicPage Rest, FileRead? File = null, long MissingBytes = 0, bool AwaitsProof = false, int FurtherBytes = 0);

/// <summary>The one rule for what this replica may serve at an offset. Needs the lock of the state.</summary>
internal sealed class PageFinder(TopicState state, MessageStore store, Freshness freshness, ReplicaExtents extents)
{
    private readonly PageBuilder _furtherPage = new();

    /// <summary>Whether this replica was cut off or far behind in the last round of the loop.</summary>
    public bool IsLagging { get; set; } = true;

    /// <summary>Begins the response with the first position that has news, and adds the others that have.</summary>
    public FoundPage Find(string name, TopicFetch fetch, PageBuilder page)
    {
        state.CheckLocked();
        page.Begin(fetch);
        Topic? topic = state.Find(name);
        if (topic is null || (fetch.TopicId != 0 && fetch.TopicId != topic.Id)
            || fetch.Positions().Any(position => position.Partition >= topic.Partitions.Length))
        {
            // This replica has not applied the creation yet.
            bool isNewer = fetch.TopicId > state.LastId;
            var absent = new TopicPage { State = isNewer ? PageState.Ok : PageState.NoTopic, Lagging = isNewer };
            return new(Label(absent, fetch, fetch.Partition, fetch.Offset));
        }
        (uint Partition, ulong Offset)[] news =
            [.. fetch.Positions().Where(position => position.Offset < topic.Partitions[position.Partition].End)];
        (uint first, ulong offset) = news.FirstOrDefault((fetch.Partition, fetch.Offset));
        page.Next = offset;
        FoundPage found = FindIn(topic.Partitions[first], fetch, page);
        Label(found.Rest, fetch, first, offset);
        bool isAll = offset >= found.Rest.First && page.Next >= found.Rest.End && found.Rest.State == PageState.Ok;
        int roomBytes = isAll ? page.RoomBytes : 0;
        long missingBytes = Math.Max(fetch.BytesMin, 1) - page.Payload.Length;
        int furtherBytes = 0;
        foreach ((uint number, ulong from) in news.Skip(1))
        {
            Partition partition = topic.Partitions[number];
            TopicPage rest = Label(Describe(partition), fetch, number, from);
            if (roomBytes > 0)
            {
                roomBytes = FillFurther(partition, fetch, from, roomBytes);
                furtherBytes += _furtherPage.Payload.Length;
            }
            isAll &= roomBytes > 0;
            missingBytes -= isAll ? _furtherPage.Payload.Length : 0;
            found.Rest.More.Add(isAll ? ByteString.CopyFrom(_furtherPage.Finish(rest)) : rest.ToByteString());
        }
        return found with { MissingBytes = isAll || found.AwaitsProof ? missingBytes : 0, FurtherBytes = furtherBytes };
    }

    /// <summary>Says in a page that its files are damaged or missing.</summary>
    public static void MarkUnavailable(TopicPage page)
    {
        // With another state, readers would ask a Logger.
        if (page.Compacted)
            page.Lagging = page.Damaged = true;
        else
            page.State = PageState.Unavailable;
    }

    private static TopicPage Describe(Partition partition) => new()
    {
        TopicId = partition.Topic.Id,
        First = partition.First,
        End = partition.End,
        Compacted = partition.Topic.IsCompacted,
        Horizon = partition.Compaction?.Horizon ?? 0,
    };

    private TopicPage Label(TopicPage page, TopicFetch fetch, uint partition, ulong offset)
    {
        page.Lagging |= IsLagging;
        if (fetch.MorePartitions.Count > 0)
            page.Position = new PagePosition { Partition = partition, Offset = offset };
        return page;
    }

    // Returns the room that is left; 0 unless the cache has all messages of the partition, and they fit.
    private int FillFurther(Partition partition, TopicFetch fetch, ulong offset, int roomBytes)
    {
        _furtherPage.Begin(fetch, roomBytes);
        _furtherPage.Next = offset;
        FoundPage found = FindIn(partition, fetch, _furtherPage);
        bool isAll = found.File is null && !_furtherPage.IsEmpty && _furtherPage.Next >= partition.End;
        return isAll ? _furtherPage.RoomBytes : 0;
    }

    private FoundPage FindIn(Partition partition, TopicFetch fetch, PageBuilder page)
    {
        TopicPage rest = Describe(partition);
        if (page.Next < partition.First)
        {
            if (rest.Compacted)
                page.Next = partition.First;
            else
                rest.State = PageState.Trimmed;
            return new(rest);
        }
        if (rest.Compacted && page.Next < partition.End && !freshness.Holds())
        {
            rest.Lagging = true;
            return new(rest, AwaitsProof: true);
        }
        if (extents.Searches(partition, fetch))
            return new(rest, PlanSearch(partition, fetch, page, rest));
        if (partition.FindBlock(page.Next, fetch.NotBeforeMicros) is { } block)
            return new(rest, new FileRead(partition, page, rest, block));

        Extent? extent = FillFromCache(partition, page, fetch.NotBeforeMicros);
        if (!page.IsEmpty || extent is null)
            return new(rest, page.NeedsExpansion ? new FileRead(partition, page, rest) : null);
        if (store.ReadableBytes(extent, page.Next) is not null)
            return new(rest, new FileRead(partition, page, rest, firstExtent: extent));
        MarkUnavailable(rest);
        return new(rest);
    }

    private FileRead PlanSearch(Partition partition, TopicFetch fetch, PageBuilder page, TopicPage rest) =>
        new(partition, page, rest) { PlanSearch = () => extents.Plan(partition, fetch, page) };

    // Returns the extent in which the cache has ended; null at the end of the partition.
    private Extent? FillFromCache(Partition partition, PageBuilder page, long notBeforeMicros)
    {
        page.Next = Math.Max(page.Next, partition.FirstOriginal);
        while (partition.Find(page.Next, notBeforeMicros) is { } extent)
        {
            page.Next = Math.Max(page.Next, extent.Key.First);
            store.Cache.Fill(extent.Key, page);
            if (page.Next < extent.End)
                return extent;
        }
        page.Next = Math.Max(page.Next, partition.End);
        return null;
    }
}
