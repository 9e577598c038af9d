namespace Chorus.Common.Protocol;

/// <summary>How large the message files of a topic get. Retention removes only whole ones.</summary>
internal static class ExtentSizes
{
    /// <summary>A topic has at least this many extents when it is full.</summary>
    public const int CountMin = 16;

    private const long BytesMost = 4 << 20;
    private const long BytesLeast = 64 << 10;

    /// <summary>The length from which an extent takes no more batches, by the rules of version 3.</summary>
    public static long BytesMax(TopicSettings settings)
    {
        long share = settings.Bytes == 0 ? long.MaxValue : (long)settings.Bytes / CountMin;
        return Math.Min(Math.Max(share / settings.Partitions, Math.Min(share, BytesLeast)), BytesMost);
    }

    /// <summary>About how many messages an extent of a partition has; at least 1.</summary>
    public static ulong EstimateMessages(TopicSettings settings, PartitionInfo partition)
    {
        double messagesPerByte = (partition.End - partition.First) / Math.Max(1.0, partition.Bytes);
        return Math.Max(1, (ulong)Math.Ceiling(messagesPerByte * BytesMax(settings)));
    }
}
