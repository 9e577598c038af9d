using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>A serialized <see cref="TopicPage"/>, whose messages are read in place.</summary>
internal sealed class FetchedPage
{
    private readonly ReadOnlyMemory<byte> _payload;

    /// <summary>Reads all but the batches.</summary>
    public FetchedPage(ReadOnlyMemory<byte> payload)
    {
        _payload = payload;
        for (var fields = new WireReader(payload.Span); fields.Read();)
        {
            switch (fields.Field)
            {
                case TopicPage.StateFieldNumber:
                    State = (TopicPage.Types.State)fields.Number;
                    break;
                case TopicPage.FirstFieldNumber:
                    First = fields.Number;
                    break;
                case TopicPage.EndFieldNumber:
                    End = fields.Number;
                    break;
                case TopicPage.NextFieldNumber:
                    Next = fields.Number;
                    break;
                case TopicPage.LaggingFieldNumber:
                    IsLagging = fields.Number != 0;
                    break;
            }
        }
    }

    /// <summary>See <see cref="TopicPage.State"/>.</summary>
    public TopicPage.Types.State State { get; }

    /// <summary>The first offset that the source keeps.</summary>
    public ulong First { get; }

    /// <summary>The end of the partition at the source.</summary>
    public ulong End { get; }

    /// <summary>The offset of the next fetch.</summary>
    public ulong Next { get; }

    /// <summary>Whether another source may have newer messages.</summary>
    public bool IsLagging { get; }

    /// <summary>The messages at or after the offset of a fetch.</summary>
    public List<StoredMessage> Messages(TopicFetch fetch)
    {
        List<StoredMessage> found = [];
        for (var fields = new WireReader(_payload.Span); fields.Read();)
        {
            if (fields.Field == TopicPage.BatchesFieldNumber)
                Add(fields.Bytes, fetch, found);
        }
        return found;
    }

    private void Add(ReadOnlySpan<byte> batch, TopicFetch fetch, List<StoredMessage> found)
    {
        (ulong offset, long time) = (0, 0);
        ReadOnlySpan<byte> bytes = default;
        for (var fields = new WireReader(batch); fields.Read();)
        {
            if (fields.Field == TopicBatch.OffsetFieldNumber)
                offset = fields.Number;
            else if (fields.Field == TopicBatch.TimeMicrosFieldNumber)
                time = (long)fields.Number;
            else if (fields.Field == TopicBatch.MessagesFieldNumber)
                bytes = fields.Bytes;
        }
        for (var messages = new WireReader(bytes); messages.Read(); offset++)
        {
            if (offset >= fetch.Offset)
            {
                found.Add(new StoredMessage(
                    fetch.TopicId, (int)fetch.Partition, (long)offset, time,
                    StoredMessage.Slice(_payload, messages.Bytes)));
            }
        }
    }
}
