namespace Chorus.Common.Protocol;

/// <summary>Reads a serialized <see cref="TopicMessages"/> in place.</summary>
internal static class MessageBatch
{
    /// <summary>
    /// Counts the messages; -1 if the bytes hold anything but known fields in their shortest form. A batch is stored as
    /// it came, and one that some reader could not parse would block that reader for good.
    /// </summary>
    public static int Count(ReadOnlySpan<byte> batch)
    {
        (int count, int length) = (0, 0);
        for (var messages = new WireReader(batch); messages.Read(); count++)
        {
            if (messages is not { Field: TopicMessages.MessagesFieldNumber, IsDelimited: true }
                || !IsSound(messages.Bytes, isHeader: false))
                return -1;
            length += LengthOf(messages.Bytes);
        }
        return length == batch.Length ? count : -1;
    }

    /// <summary>A valid batch without its first messages.</summary>
    public static ReadOnlySpan<byte> Skip(ReadOnlySpan<byte> batch, int count)
    {
        int length = 0;
        for (var messages = new WireReader(batch); count-- > 0 && messages.Read();)
            length += LengthOf(messages.Bytes);
        return batch[length..];
    }

    /// <summary>The key of the first message of a valid batch; false if it has none.</summary>
    public static bool TryGetFirstKey(ReadOnlySpan<byte> batch, out ReadOnlySpan<byte> key)
    {
        key = default;
        bool isFound = false;
        var messages = new WireReader(batch);
        messages.Read();
        for (var fields = new WireReader(messages.Bytes); fields.Read();)
        {
            if (fields.Field != TopicMessage.KeyFieldNumber)
                continue;
            key = fields.Bytes;
            isFound = true;
        }
        return isFound;
    }

    /// <summary>Whether a message of a valid batch has a key.</summary>
    public static bool HasKeys(ReadOnlySpan<byte> batch)
    {
        while (!batch.IsEmpty && !TryGetFirstKey(batch, out _))
            batch = Skip(batch, 1);
        return !batch.IsEmpty;
    }

    /// <summary>Takes messages from the beginning of a valid batch: at least one, and more within the limits.</summary>
    /// <returns>Their length.</returns>
    public static int Measure(ReadOnlySpan<byte> batch, int countMax, int bytesMax, out int count)
    {
        int length = count = 0;
        var messages = new WireReader(batch);
        while (count < countMax && messages.Read() && (count == 0 || messages.Position <= bytesMax))
            (length, count) = (messages.Position, count + 1);
        return length;
    }

    /// <summary>The time of a message: its producer's, or else that of its record.</summary>
    public static long TimeMsOf(ReadOnlySpan<byte> message, long recordMicros)
    {
        long timeMs = 0;
        for (var fields = new WireReader(message); fields.Read();)
        {
            if (fields.Field == TopicMessage.TimeMsFieldNumber)
                timeMs = (long)fields.Number;
        }
        return timeMs == 0 ? recordMicros / 1_000 : timeMs;
    }

    private static bool IsSound(ReadOnlySpan<byte> message, bool isHeader)
    {
        int length = 0;
        for (var fields = new WireReader(message); fields.Read();)
        {
            bool isKnown = (fields.Field, fields.WireType) switch
            {
                (TopicMessage.KeyFieldNumber or TopicMessage.ValueFieldNumber, 2) => true,
                (TopicMessage.HeadersFieldNumber, 2) => !isHeader && IsSound(fields.Bytes, isHeader: true),
                (TopicMessage.TimeMsFieldNumber, 0) => !isHeader,
                _ => false,
            };
            if (!isKnown)
                return false;
            length += fields.IsDelimited ? LengthOf(fields.Bytes) : 1 + WireWriter.VarintLength(fields.Number);
        }
        return length == message.Length;
    }

    private static int LengthOf(ReadOnlySpan<byte> field) =>
        1 + WireWriter.VarintLength((ulong)field.Length) + field.Length;
}
