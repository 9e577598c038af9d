using System.Buffers.Binary;
using Chorus.Common.Log;

namespace Chorus.Common.Protocol;

/// <summary>
/// The second frame of a message between replicas that carries no records. Version 1 is a <see cref="ProcessMark"/>.
/// Version 2 continues with a u64 of bit fields and the sender's <see cref="StartHistory"/>. Bit 0 says that the sender
/// has lost entries. Bits 1 to 17 are <see cref="LeaseMicros"/> and bits 18 to 63 <see cref="WallMicros"/>, both in
/// milliseconds.
/// </summary>
/// <param name="mark">Which process sends.</param>
/// <param name="history">The starts of its data directory; absent in version 1.</param>
/// <param name="hasLostEntries">Whether it does not vote at present; false in version 1.</param>
internal readonly ref struct ProcessFrame(ProcessMark mark, StartHistory history, bool hasLostEntries = false)
{
    /// <summary>Longest frame.</summary>
    public const int BytesMax = HistoryAt + StartHistory.BytesMax;

    private const int HistoryAt = ProcessMark.SizeBytes + sizeof(ulong);
    private const uint Version = 2;
    private const ulong LostFlag = 1;
    private const int LeaseShift = 1;
    private const long LeaseMsMax = (1L << 17) - 1;
    private const int WallShift = 18;
    private const long WallMsMax = (1L << 46) - 1;

    /// <summary>Which process sends.</summary>
    public ProcessMark Mark { get; } = mark;

    /// <summary>The starts of its data directory.</summary>
    public StartHistory History { get; } = history;

    /// <summary>Whether it does not vote at present.</summary>
    public bool HasLostEntries { get; } = hasLostEntries;

    /// <summary>The longest lease that a leader may base on this message; 0: none.</summary>
    public long LeaseMicros { get; init; }

    /// <summary>The sender's wall clock, in microseconds since 1970; 0: unknown.</summary>
    public long WallMicros { get; init; }

    /// <summary>Reads a frame of either version; false if it is neither.</summary>
    public static bool TryDecode(ReadOnlySpan<byte> bytes, out ProcessFrame frame)
    {
        frame = default;
        if (ProcessMark.TryDecode(bytes, out ProcessMark mark))
        {
            frame = new ProcessFrame(mark, default);
            return true;
        }
        if (!StartHistory.IsValid(bytes.Length - HistoryAt) || !ProcessMark.TryRead(bytes, Version, out mark))
            return false;
        ulong flags = BinaryPrimitives.ReadUInt64LittleEndian(bytes[ProcessMark.SizeBytes..]);
        frame = new ProcessFrame(mark, new StartHistory(bytes[HistoryAt..]), (flags & LostFlag) != 0)
        {
            LeaseMicros = ((long)(flags >> LeaseShift) & LeaseMsMax) * 1_000,
            WallMicros = (long)(flags >> WallShift) * 1_000,
        };
        return true;
    }

    /// <summary>Writes the frame, in version 1 if it has no history.</summary>
    /// <param name="into">At least <see cref="BytesMax"/> bytes.</param>
    /// <returns>Its length.</returns>
    public int Encode(Span<byte> into)
    {
        if (History.IsAbsent)
        {
            Mark.Encode(into);
            return ProcessMark.SizeBytes;
        }
        ulong flags = HasLostEntries ? LostFlag : 0;
        flags |= (ulong)Math.Clamp(LeaseMicros / 1_000, 0, LeaseMsMax) << LeaseShift;
        flags |= (ulong)Math.Clamp(WallMicros / 1_000, 0, WallMsMax) << WallShift;
        BinaryPrimitives.WriteUInt64LittleEndian(into[ProcessMark.SizeBytes..], flags);
        History.Bytes.CopyTo(into[HistoryAt..]);
        int length = HistoryAt + History.Bytes.Length;
        Mark.Write(into[..length], Version);
        return length;
    }
}
