using System.Buffers;
using System.Runtime.CompilerServices;

namespace Chorus.Common.Protocol;

/// <summary>Encodes a stored message as one of Kafka's records, without allocating. See <see cref="RecordDecoder"/>.
/// </summary>
internal readonly ref struct RecordEncoder
{
    private const int NullLength = -1;

    private readonly MessageFields _message;
    private readonly int _headerBytes;

    /// <summary>Reads a valid <see cref="TopicMessage"/>.</summary>
    public RecordEncoder(ReadOnlySpan<byte> message)
    {
        _message = new MessageFields(message);
        if (_message.HeaderCount == 0)
            return;
        for (int at = 0; _message.TryReadHeader(ref at, out MessageFields header);)
            _headerBytes += LengthOf(header.Key, isPresent: true) + LengthOf(header.Value, header.HasValue);
    }

    /// <summary>The time of the message; null: it has none.</summary>
    public long? TimeMs => _message.TimeMs;

    /// <summary>Writes the record, with its time and offset as differences from those of its batch.</summary>
    public void Write(IBufferWriter<byte> output, long timeDifferenceMs, long offsetDifference)
    {
        int length = 1 + LengthOf(timeDifferenceMs) + LengthOf(offsetDifference)
            + LengthOf(_message.Key, _message.HasKey) + LengthOf(_message.Value, _message.HasValue)
            + LengthOf(_message.HeaderCount) + _headerBytes;
        Span<byte> into = output.GetSpan(LengthOf(length) + length);
        int at = 0;
        Put(into, ref at, length);
        into[at++] = 0;
        Put(into, ref at, timeDifferenceMs);
        Put(into, ref at, offsetDifference);
        Put(into, ref at, _message.Key, _message.HasKey);
        Put(into, ref at, _message.Value, _message.HasValue);
        Put(into, ref at, _message.HeaderCount);
        if (_message.HeaderCount > 0)
            WriteHeaders(into[at..]);
        output.Advance(at + _headerBytes);
    }

    private void WriteHeaders(Span<byte> into)
    {
        int at = 0;
        for (int position = 0; _message.TryReadHeader(ref position, out MessageFields header);)
        {
            Put(into, ref at, header.Key, isPresent: true);
            Put(into, ref at, header.Value, header.HasValue);
        }
    }

    private static ulong ZigZag(long value) => (ulong)((value << 1) ^ (value >> 63));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int LengthOf(long value) => ZigZag(value) < 0x80 ? 1 : WireWriter.VarintLength(ZigZag(value));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int LengthOf(ReadOnlySpan<byte> field, bool isPresent) =>
        LengthOf(isPresent ? field.Length : NullLength) + field.Length;

    // A record has seven numbers, mostly of one byte, and a call for each would cost more than they do.
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static void Put(Span<byte> into, ref int at, long value)
    {
        ulong rest = ZigZag(value);
        for (; rest >= 0x80; rest >>= 7)
            into[at++] = (byte)(rest | 0x80);
        into[at++] = (byte)rest;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static void Put(Span<byte> into, ref int at, ReadOnlySpan<byte> field, bool isPresent)
    {
        Put(into, ref at, isPresent ? field.Length : NullLength);
        if (field.IsEmpty)
            return;
        field.CopyTo(into[at..]);
        at += field.Length;
    }
}
