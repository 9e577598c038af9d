using Chorus.Common.KeyValue;

namespace Chorus.Bucket;

/// <summary>Chooses the ranges that a read by key downloads in place of whole extents.</summary>
internal static class RangePlanner
{
    // One reader downloads about this much at a time.
    private const int RangesMax = 16;
    private const int BytesMax = 2 << 20;

    // What a further request costs beside its bytes.
    private const int RequestBytes = 32 << 10;

    /// <summary>
    /// The ranges that a search will read next, from an offset on. They end before the first extent that the index does
    /// not cover, or that has so many hits that it is cheaper to download all of it.
    /// </summary>
    public static List<SliceRange> Plan(IEnumerable<StoredExtent> extents, ulong from, KeyIndex index, HintedKeys hints)
    {
        List<SliceRange> planned = [];
        using var lookup = new IndexLookup(index, hints, charge: _ => { });
        foreach (StoredExtent extent in extents)
        {
            using var file = new SearchedFile(new SearchedExtent(extent.Object.Content, Pin: () => null));
            if (lookup.Find(file, from, hints.EndOffset) is not { } hits || hits.Covered != file.Content)
                break;
            List<SliceRange> ranges = Join(extent, hits.Slices);
            if (ranges.Sum(range => range.Length + RequestBytes) - RequestBytes > extent.Object.Bytes / 2)
                break;
            planned.AddRange(ranges.Take(RangesMax - planned.Count));
            if (planned.Count == RangesMax || planned.Sum(range => range.Length) >= BytesMax)
                break;
        }
        return planned;
    }

    private static List<SliceRange> Join(StoredExtent extent, ReadOnlySpan<IndexSlice> slices)
    {
        List<SliceRange> ranges = [];
        while (!slices.IsEmpty)
        {
            int count = HintedSearch.CountJoined(slices);
            ranges.Add(new SliceRange(extent, [.. slices[..count]]));
            slices = slices[count..];
        }
        return ranges;
    }
}
