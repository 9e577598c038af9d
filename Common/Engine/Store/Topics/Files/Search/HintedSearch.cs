using System.Buffers;
using Chorus.Common.Log;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Fills one page with the messages of some keys: through the index where that covers an extent, and otherwise by a
/// scan. It needs no lock, and blocks. See docs/design/key-index.md.
/// </summary>
/// <remarks>
/// It reports neither gaps nor damage. It only stops there, and the fetch that begins there gets an ordinary page.
/// </remarks>
internal sealed class HintedSearch(KeyIndex? index, HintedKeys hints, PageBuilder page)
{
    /// <summary>The most extents that a caller should plan for one search.</summary>
    public const int ExtentsMax = 1_024;

    /// <summary>What a read at a new position costs beside its bytes.</summary>
    public const int SeekCostBytes = 16 << 10;

    // Other readers wait for the disk meanwhile, so no further extent is begun after this much work.
    private const int CostBytesMax = 4 << 20;

    // Slices that lie close together share a read, so that many matches cost no more than a scan.
    private const int JoinedGapBytesMax = 32 << 10;
    private const int JoinedBytesMax = 256 << 10;

    private readonly NarrowedPage _page = new(page, hints);

    /// <summary>How many of some slices, from the first on, a search reads together.</summary>
    public static int CountJoined(ReadOnlySpan<IndexSlice> slices)
    {
        int count = 1;
        while (count < slices.Length && slices[count].Position - slices[count - 1].EndPosition <= JoinedGapBytesMax
            && slices[count].EndPosition - slices[0].Position <= JoinedBytesMax)
            count++;
        return count;
    }

    /// <summary>Searches some extents, in the order of their offsets, from the page's next offset on.</summary>
    /// <returns>False if it could not advance. The page is then unchanged, and needs an ordinary read.</returns>
    public bool TryFill(IEnumerable<SearchedExtent> extents)
    {
        using IndexLookup? lookup = index is null ? null : new IndexLookup(index, hints, _page.Charge);
        foreach (SearchedExtent extent in extents)
        {
            _page.SkipTo(extent.NeededFrom);
            bool isSpent = _page.HasAdvanced && page.SearchCostBytes >= CostBytesMax;
            if (isSpent || _page.IsFull || !TryPass(extent, lookup))
                break;
        }
        page.IsNarrowed = _page.HasAdvanced;
        return page.IsNarrowed;
    }

    // Returns whether the search has come to the end of the extent.
    private bool TryPass(SearchedExtent extent, IndexLookup? lookup)
    {
        ISearchTarget target = extent.Blocks is null ? _page : new BlockTarget(_page, extent.Blocks);
        if (target.Next < extent.Content.Key.First || target.Next >= extent.Content.End)
            return false;
        using var file = new SearchedFile(extent);
        try
        {
            Search(extent, file, lookup, target);
        }
        catch (InvalidDataException)
        {
            return false;
        }
        _page.Charge(file.ReadBytes);
        return target.Next >= extent.Content.End;
    }

    private void Search(SearchedExtent extent, SearchedFile file, IndexLookup? lookup, ISearchTarget target)
    {
        var covered = ExtentPrefix.Empty(extent.Content.Key);
        var recent = new BatchFrame(extent.Recent.Span);
        if (recent.IsWhole && recent.First <= target.Next)
        {
            int position = extent.Content.Bytes - extent.Recent.Length;
            Scan(file, covered with { Bytes = position, End = recent.First }, target);
            return;
        }
        ulong until = extent.Blocks is null ? hints.EndOffset : extent.Blocks[^1].Number + 1;
        if (lookup?.Find(file, target.Next, until) is { } hits)
        {
            if (!TryReadSlices(file, hits.Slices, target))
                return;
            covered = hits.Covered;
            target.SkipTo(covered.End);
        }
        if (!hints.OnlyIndexed && covered != extent.Content)
            Scan(file, covered, target);
        if (extent.IsWorthIndexing(covered))
            index?.Wanted.Add(extent.Content.Key);
    }

    private void Scan(SearchedFile file, ExtentPrefix start, ISearchTarget target)
    {
        _page.Charge(SeekCostBytes);
        using var walk = new BatchWalk(file, start);
        while (!_page.IsFull && target.Next < file.Content.End && walk.TryRead(out ReadOnlyMemory<byte> frame))
            target.AddBatch(frame);
    }

    private bool TryReadSlices(SearchedFile file, ReadOnlySpan<IndexSlice> slices, ISearchTarget target)
    {
        while (!slices.IsEmpty && !_page.IsFull)
        {
            int count = CountJoined(slices);
            if (!TryReadJoined(file, slices[..count], target))
                return false;
            _page.Charge(SeekCostBytes);
            slices = slices[count..];
        }
        return true;
    }

    private bool TryReadJoined(SearchedFile file, ReadOnlySpan<IndexSlice> slices, ISearchTarget target)
    {
        int from = slices[0].Position;
        int length = slices[^1].EndPosition - from;
        using IMemoryOwner<byte> buffer = MemoryPool<byte>.Shared.Rent(length);
        if (!file.TryRead(from, buffer.Memory.Span[..length]))
            return false;
        foreach (IndexSlice slice in slices)
        {
            target.SkipTo(slice.First);
            ReadOnlyMemory<byte> bytes = buffer.Memory.Slice(slice.Position - from, slice.Length);
            if (Crc32C.Compute(bytes.Span) != slice.Checksum)
                return false;
            if (slice.BatchMicros is { } timeMicros)
                _page.AddMessages(slice.First, timeMicros, bytes.Span);
            else
                AddBatches(bytes, target);
        }
        return true;
    }

    private static void AddBatches(ReadOnlyMemory<byte> frames, ISearchTarget target)
    {
        while (!frames.IsEmpty)
        {
            int length = new BatchFrame(frames.Span).Length;
            target.AddBatch(frames[..length]);
            frames = frames[length..];
        }
    }
}
