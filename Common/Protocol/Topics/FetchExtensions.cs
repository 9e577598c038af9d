namespace Chorus.Common.Protocol;

/// <summary>Reads and writes the positions of a <see cref="TopicFetch"/>, whose first has fields of its own.</summary>
internal static class FetchExtensions
{
    public static IEnumerable<(uint Partition, ulong Offset)> Positions(this TopicFetch fetch)
    {
        yield return (fetch.Partition, fetch.Offset);
        for (int i = 0; i < fetch.MorePartitions.Count; i++)
            yield return (fetch.MorePartitions[i], fetch.MoreOffsets[i]);
    }

    /// <summary>A copy with other positions, of which there must be at least one.</summary>
    public static TopicFetch At(this TopicFetch fetch, params ReadOnlySpan<(uint Partition, ulong Offset)> positions)
    {
        var copy = new TopicFetch(fetch) { Partition = positions[0].Partition, Offset = positions[0].Offset };
        copy.MorePartitions.Clear();
        copy.MoreOffsets.Clear();
        foreach ((uint partition, ulong offset) in positions[1..])
        {
            copy.MorePartitions.Add(partition);
            copy.MoreOffsets.Add(offset);
        }
        return copy;
    }
}
