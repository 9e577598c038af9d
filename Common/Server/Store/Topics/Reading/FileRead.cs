using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Store;

/// <summary>The work on a page that would block the loop: reading extents or blocks, and decompressing.</summary>
internal sealed class FileRead(
    Partition partition, PageBuilder page, TopicPage rest, Block? firstBlock = null, Extent? firstExtent = null)
{
    private readonly PageBuilder _scratch = new();
    private readonly List<StoredPage> _blocks = [];
    private readonly List<(ExtentKey Key, int Bytes)> _extents = [];
    private Func<bool>? _search;

    /// <summary>For a fetch with hints: <see cref="ReplicaExtents.Plan"/>, which replaces the other reads.</summary>
    public Func<Func<bool>>? PlanSearch { get; init; }

    /// <summary>Whether that search could not advance, so that the page must be found again without hints.</summary>
    public bool HasGivenUp { get; private set; }

    /// <summary>The files in which <see cref="Run"/> has met damage.</summary>
    public List<ExtentKey> Damaged { get; } = [];

    /// <summary>Finds the files for the page. Needs the lock under which the page was found.</summary>
    public void Prepare(MessageStore store)
    {
        _search = PlanSearch?.Invoke();
        long roomBytes = page.RoomBytes;
        for (Block? block = firstBlock; block is not null; block = partition.FindBlock(block.End))
        {
            roomBytes -= Math.Max(block.Info.PlainBytes, block.Info.Bytes);
            if (roomBytes < 0 && _blocks.Count > 0)
                break;
            _blocks.Add(StoredPage.Of(store, partition, block, _scratch));
        }
        if (firstExtent is null)
            return;
        _extents.Add((firstExtent.Key, store.ReadableBytes(firstExtent, page.Next)!.Value));
        // A page that ended with its extent would be short, and would cost its reader another round trip.
        if (partition.Find(firstExtent.End) is { } next && store.ReadableBytes(next, next.Key.First) is { } bytes)
            _extents.Add((next.Key, bytes));
    }

    /// <summary>Fills the page. Blocks, and must not hold the lock.</summary>
    public void Run(ExtentReader reader)
    {
        HasGivenUp = _search?.Invoke() == false;
        foreach (StoredPage block in _blocks)
        {
            IReadOnlyList<TopicBatch> batches = block.Read(reader, _scratch);
            if (block.IsDamaged)
                Damaged.Add(block.File);
            if (batches.Count == 0 || !batches.All(page.TryAdd) || page.IsFull)
                break;
        }
        foreach ((ExtentKey key, int bytes) in _extents)
        {
            // The rest of the extent before may be damaged, or only in the cache.
            if (page.IsFull || page.Next < key.First)
                break;
            if (!reader.TryFill(key, bytes, page))
                Damaged.Add(key);
        }
        bool isSound = page.TryExpand() && Damaged.Count == 0;
        if (page.IsEmpty && (!isSound || firstBlock is not null))
            PageFinder.MarkUnavailable(rest);
    }

    /// <summary>Whether the page must be found again after <see cref="Run"/>. Needs the lock.</summary>
    /// <remarks>
    /// A trim may have deleted the file. And a replica that catches up can learn that the topic is compacted: the page
    /// was then chosen without a proof of freshness, so it may hold values that a pass has long removed.
    /// </remarks>
    public bool IsOutdated(TopicState state) =>
        HasGivenUp || Damaged.Exists(state.IsTrimmed) || (partition.Topic.IsCompacted && !rest.Compacted);
}
