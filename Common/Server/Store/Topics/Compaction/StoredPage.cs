using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Store;

/// <summary>
/// A block, or some batches of an extent. It is found under the lock of the state, and read on the thread of the files.
/// </summary>
internal sealed class StoredPage
{
    private readonly TopicFetch _fetch;
    private readonly BlockInfo? _block;

    // Either the batches that the cache has, or how much of the file holds batches; 0 if it is not here.
    private readonly TopicPage? _cached;
    private readonly int _fileBytes;

    private StoredPage(MessageStore store, Partition partition, TopicFetch fetch, PageBuilder scratch, BlockInfo? block)
    {
        _fetch = fetch;
        _block = block;
        Extent extent = partition.Find(fetch.Offset)!;
        File = extent.Key;
        scratch.Begin(fetch);
        store.Cache.Fill(File, scratch);
        if (!scratch.IsEmpty)
            _cached = TopicPage.Parser.ParseFrom(scratch.Payload.Span);
        else
            _fileBytes = store.ReadableBytes(extent, fetch.Offset) ?? 0;
    }

    /// <summary>The extent that holds it.</summary>
    public ExtentKey File { get; }

    /// <summary>Whether <see cref="Read"/> has met damage in that file.</summary>
    public bool IsDamaged { get; private set; }

    /// <summary>Its length; null if it must be read from its file.</summary>
    public int? CachedBytes => _cached?.Batches.Sum(batch => batch.Messages.Length + batch.Compressed.Length);

    /// <summary>Whether <see cref="Read"/> neither blocks nor decompresses.</summary>
    public bool IsPlainAndCached => _block is null && _cached?.Batches.All(batch => batch.Compressed.IsEmpty) == true;

    /// <summary>The batches of a partition from an offset on, which must be in its extents.</summary>
    public static StoredPage Of(
        MessageStore store, Partition partition, ulong offset, int bytesMax, PageBuilder scratch) =>
        new(store, partition, FetchOf(offset, bytesMax), scratch, block: null);

    /// <summary>All of a block of a partition.</summary>
    public static StoredPage Of(MessageStore store, Partition partition, Block block, PageBuilder scratch)
    {
        Partition companion = partition.Topic.Companion!.Partitions[partition.Number];
        return new(store, companion, FetchOf(block.Info.Number, bytesMax: 1), scratch, block.Info);
    }

    /// <summary>Its batches, decompressed; none if they are damaged or missing. Blocks.</summary>
    public IReadOnlyList<TopicBatch> Read(ExtentReader reader, PageBuilder scratch)
    {
        IReadOnlyList<TopicBatch> batches = (_cached ?? ReadFile(reader, scratch)).Batches;
        try
        {
            if (_block is not null)
                return batches is [{ } stored] ? BlockBuilder.Decode(_block, stored.Messages) : [];
            foreach (TopicBatch batch in batches.Where(batch => !batch.Compressed.IsEmpty))
            {
                batch.Messages = UnsafeByteOperations.UnsafeWrap(CompressedBatch.Expand(batch.Compressed.Memory));
                batch.Codec = (uint)new CompressedBatch(batch.Compressed.Span).Codec;
            }
            return batches;
        }
        catch (InvalidDataException)
        {
            return [];
        }
    }

    private static TopicFetch FetchOf(ulong offset, int bytesMax) =>
        new() { Offset = offset, BytesMax = (uint)bytesMax, TakesCompressed = true };

    private TopicPage ReadFile(ExtentReader reader, PageBuilder scratch)
    {
        scratch.Begin(_fetch);
        IsDamaged = !reader.TryFill(File, _fileBytes, scratch);
        return TopicPage.Parser.ParseFrom(scratch.Payload.Span);
    }
}
