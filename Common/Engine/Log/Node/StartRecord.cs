using System.Buffers.Binary;
using System.Text;
using Chorus.Raft;

namespace Chorus.Common.Log;

/// <summary>
/// What a replica stores with its hard state to detect older copies: the history of its own starts, and the newest
/// state that it has heard from each peer.
/// </summary>
/// <remarks>
/// It stands in the unused part of each slot of <see cref="HardStateFile"/>, so it is written atomically with the hard
/// state and needs no free space. It is empty in a file of 0.2.0 or earlier. Little-endian: crc32c u32 of the rest,
/// bytes of the history u16, number of peers u16, number of the hard state u64, the history, then key u64 and a start
/// for each peer.
/// </remarks>
/// <param name="History">An encoded <see cref="StartHistory"/>.</param>
/// <param name="Heard">At most <see cref="HeardMax"/> peers.</param>
internal sealed record StartRecord(byte[] History, IReadOnlyList<HeardStart> Heard)
{
    /// <summary>Most peers that are stored: the members, and as many former ones.</summary>
    public const int HeardMax = 2 * Configuration.MembersMax;

    private const int HeaderBytes = 16;
    private const int HeardBytes = sizeof(ulong) + StartMark.SizeBytes;

    /// <summary>Reads a record; null if there is none, or it is damaged or belongs to another hard state.</summary>
    public static StartRecord? Decode(ReadOnlySpan<byte> bytes, ulong number)
    {
        if (bytes.Length < HeaderBytes)
            return null;
        int history = BinaryPrimitives.ReadUInt16LittleEndian(bytes[4..]);
        var heard = new HeardStart[Math.Min(HeardMax, (int)BinaryPrimitives.ReadUInt16LittleEndian(bytes[6..]))];
        int length = HeaderBytes + history + (heard.Length * HeardBytes);
        if (!StartHistory.IsValid(history) || length > bytes.Length
            || BinaryPrimitives.ReadUInt32LittleEndian(bytes) != Crc32C.Compute(bytes[4..length])
            || BinaryPrimitives.ReadUInt64LittleEndian(bytes[8..]) != number)
            return null;
        for (int i = 0; i < heard.Length; i++)
        {
            ReadOnlySpan<byte> one = bytes[(HeaderBytes + history + (i * HeardBytes))..];
            heard[i] = new HeardStart(BinaryPrimitives.ReadUInt64LittleEndian(one), StartMark.Decode(one[8..]));
        }
        return new StartRecord(bytes.Slice(HeaderBytes, history).ToArray(), heard);
    }

    /// <summary>Writes the record for the hard state of a number.</summary>
    public void Encode(Span<byte> into, ulong number)
    {
        BinaryPrimitives.WriteUInt16LittleEndian(into[4..], (ushort)History.Length);
        BinaryPrimitives.WriteUInt16LittleEndian(into[6..], (ushort)Heard.Count);
        BinaryPrimitives.WriteUInt64LittleEndian(into[8..], number);
        History.CopyTo(into[HeaderBytes..]);
        int at = HeaderBytes + History.Length;
        foreach (HeardStart heard in Heard)
        {
            BinaryPrimitives.WriteUInt64LittleEndian(into[at..], heard.Directory);
            heard.Start.Encode(into[(at + 8)..]);
            at += HeardBytes;
        }
        BinaryPrimitives.WriteUInt32LittleEndian(into, Crc32C.Compute(into[4..at]));
    }
}

/// <summary>The newest state that was heard from a peer.</summary>
/// <param name="Directory">The peer's data directory, by <see cref="KeyOf"/>.</param>
/// <param name="Start">The state.</param>
internal readonly record struct HeardStart(ulong Directory, StartMark Start)
{
    /// <summary>Identifies a data directory in eight bytes.</summary>
    public static ulong KeyOf(NodeId id, ulong incarnation) =>
        incarnation ^ ((ulong)Crc32C.Compute(Encoding.UTF8.GetBytes(id.Value)) << 32);
}

/// <summary>What the loop wants in the <see cref="StartRecord"/> of the hard states from now on.</summary>
/// <param name="Process">Number of this process.</param>
/// <param name="Heard">What it has heard from its peers.</param>
internal sealed record StartNotes(ulong Process, IReadOnlyList<HeardStart> Heard)
{
    /// <summary>Whether it has had a leader: then it enters the history even if the hard state is unchanged.</summary>
    public bool HasHadLeader { get; init; }

    /// <summary>The term in which a restored directory rejoins its cluster; 0 for any other directory.</summary>
    public Term RejoinTerm { get; init; }

    /// <summary>
    /// The number after which a restored directory begins a new history. Its term is higher than that of every earlier
    /// restore, so the number is above all that peers have heard from the member.
    /// </summary>
    public ulong RejoinNumber => Math.Min(RejoinTerm.Value, int.MaxValue) << 32;
}
