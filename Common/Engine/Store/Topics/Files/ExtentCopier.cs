using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Recovery;

/// <summary>Sends a request about topics to a transfer port, and waits.</summary>
/// <returns>The serialized response; null if the source has sent none.</returns>
internal delegate byte[]? TopicCall(string address, TopicTransferRequest request);

/// <summary>Copies extents from other nodes into a folder, and writes only batches that are valid. Blocks.</summary>
internal sealed class ExtentCopier(IStorage storage, ExtentWriter writer, TopicCall call)
{
    /// <summary>Bytes written.</summary>
    public long Bytes { get; private set; }

    /// <summary>Whether a source has said during the last <see cref="Copy"/> that the extent is trimmed.</summary>
    public bool WasTrimmed { get; private set; }

    /// <summary>Whether the last <see cref="Copy"/> found that the file ended before the prefix.</summary>
    public bool WasCut { get; private set; }

    /// <summary>Copies the beginning of a file from a folder, without verifying it.</summary>
    public static void CopyFile(IStorage source, ExtentWriter target, ExtentKey key, int bytes)
    {
        ExtentRead read = ReadOf(key, 0, bytes);
        while (read.BytesMax > 0 && ExtentReader.ReadPiece(source, read).Data is { IsEmpty: false } piece)
        {
            target.Write(key, (int)read.Position, piece.Span);
            read = ReadOf(key, (int)read.Position + piece.Length, bytes);
        }
    }

    /// <summary>
    /// Writes a file over itself, and cuts it to a length. After a failed sync the page cache may show bytes that the
    /// disk lacks, and no later sync would write them.
    /// </summary>
    /// <returns>What it holds; durable after the writer's next sync.</returns>
    public static ExtentPrefix Rewrite(IStorage storage, ExtentWriter writer, ExtentKey key, int bytes)
    {
        Cut(storage, writer, key, bytes);
        CopyFile(storage, writer, key, bytes);
        return ExtentReader.Verify(storage, key, bytes);
    }

    /// <summary>Removes what follows a length of a file, and includes the file in the writer's next sync.</summary>
    public static void Cut(IStorage storage, ExtentWriter writer, ExtentKey key, int bytes)
    {
        if (ExtentReader.LengthOf(storage, key) == 0)
            return;
        // Adopting it would close it, and could lose an error of its write-back.
        writer.Write(key, 0, []);
        using IStorageFile file = storage.Open(key.FileName, writable: true);
        if (file.Length > bytes)
            file.SetLength(bytes);
    }

    /// <summary>Asks a source for its topics; null if it does not respond.</summary>
    public TopicCatalog? AskForCatalog(string source, TopicCatalogRequest request) =>
        Ask(source, new TopicTransferRequest { Catalog = request }, TopicCatalog.Parser);

    /// <summary>Asks a source for the extents of a partition from an offset on; null if it does not respond.</summary>
    public ExtentList? AskForExtents(string source, ExtentKey from) => Ask(
        source, new() { Extents = new() { Files = from.Files, Partition = (uint)from.Partition, Offset = from.First } },
        ExtentList.Parser);

    /// <summary>Makes a file hold an extent; not durably before the writer's next sync.</summary>
    public bool TryComplete(ExtentPrefix whole, IReadOnlyList<string> sources)
    {
        ExtentPrefix prefix = Complete(whole.Key, whole.Bytes, sources);
        // Valid batches that do not add up to the extent are of another history.
        if (prefix.Bytes == whole.Bytes && prefix != whole)
            prefix = Copy(ExtentPrefix.Empty(whole.Key), whole.Bytes, sources);
        return prefix == whole;
    }

    /// <summary>
    /// Fetches what a file lacks or has damaged, up to a length. Copies that are damaged in different places add up to
    /// a whole one, this one included.
    /// </summary>
    public ExtentPrefix Complete(ExtentKey key, int bytes, IReadOnlyList<string> sources)
    {
        ExtentPrefix prefix = ExtentReader.Verify(storage, key, bytes);
        while (Copy(prefix, bytes, sources) is var copied && copied.Bytes > prefix.Bytes)
        {
            prefix = copied.Bytes < bytes ? ExtentReader.Verify(storage, key, bytes) : copied;
            if (prefix.Bytes <= copied.Bytes)
                return copied;
        }
        return prefix;
    }

    /// <summary>Continues a file as far as the sources can.</summary>
    /// <param name="prefix">What the file holds.</param>
    /// <param name="bytes">The length that it should have.</param>
    /// <param name="sources">Transfer addresses, in the order in which they are asked.</param>
    /// <returns>What it holds now; not durable before the writer's next sync.</returns>
    public ExtentPrefix Copy(ExtentPrefix prefix, int bytes, IReadOnlyList<string> sources)
    {
        WasTrimmed = WasCut = false;
        for (int at = 0, failures = 0; prefix.Bytes < bytes && failures < sources.Count;)
        {
            ExtentPrefix longer = CopyPiece(prefix, bytes, sources[at]);
            (at, failures) = longer == prefix ? ((at + 1) % sources.Count, failures + 1) : (at, 0);
            prefix = longer;
        }
        return prefix;
    }

    private static ExtentRead ReadOf(ExtentKey key, int position, int bytes) => new()
    {
        Extent = new ExtentInfo { Files = key.Files, Partition = (uint)key.Partition, First = key.First },
        Position = (uint)position,
        BytesMax = (uint)Math.Min(bytes - position, TopicLimits.PieceBytesMax),
    };

    private T? Ask<T>(string source, TopicTransferRequest request, MessageParser<T> parser)
        where T : class, IMessage<T> =>
        call(source, request) is { } response ? ShardCommand.Parse(parser, response) : null;

    private ExtentPrefix CopyPiece(ExtentPrefix prefix, int bytes, string source)
    {
        ExtentRead read = ReadOf(prefix.Key, prefix.Bytes, bytes);
        if (Ask(source, new TopicTransferRequest { Read = read }, ExtentPiece.Parser) is not { } piece)
            return prefix;
        WasTrimmed |= piece.Trimmed;
        ReadOnlySpan<byte> data = piece.Data.Span[..Math.Min(piece.Data.Length, (int)read.BytesMax)];
        ExtentPrefix longer = prefix.Extend(data);
        if (longer == prefix)
            return prefix;
        WasCut |= !writer.Write(prefix.Key, prefix.Bytes, data[..(longer.Bytes - prefix.Bytes)]);
        Bytes += longer.Bytes - prefix.Bytes;
        return longer;
    }
}
