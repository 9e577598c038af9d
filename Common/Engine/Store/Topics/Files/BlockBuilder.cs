using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>Encodes the messages that compaction keeps as a block, and decodes one. See <see cref="BlockInfo"/>.
/// </summary>
internal sealed class BlockBuilder
{
    // The most that the offset, the time, the codec and the delimiters of a batch take.
    private const int BatchOverheadBytes = 34;

    // What zstd adds to a block of a mebibyte that it cannot shorten is far less.
    private const int ExpansionBytesMax = 8 << 10;

    private readonly ArrayBufferWriter<byte> _page = new();
    private readonly ArrayBufferWriter<byte> _batch = new();
    private BlockInfo _info = new();
    private ulong _batchOffset;
    private BatchCodec _batchCodec;

    /// <summary>Whether it has no message.</summary>
    public bool IsEmpty => _info.Count == 0;

    /// <summary>The time of its first message in the log.</summary>
    public long FirstMicros { get; private set; }

    /// <summary>The most that it takes before compression, once a message is added.</summary>
    public int BytesWith(ReadOnlySpan<byte> message) =>
        _page.WrittenCount + _batch.WrittenCount + message.Length + (2 * BatchOverheadBytes);

    /// <summary>The batches of a block.</summary>
    /// <param name="block">Describes it.</param>
    /// <param name="stored">The batch that holds it in the companion.</param>
    /// <exception cref="InvalidDataException">It is not what the description says.</exception>
    public static IReadOnlyList<TopicBatch> Decode(BlockInfo block, ByteString stored)
    {
        if (block.PlainBytes == 0)
            return [new TopicBatch { Offset = block.End - 1, TimeMicros = block.LastMicros, Messages = stored }];
        TopicPage? page = Decompress(stored.Memory, (int)block.PlainBytes, out int length);
        return page is not null && length == block.PlainBytes ? page.Batches : throw Undecodable();
    }

    /// <summary>The plain batches of a block whose description is not at hand, without offsets and times.</summary>
    /// <exception cref="InvalidDataException">It is no block.</exception>
    public static IEnumerable<ReadOnlyMemory<byte>> MessagesOf(ReadOnlyMemory<byte> stored)
    {
        // Only a large message that is stored as it was published can have a key.
        if (MessageBatch.TryGetFirstKey(stored.Span, out _))
            return [stored];
        if (Decompress(stored, TopicLimits.BatchBytesMax + ExpansionBytesMax, out _) is { } page)
            return page.Batches.Select(batch => batch.Messages.Memory);
        return stored.Length > TopicLimits.BatchBytesMax ? [stored] : throw Undecodable();
    }

    /// <summary>Adds a valid message after the others, with the codec of the batch that it was stored in.</summary>
    public void Add(ulong offset, long timeMicros, ReadOnlySpan<byte> message, BatchCodec codec = BatchCodec.None)
    {
        if (IsEmpty)
        {
            FirstMicros = timeMicros;
            _info.HighestTimeMs = BatchSummary.NoTime;
        }
        if (IsEmpty || offset != _info.End || timeMicros != _info.LastMicros || codec != _batchCodec)
        {
            EndBatch();
            _batchOffset = offset;
            _batchCodec = codec;
        }
        Span<byte> into = _batch.GetSpan(message.Length + BatchOverheadBytes);
        int at = WireWriter.WriteDelimiter(into, TopicMessages.MessagesFieldNumber, message.Length);
        message.CopyTo(into[at..]);
        _batch.Advance(at + message.Length);
        _info.Count++;
        _info.End = offset + 1;
        _info.LastMicros = timeMicros;
        _info.HighestTimeMs = Math.Max(_info.HighestTimeMs, MessageBatch.TimeMsOf(message, timeMicros));
    }

    /// <summary>Ends the block, and begins the next.</summary>
    /// <returns>Its description, and the batch for the companion.</returns>
    public (BlockInfo Info, ByteString Stored) Finish()
    {
        // Wrapped, the largest message would exceed the limit of a batch.
        ByteString stored = _info.Count == 1 && _batch.WrittenCount > TopicLimits.BatchBytesMax
            ? ByteString.CopyFrom(_batch.WrittenSpan)
            : Compress();
        BlockInfo info = _info;
        _info = new BlockInfo();
        _page.ResetWrittenCount();
        _batch.ResetWrittenCount();
        return (info, stored);
    }

    private static TopicPage? Decompress(ReadOnlyMemory<byte> stored, int plainBytesMax, out int length)
    {
        ReadOnlySpan<byte> message = TopicCommand.FieldOf(stored.Span, TopicMessages.MessagesFieldNumber);
        // The value is the only field, so it ends the batch.
        int compressedBytes = TopicCommand.FieldOf(message, TopicMessage.ValueFieldNumber).Length;
        byte[] plain = ArrayPool<byte>.Shared.Rent(plainBytesMax + 1);
        length = BatchCodecs.Decompress(BatchCodec.Zstd, stored[^compressedBytes..], plain);
        bool fits = length > 0 && length <= plainBytesMax;
        TopicPage? page = fits ? TopicPage.Parser.ParseOrNull(plain.AsSpan(0, length)) : null;
        ArrayPool<byte>.Shared.Return(plain);
        return page;
    }

    private static InvalidDataException Undecodable() => new("a block cannot be decompressed");

    private ByteString Compress()
    {
        EndBatch();
        _info.PlainBytes = (uint)_page.WrittenCount;
        byte[] buffer = ArrayPool<byte>.Shared.Rent(_page.WrittenCount + ExpansionBytesMax);
        bool fits = BatchCodecs.TryCompress(BatchCodec.Zstd, _page.WrittenSpan, buffer, out int length);
        Check.That(fits, "a compressed block fits its buffer");
        var message = new TopicMessage { Value = UnsafeByteOperations.UnsafeWrap(buffer.AsMemory(0, length)) };
        ByteString stored = new TopicMessages { Messages = { message } }.ToByteString();
        ArrayPool<byte>.Shared.Return(buffer);
        return stored;
    }

    private void EndBatch()
    {
        if (_batch.WrittenCount > 0)
            PageBuilder.Write(_page, _batchOffset, _info.LastMicros, _batch.WrittenSpan, _batchCodec);
        _batch.ResetWrittenCount();
    }
}
