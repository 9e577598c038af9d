using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>A block or an extent: the unit in which retention removes messages.</summary>
/// <param name="End">The offset after its last message.</param>
/// <param name="Bytes">Its length.</param>
/// <param name="LastMicros">The time of its last message.</param>
internal readonly record struct RetentionUnit(ulong End, int Bytes, long LastMicros);

/// <summary>The offsets of a partition, and the blocks and extents that hold its messages.</summary>
internal sealed class Partition(Topic topic, int number) : TopicEntry
{
    /// <summary>Its topic.</summary>
    public Topic Topic => topic;

    /// <summary>Its number, from 0.</summary>
    public int Number => number;

    /// <summary>Where readers begin; it may lie within a block or an extent. Only trims and retention move it.
    /// </summary>
    public ulong First { get; set; }

    /// <summary>The first message that is read from its extents; blocks hold those before it. It never falls.
    /// </summary>
    public ulong FirstOriginal
    {
        get => Math.Max(field, First);
        set => field = Math.Max(field, value);
    }

    /// <summary>See <see cref="PartitionInfo.Purged"/>.</summary>
    public ulong Purged { get; set; }

    /// <summary>The offset of the next message.</summary>
    public ulong End { get; set; }

    /// <summary>The length of all its blocks and extents.</summary>
    public long Bytes { get; set; }

    /// <summary>In the order of their offsets, without gaps.</summary>
    public List<Extent> Extents { get; } = [];

    /// <summary>In the order of their offsets: those of a pass under way, and then those of the one before.</summary>
    public List<Block> Blocks { get; } = [];

    /// <summary>The length of all its blocks.</summary>
    public long BlockBytes { get; set; }

    /// <summary>The messages in all its blocks.</summary>
    public long BlockMessages { get; set; }

    /// <summary>What <see cref="BlockBytes"/> was when this node last saw a pass end. Not replicated.</summary>
    public long? BytesAfterPass { get; set; }

    /// <summary>The length of its newest values as the last pass has found them. Unknown to <c>Apply</c>.</summary>
    public long LiveBytes => Math.Min(BytesAfterPass ?? BlockBytes, Bytes);

    /// <summary>About the length of the messages that no pass has covered.</summary>
    public long UncompactedBytes
    {
        get
        {
            if (Extents is not [{ } oldest, ..])
                return 0;
            double coveredShare = (double)(FirstOriginal - oldest.Key.First) / (oldest.End - oldest.Key.First);
            return Bytes - BlockBytes - (long)(oldest.Bytes * coveredShare);
        }
    }

    /// <summary>Null until its first pass.</summary>
    public CompactionProgress? Compaction { get; set; }

    /// <summary>The messages that it keeps; up to a block too many after a trim or during a pass.</summary>
    public ulong MessageCount => End - FirstOriginal + Math.Min((ulong)BlockMessages, FirstOriginal - First);

    /// <summary>What retention would remove next; null if there are no messages.</summary>
    public RetentionUnit? Oldest
    {
        get
        {
            if (Blocks is [{ Info: var block }, ..])
                return new(block.End, (int)block.Bytes, block.LastMicros);
            return Extents is [{ } extent, ..] ? new(extent.End, extent.Bytes, extent.LastMicros) : null;
        }
    }

    /// <summary>The length of the block or extent whose beginning a pass has replaced, which counts twice.</summary>
    public long ReplacedBytes
    {
        get
        {
            if (Blocks.Count == 0)
                return 0;
            long bytes = Extents is [{ } extent, ..] && extent.Key.First < FirstOriginal ? extent.Bytes : 0;
            return bytes + (FirstOldBlock?.Info.Bytes ?? 0);
        }
    }

    /// <summary>The first block that the pass under way has yet to replace; null if there is none.</summary>
    public Block? FirstOldBlock => Compaction is { HasCursor: true } pass ? FindBlock(pass.Cursor) : null;

    /// <summary>The times of its messages since the topic has a shared consumer.</summary>
    public PublishTimes Times => field ??= new();

