using System.Buffers.Binary;
using System.Runtime.CompilerServices;

namespace Chorus.Common.Protocol;

/// <summary>
/// Reads the Protocol Buffers wire format without allocating: for the few messages that arrive a hundred thousand
/// times a second. Never throws: a malformed input ends the walk with <see cref="IsMalformed"/>.
/// </summary>
/// <param name="bytes">A serialized message.</param>
internal ref struct WireReader(ReadOnlySpan<byte> bytes)
{
    private const int GroupStart = 3;
    private const int GroupEnd = 4;
    private const int GroupDepthMax = 100;

    private readonly ReadOnlySpan<byte> _bytes = bytes;
    private int _position;

    /// <summary>Number of the current field.</summary>
    public int Field { get; private set; }

    /// <summary>Value of the current field when it is a varint or fixed-width.</summary>
    public ulong Number { get; private set; }

    /// <summary>Value of the current field when it is length-delimited (bytes, string, message).</summary>
    public ReadOnlySpan<byte> Bytes { get; private set; }

    /// <summary>Wire type of the current field: 0 varint, 1 64 bits, 2 length-delimited, 5 32 bits.</summary>
    public int WireType { get; private set; }

    /// <summary>Whether the current field is length-delimited.</summary>
    public readonly bool IsDelimited => WireType == 2;

    /// <summary>Whether the input is not a message.</summary>
    public bool IsMalformed { get; private set; }

    /// <summary>Where the field that was read last ends.</summary>
    internal readonly int Position => _position;

    /// <summary>Moves to the next field; false at the end or when malformed.</summary>
    public bool Read()
    {
        do
        {
            if (IsMalformed || _position == _bytes.Length)
                return false;
            if (!ReadField())
                return Malformed();
        }
        while (WireType == GroupStart);
        return true;
    }

    // Works on locals, which stay in registers.
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private bool ReadField(int depth = 0)
    {
        ReadOnlySpan<byte> bytes = _bytes;
        int position = _position;
        if (!TryReadVarint(bytes, ref position, out ulong tag) || tag >> 3 is 0 or > 536_870_911)
            return false;
        (Field, WireType, Number) = ((int)(tag >> 3), (int)(tag & 7), 0);
        Bytes = default;
        if (WireType is not (0 or 2))
        {
            _position = position;
            return ReadRareValue(depth);
        }
        if (!TryReadVarint(bytes, ref position, out ulong number))
            return false;
        if (WireType == 0)
        {
            (Number, _position) = (number, position);
            return true;
        }
        if (number > (ulong)(bytes.Length - position))
            return false;
        Bytes = bytes.Slice(position, (int)number);
        _position = position + (int)number;
        return true;
    }

    // A group is the old way to nest a message; nobody here writes one, so it is passed over whole.
    private bool ReadRareValue(int depth)
    {
        switch (WireType)
        {
            case 1 when _bytes.Length - _position >= 8:
                Number = BinaryPrimitives.ReadUInt64LittleEndian(_bytes[_position..]);
                _position += 8;
                return true;
            case GroupStart:
                return depth < GroupDepthMax && SkipGroup(Field, depth + 1);
            case GroupEnd:
                return depth > 0;
            case 5 when _bytes.Length - _position >= 4:
                Number = BinaryPrimitives.ReadUInt32LittleEndian(_bytes[_position..]);
                _position += 4;
                return true;
            default:
                return false;
        }
    }

    private bool SkipGroup(int field, int depth)
    {
        while (ReadField(depth))
        {
            if (WireType != GroupEnd)
                continue;
            WireType = GroupStart;
            return Field == field;
        }
        return false;
    }

    private bool Malformed()
    {
        IsMalformed = true;
        return false;
    }

    /// <summary>Reads a varint at a position, and moves that behind it; false if it is cut short or too long.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    internal static bool TryReadVarint(ReadOnlySpan<byte> bytes, ref int position, out ulong value)
    {
        if ((uint)position < (uint)bytes.Length && bytes[position] < 0x80)
        {
            value = bytes[position++];
            return true;
        }
        value = 0;
        for (int shift = 0; shift < 64 && (uint)position < (uint)bytes.Length; shift += 7)
        {
            byte b = bytes[position++];
            value |= (ulong)(b & 0x7F) << shift;
            if (b < 0x80)
                return true;
        }
        return false;
    }
}
