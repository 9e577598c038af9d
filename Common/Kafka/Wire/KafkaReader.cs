using System.Runtime.CompilerServices;
using System.Text;
using Chorus.Common.Protocol;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Kafka.Wire;

/// <summary>
/// Reads the fields of a Kafka message in order. It checks every length before it allocates, and throws
/// <see cref="InvalidDataException"/> if the message is malformed, which closes the connection.
/// </summary>
/// <param name="bytes">The message.</param>
/// <param name="isFlexible">Whether its version has compact lengths and tagged fields.</param>
internal sealed class KafkaReader(ReadOnlyMemory<byte> bytes, bool isFlexible)
{
    /// <summary>Most elements of all arrays of a message together.</summary>
    public const int ElementsMax = 131_072;

    private int _elementsLeft = ElementsMax;
    private int _position;

    /// <summary>What has not been read yet.</summary>
    public ReadOnlyMemory<byte> Rest => bytes[_position..];

    public bool Boolean() => Int8() != 0;

    public sbyte Int8() => (sbyte)Take(1).Span[0];

    public short Int16() => ReadInt16BigEndian(Take(2).Span);

    public int Int32() => ReadInt32BigEndian(Take(4).Span);

    public long Int64() => ReadInt64BigEndian(Take(8).Span);

    public Guid Uuid() => new(Take(16).Span, bigEndian: true);

    public string String() => NullableString() ?? throw new InvalidDataException("a required string is null");

    public string? NullableString() => (isFlexible ? Varint() - 1 : Int16()) switch
    {
        < 0 => null,
        > short.MaxValue => throw new InvalidDataException($"a string has more than {short.MaxValue} bytes"),
        var length => Encoding.UTF8.GetString(Take(length).Span),
    };

    /// <summary>A part of the message, so it is valid only as long as that. Null is read as empty.</summary>
    public ReadOnlyMemory<byte> Bytes() => Take(Math.Max(Length(), 0));

    /// <summary>An array of structures; skips the tagged fields after each. Null is read as empty.</summary>
    public T[] Structs<T>(Func<T> read) => NullableStructs(read) ?? [];

    /// <summary>The same where null has a meaning.</summary>
    public T[]? NullableStructs<T>(Func<T> read) => NullableArray(() =>
    {
        T element = read();
        Tags();
        return element;
    });

    /// <summary>An array of numbers or strings. Null is read as empty.</summary>
    public T[] Array<T>(Func<T> read) => NullableArray(read) ?? [];

    /// <summary>The same where null has a meaning.</summary>
    public T[]? NullableArray<T>(Func<T> read)
    {
        int count = Length();
        if (count < 0)
            return null;
        if (count > Rest.Length)
            throw CutShort();
        if ((_elementsLeft -= count) < 0)
            throw new InvalidDataException($"its arrays have more than {ElementsMax} elements");
        var elements = new T[count];
        for (int i = 0; i < count; i++)
            elements[i] = read();
        return elements;
    }

    /// <summary>Skips the tagged fields at the end of a structure.</summary>
    public void Tags()
    {
        for (int count = isFlexible ? Varint() : 0; count > 0; count--)
        {
            Varint();
            Take(Varint());
        }
    }

    private static InvalidDataException CutShort() => new("it ends within a field");

    private int Length() => isFlexible ? Varint() - 1 : Int32();

    private int Varint()
    {
        int length = 0;
        if (!WireReader.TryReadVarint(Rest.Span, ref length, out ulong value) || value > int.MaxValue)
            throw new InvalidDataException("it has an invalid length");
        Take(length);
        return (int)value;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private ReadOnlyMemory<byte> Take(int length)
    {
        if (length > bytes.Length - _position)
            throw CutShort();
        ReadOnlyMemory<byte> taken = bytes.Slice(_position, length);
        _position += length;
        return taken;
    }
}
