using System.Buffers;

namespace Chorus.Common.Protocol;

/// <summary>Why Kafka's records cannot be stored.</summary>
internal enum RecordsFault
{
    /// <summary>They can.</summary>
    None,

    /// <summary>They are not records, or not as many as their batch says.</summary>
    Malformed,

    /// <summary>One of them, or all together, exceed a limit.</summary>
    TooLarge,
}

/// <summary>What <see cref="RecordDecoder"/> has found, for the header of a <see cref="CompressedBatch"/>.</summary>
/// <param name="Fault">If there is one, the rest means nothing.</param>
/// <param name="Count">The number of records.</param>
/// <param name="PlainBytes">Their length, or that of their messages if that is more.</param>
/// <param name="BaseTimeMs">The time to which theirs are added.</param>
/// <param name="HighestOwnTimeMs">As in <see cref="BatchSummary"/>.</param>
/// <param name="Times">Which of them have a time.</param>
/// <param name="IsRegular">Whether Kafka's consumers would read the same messages from these very records.</param>
internal readonly record struct DecodedRecords(
    RecordsFault Fault, int Count = 0, int PlainBytes = 0, long BaseTimeMs = 0, long HighestOwnTimeMs = 0,
    BatchTimes Times = default, bool IsRegular = false)
{
    /// <summary>Whether a message has more than <see cref="TopicLimits.BatchBytesMax"/>.</summary>
    public bool HasLargeMessage { get; init; }
}

/// <summary>
/// Checks the records of one of Kafka's batches, and encodes them as a <see cref="TopicMessages"/>, without an object
/// for each. A record is its length, attributes, time and offset as differences, key, value and headers; its numbers
/// are zigzag varints. Used once.
/// </summary>
/// <param name="baseTimeMs">The time to which those of the records are added.</param>
/// <param name="ignoresTimes">Whether the messages get no time.</param>
internal struct RecordDecoder(long baseTimeMs, bool ignoresTimes = false)
{
    /// <summary>The time of a record that has none.</summary>
    public const long NoTime = -1;

    private const byte TimeTag = TopicMessage.TimeMsFieldNumber << 3;

    private int _messageBytes;
    private int _timedCount;
    private long _highestTimeMs = BatchSummary.NoTime;
    private bool _hasTimeDifferences;
    private bool _isIrregular;
    private bool _hasLargeMessage;

    /// <summary>
    /// Whether the records come from a producer. They may then hold what a <see cref="CompressedBatch"/> cannot, which
    /// makes them irregular: the time 0, or a large message.
    /// </summary>
    public bool IsProduced { get; init; }

    /// <summary>Decodes all records.</summary>
    /// <param name="records">Unchecked, and not compressed.</param>
    /// <param name="count">How many they should be.</param>
    /// <param name="messages">Gets the messages.</param>
    public DecodedRecords Decode(ReadOnlySpan<byte> records, int count, IBufferWriter<byte> messages)
    {
        if (records.Length > TopicLimits.AppendBytesMax)
            return new(RecordsFault.TooLarge);
        var all = new Fields(records);
        for (int i = 0; i < count; i++)
        {
            RecordsFault fault = DecodeRecord(new Fields(all.Bytes(out _)), i, messages);
            if (fault != RecordsFault.None)
                return new(fault);
        }
        if (!all.IsWhole)
            return new(RecordsFault.Malformed);
        BatchTimes times = BatchTimes.Some;
        if (_timedCount == count)
            times = BatchTimes.All;
        else if (_timedCount == 0 && !_hasTimeDifferences)
            times = BatchTimes.None;
        int plainBytes = Math.Max(records.Length, _messageBytes);
        bool isRegular = !_isIrregular && !all.IsPadded && !_hasLargeMessage;
        return new(RecordsFault.None, count, plainBytes, baseTimeMs, _highestTimeMs, times, isRegular)
        {
            HasLargeMessage = _hasLargeMessage,
        };
    }

    /// <summary>Measures the first of unchecked records: at least one, and more within a length.</summary>
    /// <returns>Their length; 0 if the first is malformed.</returns>
    public static int Measure(ReadOnlySpan<byte> records, int bytesMax, out int count)
    {
        int length = 0;
        var all = new Fields(records);
        for (count = 0; length < records.Length; count++)
        {
            all.Bytes(out bool isPresent);
            if (!isPresent || (count > 0 && all.Position > bytesMax))
                break;
            length = all.Position;
        }
        return length;
    }

    private static int LengthOf(int fieldBytes) => 1 + WireWriter.VarintLength((ulong)fieldBytes) + fieldBytes;

