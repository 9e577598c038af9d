using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Body = Chorus.Common.Protocol.TopicRecord.BodyOneofCase;

namespace Chorus.Common.KeyValue;

/// <summary>Finds the extents that a snapshot needs, without restoring it.</summary>
internal static class SnapshotExtents
{
    /// <summary>Reads them. They stand before the keys, so only the beginning of the file is read.</summary>
    /// <exception cref="LogCorruptionException">The snapshot is damaged.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public static List<ExtentInfo> Read(IStorage storage, string name) =>
        [.. ReadRecords(storage, name).Select(record => record.Extent).OfType<ExtentInfo>()];

    /// <summary>The same with the records of the partitions, and that of the highest id of a topic.</summary>
    public static List<TopicRecord> ReadRecords(IStorage storage, string name)
    {
        List<TopicRecord> records = [];
        using SnapshotReader reader = SnapshotReader.Open(storage, name);
        while (reader.TryRead(out SnapshotSection section, out ReadOnlySpan<byte> piece)
            && section is SnapshotSection.Sessions or >= SnapshotSection.Topics)
        {
            while (section != SnapshotSection.Sessions && KvPieces.TryRead(
                ref piece, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value, out KvAttributes attributes))
            {
                if (!key.IsEmpty || attributes.Flags == (uint)StorePart.Timers)
                    return records;
                if (attributes.Flags == (uint)StorePart.Topics && TopicRecord.Parser.ParseOrNull(value) is
                    { BodyCase: Body.Extent or Body.Partition or Body.LastId } one)
                    records.Add(one);
            }
        }
        return records;
    }
}
