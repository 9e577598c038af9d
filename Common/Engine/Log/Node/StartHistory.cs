using System.Buffers.Binary;

namespace Chorus.Common.Log;

/// <summary>
/// The last processes that changed a data directory, oldest first. A directory that continues from a state holds the
/// start that wrote it; a copy taken earlier never does, however often it is started.
/// </summary>
/// <remarks>
/// Little-endian: <see cref="From"/> u64, then process u64 and hard state number u64 for each start. A process that
/// neither changed the hard state nor had a leader is left out, so restarts alone push nothing out of the history.
/// </remarks>
/// <param name="bytes">Encoded and <see cref="IsValid"/>; empty for a version that keeps no history.</param>
internal readonly ref struct StartHistory(ReadOnlySpan<byte> bytes)
{
    /// <summary>Most starts that are kept; the oldest makes room.</summary>
    public const int StartsMax = 16;

    /// <summary>Longest encoding.</summary>
    public const int BytesMax = sizeof(ulong) + (StartsMax * StartMark.SizeBytes);

    /// <summary>The encoding.</summary>
    public ReadOnlySpan<byte> Bytes { get; } = bytes;

    /// <summary>Whether there is no history at all.</summary>
    public bool IsAbsent => Bytes.IsEmpty;

    /// <summary>The history says nothing about hard states up to this number.</summary>
    public ulong From => BinaryPrimitives.ReadUInt64LittleEndian(Bytes);

    /// <summary>The newest start; zeros if there is none.</summary>
    public StartMark Latest => Count > 0 ? At(Count - 1) : default;

    private int Count => Bytes.Length / StartMark.SizeBytes;

    /// <summary>Whether an encoding has a possible length.</summary>
    public static bool IsValid(int length) => length <= BytesMax && length % StartMark.SizeBytes == sizeof(ulong);

    /// <summary>Encodes a history without starts that begins after a hard state.</summary>
    public static byte[] After(ulong number)
    {
        byte[] encoded = new byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(encoded, number);
        return encoded;
    }

    /// <summary>Whether the directory provably lacks a state. False if the history does not reach back to it.</summary>
    public bool Lacks(StartMark state)
    {
        if (state.Number <= From)
            return false;
        for (int i = 0; i < Count; i++)
        {
            if (At(i).Process == state.Process && At(i).Number >= state.Number)
                return false;
        }
        return true;
    }

    /// <summary>Encodes the history after a process has written a hard state.</summary>
    public byte[] With(StartMark written)
    {
        ReadOnlySpan<byte> kept = Bytes[sizeof(ulong)..];
        ulong from = From;
        if (Count > 0 && Latest.Process == written.Process)
        {
            kept = kept[..^StartMark.SizeBytes];
        }
        else if (Count == StartsMax)
        {
            from = At(0).Number;
            kept = kept[StartMark.SizeBytes..];
        }
        byte[] encoded = [.. After(from), .. kept, .. stackalloc byte[StartMark.SizeBytes]];
        written.Encode(encoded.AsSpan(^StartMark.SizeBytes));
        return encoded;
    }

    private StartMark At(int place) => StartMark.Decode(Bytes[(sizeof(ulong) + (place * StartMark.SizeBytes))..]);
}

/// <summary>A state of a data directory.</summary>
/// <param name="Process">Random number of the process that wrote it.</param>
/// <param name="Number">Number of the last hard state with which that process changed the directory.</param>
internal readonly record struct StartMark(ulong Process, ulong Number)
{
    /// <summary>Bytes of the encoding.</summary>
    public const int SizeBytes = 16;

    /// <summary>Reads one.</summary>
    public static StartMark Decode(ReadOnlySpan<byte> bytes) => new(
        BinaryPrimitives.ReadUInt64LittleEndian(bytes), BinaryPrimitives.ReadUInt64LittleEndian(bytes[8..]));

    /// <summary>Writes it.</summary>
    public void Encode(Span<byte> into)
    {
        BinaryPrimitives.WriteUInt64LittleEndian(into, Process);
        BinaryPrimitives.WriteUInt64LittleEndian(into[8..], Number);
    }
}
