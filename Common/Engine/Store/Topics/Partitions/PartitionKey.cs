namespace Chorus.Common.KeyValue;

/// <summary>A partition of one topic, and not of a later one with the same name.</summary>
internal readonly record struct PartitionKey(ulong Files, uint Number)
{
    public static PartitionKey Of(Partition partition) => new(partition.Topic.Files, (uint)partition.Number);

    /// <summary>Its extent that begins at an offset.</summary>
    public ExtentKey ExtentAt(ulong first) => new(Files, (int)Number, first);
}
