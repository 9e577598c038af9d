using System.Buffers.Binary;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>What a Logger tells the replicas of its messages, so that they can delete trimmed files.</summary>
/// <param name="Index">It has all messages that were trimmed up to this index, except for those of the gaps.</param>
/// <param name="Gaps">At most <see cref="GapsMax"/>. A replica keeps the files that overlap them.</param>
internal sealed record CopyReport(LogIndex Index, IReadOnlyList<ReportedGap> Gaps)
{
    /// <summary>Every report carries all gaps. A Logger that has them in more partitions stops its index.</summary>
    public const int GapsMax = 64;

    public static readonly CopyReport Nothing = new(LogIndex.Zero, []);
}

/// <summary>The offsets <c>[First, Until)</c> of a partition.</summary>
internal readonly record struct ReportedGap(ulong Files, int Partition, ulong First, ulong Until)
{
    /// <summary>On the wire: the four fields in their order, little-endian.</summary>
    public const int SizeBytes = 28;

    public static ReportedGap Decode(ReadOnlySpan<byte> bytes) => new(
        BinaryPrimitives.ReadUInt64LittleEndian(bytes), BinaryPrimitives.ReadInt32LittleEndian(bytes[8..]),
        BinaryPrimitives.ReadUInt64LittleEndian(bytes[12..]), BinaryPrimitives.ReadUInt64LittleEndian(bytes[20..]));

    public void Encode(Span<byte> into)
    {
        BinaryPrimitives.WriteUInt64LittleEndian(into, Files);
        BinaryPrimitives.WriteInt32LittleEndian(into[8..], Partition);
        BinaryPrimitives.WriteUInt64LittleEndian(into[12..], First);
        BinaryPrimitives.WriteUInt64LittleEndian(into[20..], Until);
    }

    public bool Overlaps(ReportedGap other) =>
        Files == other.Files && Partition == other.Partition && First < other.Until && other.First < Until;
}
