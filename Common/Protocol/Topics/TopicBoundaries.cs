using Google.Protobuf.Collections;

namespace Chorus.Common.Protocol;

/// <summary>The rule of a <see cref="TopicBoundary"/>, which queues, consumers and readers share.</summary>
internal static class TopicBoundaries
{
    /// <summary>Whether the offsets of an id are still those of a topic, which has at most got more partitions.
    /// </summary>
    public static bool Continues(this TopicInfo topic, ulong id) => id == topic.Id || topic.Boundaries.HasFormerId(id);

    public static bool HasFormerId(this IReadOnlyList<TopicBoundary> boundaries, ulong id) =>
        id != 0 && boundaries.Any(boundary => boundary.FormerId == id);

    /// <summary>Whether a position with an id and a number of offsets is one in this topic.</summary>
    public static bool Fits(this TopicInfo topic, ulong id, int offsets) => topic.Continues(id)
        && offsets <= topic.Partitions.Count
        && offsets >= (topic.Boundaries.FirstOrDefault()?.Ends.Count ?? topic.Partitions.Count);

    /// <summary>The first offset behind a boundary. Without one, no offset is.</summary>
    public static ulong EndOf(this TopicBoundary? boundary, int partition)
    {
        if (boundary is null)
            return ulong.MaxValue;
        return partition < boundary.Ends.Count ? boundary.Ends[partition] : 0;
    }

    /// <summary>How many boundaries lie before a message.</summary>
    public static int CountBefore(this IReadOnlyList<TopicBoundary> boundaries, int partition, ulong offset)
    {
        int count = boundaries.Count;
        while (count > 0 && offset < boundaries[count - 1].EndOf(partition))
            count--;
        return count;
    }

    /// <summary>The first boundary that a reader has not reached in all partitions; null if there is none.</summary>
    public static TopicBoundary? NextFor(this IReadOnlyList<TopicBoundary> boundaries, ulong[] offsets) =>
        NextFor(boundaries, offsets, static (all, partition) => all[partition]);

    /// <summary>The same for a consumer of either kind.</summary>
    public static TopicBoundary? NextFor(
        this IReadOnlyList<TopicBoundary> boundaries, RepeatedField<ConsumerPosition> positions) => NextFor(
        boundaries, positions, static (all, partition) => Math.Max(all[partition].Offset, all[partition].Delivered));

    // From the newest, because nearly all readers are past that one. Ends never fall from one boundary to the next.
    private static TopicBoundary? NextFor<T>(
        IReadOnlyList<TopicBoundary> boundaries, T reader, Func<T, int, ulong> offsetOf)
    {
        TopicBoundary? next = null;
        for (int i = boundaries.Count - 1; i >= 0 && !HasReached(boundaries[i], reader, offsetOf); i--)
            next = boundaries[i];
        return next;
    }

    private static bool HasReached<T>(TopicBoundary boundary, T reader, Func<T, int, ulong> offsetOf)
    {
        for (int partition = 0; partition < boundary.Ends.Count; partition++)
        {
            if (offsetOf(reader, partition) < boundary.Ends[partition])
                return false;
        }
        return true;
    }
}
