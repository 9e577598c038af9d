using System.Runtime.CompilerServices;

namespace Chorus.Common.Protocol;

/// <summary>What <c>Apply</c> needs to know of a batch, plain or compressed.</summary>
/// <param name="Length">Its length as it is stored.</param>
/// <param name="Count">The number of its messages.</param>
/// <param name="HighestOwnTimeMs">The highest time that their producer gave, or <see cref="NoTime"/>.</param>
/// <param name="HasUntimed">Whether one of them has no such time.</param>
internal readonly record struct BatchSummary(int Length, int Count, long HighestOwnTimeMs, bool HasUntimed)
{
    /// <summary>Below every time.</summary>
    public const long NoTime = long.MinValue;

    /// <summary>The highest <see cref="MessageBatch.TimeMsOf"/>.</summary>
    public long HighestTimeMs(long recordMicros) =>
        HasUntimed ? Math.Max(HighestOwnTimeMs, recordMicros / 1_000) : HighestOwnTimeMs;
}

/// <summary>Reads a serialized <see cref="TopicMessages"/> in place.</summary>
internal static class MessageBatch
{
    private const byte MessageTag = (TopicMessages.MessagesFieldNumber << 3) | 2;
    private const byte KeyTag = (TopicMessage.KeyFieldNumber << 3) | 2;
    private const byte ValueTag = (TopicMessage.ValueFieldNumber << 3) | 2;
    private const byte HeaderTag = (TopicMessage.HeadersFieldNumber << 3) | 2;
    private const byte TimeTag = TopicMessage.TimeMsFieldNumber << 3;

    /// <summary>
    /// Checks and sums up the first messages in one walk: at least one, and more within the limits. It stops at
    /// anything but known fields in their shortest form, because a batch is stored as it came, and one that some reader
    /// could not parse would block that reader for good.
    /// </summary>
    public static BatchSummary Measure(
        ReadOnlySpan<byte> batch, int countMax = int.MaxValue, int bytesMax = int.MaxValue)
    {
        int length = 0;
        int count = 0;
        long highestTimeMs = BatchSummary.NoTime;
        bool hasUntimed = false;
        while (count < countMax && length < batch.Length && batch[length] == MessageTag)
        {
            int end = length + 1;
            if (!TryReadBytes(batch, ref end, out ReadOnlySpan<byte> message) || (count > 0 && end > bytesMax))
                break;
            if (!IsSound(message, isHeader: false, out long timeMs))
                break;
            if (timeMs == 0)
                hasUntimed = true;
            else
                highestTimeMs = Math.Max(highestTimeMs, timeMs);
            length = end;
            count++;
        }
        return new BatchSummary(length, count, highestTimeMs, hasUntimed);
    }

    /// <summary>A valid batch without its first messages.</summary>
    public static ReadOnlySpan<byte> Skip(ReadOnlySpan<byte> batch, int count)
    {
        int length = 0;
        for (var messages = new WireReader(batch); count-- > 0 && messages.Read();)
            length += LengthOf(messages.Bytes);
        return batch[length..];
    }

    /// <summary>What a message takes in its batch.</summary>
    public static int LengthOf(ReadOnlySpan<byte> message) =>
        1 + WireWriter.VarintLength((ulong)message.Length) + message.Length;

    /// <summary>The key of the first message of a valid batch; false if it has none.</summary>
    public static bool TryGetFirstKey(ReadOnlySpan<byte> batch, out ReadOnlySpan<byte> key)
    {
        var messages = new WireReader(batch);
        messages.Read();
        return TryGetKey(messages.Bytes, out key, out _);
    }

    /// <summary>Whether a message of a valid batch has a key.</summary>
    public static bool HasKeys(ReadOnlySpan<byte> batch)
    {
        while (!batch.IsEmpty && !TryGetFirstKey(batch, out _))
            batch = Skip(batch, 1);
        return !batch.IsEmpty;
    }

    /// <summary>The positions of the messages of a valid batch that have no key.</summary>
    public static List<int> FindKeyless(ReadOnlySpan<byte> batch)
    {
        List<int> positions = [];
        var messages = new WireReader(batch);
        for (int position = 0; messages.Read(); position++)
        {
            if (!TryGetKey(messages.Bytes, out _, out _))
                positions.Add(position);
        }
        return positions;
    }

    /// <summary>Whether a valid batch has such a message.</summary>
    public static bool HasKeyless(ReadOnlySpan<byte> batch)
    {
        for (var messages = new WireReader(batch); messages.Read();)
        {
            if (!TryGetKey(messages.Bytes, out _, out _))
                return true;
        }
        return false;
    }

    /// <summary>The key of a valid message, which may be empty; false if it has none.</summary>
    /// <param name="message">The message.</param>
    /// <param name="key">Its key.</param>
    /// <param name="hasValue">Whether it has a value, which may be empty.</param>
    public static bool TryGetKey(ReadOnlySpan<byte> message, out ReadOnlySpan<byte> key, out bool hasValue)
    {
        key = default;
        hasValue = false;
        bool isFound = false;
        for (var fields = new WireReader(message); fields.Read();)
        {
            hasValue |= fields.Field == TopicMessage.ValueFieldNumber;
            if (fields.Field != TopicMessage.KeyFieldNumber)
                continue;
            key = fields.Bytes;
            isFound = true;
        }
        return isFound;
    }

    /// <summary>The time of a message: its producer's, or else that of its record.</summary>
    public static long TimeMsOf(ReadOnlySpan<byte> message, long recordMicros) =>
        OwnTimeMsOf(message) ?? recordMicros / 1_000;

    /// <summary>The time that its producer gave; null if none. Only Kafka's port writes the field for 0.</summary>
    public static long? OwnTimeMsOf(ReadOnlySpan<byte> message)
    {
        long? timeMs = null;
        for (var fields = new WireReader(message); fields.Read();)
        {
            if (fields.Field == TopicMessage.TimeMsFieldNumber)
                timeMs = (long)fields.Number;
        }
        return timeMs;
    }

    // The name and the value of a header have the tags of a key and a value.
    private static bool IsSound(ReadOnlySpan<byte> message, bool isHeader, out long timeMs)
    {
        ulong time = 0;
        bool isSound = true;
        for (int at = 0; isSound && at < message.Length;)
        {
            isSound = message[at++] switch
            {
                KeyTag or ValueTag => TryReadBytes(message, ref at, out _),
                HeaderTag when !isHeader =>
                    TryReadBytes(message, ref at, out ReadOnlySpan<byte> header) && IsSound(header, true, out _),
                TimeTag when !isHeader => TryReadNumber(message, ref at, out time),
                _ => false,
            };
        }
        timeMs = (long)time;
        return isSound;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static bool TryReadNumber(ReadOnlySpan<byte> bytes, ref int at, out ulong number)
    {
        int start = at;
        return WireReader.TryReadVarint(bytes, ref at, out number) && at - start == WireWriter.VarintLength(number);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static bool TryReadBytes(ReadOnlySpan<byte> bytes, scoped ref int at, out ReadOnlySpan<byte> content)
    {
        content = default;
        if (!TryReadNumber(bytes, ref at, out ulong length) || length > (ulong)(bytes.Length - at))
            return false;
        content = bytes.Slice(at, (int)length);
        at += content.Length;
        return true;
    }
}
