using System.Buffers.Binary;
using Google.Protobuf;

namespace Chorus.Common.Log;

/// <summary>A jump of the log's time, with the times before and after it.</summary>
internal readonly record struct TimeJump(long FromMicros, long ToMicros);

/// <summary>The newest jumps of the log's time over a pause of the machines. Immutable.</summary>
/// <remarks>
/// Like a <see cref="LagSkip"/>, they are not replicated state: they only make a leader remove messages later. Each
/// node keeps them in <see cref="HardStateFile"/>, as crc32c u32 and then two times i64 for each, padded with zeros.
/// </remarks>
internal sealed class PauseJumps
{
    /// <summary>Older ones are forgotten. This covers a week in which the machines sleep every night.</summary>
    public const int CountMax = 8;

    /// <summary>Their length in the hard state.</summary>
    public const int StoredBytes = sizeof(uint) + (CountMax * JumpBytes);

    public static readonly PauseJumps None = new([]);

    private const int JumpBytes = 2 * sizeof(long);

    private PauseJumps(TimeJump[] all) => All = all;

    /// <summary>Oldest first.</summary>
    public IReadOnlyList<TimeJump> All { get; }

    /// <summary>Reads what <see cref="ToByteString"/> has written, and skips what is not a jump ahead.</summary>
    public static PauseJumps Parse(ReadOnlySpan<byte> bytes)
    {
        List<TimeJump> jumps = [];
        for (; bytes.Length >= JumpBytes; bytes = bytes[JumpBytes..])
        {
            long fromMicros = BinaryPrimitives.ReadInt64LittleEndian(bytes);
            long toMicros = BinaryPrimitives.ReadInt64LittleEndian(bytes[sizeof(long)..]);
            if (fromMicros >= 0 && fromMicros < toMicros)
                jumps.Add(new TimeJump(fromMicros, toMicros));
        }
        return None.With(jumps);
    }

    /// <summary>Reads what <see cref="Encode"/> has written; none if that is missing or damaged.</summary>
    public static PauseJumps Decode(ReadOnlySpan<byte> bytes) =>
        bytes.Length >= StoredBytes && SmallFiles.TryCheck(bytes[..StoredBytes], out ReadOnlySpan<byte> jumps)
            ? Parse(jumps)
            : None;

    /// <summary>Adds jumps. Returns this instance if that changes nothing.</summary>
    public PauseJumps With(IReadOnlyList<TimeJump> jumps)
    {
        if (jumps.Count == 0)
            return this;
        TimeJump[] newest =
            [.. All.Union(jumps).OrderBy(jump => jump.ToMicros).ThenBy(jump => jump.FromMicros).TakeLast(CountMax)];
        return All.SequenceEqual(newest) ? this : new PauseJumps(newest);
    }

    /// <summary>The form in which records and requests carry them.</summary>
    public ByteString ToByteString()
    {
        Span<byte> bytes = stackalloc byte[All.Count * JumpBytes];
        Write(bytes);
        return ByteString.CopyFrom(bytes);
    }

    /// <summary>Fills <see cref="StoredBytes"/> zeroed bytes, or leaves them alone if there was no jump.</summary>
    public void Encode(Span<byte> into)
    {
        if (All.Count == 0)
            return;
        Span<byte> jumps = into[sizeof(uint)..StoredBytes];
        Write(jumps);
        BinaryPrimitives.WriteUInt32LittleEndian(into, Crc32C.Compute(jumps));
    }

    private void Write(Span<byte> into)
    {
        foreach (TimeJump jump in All)
        {
            BinaryPrimitives.WriteInt64LittleEndian(into, jump.FromMicros);
            BinaryPrimitives.WriteInt64LittleEndian(into[sizeof(long)..], jump.ToMicros);
            into = into[JumpBytes..];
        }
    }
}
