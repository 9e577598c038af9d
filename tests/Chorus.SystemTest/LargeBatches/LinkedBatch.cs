using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.SystemTest;

/// <summary>A batch that a replica has left in a segment of its log, as a file <c>*.places</c> lists it.</summary>
/// <param name="List">The path of that file.</param>
/// <param name="ListPosition">Where its entry is there.</param>
/// <param name="Segment">The path of the link to the segment.</param>
/// <param name="SegmentPosition">Where its messages begin there.</param>
/// <param name="Bytes">Their length.</param>
internal sealed record LinkedBatch(string List, int ListPosition, string Segment, int SegmentPosition, int Bytes)
{
    public const int EntryBytes = 64;

    public static string FolderOf(Node node) => Path.Combine(node.Data, "topics");

    /// <summary>Those of one stream, or of all topics.</summary>
    public static LinkedBatch[] At(Node node, NumberedStream? stream = null) => Directory.Exists(FolderOf(node))
        ? [.. Directory.GetFiles(FolderOf(node), $"{stream?.Id:x16}*.places").Order().SelectMany(ReadList)]
        : [];

    private static IEnumerable<LinkedBatch> ReadList(string list)
    {
        byte[] entries;
        try
        {
            entries = MessageFileFaults.Read(list);
        }
        catch (FileNotFoundException)
        {
            return []; // The running replica has deleted it.
        }
        return Enumerable.Range(0, entries.Length / EntryBytes)
            .Select(number => Parse(list, entries, number * EntryBytes)).Where(batch => batch.Bytes > 0);
    }

    // The layout is that of BatchPlace. An entry that was dropped consists of zeros.
    private static LinkedBatch Parse(string list, byte[] entries, int position)
    {
        ReadOnlySpan<byte> entry = entries.AsSpan(position, EntryBytes);
        ulong firstIndex = ReadUInt64LittleEndian(entry[8..]);
        string link = $"{firstIndex:x16}-{ReadUInt32LittleEndian(entry[16..]):x}.segment";
        return new LinkedBatch(
            list, position, Path.Combine(Path.GetDirectoryName(list)!, link),
            SegmentPosition: ReadInt32LittleEndian(entry[20..]), Bytes: ReadInt32LittleEndian(entry[28..]));
    }
}
