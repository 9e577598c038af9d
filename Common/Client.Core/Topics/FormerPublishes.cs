using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// What one producer has published before the boundaries of a topic. With more partitions a repeat is divided in
/// another way, so the cluster cannot recognize it, and its sender must ask where it would have gone before.
/// </summary>
/// <param name="topic">The response to a query with <see cref="TopicQuery.Producer"/>.</param>
internal sealed class FormerPublishes(TopicInfo topic)
{
    private readonly Dictionary<(uint Boundary, uint Partition), TopicRecord.Types.Producer> _known =
        topic.FormerPublishes.ToDictionary(one => (one.Boundary, one.Partition));

    /// <summary>The boundaries right before which it has published, with the number of partitions at the time.
    /// </summary>
    public (uint Boundary, int Partitions)[] Periods { get; } =
    [
        .. from boundary in topic.FormerPublishes.Select(one => one.Boundary).Distinct().Order()
           select (boundary, topic.Boundaries[(int)boundary - 1].Ends.Count),
    ];

    /// <summary>What the cluster would have answered to the repeat of a batch; null if it was not published.</summary>
    public TopicResult? Find(uint boundary, int partition, ulong sequence, int count)
    {
        if (!_known.TryGetValue((boundary, (uint)partition), out TopicRecord.Types.Producer? known)
            || known.Sequences[^1] < sequence)
            return null;
        var result = new TopicResult { Partition = (uint)partition, Skipped = (uint)count };
        if (known.OffsetOfRepeat([sequence], count) is { } offset)
            result.Offset = offset;
        return result;
    }
}
