using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>A serialized <see cref="TopicPage"/>, whose messages are read in place. Immutable.</summary>
internal sealed class FetchedPage
{
    private readonly List<PageBatch> _batches = [];
    private readonly List<ReadOnlyMemory<byte>> _more = [];

    /// <summary>Reads all but the messages.</summary>
    public FetchedPage(ReadOnlyMemory<byte> payload)
    {
        Bytes = payload.Length;
        var fields = new WireReader(payload.Span);
        for (int start = 0; fields.Read(); start = fields.Position)
        {
            if (fields.Field == TopicPage.BatchesFieldNumber)
                AddBatch(StoredMessage.Slice(payload, fields.Bytes));
            else if (fields.Field == TopicPage.MoreFieldNumber)
                _more.Add(StoredMessage.Slice(payload, fields.Bytes));
            else
                Head.MergeFrom(payload.Span[start..fields.Position]);
        }
        Bytes -= _more.Sum(page => page.Length);
    }

    /// <summary>All fields but those with messages, which the generated parser would copy.</summary>
    public TopicPage Head { get; } = new();

    /// <summary>The memory that it holds once its batches are decompressed.</summary>
    public int Bytes { get; private set; }

    /// <summary>Whether it has any messages.</summary>
    public bool HasMessages => _batches.Count > 0;

    /// <summary>Whether the source has examined any messages, even if it has left all out for the hints.</summary>
    public bool CoversMessages => HasMessages || Head.Narrowed;

    /// <summary>Its batches.</summary>
    public IReadOnlyList<PageBatch> Batches => _batches;

    /// <summary>See <see cref="TopicPage.More"/>.</summary>
    public IEnumerable<FetchedPage> More => _more.Select(page => new FetchedPage(page));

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
