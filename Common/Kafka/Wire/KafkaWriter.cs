using System.Buffers;
using System.Text;
using Chorus.Common.Protocol;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Kafka.Wire;

/// <summary>Writes the fields of a Kafka message in order. Each method returns this writer.</summary>
/// <param name="output">Gets the bytes.</param>
/// <param name="isFlexible">Whether the version has compact lengths and tagged fields.</param>
internal sealed class KafkaWriter(PooledBuffer output, bool isFlexible)
{
    /// <summary>The message so far.</summary>
    public PooledBuffer Output => output;

    public KafkaWriter Boolean(bool value) => Int8(value ? 1 : 0);

    public KafkaWriter Int8(int value)
    {
        output.Append(1)[0] = (byte)value;
        return this;
    }

    public KafkaWriter Int16(int value)
    {
        WriteInt16BigEndian(output.Append(2), (short)value);
        return this;
    }

    public KafkaWriter Int32(int value)
    {
        WriteInt32BigEndian(output.Append(4), value);
        return this;
    }

    public KafkaWriter Int64(long value)
    {
        WriteInt64BigEndian(output.Append(8), value);
        return this;
    }

    public KafkaWriter Uuid(Guid value)
    {
        value.TryWriteBytes(output.Append(16), bigEndian: true, out _);
        return this;
    }

    public KafkaWriter Error(KafkaError error) => Int16((short)error);

    /// <summary>The field ThrottleTimeMs. Chorus throttles by not reading.</summary>
    public KafkaWriter Throttle() => Int32(0);

    /// <summary>A string, which may be null only where the protocol allows that.</summary>
    public KafkaWriter String(string? value)
    {
        int length = value is null ? -1 : Encoding.UTF8.GetByteCount(value);
        // A name of the client may be repeated here, and invalid UTF-8 has grown when it was read.
        if (length > short.MaxValue)
            throw new InvalidDataException($"a string of its response has more than {short.MaxValue} bytes");
        _ = isFlexible ? Length(length) : Int16(length);
        Encoding.UTF8.GetBytes(value, output.Append(Math.Max(length, 0)));
        return this;
    }

    public KafkaWriter Bytes(ReadOnlySpan<byte> value)
    {
        Length(value.Length);
        output.Write(value);
        return this;
    }

    /// <summary>Bytes that are written straight to <see cref="Output"/>.</summary>
    /// <param name="expectedLength">If it is about right, they need not be moved afterwards.</param>
    /// <param name="write">Writes them.</param>
    public KafkaWriter Bytes(int expectedLength, Action write)
    {
        int start = output.Length;
        Length(expectedLength);
        int body = output.Length;
        write();
        int length = output.Length - body;
        int prefix = isFlexible ? WireWriter.VarintLength((ulong)length + 1) : sizeof(int);
        if (start + prefix != body)
        {
            output.Append(prefix);
            output.Written.Span.Slice(body, length).CopyTo(output.Written.Span[(start + prefix)..]);
        }
        output.Length = start;
        Length(length);
        output.Length += length;
        return this;
    }

    /// <summary>An array of structures; ends each with its tagged fields.</summary>
    public KafkaWriter Structs<T>(IReadOnlyCollection<T> elements, Action<T> write) => Array(elements, element =>
    {
        write(element);
        Tags();
    });

    /// <summary>An array of numbers or strings.</summary>
    public KafkaWriter Array<T>(IReadOnlyCollection<T> elements, Action<T> write)
    {
        Length(elements.Count);
        foreach (T element in elements)
            write(element);
        return this;
    }

    /// <summary>The length of an array whose elements follow; -1: null.</summary>
    public KafkaWriter Length(int count)
    {
        if (!isFlexible)
            return Int32(count);
        ulong compact = (ulong)(count + 1);
        WireWriter.WriteVarint(output.Append(WireWriter.VarintLength(compact)), compact);
        return this;
    }

    /// <summary>Ends a structure, without tagged fields.</summary>
    public KafkaWriter Tags() => isFlexible ? Int8(0) : this;
}
