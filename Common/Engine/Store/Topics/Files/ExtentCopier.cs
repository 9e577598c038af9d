using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>Sends a request about topics to a transfer port, and waits.</summary>
/// <returns>The serialized response; null if the source has sent none.</returns>
internal delegate byte[]? TopicCall(string address, TopicTransferRequest request);

/// <summary>Copies extents from other nodes for a Logger or a backup; see <see cref="ExtentCopy"/>. Blocks.</summary>
internal sealed class ExtentCopier(
    ExtentWriter writer, TopicCall call, Action<IEnumerable<TopicTransferRequest>>? expect = null)
{
    private readonly HashSet<string> _silent = [];

    /// <summary>Bytes written.</summary>
    public long Bytes { get; private set; }

    /// <summary>The request of <see cref="AskForExtents"/>.</summary>
    public static TopicTransferRequest ListRequest(ExtentKey from) =>
        new() { Extents = new() { Files = from.Files, Partition = (uint)from.Partition, Offset = from.First } };

    /// <summary>Whether a source has failed to respond to the last request for it.</summary>
    public bool IsSilent(string source) => _silent.Contains(source);

    /// <inheritdoc cref="TopicTransferClient.Expect"/>
    public void Expect(IEnumerable<TopicTransferRequest> requests) => expect?.Invoke(requests);

    /// <summary>Expects the repair of some extents. It guesses that their files are valid as far as they go.</summary>
    public void ExpectRepairs(IEnumerable<ExtentPrefix> extents) => Expect(extents.SelectMany(
        whole => ExtentCopy.RequestsFor(whole.Key, ExtentReader.LengthOf(writer.Storage, whole.Key), whole.Bytes)));

    /// <summary>Asks a source for its topics; null if it does not respond.</summary>
    public TopicCatalog? AskForCatalog(string source, TopicCatalogRequest request) =>
        Ask(source, new TopicTransferRequest { Catalog = request }, TopicCatalog.Parser);

    /// <summary>Asks a source for the extents of a partition from an offset on; null if it does not respond.</summary>
    public ExtentList? AskForExtents(string source, ExtentKey from) =>
        Ask(source, ListRequest(from), ExtentList.Parser);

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
            if (Ask(source, copy.NextRequest(), ExtentPiece.Parser) is { } piece)
                copy.Take(piece);
            else
                copy.Skip();
        }
        Bytes += copy.WrittenBytes;
        return copy;
    }

    private T? Ask<T>(string source, TopicTransferRequest request, MessageParser<T> parser)
        where T : class, IMessage<T>
    {
        if (call(source, request) is not { } response)
        {
            _silent.Add(source);
            return null;
        }
        _silent.Remove(source);
        return parser.ParseOrNull(response);
    }
}
