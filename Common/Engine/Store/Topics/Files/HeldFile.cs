using Chorus.Common.Log;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Lists how much of each extent is flushed here, so that a start need not read the messages. It is only a hint:
/// without it, every file is verified against the state.
/// </summary>
/// <remarks>
/// Little-endian: CRC-32C of the rest u32, version u32, cluster id; then for each extent topic u64, first offset u64,
/// partition u32, length u32.
/// </remarks>
internal static class HeldFile
{
    /// <summary>The name of the file.</summary>
    public const string Name = "held";

    private const string TempName = "held.tmp";
    private const uint Version = 1;
    private const int HeaderBytes = 24;
    private const int EntryBytes = 24;

    /// <summary>The content of the file.</summary>
    public static byte[] Encode(Guid clusterId, IReadOnlyDictionary<ExtentKey, int> held)
    {
        byte[] bytes = new byte[HeaderBytes + (held.Count * EntryBytes)];
        WriteUInt32LittleEndian(bytes.AsSpan(4), Version);
        clusterId.TryWriteBytes(bytes.AsSpan(8));
        Span<byte> entry = bytes.AsSpan(HeaderBytes);
        foreach ((ExtentKey key, int length) in held)
        {
            WriteUInt64LittleEndian(entry, key.Files);
            WriteUInt64LittleEndian(entry[8..], key.First);
            WriteInt32LittleEndian(entry[16..], key.Partition);
            WriteInt32LittleEndian(entry[20..], length);
            entry = entry[EntryBytes..];
        }
        WriteUInt32LittleEndian(bytes, Crc32C.Compute(bytes.AsSpan(4)));
        return bytes;
    }

    /// <summary>Replaces the file. What it lists must be durable.</summary>
    public static void Save(IStorage storage, byte[] content) =>
        storage.Replace(Name, TempName, content, isDraft: true);

    /// <summary>Deletes the file, durably.</summary>
    public static void Delete(IStorage storage)
    {
        if (!storage.Exists(Name))
            return;
        storage.Delete(Name);
        storage.SyncDirectory();
    }

    /// <summary>Reads the file; nothing if it is missing, damaged, or of another cluster.</summary>
    public static Dictionary<ExtentKey, int> Load(IStorage storage, Guid clusterId)
    {
        Dictionary<ExtentKey, int> held = [];
        ReadOnlySpan<byte> bytes = Read(storage);
        if (bytes.Length < HeaderBytes || !SmallFiles.TryCheck(bytes, out _)
            || ReadUInt32LittleEndian(bytes[4..]) != Version || new Guid(bytes.Slice(8, 16)) != clusterId)
            return held;
        for (bytes = bytes[HeaderBytes..]; bytes.Length >= EntryBytes; bytes = bytes[EntryBytes..])
        {
            var key = new ExtentKey(
                ReadUInt64LittleEndian(bytes), ReadInt32LittleEndian(bytes[16..]), ReadUInt64LittleEndian(bytes[8..]));
            held[key] = ReadInt32LittleEndian(bytes[20..]);
        }
        return held;
    }

    private static ReadOnlySpan<byte> Read(IStorage storage)
    {
        try
        {
            return storage.Exists(Name) ? storage.ReadAll(Name) : [];
        }
        catch (IOException)
        {
            return [];
        }
    }
}
