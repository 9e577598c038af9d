using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.Recovery;

/// <summary>Copies extents from other nodes into a folder, and writes only batches that are valid. Blocks.</summary>
internal sealed class ExtentCopier(IStorage storage, TopicCall call)
{
    /// <summary>Bytes written.</summary>
    public long Bytes { get; private set; }

    /// <summary>Whether a source has said during the last <see cref="Copy"/> that the extent is trimmed.</summary>
    public bool WasTrimmed { get; private set; }

    /// <summary>
    /// Continues a file as far as the sources can. Copies that are damaged in different places add up to a whole one.
    /// </summary>
    /// <param name="prefix">What the file holds.</param>
    /// <param name="bytes">The length that it should have.</param>
    /// <param name="sources">Transfer addresses, in the order in which they are asked.</param>
    /// <returns>What it holds now; not durable before <see cref="Sync"/>.</returns>
    public ExtentPrefix Copy(ExtentPrefix prefix, int bytes, IReadOnlyList<string> sources)
    {
        WasTrimmed = false;
        for (int at = 0, failures = 0; prefix.Bytes < bytes && failures < sources.Count;)
        {
            ExtentPrefix longer = CopyPiece(prefix, bytes, sources[at]);
            (at, failures) = longer == prefix ? ((at + 1) % sources.Count, failures + 1) : (at, 0);
            prefix = longer;
        }
        return prefix;
    }

    /// <summary>Makes the content of a file durable, if it exists.</summary>
    public static void Sync(IStorage storage, ExtentKey key)
    {
        if (!storage.Exists(key.FileName))
            return;
        using IStorageFile file = storage.Open(key.FileName, writable: true);
        file.Sync();
    }

    private ExtentPrefix CopyPiece(ExtentPrefix prefix, int bytes, string source)
    {
        ExtentKey key = prefix.Key;
        var read = new ExtentRead
        {
            Extent = new ExtentInfo { Files = key.Files, Partition = (uint)key.Partition, First = key.First },
            Position = (uint)prefix.Bytes,
            BytesMax = (uint)Math.Min(bytes - prefix.Bytes, TopicLimits.PieceBytesMax),
        };
        if (call(source, new TopicTransferRequest { Read = read }) is not { } response
            || ShardCommand.Parse(ExtentPiece.Parser, response) is not { } piece)
            return prefix;
        WasTrimmed |= piece.Trimmed;
        ReadOnlySpan<byte> data = piece.Data.Span[..Math.Min(piece.Data.Length, (int)read.BytesMax)];
        ExtentPrefix longer = prefix.Extend(data);
        if (longer == prefix)
            return prefix;
        string name = key.FileName;
        using IStorageFile file = storage.Exists(name) ? storage.Open(name, writable: true) : storage.Create(name);
        file.Write(prefix.Bytes, data[..(longer.Bytes - prefix.Bytes)]);
        Bytes += longer.Bytes - prefix.Bytes;
        return longer;
    }
}
