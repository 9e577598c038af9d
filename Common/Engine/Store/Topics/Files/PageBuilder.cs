using System.Buffers;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>Serializes a <see cref="TopicPage"/> straight from batches. Reused from page to page.</summary>
internal sealed class PageBuilder
{
    private readonly ArrayBufferWriter<byte> _output = new();
    private long _notBeforeMicros;
    private int _bytesMax;

    /// <summary>The offset after the batches that were added or skipped.</summary>
    public ulong Next { get; set; }

    /// <summary>Whether no more batches are taken.</summary>
    public bool IsFull { get; private set; }

    /// <summary>Whether no batch was added.</summary>
    public bool IsEmpty => _output.WrittenCount == 0;

    /// <summary>The bytes that may still be added.</summary>
    public int RoomBytes => Math.Max(0, _bytesMax - _output.WrittenCount);

    /// <summary>Begins the page for a fetch.</summary>
    public void Begin(TopicFetch fetch)
    {
        _output.ResetWrittenCount();
        (Next, _notBeforeMicros, IsFull) = (fetch.Offset, fetch.NotBeforeMicros, false);
        _bytesMax = fetch.BytesMax == 0
            ? TopicLimits.DefaultPageBytes
            : (int)Math.Min(fetch.BytesMax, TopicLimits.PageBytesMax);
    }

    /// <summary>Adds a valid batch, or skips one that was not asked for.</summary>
    /// <returns>False if it does not fit.</returns>
    public bool TryAdd(in BatchFrame batch)
    {
        if (batch.End <= Next || batch.TimeMicros < _notBeforeMicros)
        {
            Next = Math.Max(Next, batch.End);
            return true;
        }
        if (IsFull |= !IsEmpty && batch.Length > RoomBytes)
            return false;
        int length = WireWriter.FieldLength(batch.First) + WireWriter.FieldLength((ulong)batch.TimeMicros)
            + WireWriter.FieldLength(batch.Messages.Length);
        Span<byte> into = _output.GetSpan(length + 6);
        int at = WireWriter.WriteDelimiter(into, TopicPage.BatchesFieldNumber, length);
        at += WireWriter.WriteField(into[at..], TopicBatch.OffsetFieldNumber, batch.First);
        at += WireWriter.WriteField(into[at..], TopicBatch.TimeMicrosFieldNumber, (ulong)batch.TimeMicros);
        at += WireWriter.WriteField(into[at..], TopicBatch.MessagesFieldNumber, batch.Messages);
        _output.Advance(at);
        Next = batch.End;
        return true;
    }

    /// <summary>Ends the page.</summary>
    /// <param name="rest">All fields but the batches and the next offset.</param>
    /// <returns>Valid until the next page begins.</returns>
    public ReadOnlySpan<byte> Finish(TopicPage rest)
    {
        rest.Next = Next;
        rest.WriteTo(_output);
        return _output.WrittenSpan;
    }
}
