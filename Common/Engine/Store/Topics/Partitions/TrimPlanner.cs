using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Finds, on the leader, where to trim within extents, so that a topic ends at the same time in all partitions.
/// <see cref="Retention"/> removes only whole extents, which may span a long time, or exceed a lowered limit.
/// </summary>
internal static class TrimPlanner
{
    // Whole extents stay within these fractions of the limits at a steady rate, so most topics never need a plan.
    private const int SizeSlack = 16;
    private const int AgeSlack = 8;

    /// <summary>What a plan depends on, besides the time.</summary>
    public readonly record struct Inputs(long Limit, long AgeMicros, long Bytes, long NewestMicros, long DroppedMicros);

    /// <summary>The TRIM steps that are due; none before the extents that it adds to a queue have outlines.</summary>
    /// <param name="topic">The topic.</param>
    /// <param name="ageMicros">The age limit that is in force; 0: none.</param>
    /// <param name="timeMicros">The time of the log.</param>
    /// <param name="unread">The queue.</param>
    public static List<TopicStep> Plan(Topic topic, long ageMicros, long timeMicros, Queue<(Extent, long)> unread)
    {
        if (topic.Settings.UntilConsumed || topic.Queues.Count > 0 || topic.Bytes == 0 || topic.Companion is not null)
            return [];
        // A limit for each partition never concerns the others, so there is nothing to even out.
        // The size of a compacted topic is left to its passes.
        bool isShared = topic.Settings is { Bytes: > 0, HasPartitionBytes: false, Compact: false };
        long dropped = topic.Settings.Compact ? 0 : topic.DroppedMicros;
        long limit = (long)(isShared ? topic.Settings.Bytes : TopicLimits.BytesMax);
        (long oldest, long newest) = TimesOf(topic);
        long expired = ageMicros > 0 ? timeMicros - ageMicros : 0;
        long late = Math.Max(expired - (ageMicros / AgeSlack), dropped - ((newest - dropped) / AgeSlack));
        if (oldest >= late && topic.Bytes <= limit + (limit / SizeSlack))
            return [];
        // After a trim within an extent, the test above fails for as long as that extent exists.
        var inputs = new Inputs(limit, ageMicros, topic.Bytes, newest, dropped);
        if (topic.NothingDue.Inputs == inputs && timeMicros < topic.NothingDue.UntilMicros)
            return [];

        var heads = new PriorityQueue<(Partition Partition, IEnumerator<BatchRun> Runs), (long, int)>();
        long bytes = topic.Bytes;
        foreach (Partition partition in topic.Partitions)
            Advance(partition, RunsOf(partition).GetEnumerator());
        bool isLarge = bytes > limit + (limit / SizeSlack);
        if (!isLarge && heads.UnorderedItems.All(head => head.Element.Runs.Current.FirstMicros >= late))
            return NothingUntilExpiryOf(run => run.FirstMicros + (ageMicros / AgeSlack));

        SortedDictionary<int, ulong> cuts = [];
        long cut = Math.Max(expired, dropped);
        while (heads.TryPeek(out var head, out _) && head.Runs.Current is var run
            && (run.LastMicros < cut || bytes - run.Bytes >= limit))
        {
            (cuts[head.Partition.Number], bytes, cut) = (run.End, bytes - run.Bytes, Math.Max(cut, run.LastMicros));
            Advance(head.Partition, heads.Dequeue().Runs);
        }
        if (isLarge && heads.TryPeek(out var first, out _))
            cut = Math.Max(cut, first.Runs.Current.LastMicros);

        // A run without an outline counts whole, though a part of it may be older than the cut, or trimmed.
        int queued = unread.Count;
        foreach (((Partition partition, IEnumerator<BatchRun> runs), _) in heads.UnorderedItems)
        {
            if (runs.Current is { Unread: { } extent } run
                && (run.FirstMicros <= cut || (extent.Outline is null && extent.Key.First < partition.First)))
                unread.Enqueue((extent, newest));
        }
        return unread.Count > queued ? []
            : cuts.Count > 0 ? [.. cuts.Select(one => TrimOf(topic, one.Key, one.Value))]
            : NothingUntilExpiryOf(run => run.Unread is null ? run.LastMicros : run.FirstMicros);

        List<TopicStep> NothingUntilExpiryOf(Func<BatchRun, long> timeOf)
        {
            topic.NothingDue = (inputs, ageMicros > 0 && heads.Count > 0
                ? heads.UnorderedItems.Min(one => timeOf(one.Element.Runs.Current)) + ageMicros
                : long.MaxValue);
            return [];
        }

        void Advance(Partition partition, IEnumerator<BatchRun> runs)
        {
            while (runs.MoveNext())
            {
                if (runs.Current.End > partition.First)
                {
                    heads.Enqueue((partition, runs), (runs.Current.LastMicros, partition.Number));
                    return;
                }
                bytes -= runs.Current.Bytes;
            }
        }
    }

    /// <summary>The step with which a leader trims for the limits of a topic.</summary>
    public static TopicStep TrimOf(Topic topic, int partition, ulong offset) => new()
    {
        Kind = TopicStep.Types.Kind.Trim,
        Topic = topic.Name,
        TopicId = topic.Id,
        Partition = (uint)partition,
        Offset = offset,
        ForRetention = true,
    };

    private static (long Oldest, long Newest) TimesOf(Topic topic)
    {
        (long oldest, long newest) = (long.MaxValue, 0);
        foreach (Partition partition in topic.Partitions)
        {
            if (partition.Extents is [var first, ..] extents)
                (oldest, newest) = (Math.Min(oldest, first.FirstMicros), Math.Max(newest, extents[^1].LastMicros));
        }
        return (oldest, newest);
    }

    private static IEnumerable<BatchRun> RunsOf(Partition partition)
    {
        foreach (Extent extent in partition.Extents)
        {
            foreach (BatchRun run in extent.Outline?.Runs ?? [])
                yield return run;
            if (extent.Bytes - (extent.Outline?.Bytes ?? 0) is > 0 and int rest)
            {
                yield return new BatchRun(
                    extent.End, rest, extent.Outline?.UntilMicros ?? extent.FirstMicros, extent.LastMicros, extent);
            }
        }
    }
}
