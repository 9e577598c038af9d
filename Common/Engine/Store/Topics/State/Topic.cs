using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>A topic: its settings, partitions and consumers.</summary>
internal sealed class Topic : TopicEntry
{
    private long? _restoredMicros;

    /// <summary>Makes a topic without messages.</summary>
    /// <param name="info">Name, ids, and all settings.</param>
    /// <param name="restoredMicros">As in its record.</param>
    public Topic(TopicInfo info, long? restoredMicros = null)
    {
        _restoredMicros = restoredMicros;
        (Name, Id, Files, Settings) = (info.Name, info.Id, info.Files, info.Settings);
        Boundaries = [.. info.Boundaries];
        Slot = ShardSlots.Of(Encoding.ASCII.GetBytes(Name));
        Partitions = [.. Enumerable.Range(0, (int)Settings.Partitions).Select(number => new Partition(this, number))];
    }

    /// <summary>The name.</summary>
    public string Name { get; }

    /// <summary>The slot of the name.</summary>
    public int Slot { get; }

    /// <summary>What cursors refer to; a restore changes it, and so do more partitions.</summary>
    public ulong Id { get; private set; }

    /// <summary>Where it has got more partitions, the oldest first. Replaced, never changed.</summary>
    public IReadOnlyList<TopicBoundary> Boundaries { get; private set; }

    /// <summary>Whether its id has last changed for more partitions.</summary>
    public bool HasGrown => _restoredMicros is not null;

    /// <summary>The time of its last restore, which gave it that time as its id; 0: there was none.</summary>
    public long RestoredMicros => _restoredMicros ?? (Id == Files ? 0 : (long)Id);

    /// <summary>What receipts refer to; a restore changes it, but more partitions do not.</summary>
    public ulong Epoch => RestoredMicros > 0 ? (ulong)RestoredMicros : Files;

    /// <summary>What its files are named by; it never changes.</summary>
    public ulong Files { get; }

    /// <summary>The settings, all present. Replaced, never changed.</summary>
    public TopicSettings Settings { get; set; }

    /// <summary>The partitions, by number.</summary>
    public Partition[] Partitions { get; private set; }

    /// <summary>The consumers, by name.</summary>
    public SortedDictionary<string, Consumer> Consumers { get; } = new(StringComparer.Ordinal);

    /// <summary>The jobs of its shared consumers.</summary>
    public List<JobQueue> Queues { get; } = [];

    /// <summary>The hidden topic that stores its blocks; null until its first pass.</summary>
    public Topic? Companion { get; set; }

    /// <summary>The topic whose companion this is; null for a topic of users.</summary>
    public Topic? Owner { get; set; }

    /// <summary>Whether compaction has removed some of its messages, or may do so.</summary>
    public bool IsCompacted => Settings.Compact || Companion is not null;

    /// <summary>The length of all its blocks and extents.</summary>
    public long Bytes { get; set; }

    /// <summary>The age limit; 0: none.</summary>
    public long AgeMicros => (long)Settings.AgeMs * 1_000;

    /// <summary>Whether its messages are removed by age.</summary>
    public bool HasAgeLimit => AgeMicros > 0 && !Settings.UntilConsumed;

    /// <summary>A copy of <see cref="TopicState.Rules"/>.</summary>
    public ReplayRules Rules { get; set; }

    /// <summary>
    /// The time of the newest message that this node has seen removed by size; 0: none. Not replicated: it only tells
    /// <see cref="TrimPlanner"/> that older ones must go, too.
    /// </summary>
    public long DroppedMicros { get; set; }

    /// <summary>The last finding of <see cref="TrimPlanner"/> that nothing is due. Not replicated.</summary>
    public (TrimPlanner.Inputs Inputs, long UntilMicros) NothingDue { get; set; }

    /// <summary>Whether an extent takes no more batches at a time.</summary>
    public bool Closes(Extent extent, long timeMicros)
    {
        if (Owner is not null)
            return Owner.Closes(extent, timeMicros);
        long bytesMax = ExtentSizes.BytesMax(Settings);
        // The extents that do not count against the limit must not exceed it.
        if (Rules.ExtentsFitSizeLimit && Settings.Bytes > 0)
            bytesMax = Math.Min(bytesMax, (long)Settings.Bytes / Partitions.Length);
        return extent.Bytes >= bytesMax
            || (AgeMicros > 0 && timeMicros - extent.FirstMicros > AgeMicros / ExtentSizes.CountMin);
    }

    /// <summary>Takes the id of a restore.</summary>
    public void Renumber(ulong id)
    {
        (Id, _restoredMicros) = (id, null);
        Boundaries = [.. Boundaries.Select(boundary => new TopicBoundary(boundary) { FormerId = 0 })];
    }

    /// <summary>Records its id and its ends, before it gets more partitions.</summary>
    public void AddBoundary() => Boundaries =
        [.. Boundaries, new TopicBoundary { FormerId = Id, Ends = { Partitions.Select(partition => partition.End) } }];

    /// <summary>Takes a new id and more partitions.</summary>
    public void Grow(ulong id, uint partitions)
    {
        (_restoredMicros, Id) = (RestoredMicros, id);
        Settings = new TopicSettings(Settings) { Partitions = partitions };
        if (Settings.HasPartitionBytes)
            Settings.Bytes = Settings.PartitionBytes * partitions;
        Partitions = [.. Enumerable.Range(0, (int)partitions)
            .Select(number => Partitions.ElementAtOrDefault(number) ?? new Partition(this, number))];
    }

    /// <summary>Describes it for a client.</summary>
    public TopicInfo Describe(bool withConsumers)
    {
        TopicInfo info = ToRecord().Topic;
        info.Partitions.Add(Partitions.Select(partition => partition.Describe()));
        if (withConsumers)
            info.Consumers.Add(Consumers.Values.Select(consumer => consumer.Describe()));
        return info;
    }

    /// <inheritdoc/>
    public override TopicRecord ToRecord()
    {
        var record = new TopicRecord { Topic = new() { Name = Name, Id = Id, Files = Files, Settings = Settings } };
        record.Topic.Boundaries.Add(Boundaries);
        if (_restoredMicros is { } restored)
            record.RestoredMicros = restored;
        return record;
    }
}
