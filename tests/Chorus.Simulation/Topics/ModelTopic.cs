using Chorus.Common.Protocol;

namespace Chorus.Simulation.Topics;

/// <summary>A topic as its commands define it, with every message that it has ever had.</summary>
internal sealed class ModelTopic(string name, ulong id, TopicSettings settings)
{
    public string Name => name;

    public ulong Id => id;

    public TopicSettings Settings => settings;

    public ModelPartition[] Partitions { get; } =
        [.. Enumerable.Range(0, (int)settings.Partitions).Select(_ => new ModelPartition())];

    /// <summary>The size that the state had after the last command.</summary>
    public long Bytes { get; set; }

    public bool IsDeleted { get; set; }
}

/// <summary>A partition of a <see cref="ModelTopic"/>.</summary>
internal sealed class ModelPartition
{
    /// <summary>By offset, with the time of their record.</summary>
    public List<(TopicMessage Message, long TimeMicros)> Messages { get; } = [];

    /// <summary>By the name of the consumer.</summary>
    public SortedDictionary<string, ModelPosition> Positions { get; } = new(StringComparer.Ordinal);

    /// <summary>The first message that is kept.</summary>
    public ulong First { get; set; }

    /// <summary>The operator has trimmed the messages before this offset.</summary>
    public ulong Released { get; set; }

    public ulong End => (ulong)Messages.Count;
}

/// <summary>Where a consumer stands in a partition.</summary>
/// <param name="start">Where it began.</param>
internal sealed class ModelPosition(ulong start)
{
    public ulong Start { get; } = start;

    public ulong Offset { get; set; } = start;

    /// <summary>The highest generation that a member was told.</summary>
    public ulong Generation { get; set; }
}
