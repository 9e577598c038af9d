namespace Chorus.Common.Protocol;

/// <summary>The limits and defaults of topics. Constant, because all replicas must decide alike.</summary>
internal static class TopicLimits
{
    /// <summary>Longest name of a topic, consumer, member or producer.</summary>
    public const int NameLengthMax = 200;

    /// <summary>Largest batch of serialized messages.</summary>
    public const int BatchBytesMax = 1 << 20;

    /// <summary>Most bytes of the messages of an APPEND, which is stored as several batches.</summary>
    public const int AppendBytesMax = 4 << 20;

    /// <summary>With command version 6, a plain batch of one message may have this length.</summary>
    public const int LargeMessageBytesMax = AppendBytesMax;

    /// <summary>Kafka's plain batches are stored in parts of this size, since a fetch reads whole ones.</summary>
    public const int AppendedPartBytes = 256 << 10;

    /// <summary>Most of Kafka's batches in an APPEND.</summary>
    public const int AppendBatchesMax = 1024;

    /// <summary>Most steps of one command.</summary>
    public const int StepsMax = 128;

    /// <summary>Most topics of a cluster.</summary>
    public const int TopicsMax = 4096;

    /// <summary>Most partitions of a topic.</summary>
    public const int PartitionsMax = 256;

    /// <summary>Most partitions of a cluster.</summary>
    public const int AllPartitionsMax = 16_384;

    /// <summary>Most consumers of a topic.</summary>
    public const int ConsumersMax = 1024;

    /// <summary>Most stored offsets of a cluster: a consumer has one for each partition.</summary>
    public const int PositionsMax = 65_536;

    /// <summary>Most members of a consumer.</summary>
    public const int MembersMax = 256;

    /// <summary>Most members of all consumers.</summary>
    public const int AllMembersMax = 65_536;

    /// <summary>Shortest lease of a member.</summary>
    public const int LeaseMsMin = 100;

    /// <summary>Longest lease of a member.</summary>
    public const int LeaseMsMax = 3_600_000;

    /// <summary>Longest age limit, a hundred years.</summary>
    public const ulong AgeMsMax = 36_500ul * 86_400_000;

    /// <summary>Largest size limit.</summary>
    public const ulong BytesMax = 1ul << 60;

    /// <summary>The same for a limit of each partition.</summary>
    public const ulong PartitionBytesMax = BytesMax / PartitionsMax;

    /// <summary>The default age of Kafka's topics, and of all topics before command version 10.</summary>
    public const ulong DefaultAgeMs = 7 * 86_400_000ul;

    /// <summary>The default size of a topic that keeps messages until consumed; of all before version 10.</summary>
    public const ulong DefaultBytes = 1 << 30;

    /// <summary>Size of a page if the fetch names none.</summary>
    public const int DefaultPageBytes = 1 << 20;

    /// <summary>Largest page.</summary>
    public const int PageBytesMax = 4 << 20;

    /// <summary>Longest wait of a fetch.</summary>
    public const int WaitMsMax = 30_000;

    /// <summary>The offset of a fetch that asks only where the partition begins and ends.</summary>
    public const ulong RangeOffset = ulong.MaxValue;

    /// <summary>A piece of an extent in a transfer; it holds any batch but that of a large message.</summary>
    public const int UsualPieceBytes = 2 << 20;

    /// <summary>Largest piece; it holds every batch.</summary>
    public const int PieceBytesMax = LargeMessageBytesMax + (64 << 10);

    /// <summary>Most extents of an <see cref="ExtentList"/>.</summary>
    public const int ListedExtentsMax = 64;
}
