using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;

namespace Chorus.Common.Reading;

/// <summary>The pages that a dispatcher has read lately. Needs the lock of that dispatcher.</summary>
internal sealed class PageWindow(TopicInfo topic, DispatchOptions options)
{
    /// <summary>
    /// A tombstone outlives its age by a minute, so that nobody reads a value whose tombstone is gone. No page may keep
    /// replaced values for longer than that margin allows.
    /// </summary>
    public const long CompactedAgeMsMax = 10_000;

    private const long AgeMsMax = 120_000;

    // Once a quarter of the budget is in use, a page stays only until those whom it has woken have read it.
    private const long CrowdedAgeMsMax = 1_000;

    private readonly Lane[] _lanes = [.. topic.Partitions.Select(range => new Lane(range.End))];
    private readonly Queue<WindowPage> _byAge = [];
    private readonly PageAccount _account = new(options.Budget);
    private bool _isCompacted = topic.Compacted;

    /// <summary>The memory of its pages and their sorted keys.</summary>
    public long Bytes => _account.Bytes;

    /// <summary>The offset up to which a partition has been dispatched.</summary>
    public ulong EndOf(int partition) => _lanes[partition].End;

    /// <inheritdoc cref="TopicDispatcher.FindUnread"/>
    public int? FindUnread(TopicCursor cursor, int start)
    {
        for (int i = 0; i < cursor.Offsets.Length; i++)
        {
            int index = (start + i) % cursor.Offsets.Length;
            if (cursor.Offsets[index] < EndOf(cursor.PartitionAt(index)))
                return index;
        }
        return null;
    }

    /// <summary>The group of pages that has an offset; null if that is outside the window.</summary>
    public PageGroup? GroupAt(int partition, ulong offset)
    {
        Lane lane = _lanes[partition];
        if (offset < lane.First || offset >= lane.End)
            return null;
        return lane.Groups[lane.Groups.CountWhile(offset, static (group, wanted) => group.Until <= wanted)];
    }

    /// <summary>Raises the horizon of each partition to the highest that a page has shown.</summary>
    public void RaiseHorizons(Span<ulong> horizons)
    {
        for (int partition = 0; partition < _lanes.Length; partition++)
            horizons[partition] = Math.Max(horizons[partition], _lanes[partition].Horizon);
    }

    /// <summary>Takes a newer description, so that a new subscriber gets no message that was trimmed.</summary>
    public void Note(TopicInfo newer)
    {
        _isCompacted |= newer.Compacted;
        for (int partition = 0; partition < _lanes.Length; partition++)
            _lanes[partition].HideBefore(newer.Partitions[partition].First);
    }

    /// <summary>Adds the page that continues its partition.</summary>
    public void Add(WindowPage page)
    {
        Lane lane = _lanes[page.Partition];
        if (lane.Groups is not [.., { IsFull: false } newest] || newest.Until != page.From)
            lane.Groups.Add(new PageGroup(_account, options));
        lane.Groups[^1].Add(page);
        lane.End = page.Until;
        lane.Horizon = Math.Max(lane.Horizon, page.Horizon);
        _byAge.Enqueue(page);
    }

    /// <summary>Continues a partition after a gap.</summary>
    public void SkipTo(int partition, ulong offset)
    {
        _lanes[partition].HideBefore(offset);
        _lanes[partition].End = offset;
    }

    /// <summary>Removes the pages that are too old or too many, even if a subscriber still needs them.</summary>
    public void Evict(long nowMs)
    {
        while (_byAge.TryPeek(out WindowPage? oldest) && !MayKeep(nowMs - oldest.ReadAtMs))
            RemoveOldest();
    }

    public void Clear()
    {
        while (_byAge.Count > 0)
            RemoveOldest();
    }

    private bool MayKeep(long ageMs)
    {
        MemoryBudget budget = options.Budget;
        if (Bytes > options.WindowBytesMax || budget.UsedBytes > budget.BytesMax)
            return false;
        if (budget.UsedBytes > budget.BytesMax / 4)
            return ageMs < CrowdedAgeMsMax;
        return ageMs < (_isCompacted ? CompactedAgeMsMax : AgeMsMax);
    }

    private void RemoveOldest()
    {
        WindowPage page = _byAge.Dequeue();
        Lane lane = _lanes[page.Partition];
        lane.HideBefore(page.Until);
        lane.Groups[0].RemoveOldest();
        if (lane.Groups[0].IsEmpty)
            lane.Groups.RemoveAt(0);
    }

    // One partition. Its pages cover [First, End) without a gap.
    private sealed class Lane(ulong start)
    {
        public List<PageGroup> Groups { get; } = [];

        public ulong First { get; private set; } = start;

        public ulong End { get; set; } = start;

        public ulong Horizon { get; set; }

        public void HideBefore(ulong offset) => First = Math.Max(First, offset);
    }
}
