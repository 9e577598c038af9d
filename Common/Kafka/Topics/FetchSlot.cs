using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>A topic, or why there is none. A fetch notes when it has looked it up.</summary>
internal readonly record struct FoundTopic(KafkaError Error, TopicInfo? Info = null, long AtMs = 0)
{
    /// <summary>The error for one of its partitions.</summary>
    public KafkaError ErrorOf(int partition) =>
        Info is null || (uint)partition < Info.Partitions.Count ? Error : KafkaError.UnknownTopicOrPartition;
}

/// <summary>A topic of a Fetch, which names it either by name or by UUID.</summary>
internal sealed class FetchTopic
{
    /// <summary>A partition that is listed several times counts once.</summary>
    public FetchTopic(string name, Guid uuid, FetchRequest.PartitionData[] partitions)
    {
        Name = name;
        Uuid = uuid;
        Asked = partitions;
        Slots = [.. partitions.DistinctBy(asked => asked.Partition).Select(asked => new FetchSlot(this, asked))];
    }

    public string Name { get; }

    public Guid Uuid { get; }

    public FetchRequest.PartitionData[] Asked { get; }

    public FetchSlot[] Slots { get; }

    /// <summary>What its last wait has asked the source for, if that has named all slots.</summary>
    public TopicFetch? Waited { get; set; }

    public FoundTopic Found { get; set; }

    /// <summary>Whether its source has been silent or behind for so long that the client must be told.</summary>
    public bool IsStalled { get; set; }
}

/// <summary>A partition of a Fetch, and what is known of it so far.</summary>
internal sealed class FetchSlot(FetchTopic topic, FetchRequest.PartitionData asked)
{
    /// <summary>What a page counts as at least, since it has a whole batch even if less was asked for.</summary>
    public const int PageBytesLeast = 256 << 10;

    /// <summary>Only for a slot that was opened without an error.</summary>
    public TopicInfo Topic => topic.Found.Info!;

    public int Partition => asked.Partition;

    public long Offset => asked.FetchOffset;

    /// <summary>The epoch that the client takes for the present one.</summary>
    public int Epoch => asked.CurrentLeaderEpoch;

    public int BytesMax { get; } = Math.Clamp(asked.PartitionMaxBytes, 1, TopicLimits.PageBytesMax);

    public int PageBytes => Math.Max(BytesMax, PageBytesLeast);

    public KafkaError Error { get; set; }

    public PartitionInfo? Range { get; private set; }

    public (uint Partition, ulong Offset) Position => ((uint)Partition, (ulong)Offset);

    public bool HasNews => Error == KafkaError.None && (ulong)Offset < Range!.End;

    public bool IsAtEnd => Error == KafkaError.None && !HasNews;

    public Task<ReadResult>? Reading { get; set; }

    public FetchedPage? Page { get; set; }

    /// <summary>Thread-safe, because a wait may outlast its fetch.</summary>
    public static void RaiseEnd(PartitionInfo range, ulong end)
    {
        lock (range)
            range.End = Math.Max(range.End, end);
    }

    /// <summary>Checks the offset against the topic that was found.</summary>
    /// <param name="mayLag">"Out of range" makes a consumer reset, so a source that may lag waits instead.</param>
    public void Open(bool mayLag)
    {
        Error = topic.Found.ErrorOf(Partition);
        Range = Error == KafkaError.None ? Topic.Partitions[Partition] : null;
        if (Range is null)
            return;
        if (Offset < (long)Range.First || (Offset > (long)Range.End && !mayLag))
            Error = KafkaError.OffsetOutOfRange;
    }

    public TopicFetch FetchOf(int pageBytes) => new()
    {
        TopicId = Topic.Id,
        Partition = (uint)Partition,
        Offset = (ulong)Offset,
        BytesMax = (uint)pageBytes,
    };

    public void Note(ReadResult read)
    {
        RaiseEnd(Range!, read.End);
        Error = read.Outcome switch
        {
            ReadOutcome.Gap => KafkaError.OffsetOutOfRange,
            ReadOutcome.Wait => KafkaError.KafkaStorageError,
            _ => KafkaError.None,
        };
    }
}
