using System.Buffers.Binary;

namespace Chorus.Common.Protocol;

/// <summary>The route by which a command was sent; all zeros if its client knows of no shards.</summary>
/// <param name="Group">The cluster that it is for; see <see cref="GroupOf"/>.</param>
/// <param name="Epoch">Epoch of the key's slot.</param>
/// <param name="VersionOffset">The version of the write is its index plus this.</param>
internal readonly record struct RouteStamp(ulong Group, ulong Epoch, long VersionOffset)
{
    private const int BytesMax = 9 + 12 + 12;

    /// <summary>The stamp of a route.</summary>
    public static RouteStamp Of(ShardGroup group, ulong epoch = 0, long versionOffset = 0) =>
        new(GroupOf(group.ClusterId.Span), epoch, versionOffset);

    /// <summary>A cluster id in eight bytes; never 0.</summary>
    public static ulong GroupOf(ReadOnlySpan<byte> clusterId) => Math.Max(
        1,
        BinaryPrimitives.ReadUInt64LittleEndian(clusterId) ^ BinaryPrimitives.ReadUInt64LittleEndian(clusterId[8..]));

    /// <summary>The version of the write at an index.</summary>
    public ulong VersionAt(ulong index) => unchecked(index + (ulong)VersionOffset);

    /// <summary>A copy of a command that has no stamp yet, with this one unless it is all zeros.</summary>
    public byte[] AddTo(ReadOnlySpan<byte> command)
    {
        if (this == default)
            return command.ToArray();
        Span<byte> stamp = stackalloc byte[BytesMax];
        stamp[0] = (KvCommand.GroupFieldNumber << 3) | 1;
        BinaryPrimitives.WriteUInt64LittleEndian(stamp[1..], Group);
        int length = 9 + Write(stamp[9..], KvCommand.EpochFieldNumber, Epoch);
        ulong zigZag = (ulong)(VersionOffset << 1) ^ (ulong)(VersionOffset >> 63);
        length += Write(stamp[length..], KvCommand.VersionOffsetFieldNumber, zigZag);
        return [.. command, .. stamp[..length]];
    }

    private static int Write(Span<byte> into, int field, ulong number)
    {
        if (number == 0)
            return 0;
        int length = WireWriter.WriteVarint(into, (ulong)field << 3);
        return length + WireWriter.WriteVarint(into[length..], number);
    }
}