    // Also an empty one, which differs from null.
    private static void Put(Span<byte> into, ref int at, int field, ReadOnlySpan<byte> content)
    {
        at += WireWriter.WriteDelimiter(into[at..], field, content.Length);
        content.CopyTo(into[at..]);
        at += content.Length;
    }

    private RecordsFault DecodeRecord(Fields record, int number, IBufferWriter<byte> messages)
    {
        record.SkipAttributes();
        ulong? time = NoteTime(record.Number());
        // Here its place in the batch gives it its offset, but Kafka's consumers go by this number.
        _isIrregular |= record.Number() != number;
        ReadOnlySpan<byte> key = record.Bytes(out bool hasKey);
        ReadOnlySpan<byte> value = record.Bytes(out bool hasValue);
        long headerCount = record.Number();
        Fields headers = record;
        int length = (hasKey ? LengthOf(key.Length) : 0) + (hasValue ? LengthOf(value.Length) : 0)
            + (time is null ? 0 : 1 + WireWriter.VarintLength(time.Value));
        for (long i = 0; i < headerCount && !record.IsMalformed; i++)
            length += LengthOf(record.Header(out _, out _, out _));
        if (!record.IsWhole || headerCount < 0)
            return RecordsFault.Malformed;
        _isIrregular |= record.IsPadded;
        _messageBytes += LengthOf(length);
        _hasLargeMessage |= LengthOf(length) > TopicLimits.BatchBytesMax;
        if ((_hasLargeMessage && !IsProduced) || _messageBytes > TopicLimits.AppendBytesMax)
            return RecordsFault.TooLarge;

        Span<byte> into = messages.GetSpan(LengthOf(length));
        int at = WireWriter.WriteDelimiter(into, TopicMessages.MessagesFieldNumber, length);
        if (hasKey)
            Put(into, ref at, TopicMessage.KeyFieldNumber, key);
        if (hasValue)
            Put(into, ref at, TopicMessage.ValueFieldNumber, value);
        for (; headerCount > 0; headerCount--)
        {
            int bytes = headers.Header(out ReadOnlySpan<byte> name, out ReadOnlySpan<byte> content, out bool isSet);
            at += WireWriter.WriteDelimiter(into[at..], TopicMessage.HeadersFieldNumber, bytes);
            at += WireWriter.WriteField(into[at..], TopicHeader.NameFieldNumber, name);
            if (isSet)
                Put(into, ref at, TopicHeader.ValueFieldNumber, content);
        }
        if (time is not null)
        {
            into[at++] = TimeTag;
            at += WireWriter.WriteVarint(into[at..], time.Value);
        }
        messages.Advance(at);
        return RecordsFault.None;
    }

    // Returns the time of the message; null: it has none.
    private ulong? NoteTime(long differenceMs)
    {
        long timeMs = baseTimeMs + differenceMs;
        _hasTimeDifferences |= differenceMs != 0;
        if (ignoresTimes || timeMs == NoTime || (timeMs == 0 && !IsProduced))
            return null;
        _isIrregular |= timeMs == 0;
        _timedCount++;
        _highestTimeMs = Math.Max(_highestTimeMs, timeMs);
        return (ulong)timeMs;
    }

    private ref struct Fields(ReadOnlySpan<byte> bytes)
    {
        private readonly ReadOnlySpan<byte> _bytes = bytes;
        private int _position;

        public readonly int Position => _position;

        public bool IsMalformed { get; private set; }

        // Whether a number is longer than it need be, which some consumers refuse.
        public bool IsPadded { get; private set; }

        public readonly bool IsWhole => !IsMalformed && _position == _bytes.Length;

        // Kafka does not use them.
        public void SkipAttributes() => _position++;

        public long Number()
        {
            int start = _position;
            IsMalformed |= !WireReader.TryReadVarint(_bytes, ref _position, out ulong zigZag);
            IsPadded |= _position - start != WireWriter.VarintLength(zigZag);
            return (long)(zigZag >> 1) ^ -(long)(zigZag & 1);
        }

        public ReadOnlySpan<byte> Bytes(scoped out bool isPresent)
        {
            long length = Number();
            IsMalformed |= length < -1 || length > _bytes.Length - _position;
            isPresent = length >= 0 && !IsMalformed;
            if (!isPresent)
                return default;
            _position += (int)length;
            return _bytes.Slice(_position - (int)length, (int)length);
        }

        // Returns its length as a TopicHeader.
        public int Header(out ReadOnlySpan<byte> name, out ReadOnlySpan<byte> content, out bool hasContent)
        {
            name = Bytes(out bool hasName);
            content = Bytes(out hasContent);
            IsMalformed |= !hasName;
            return WireWriter.FieldLength(name.Length) + (hasContent ? LengthOf(content.Length) : 0);
        }
    }
}
