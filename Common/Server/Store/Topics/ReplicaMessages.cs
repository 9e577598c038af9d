using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.Store;

/// <summary>The messages that a replica streams to Loggers.</summary>
/// <param name="state">Describes the extents.</param>
/// <param name="store">Has the newest batches.</param>
/// <param name="trimmed">Describes the extents that wait for Loggers.</param>
/// <param name="storage">The folder of message files.</param>
/// <param name="addStatus">Sets the fields that even an unchanged catalog has.</param>
internal sealed class ReplicaMessages(
    TopicState state, MessageStore store, TrimmedFiles trimmed, IStorage storage,
    Func<TopicCatalog, TopicCatalog> addStatus) : IMessageSource
{
    public Lock Lock => state.Lock;

    public MarkSets Marks => store.Marks;

    public BatchOrigins Origins => store.Origins;

    public TopicCatalog Status() => addStatus(new TopicCatalog { Unchanged = true });

    public TopicCatalog Catalog(TopicCatalogRequest request) =>
        addStatus(TopicCatalogs.Catalog(request, state, trimmed.Extents));

    public PartitionInfo? RangeOf(PartitionKey partition) =>
        state.PartitionOf(partition.ExtentAt(0)) is { } found ? TopicCatalogs.RangeOf(found) : null;

    public int LengthOf(ExtentKey key) => (state.Find(key) ?? trimmed.Find(key))?.Bytes ?? 0;

    public int Read(ExtentKey key, int position, Span<byte> into)
    {
        int cachedBytes;
        lock (state.Lock)
            cachedBytes = store.Cache.CopyTo(key, position, into);
        return cachedBytes > 0 ? cachedBytes : ExtentReader.Read(storage, key, position, into);
    }
}
