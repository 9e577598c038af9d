using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>How far a <see cref="BackwardSearch"/> has come in one partition, and what it reads next.</summary>
/// <param name="number">The partition.</param>
/// <param name="floor">The oldest offset to search.</param>
/// <param name="firstKept">Only a Logger can have the offsets before this one.</param>
/// <param name="end">The search begins before this offset.</param>
internal sealed class SearchedPartition(int number, ulong floor, ulong firstKept, ulong end)
{
    private const ulong Growth = 4;
    private const ulong ScaleMax = 1ul << 30;

    // The length of the next range, as a multiple of that of the first.
    private ulong _scale = 1;

    // More matches than are wanted lie shortly before this offset.
    private ulong? _crowdedUntil;
    private long _ceilingMicros = long.MaxValue;

    public int Number => number;

    public ulong Floor { get; set; } = floor;

    /// <summary>The offsets before this one are read only when no other partition has kept ones to search.</summary>
    public ulong FirstKept { get; set; } = firstKept;

    /// <summary>Where the replicas began at the start of the search.</summary>
    public ulong FirstAtReplicas { get; } = firstKept;

    public ulong End { get; set; } = Math.Max(floor, end);

    /// <summary>All messages from here to <see cref="End"/> have been examined.</summary>
    public ulong SearchedFrom { get; private set; } = Math.Max(floor, end);

    /// <summary>The highest horizon of compaction that a page has shown.</summary>
    public ulong Horizon { get; set; }

    /// <summary>The missing offsets at which its search has ended; null if there are none.</summary>
    public OffsetRange? Gap { get; set; }

    /// <summary>Whether <see cref="Gap"/> is history that no Logger has served in time.</summary>
    public bool IsGapSkipped { get; set; }

    /// <summary>Whether the time of the message at <see cref="SearchedFrom"/> could not lower the ceiling.</summary>
    public bool IsCeilingExact { get; private set; }

    public bool IsFinished => SearchedFrom <= Floor || Gap is not null;

    public bool IsCrowded => _crowdedUntil is not null;

    public bool HasKeptOffsets => SearchedFrom > FirstKept;

    /// <summary>All messages that have not been examined rank before this, since time never goes back.</summary>
    public MessageRank Ceiling(IReadOnlyList<TopicBoundary> boundaries) =>
        new(_ceilingMicros, boundaries.CountBefore(number, SearchedFrom), number, SearchedFrom);

    /// <summary>Where the next range begins. It ends at <see cref="SearchedFrom"/>.</summary>
    public ulong NextRangeFrom(ulong firstLength)
    {
        ulong lowest = HasKeptOffsets ? Math.Max(Floor, FirstKept) : Floor;
        ulong length = _crowdedUntil is { } crowded ? (SearchedFrom - crowded + 1) / 2 : firstLength * _scale;
        return SearchedFrom - Math.Min(length, SearchedFrom - lowest);
    }

    /// <summary>A range was read to its end.</summary>
    public void Advance(ulong from)
    {
        SearchedFrom = from;
        IsCeilingExact = false;
        if (_crowdedUntil is null)
            _scale = Math.Min(_scale * Growth, ScaleMax);
        else if (from <= _crowdedUntil)
            _crowdedUntil = null;
    }

    /// <summary>A range was given up at an offset. Each of the next ones covers half of the way there.</summary>
    public void NoteCrowded(ulong until)
    {
        _crowdedUntil = until;
        _scale = 1;
    }

    /// <summary>Takes the time of a message at or after <see cref="SearchedFrom"/>; null if there was none.</summary>
    public void LowerCeiling(long? timeMicros, bool isExact)
    {
        _ceilingMicros = Math.Min(_ceilingMicros, timeMicros ?? long.MaxValue);
        IsCeilingExact = isExact;
    }
}
