using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>A topic of a Fetch, which names it either by name or by UUID.</summary>
internal sealed class FetchTopic
{
    /// <summary>Each partition costs a wait, so one that is listed several times counts once.</summary>
    public FetchTopic(string name, Guid uuid, IEnumerable<FetchRequest.PartitionData> partitions)
    {
        Name = name;
        Uuid = uuid;
        Slots = [.. partitions.DistinctBy(asked => asked.Partition).Select(asked => new FetchSlot(this, asked))];
    }

    public string Name { get; }

    public Guid Uuid { get; }

    public FetchSlot[] Slots { get; }

    public FoundTopic Found { get; set; }

    public long FoundAtMs { get; set; }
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

    public TailPlace Place => new(Topic, Partition, (ulong)Offset, BytesMax);

    public bool IsUnread => Error == KafkaError.None && HasNews && Page is null;

    public bool HasNews => (ulong)Offset < Range?.End;

    public bool IsIdle => Error == KafkaError.None && !HasNews;

    /// <summary>Whether the topic has been deleted or has got more partitions since it was looked up.</summary>
    public bool IsOutdated { get; private set; }

    public Task<ReadResult>? Reading { get; set; }

    public FetchedPage? Page { get; set; }

    /// <summary>Checks the offset against the topic that was found.</summary>
    /// <param name="mayLag">"Out of range" makes a consumer reset, so a source that may lag waits instead.</param>
    public void Open(bool mayLag)
    {
        Error = topic.Found.ErrorOf(Partition);
        if (Error != KafkaError.None)
            return;
        Range = Topic.Partitions[Partition];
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
        Range!.End = Math.Max(Range.End, read.End);
        IsOutdated = read.Outcome == ReadOutcome.TopicGone;
        Error = read.Outcome switch
        {
            ReadOutcome.Gap => KafkaError.OffsetOutOfRange,
            ReadOutcome.Wait => KafkaError.KafkaStorageError,
            _ => KafkaError.None,
        };
    }
}
