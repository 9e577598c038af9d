using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;

namespace Chorus.Common.KeyValue;

/// <summary>Finds the extents that a snapshot needs, without restoring it.</summary>
internal static class SnapshotExtents
{
    /// <summary>Reads them. They stand before the keys, so only the beginning of the file is read.</summary>
    /// <exception cref="LogCorruptionException">The snapshot is damaged.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public static List<ExtentInfo> Read(IStorage storage, string name)
    {
        List<ExtentInfo> extents = [];
        using SnapshotReader reader = SnapshotReader.Open(storage, name);
        while (reader.TryRead(out SnapshotSection section, out ReadOnlySpan<byte> piece)
            && section is SnapshotSection.Sessions or >= SnapshotSection.Topics)
        {
            while (section != SnapshotSection.Sessions && KvPieces.TryRead(
                ref piece, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value, out KvAttributes attributes))
            {
                if (!key.IsEmpty)
                    return extents;
                if (attributes.Flags == (uint)StorePart.Topics
                    && TopicRecord.Parser.ParseOrNull(value)?.Extent is { } one)
                    extents.Add(one);
            }
        }
        return extents;
    }
}