    /// <summary>When a message was published, or somewhat earlier; null if it is not yet.</summary>
    public long? PublishedMicros(ulong offset) =>
        Find(offset) is { } extent ? Math.Max(extent.FirstMicros, Times.NotAfter(offset)) : null;

    /// <summary>Whether a shared consumer has not finished a job of its oldest extent.</summary>
    public bool IsHeldByJobs()
    {
        foreach (JobQueue queue in topic.Queues)
        {
            if (Extents is [{ } oldest, ..] && queue.FloorOf(this) < oldest.End)
                return true;
        }
        return false;
    }

    /// <summary>The first extent with a message at or after an offset and a time; null if there is none.</summary>
    public Extent? Find(ulong offset, long notBeforeMicros = 0)
    {
        int before = Extents.CountWhile(
            (offset, notBeforeMicros), (one, from) => one.End <= from.offset || one.LastMicros < from.notBeforeMicros);
        return before < Extents.Count ? Extents[before] : null;
    }

    /// <summary>The same for blocks.</summary>
    public Block? FindBlock(ulong offset, long notBeforeMicros = 0)
    {
        int before = Blocks.CountWhile(
            (offset, notBeforeMicros),
            (one, from) => one.End <= from.offset || one.Info.LastMicros < from.notBeforeMicros);
        return before < Blocks.Count ? Blocks[before] : null;
    }

    /// <summary>The number of blocks that end at or before an offset.</summary>
    public int CountBlocksUpTo(ulong offset) => Blocks.CountWhile(offset, (block, until) => block.End <= until);

    /// <summary>The messages of the block or extent that a search asks for.</summary>
    public OffsetRange Search(TimeSearch search)
    {
        IEnumerable<(ulong End, long HighestTimeMs)> units = Blocks.Select(one => (one.End, one.Info.HighestTimeMs))
            .Concat(Extents.Select(one => (one.End, one.HighestTimeMs)));
        ulong from = Math.Max(search.Offset, First);
        var found = new OffsetRange();
        long? bestMs = null;
        foreach ((ulong end, long highestTimeMs) in units)
        {
            if (end <= from)
                continue;
            if (search.HasTimeMs && highestTimeMs >= search.TimeMs)
                return new() { From = from, Until = end };
            if (!search.HasTimeMs && !(highestTimeMs <= bestMs))
                (found.From, found.Until, bestMs) = (from, end, highestTimeMs);
            from = end;
        }
        return found;
    }

    /// <summary>Some of its offsets as users know them: a companion's become those of the messages in its blocks.
    /// </summary>
    public (string Topic, ulong From, ulong Until) Locate(ulong from, ulong until)
    {
        if (topic.Owner?.Partitions[number] is not { } owner)
            return (topic.Name, from, until);
        Predicate<Block> isWithin = block => from <= block.Info.Number && block.Info.Number < until;
        int first = owner.Blocks.FindIndex(isWithin);
        // Blocks that a trim has dropped during a pass go with the rest of that pass.
        if (first < 0)
            return (topic.Name, from, until);
        ulong start = first == 0 ? owner.First : owner.Blocks[first - 1].End;
        return (owner.Topic.Name, start, owner.Blocks.FindLast(isWithin)!.End);
    }

    /// <summary>Describes it for a client.</summary>
    public PartitionInfo Describe() => new()
    {
        First = First,
        End = End,
        Bytes = (ulong)Bytes,
        Holes = End - First - MessageCount,
        Horizon = Compaction?.Horizon ?? 0,
        Purged = Purged,
    };

    /// <summary>Whether the topic has consumers, and all have committed the messages before an offset.</summary>
    public bool IsConsumed(ulong end) => topic.Consumers.Count > 0
        && topic.Consumers.Values.All(consumer => consumer.Info.Positions[number].Offset >= end);

    /// <inheritdoc/>
    public override TopicRecord ToRecord() => new()
    {
        Partition = new()
        {
            Files = topic.Files,
            Number = (uint)number,
            First = First,
            End = End,
            Compaction = Compaction,
            FirstOriginal = Compaction is null ? 0 : FirstOriginal,
            Purged = Purged,
        },
    };
}
