using static System.Buffers.Binary.BinaryPrimitives;

namespace Chorus.Common.Log;

/// <summary>Files that are written and read as a whole.</summary>
internal static class SmallFiles
{
    /// <summary>Removes a file unless it is missing; not durably.</summary>
    public static void DeleteIfExists(this IStorage storage, string name)
    {
        if (storage.Exists(name))
            storage.Delete(name);
    }

    /// <summary>Makes an empty file in place of one that an earlier attempt may have left.</summary>
    public static IStorageFile CreateAnew(this IStorage storage, string name)
    {
        storage.DeleteIfExists(name);
        return storage.Create(name);
    }

    /// <summary>Replaces a file, durably. A crash leaves the old content or the new one.</summary>
    /// <param name="storage">The directory.</param>
    /// <param name="name">The file.</param>
    /// <param name="temporary">Its name while it is written.</param>
    /// <param name="content">Its bytes.</param>
    /// <param name="isDraft">Whether a sync may fail as in <see cref="FullDisk.SyncDraft"/>.</param>
    public static void Replace(
        this IStorage storage, string name, string temporary, ReadOnlySpan<byte> content, bool isDraft = false)
    {
        using (IStorageFile file = storage.CreateAnew(temporary))
        {
            file.Write(0, content);
            if (isDraft)
                file.SyncDraft();
            else
                file.Sync();
        }
        storage.Rename(temporary, name);
        storage.SyncDirectory();
    }

    /// <summary>Reads an existing file, up to a length.</summary>
    public static ReadOnlySpan<byte> ReadAll(this IStorage storage, string name, int bytesMax = 1 << 30)
    {
        using IStorageFile file = storage.Open(name, writable: false);
        byte[] bytes = new byte[Math.Min(file.Length, bytesMax)];
        return bytes.AsSpan(0, file.Read(0, bytes));
    }

    /// <summary>Puts the CRC-32C of some content before it, as a little-endian u32.</summary>
    public static byte[] WithChecksum(ReadOnlySpan<byte> content)
    {
        byte[] bytes = [0, 0, 0, 0, .. content];
        WriteUInt32LittleEndian(bytes, Crc32C.Compute(content));
        return bytes;
    }

    /// <summary>Reverses <see cref="WithChecksum"/>; false if the bytes are damaged.</summary>
    public static bool TryCheck(ReadOnlySpan<byte> bytes, out ReadOnlySpan<byte> content)
    {
        content = bytes[Math.Min(bytes.Length, sizeof(uint))..];
        return bytes.Length >= sizeof(uint) && ReadUInt32LittleEndian(bytes) == Crc32C.Compute(content);
    }
}
