using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>Describes the extents of a replica for searches by key, and for the builder of its index.</summary>
internal sealed class ReplicaExtents(
    TopicState state, MessageStore store, IStorage storage, KeyIndex? index, IClock clock) : IIndexedMessages
{
    // A search that begins this close to the end gets its batches from the cache. More than this is copied only for the
    // first extent of a plan, and only if the file lacks it.
    private const int RecentBytesMax = 64 << 10;
    private const int PlannedBlocksMax = 4_096;

    // A start begins with an older state, and may need a leader to get beyond it. For this long, the runs of topics
    // that are still to come do not count as orphans.
    private const long CatchUpMicros = 5 * TimeSpan.MicrosecondsPerMinute;

    private readonly Func<FolderPin?> _pin = () => new FolderPin(storage);
    private readonly long _startMicros = clock.MonotonicMicros;

    public SearchedExtent? Find(ExtentKey key)
    {
        lock (state.Lock)
            return state.Find(key) is { } extent ? Describe(state.PartitionOf(key)!, extent, int.MaxValue) : null;
    }

    public ulong FirstKept(ulong files, int partition)
    {
        lock (state.Lock)
        {
            var start = new ExtentKey(files, partition, 0);
            if (state.PartitionOf(start) is { } known)
                return known.Extents is [{ } oldest, ..] ? oldest.Key.First : known.End;
            bool mayCome = !state.IsTrimmed(start) && clock.MonotonicMicros - _startMicros < CatchUpMicros;
            return mayCome ? 0 : ulong.MaxValue;
        }
    }

    /// <summary>Whether a fetch gets a search in place of an ordinary page. Needs the lock.</summary>
    public bool Searches(Partition partition, TopicFetch fetch)
    {
        if (!HintedKeys.AreIn(fetch))
            return false;
        Block? block = partition.FindBlock(fetch.Offset, fetch.NotBeforeMicros);
        ulong offset = block?.Info.Number ?? Math.Max(fetch.Offset, partition.FirstOriginal);
        Extent? extent =
            block is null ? partition.Find(offset, fetch.NotBeforeMicros) : CompanionOf(partition).Find(offset);
        if (extent is null)
            return false;
        ExtentKey place = extent.Key with { First = Math.Max(offset, extent.Key.First) };
        if (!fetch.Hints.OnlyIndexed || index?.Find(place) is not null)
            return true;
        // The search would find that out too, but only after a wait for the disk.
        index?.Wanted.Add(extent.Key);
        return false;
    }

    /// <summary>Plans that search under the lock. The result runs <see cref="HintedSearch.TryFill"/>.</summary>
    public Func<bool> Plan(Partition partition, TopicFetch fetch, PageBuilder page)
    {
        List<SearchedExtent> plan = [];
        if (TryPlanBlocks(partition, fetch, plan))
            PlanOriginals(partition, fetch, plan);
        return () => new HintedSearch(index, new HintedKeys(fetch), page).TryFill(plan);
    }

    private static Partition CompanionOf(Partition partition) =>
        partition.Topic.Companion!.Partitions[partition.Number];

    // Returns whether the plan reaches past the last block.
    private bool TryPlanBlocks(Partition partition, TopicFetch fetch, List<SearchedExtent> plan)
    {
        if (partition.FindBlock(fetch.Offset, fetch.NotBeforeMicros) is not { } first)
            return true;
        Partition companion = CompanionOf(partition);
        int from = partition.CountBlocksUpTo(first.End - 1);
        foreach (BlockInfo block in partition.Blocks.Skip(from).Take(PlannedBlocksMax).Select(one => one.Info))
        {
            bool continues = plan is [.., { } last]
                && last.Blocks![^1].Number < block.Number && block.Number < last.Content.End;
            if (!continues && !TryAdd(plan, companion, companion.Find(block.Number)!, neededFrom: 0))
                return false;
            plan[^1].Blocks!.Add(block);
            if (block.End >= HintedKeys.EndOffsetOf(fetch))
                return false;
        }
        return partition.Blocks.Count - from <= PlannedBlocksMax;
    }

    private void PlanOriginals(Partition partition, TopicFetch fetch, List<SearchedExtent> plan)
    {
        ulong offset = Math.Max(fetch.Offset, partition.FirstOriginal);
        if (partition.Find(offset, fetch.NotBeforeMicros) is not { } first)
            return;
        int from = partition.Extents.FindFloor(first.Key.First, extent => extent.Key.First);
        foreach (Extent extent in partition.Extents.Skip(from))
        {
            if (!TryAdd(plan, partition, extent, Math.Max(offset, extent.Key.First))
                || extent.End >= HintedKeys.EndOffsetOf(fetch))
                return;
        }
    }

    private bool TryAdd(List<SearchedExtent> plan, Partition partition, Extent extent, ulong neededFrom)
    {
        // A further extent is left to the next fetch once batches were copied, except for the last of the partition.
        int copiedBytesMax = plan.Count == 0 ? int.MaxValue : RecentBytesMax;
        bool hasCopied = plan is [.., { Recent.IsEmpty: false, IsOpen: false }] && extent != partition.Extents[^1];
        if (hasCopied || plan.Count >= HintedSearch.ExtentsMax
            || Describe(partition, extent, copiedBytesMax, neededFrom) is not { } searched)
            return false;
        plan.Add(searched);
        return true;
    }

    // Null if the extent is damaged or incomplete, or if too much of it waits for the disk.
    private SearchedExtent? Describe(Partition partition, Extent extent, int copiedBytesMax, ulong neededFrom = 0)
    {
        int recentFrom = store.WrittenOf(extent);
        if (store.HeldOf(extent.Key) < extent.Bytes || extent.Bytes - recentFrom > copiedBytesMax)
            return null;
        bool isOpen = extent == partition.Extents[^1];
        bool holdsBlocks = partition.Topic.Owner is not null;
        if (isOpen && !holdsBlocks && store.Cache.PositionAfter(extent.Key, neededFrom) is { } cached
            && extent.Bytes - cached <= RecentBytesMax)
            recentFrom = Math.Min(recentFrom, cached);
        ReadOnlyMemory<byte> recent = default;
        if (recentFrom < extent.Bytes)
            recent = store.Cache.Copy(extent.Key, recentFrom, extent.Bytes - recentFrom);
        if (recentFrom + recent.Length < extent.Bytes)
            return null;
        return new SearchedExtent(new ExtentPrefix(extent.Key, extent.Bytes, extent.End, extent.Hash), _pin)
        {
            IsOpen = isOpen,
            Recent = recent,
            Blocks = holdsBlocks ? [] : null,
            NeededFrom = neededFrom,
        };
    }
}
