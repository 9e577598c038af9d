using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>A serialized <see cref="TopicPage"/>, whose messages are read in place. Immutable.</summary>
internal sealed class FetchedPage
{
    private readonly List<PageBatch> _batches = [];

    // All fields but those with messages, which the generated parser would copy.
    private readonly TopicPage _head = new();

    /// <summary>Reads all but the messages.</summary>
    public FetchedPage(ReadOnlyMemory<byte> payload)
    {
        Bytes = payload.Length;
        var fields = new WireReader(payload.Span);
        for (int start = 0; fields.Read(); start = fields.Position)
        {
            if (fields.Field == TopicPage.BatchesFieldNumber)
                AddBatch(StoredMessage.Slice(payload, fields.Bytes));
            else
                _head.MergeFrom(payload.Span[start..fields.Position]);
        }
    }

    /// <summary>See <see cref="TopicPage.State"/>.</summary>
    public TopicPage.Types.State State => _head.State;

    /// <summary>The id of the topic; 0 if the source does not have it.</summary>
    public ulong TopicId => _head.TopicId;

    /// <summary>The memory that it holds once its batches are decompressed.</summary>
    public int Bytes { get; private set; }

    /// <summary>Whether it has any messages.</summary>
    public bool HasMessages => _batches.Count > 0;

    /// <summary>Its batches.</summary>
    public IReadOnlyList<PageBatch> Batches => _batches;

    /// <summary>The first offset that the source keeps.</summary>
    public ulong First => _head.First;

    /// <summary>The end of the partition at the source.</summary>
    public ulong End => _head.End;

    /// <summary>The offset of the next fetch.</summary>
    public ulong Next => _head.Next;

    /// <summary>Whether another source may have newer messages.</summary>
    public bool IsLagging => _head.Lagging;

    /// <summary>Whether it is unavailable because an object in a bucket, or a compacted file, is damaged.</summary>
    public bool IsDamaged => _head.Damaged;

    /// <summary>Whether a replica has sent it for a topic that is or was compacted.</summary>
    public bool IsCompacted => _head.Compacted;

    /// <summary>Compaction has removed messages for newer ones up to this offset.</summary>
    public ulong Horizon => _head.Horizon;

    /// <summary>Encodes a fetch for a page that this class will read.</summary>
    public static byte[] Query(string topic, TopicFetch fetch) =>
        TopicCommand.Fetch(topic, new TopicFetch(fetch) { TakesCompressed = true });

    /// <summary>If the page has only one reader, that may call this once to let its memory be used again.</summary>
    public Action? Release { get; init; }

    private void AddBatch(ReadOnlyMemory<byte> batch)
    {
        (ulong Offset, long TimeMicros, ReadOnlyMemory<byte> Messages) found = default;
        BatchCodec codec = BatchCodec.None;
        for (var fields = new WireReader(batch.Span); fields.Read();)
        {
            if (fields.Field == TopicBatch.OffsetFieldNumber)
                found.Offset = fields.Number;
            else if (fields.Field == TopicBatch.TimeMicrosFieldNumber)
                found.TimeMicros = (long)fields.Number;
            else if (fields.Field is TopicBatch.MessagesFieldNumber or TopicBatch.CompressedFieldNumber)
                found.Messages = StoredMessage.Slice(batch, fields.Bytes);
            else if (fields.Field == TopicBatch.CodecFieldNumber && fields.Number <= (ulong)BatchCodec.Zstd)
                codec = (BatchCodec)fields.Number;
        }
        if (new CompressedBatch(found.Messages.Span) is { IsValid: true } compressed)
            Bytes += compressed.PlainBytes;
        _batches.Add(new PageBatch(found.Offset, found.TimeMicros, found.Messages) { FormerCodec = codec });
    }
}
