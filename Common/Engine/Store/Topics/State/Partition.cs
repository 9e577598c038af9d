using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>The offsets of a partition, and the extents that hold its messages.</summary>
internal sealed class Partition(Topic topic, int number) : TopicEntry
{
    /// <summary>Its topic.</summary>
    public Topic Topic => topic;

    /// <summary>Its number, from 0.</summary>
    public int Number => number;

    /// <summary>The first message that is kept; it may lie within the first extent.</summary>
    public ulong First { get; set; }

    /// <summary>The offset of the next message.</summary>
    public ulong End { get; set; }

    /// <summary>The length of all its extents.</summary>
    public long Bytes { get; set; }

    /// <summary>In the order of their offsets, without gaps.</summary>
    public List<Extent> Extents { get; } = [];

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
                return !TopicMutants.UnfinishedJobsTrimmed;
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

    /// <summary>The messages of the extent that a search asks for.</summary>
    public OffsetRange Search(TimeSearch search)
    {
        ulong from = Math.Max(search.Offset, First);
        IEnumerable<Extent> rest = Extents.Where(extent => extent.End > from);
        Extent? found = search.HasTimeMs
            ? rest.FirstOrDefault(extent => extent.HighestTimeMs >= search.TimeMs)
            : rest.MaxBy(extent => extent.HighestTimeMs);
        return found is null ? new() : new() { From = Math.Max(from, found.Key.First), Until = found.End };
    }

    /// <summary>Whether the topic has consumers, and all have committed the messages before an offset.</summary>
    public bool IsConsumed(ulong end) => topic.Consumers.Count > 0
        && topic.Consumers.Values.All(consumer => consumer.Info.Positions[number].Offset >= end);

    /// <inheritdoc/>
    public override TopicRecord ToRecord() =>
        new() { Partition = new() { Files = topic.Files, Number = (uint)number, First = First, End = End } };
}
