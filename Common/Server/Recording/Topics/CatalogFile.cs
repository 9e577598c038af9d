using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Google.Protobuf;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Common.Hosting;

/// <summary>
/// The names and ids of the topics in a Logger's archive, so that it serves them while no replica runs, and after they
/// were deleted. A CRC-32C of the rest (u32, little-endian), then a <see cref="TopicList"/>.
/// </summary>
internal static class CatalogFile
{
    /// <summary>The name of the file.</summary>
    public const string Name = "catalog";

    private const string TempName = "catalog.tmp";

    /// <summary>Replaces the file, durably.</summary>
    public static void Save(IStorage storage, IEnumerable<TopicInfo> topics)
    {
        byte[] bytes = [0, 0, 0, 0, .. new TopicList { Topics = { topics } }.ToByteArray()];
        WriteUInt32LittleEndian(bytes, Crc32C.Compute(bytes.AsSpan(4)));
        if (storage.Exists(TempName))
            storage.Delete(TempName);
        using (IStorageFile file = storage.Create(TempName))
        {
            file.Write(0, bytes);
            file.Sync();
        }
        storage.Rename(TempName, Name);
        storage.SyncDirectory();
    }

    /// <summary>Reads the file; nothing if there is none, and null if it is damaged.</summary>
    public static IReadOnlyList<TopicInfo>? Load(IStorage storage)
    {
        if (!storage.Exists(Name))
            return [];
        using IStorageFile file = storage.Open(Name, writable: false);
        byte[] bytes = new byte[Math.Min(file.Length, 1 << 30)];
        return file.Read(0, bytes) >= 4 && ReadUInt32LittleEndian(bytes) == Crc32C.Compute(bytes.AsSpan(4))
            ? ShardCommand.Parse(TopicList.Parser, bytes.AsSpan(4))?.Topics
            : null;
    }
}
