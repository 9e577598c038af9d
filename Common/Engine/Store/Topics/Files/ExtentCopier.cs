using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>Sends a request about topics to a transfer port, and waits.</summary>
/// <returns>The serialized response; null if the source has sent none.</returns>
internal delegate byte[]? TopicCall(string address, TopicTransferRequest request);

/// <summary>Copies extents from other nodes for a Logger or a backup; see <see cref="ExtentCopy"/>. Blocks.</summary>
internal sealed class ExtentCopier(ExtentWriter writer, TopicCall call)
{
    /// <summary>Bytes written.</summary>
    public long Bytes { get; private set; }

    /// <summary>Asks a source for its topics; null if it does not respond.</summary>
    public TopicCatalog? AskForCatalog(string source, TopicCatalogRequest request) =>
        Ask(source, new TopicTransferRequest { Catalog = request }, TopicCatalog.Parser);

    /// <summary>Asks a source for the extents of a partition from an offset on; null if it does not respond.</summary>
    public ExtentList? AskForExtents(string source, ExtentKey from) => Ask(
        source, new() { Extents = new() { Files = from.Files, Partition = (uint)from.Partition, Offset = from.First } },
        ExtentList.Parser);

    /// <summary>Fetches what a file lacks or has damaged, until it holds exactly an extent.</summary>
    public ExtentCopy Repair(ExtentPrefix whole, IReadOnlyList<string> sources) =>
        Run(new ExtentCopy(writer, whole, sources), verifies: true);

    /// <summary>The same up to a length, for a file whose content is not known.</summary>
    public ExtentCopy Repair(ExtentKey key, int bytes, IReadOnlyList<string> sources) =>
        Run(new ExtentCopy(writer, ExtentPrefix.Empty(key), bytes, sources), verifies: true);

    /// <summary>Continues a file that holds a prefix, up to a length.</summary>
    public ExtentCopy Continue(ExtentPrefix prefix, int bytes, IReadOnlyList<string> sources) =>
        Run(new ExtentCopy(writer, prefix, bytes, sources), verifies: false);

    private ExtentCopy Run(ExtentCopy copy, bool verifies)
    {
        if (verifies)
            copy.Verify();
        while (copy.Source is { } source)
        {
            if (Ask(source, copy.RequestFor(copy.Prefix.Key.Describe()), ExtentPiece.Parser) is { } piece)
                copy.Take(piece);
            else
                copy.Skip();
        }
        Bytes += copy.WrittenBytes;
        return copy;
    }

    private T? Ask<T>(string source, TopicTransferRequest request, MessageParser<T> parser)
        where T : class, IMessage<T> =>
        call(source, request) is { } response ? parser.ParseOrNull(response) : null;
}
