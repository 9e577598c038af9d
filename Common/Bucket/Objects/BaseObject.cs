using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Bucket;

/// <summary>
/// A state from which a restore begins: a snapshot in parts, and the extents that it describes. The object itself lists
/// those extents, and is written after all others.
/// </summary>
/// <param name="Index">Index of the snapshot; 0 for the empty state before the first record.</param>
/// <param name="TimeMicros">Time of the record at that index.</param>
/// <param name="Chain">Chain of that record.</param>
/// <param name="Checksum">CRC-32C of the snapshot. Replicas write different files for one index.</param>
/// <param name="Bytes">Length of the snapshot.</param>
/// <param name="PartBytes">Length of each part but the last.</param>
internal readonly record struct BaseObject(
    ulong Index, long TimeMicros, ulong Chain, uint Checksum, long Bytes, int PartBytes)
{
    public const string Folder = "bases/";
    public const string PartsFolder = "snapshots/";

    /// <summary>The base of a log that begins at index 1.</summary>
    public static BaseObject Empty => default;

    public string Key =>
        ObjectKey.Of(Folder, Index, (ulong)TimeMicros, Chain, Checksum, (ulong)Bytes, (ulong)PartBytes);

    /// <summary>Its last record.</summary>
    public RestorePoint Point => new(Index, TimeMicros);

    /// <summary>The parts of the snapshot, in order.</summary>
    public IEnumerable<ListedObject> Parts
    {
        get
        {
            for (long position = 0; position < Bytes; position += PartBytes)
            {
                long length = Math.Min(PartBytes, Bytes - position);
                yield return new(ObjectKey.Of(PartsFolder, Index, Checksum, (ulong)position, (ulong)length), length);
            }
        }
    }

    /// <summary>Reads <see cref="Key"/>; null for any other.</summary>
    public static BaseObject? Parse(string key)
    {
        if (ObjectKey.Parse(Folder, key) is not [var index, var time, var chain, var checksum, var bytes, var part])
            return null;
        if (checksum > uint.MaxValue || bytes > long.MaxValue || part > int.MaxValue || (bytes > 0 && part == 0))
            return null;
        return new BaseObject(index, (long)time, chain, (uint)checksum, (long)bytes, (int)part);
    }

    /// <summary>The index of the snapshot that a part belongs to; null for any other key.</summary>
    public static ulong? IndexOfPart(string key) =>
        ObjectKey.Parse(PartsFolder, key) is [var index, _, _, _] ? index : null;

    /// <summary>The bases of a folder, oldest first.</summary>
    public static List<BaseObject> List(IBucket folder) =>
        [.. folder.List(Folder).Select(listed => Parse(listed.Key)).OfType<BaseObject>().OrderBy(one => one.Index)];

    /// <summary>Downloads the list of its extents; null if that is missing or damaged.</summary>
    public BaseContents? ReadContents(IBucket folder) => folder.GetMessage(Key, ExtentList.Parser) is { } list
        ? new BaseContents([.. list.Extents.Select(ExtentObject.Of)], [.. list.EmptyPartitions.Select(ExtentKey.Of)])
        : null;
}

/// <summary>The messages that a cluster had at a base.</summary>
/// <param name="Extents">The extents that its snapshot needs.</param>
/// <param name="EmptyPartitionEnds">The ends of the other partitions. Bases from before 0.8.0 have none.</param>
internal sealed record BaseContents(List<ExtentObject> Extents, List<ExtentKey> EmptyPartitionEnds);
