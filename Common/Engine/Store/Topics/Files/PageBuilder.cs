using System.Buffers;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>Serializes a <see cref="TopicPage"/> straight from batches. Reused from page to page.</summary>
internal sealed class PageBuilder
{
    private const int DelimiterBytesMax = 6;

    private readonly ArrayBufferWriter<byte> _output = new();
    private long _notBeforeMicros;
    private ulong _endOffset;
    private int _bytesMax;
    private bool _takesCompressed;

    // What the compressed batches would take more if they were plain.
    private int _savedBytes;

    /// <summary>The offset after the batches that were added or skipped.</summary>
    public ulong Next { get; set; }

    /// <summary>Whether no more batches are taken.</summary>
    public bool IsFull { get; private set; }

    /// <summary>Whether no batch was added.</summary>
    public bool IsEmpty => _output.WrittenCount == 0;

    /// <summary>The bytes that may still be added. Compressed batches count as plain ones.</summary>
    public int RoomBytes => Math.Max(0, _bytesMax - _output.WrittenCount - _savedBytes);

    /// <summary>Whether it has compressed batches that its reader cannot take.</summary>
    public bool NeedsExpansion { get; private set; }

    /// <summary>Whether a <see cref="HintedSearch"/> has filled it.</summary>
    public bool IsNarrowed { get; set; }

    /// <summary>The work of that search, as the number of bytes that a scan reads in the same time.</summary>
    public long SearchCostBytes { get; set; }

    /// <summary>What <see cref="Finish"/> has returned.</summary>
    public ReadOnlyMemory<byte> Payload => _output.WrittenMemory;

    /// <summary>Begins the page for a fetch, or a further page in the room that its response has left.</summary>
    public void Begin(TopicFetch fetch, int roomBytes = TopicLimits.PageBytesMax)
    {
        _output.ResetWrittenCount();
        (Next, _notBeforeMicros, IsFull) = (fetch.Offset, fetch.NotBeforeMicros, false);
        _takesCompressed = fetch.TakesCompressed;
        _savedBytes = 0;
        NeedsExpansion = false;
        IsNarrowed = false;
        SearchCostBytes = 0;
        _endOffset = HintedKeys.EndOffsetOf(fetch);
        _bytesMax = (int)Math.Min(fetch.BytesMax == 0 ? TopicLimits.DefaultPageBytes : fetch.BytesMax, roomBytes);
    }

    /// <summary>Makes room for batches of about a length at once, since growing would copy them.</summary>
    public void Reserve(int bytes) => _output.GetSpan(Math.Clamp(bytes, 0, RoomBytes));

    /// <summary>
    /// Finds the memory in which the messages of a batch will stand, so that they can be read into it and need no copy.
    /// They are no part of the page until they are passed to <see cref="TryAdd(in BatchFrame, ReadOnlySpan{byte})"/>.
    /// </summary>
    /// <param name="header">Need not be verified yet.</param>
    /// <param name="messages">Valid until the next call.</param>
    /// <returns>False if the batch does not fit.</returns>
    public bool TryFindRoom(scoped in BatchFrame header, out Span<byte> messages)
    {
        messages = default;
        IsFull |= !IsEmpty && header.Length > RoomBytes;
        if (IsFull)
            return false;
        int messagesBytes = header.Length - BatchFrame.HeaderBytes;
        int end = WireWriter.FieldLength(LengthOf(header.First, header.TimeMicros, messagesBytes));
        messages = _output.GetSpan(end + DelimiterBytesMax)[(end - messagesBytes)..end];
        return true;
    }

    /// <summary>Adds a valid batch, or skips one that was not asked for.</summary>
    /// <returns>False if it does not fit.</returns>
    public bool TryAdd(in BatchFrame batch, ReadOnlySpan<byte> messages)
    {
        if (batch.End <= Next || batch.TimeMicros < _notBeforeMicros)
        {
            Next = Math.Max(Next, batch.End);
            return true;
        }
        var compressed = new CompressedBatch(messages);
        bool isCompressed = CompressedBatch.Begins(messages);
        int savedBytes = compressed.IsValid ? Math.Max(0, compressed.PlainBytes - compressed.Length) : 0;
        if (IsFull |= !IsEmpty && batch.Length + savedBytes > RoomBytes)
            return false;
        Write(_output, batch.First, batch.TimeMicros, messages);
        _savedBytes += savedBytes;
        NeedsExpansion |= isCompressed && !_takesCompressed;
        Next = batch.End;
        IsFull = Next >= _endOffset;
        return true;
    }

