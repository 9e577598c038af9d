using Chorus.Common.Protocol;

namespace Chorus.Simulation.Topics;

/// <summary>A topic as its commands define it, with every message that it has ever had.</summary>
internal sealed class ModelTopic(string name, ulong id, TopicSettings settings)
{
    private ulong _largestLimit = settings.Bytes;

    public string Name => name;

    public ulong Id { get; private set; } = id;

    public ulong Files { get; } = id;

    public TopicSettings Settings => settings;

    public ModelPartition[] Partitions { get; private set; } =
        [.. Enumerable.Range(0, (int)settings.Partitions).Select(_ => new ModelPartition())];

    /// <summary>The ends of its partitions whenever it has got more of them.</summary>
    public List<ulong[]> Boundaries { get; } = [];

    /// <summary>All batches, oldest first.</summary>
    public List<(int Partition, ulong End, int Bytes, long TimeMicros)> Batches { get; } = [];

    /// <summary>Its shared consumers, by name.</summary>
    public SortedDictionary<string, ModelQueue> Queues { get; } = new(StringComparer.Ordinal);

    /// <summary>The time of the newest message that the size limit has removed.</summary>
    public long DroppedMicros { get; set; }

    public bool IsDeleted { get; set; }

    /// <summary>Whether it is compacted, or has ever been.</summary>
    public bool WasCompacted { get; private set; }

    /// <summary>The lowest size limit that it has been configured with.</summary>
    public ulong SmallestLimit { get; private set; } = ulong.MaxValue;

    /// <summary>Whether it keeps much more than its size limit allows.</summary>
    public bool IsTooLarge
    {
        get
        {
            // Leaders do not trim within the files of a topic that has jobs.
            if (settings is not { UntilConsumed: false, Bytes: > 0 } || Batches.Count == 0 || Queues.Count > 0)
                return false;
            // Their size is not that of their batches.
            if (WasCompacted)
                return false;
            long[] kept = [.. Partitions.Select(partition => BytesFrom(partition, partition.First))];
            int batchBytes = Batches.Max(batch => batch.Bytes);
            // A limit for each partition removes only whole files, which an earlier limit may have made large.
            return settings.HasPartitionBytes
                ? kept.Max() > settings.PartitionBytes + (_largestLimit * 0.125) + batchBytes
                : kept.Sum() > (settings.Bytes * 1.125) + batchBytes;
        }
    }

    /// <summary>The length of the batches of a partition that have messages from an offset on.</summary>
    public long BytesFrom(ModelPartition partition, ulong offset) =>
        Batches.Where(batch => Partitions[batch.Partition] == partition && batch.End > offset).Sum(one => one.Bytes);

    /// <summary>Takes the settings that are present. Either size limit replaces the other.</summary>
    public void Configure(TopicSettings some)
    {
        if (some.HasBytes)
            settings.ClearPartitionBytes();
        settings.MergeFrom(some);
        WasCompacted |= settings.Compact;
        if (settings.HasPartitionBytes)
            settings.Bytes = settings.PartitionBytes * settings.Partitions;
        _largestLimit = Math.Max(_largestLimit, settings.Bytes);
        if (settings.Bytes > 0)
            SmallestLimit = Math.Min(SmallestLimit, settings.Bytes);
    }

    /// <summary>How many boundaries lie before a message.</summary>
    public int PeriodOf(int partition, ulong offset) =>
        Boundaries.Count(ends => offset >= ends.ElementAtOrDefault(partition));

    /// <summary>Whether a message lies behind a boundary that a consumer with these offsets has not reached.</summary>
    public bool IsHeldBack(int partition, ulong offset, Func<int, ulong> offsetIn) => Boundaries
        .Take(PeriodOf(partition, offset)).Any(ends => ends.Where((end, number) => offsetIn(number) < end).Any());

    /// <summary>Takes more partitions, and the id that comes with them.</summary>
    public void Grow(ulong next, uint partitions)
    {
        (Id, settings.Partitions) = (next, partitions);
        Configure(new TopicSettings());
        Partitions = [.. Enumerable.Range(0, (int)partitions).Select(i => Partitions.ElementAtOrDefault(i) ?? new())];
        foreach (string consumer in Partitions[0].Positions.Keys)
            Array.ForEach(Partitions, partition => partition.Positions.TryAdd(consumer, new ModelPosition(0)));
    }

    /// <summary>Whether messages of a time are among the oldest, which a size limit may remove.</summary>
    public bool MayDrop(long timeMicros, ulong limit) => timeMicros <= DroppedMicros
        || (limit > 0 && Batches.Where(one => one.TimeMicros >= timeMicros).Sum(one => one.Bytes) >= limit * 0.7);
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

    /// <summary>The first message that its own files keep.</summary>
    public ulong FirstOriginal { get; set; }

    /// <summary>The operator has trimmed the messages before this offset.</summary>
    public ulong Released { get; set; }

    /// <summary>The operator has purged those before this one.</summary>
    public ulong Purged { get; set; }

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
