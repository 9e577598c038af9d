using System.Runtime.CompilerServices;

namespace Chorus.Common.Protocol;

/// <summary>
/// A stored <see cref="TopicMessage"/>, read in place. It reads a <see cref="TopicHeader"/> too, whose name and value
/// have the field numbers of the key and the value.
/// </summary>
internal readonly ref struct MessageFields
{
    private readonly ReadOnlySpan<byte> _bytes;

    /// <exception cref="InvalidDataException">A field is cut off.</exception>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public MessageFields(ReadOnlySpan<byte> bytes)
    {
        _bytes = bytes;
        for (int at = 0; at < bytes.Length;)
        {
            if (!StoredField.TryRead(bytes, ref at, out StoredField field))
                throw new InvalidDataException("a stored message is malformed");
            switch (field.Number)
            {
                case TopicMessage.KeyFieldNumber:
                    Key = field.BytesIn(bytes);
                    HasKey = true;
                    break;
                case TopicMessage.ValueFieldNumber:
                    Value = field.BytesIn(bytes);
                    HasValue = true;
                    break;
                case TopicMessage.HeadersFieldNumber:
                    HeaderCount++;
                    break;
                case TopicMessage.TimeMsFieldNumber:
                    TimeMs = (long)field.Value;
                    break;
            }
        }
    }

    public ReadOnlySpan<byte> Key { get; }

    public ReadOnlySpan<byte> Value { get; }

    public bool HasKey { get; }

    public bool HasValue { get; }

    public int HeaderCount { get; }

    /// <summary>The producer's time; null if the message has none.</summary>
    public long? TimeMs { get; }

    /// <summary>Reads the next header after a position, which begins at 0; false if none is left.</summary>
    public bool TryReadHeader(scoped ref int position, out MessageFields header)
    {
        while (StoredField.TryRead(_bytes, ref position, out StoredField field))
        {
            if (field.Number != TopicMessage.HeadersFieldNumber)
                continue;
            header = new MessageFields(field.BytesIn(_bytes));
            return true;
        }
        header = default;
        return false;
    }
}