    /// <summary>The same for a plain batch of a block, without its messages before <see cref="Next"/>.</summary>
    public bool TryAdd(TopicBatch batch)
    {
        ulong end = batch.Offset + (ulong)MessageBatch.Measure(batch.Messages.Span).Count;
        if (end <= Next || batch.TimeMicros < _notBeforeMicros)
        {
            Next = Math.Max(Next, end);
            return true;
        }
        ulong first = Math.Max(batch.Offset, Next);
        ReadOnlySpan<byte> messages = MessageBatch.Skip(batch.Messages.Span, (int)(first - batch.Offset));
        IsFull |= !IsEmpty && BatchFrame.HeaderBytes + messages.Length > RoomBytes;
        if (IsFull)
            return false;
        Write(_output, first, batch.TimeMicros, messages, (BatchCodec)batch.Codec);
        Next = end;
        IsFull = Next >= _endOffset;
        return true;
    }

    /// <summary>Adds the plain messages, if any, that a <see cref="NarrowedPage"/> has found room for.</summary>
    public void AddMatches(ulong offset, long timeMicros, ReadOnlySpan<byte> messages)
    {
        if (!messages.IsEmpty)
            Write(_output, offset, timeMicros, messages);
    }

    /// <summary>Decompresses what the reader cannot take. The loop leaves this to another thread.</summary>
    /// <returns>False if a batch cannot be decompressed; the page then ends before it.</returns>
    public bool TryExpand()
    {
        if (!NeedsExpansion)
            return true;
        TopicPage page = TopicPage.Parser.ParseFrom(_output.WrittenSpan);
        _output.ResetWrittenCount();
        _savedBytes = 0;
        NeedsExpansion = false;
        foreach (TopicBatch batch in page.Batches)
        {
            try
            {
                ByteString stored = batch.Compressed.IsEmpty ? batch.Messages : batch.Compressed;
                Write(_output, batch.Offset, batch.TimeMicros, CompressedBatch.Expand(stored.Memory).Span);
            }
            catch (InvalidDataException)
            {
                Next = batch.Offset;
                return false;
            }
        }
        return true;
    }

    /// <summary>Ends the page, and expands it if that is still needed.</summary>
    /// <param name="rest">All fields but the batches and the next offset.</param>
    /// <returns>Valid until the next page begins.</returns>
    public ReadOnlySpan<byte> Finish(TopicPage rest)
    {
        if (!TryExpand() && IsEmpty)
            rest.State = TopicPage.Types.State.Unavailable;
        rest.Next = Next;
        rest.Narrowed = IsNarrowed;
        rest.WriteTo(_output);
        return _output.WrittenSpan;
    }

    /// <summary>Serializes one batch of a page.</summary>
    public static void Write(
        IBufferWriter<byte> output, ulong offset, long timeMicros, ReadOnlySpan<byte> messages,
        BatchCodec formerCodec = BatchCodec.None)
    {
        int field =
            CompressedBatch.Begins(messages) ? TopicBatch.CompressedFieldNumber : TopicBatch.MessagesFieldNumber;
        int length = LengthOf(offset, timeMicros, messages.Length) + WireWriter.FieldLength((ulong)formerCodec);
        Span<byte> into = output.GetSpan(length + DelimiterBytesMax);
        int at = WireWriter.WriteDelimiter(into, TopicPage.BatchesFieldNumber, length);
        at += WireWriter.WriteField(into[at..], TopicBatch.OffsetFieldNumber, offset);
        at += WireWriter.WriteField(into[at..], TopicBatch.TimeMicrosFieldNumber, (ulong)timeMicros);
        at += WireWriter.WriteField(into[at..], field, messages);
        at += WireWriter.WriteField(into[at..], TopicBatch.CodecFieldNumber, (ulong)formerCodec);
        output.Advance(at);
    }

    private static int LengthOf(ulong offset, long timeMicros, int messagesBytes) =>
        WireWriter.FieldLength(offset) + WireWriter.FieldLength((ulong)timeMicros)
        + WireWriter.FieldLength(messagesBytes);
}
