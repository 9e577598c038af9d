using Chorus.Common.KeyValue;
using Chorus.Common.Log;

namespace Chorus.Common.Hosting;

/// <summary>Tells a write that a crash has interrupted from damage, where no index says what a file holds.</summary>
internal static class ArchiveTail
{
    /// <summary>The bytes of a file that follow a prefix; null if they cannot be read.</summary>
    public static byte[]? Read(IStorage storage, ExtentPrefix prefix)
    {
        try
        {
            using IStorageFile file = storage.Open(prefix.Key.FileName, writable: false);
            byte[] bytes = new byte[Math.Max(0, Math.Min(file.Length, ArchiveLoader.FileBytesMax) - prefix.Bytes)];
            return bytes.Length == 0 || file.Read(prefix.Bytes, bytes) == bytes.Length ? bytes : null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>Whether the bytes after the valid batches are only zeros, or the beginning of one more batch.</summary>
    public static bool IsTorn(ExtentPrefix valid, ReadOnlySpan<byte> rest)
    {
        if (rest.Length < BatchFrame.HeaderBytes || !rest.ContainsAnyExcept((byte)0))
            return true;
        var batch = new BatchFrame(rest);
        if (batch.IsWhole || batch.First != valid.End)
            return false;
        // A damaged length also points beyond the file. Then another header of the topic follows, or the checksum
        // fits what is there.
        Span<byte> header = stackalloc byte[BatchFrame.HeaderBytes];
        ReadOnlySpan<byte> messages = rest[BatchFrame.HeaderBytes..];
        uint checksum = BatchFrame.WriteHeader(
            header, valid.Key, valid.End, (int)(batch.End - batch.First), batch.TimeMicros, messages);
        ReadOnlySpan<byte> topic = header[16..24];
        return checksum != batch.Checksum && messages.IndexOf(topic) < 0;
    }
}
