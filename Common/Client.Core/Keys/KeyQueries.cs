using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>The client's side of the queries for several keys. A server of 0.2.0 is listed by SCAN.</summary>
/// <param name="ask">Sends a query.</param>
/// <param name="explain">Makes the exception for a query that failed.</param>
internal sealed class KeyQueries(Func<byte[], ValueTask<ClientResult>> ask, Func<ClientResult, Exception> explain)
{
    // Small enough that a page delays the replica's other work by about a millisecond.
    private const int ScanBytes = 256 << 10;
    private const int ScanEntries = 4_000;

    private static readonly Comparer<KvEntry> ByKey =
        Comparer<KvEntry>.Create((one, other) => one.Key.Span.SequenceCompareTo(other.Key.Span));

    /// <summary>Reads one page. It is empty only if no more keys follow.</summary>
    public async ValueTask<KeyPage> ListAsync(KeyListing listing)
    {
        var query = new KvCommand
        {
            Operation = KvCommand.Types.Operation.List,
            Key = UnsafeByteOperations.UnsafeWrap(listing.Prefix),
            After = UnsafeByteOperations.UnsafeWrap(listing.After),
            Limit = (uint)listing.Limit,
            BytesMax = (uint)listing.BytesMax,
            KeysOnly = listing.KeysOnly,
        };
        if (listing.ValueBytesMax is { } valueBytesMax)
            query.ValueBytesMax = (uint)valueBytesMax;
        KvEntries page;
        ClientResult result;
        do
        {
            result = await ask(query.ToByteArray()).ConfigureAwait(false);
            page = IsUnknown(result) ? await CollectPageAsync(query).ConfigureAwait(false) : EntriesOf(result);
            query.After = page.NextAfter;
        }
        while (page.Entries.Count == 0 && !page.NextAfter.IsEmpty);
        return new KeyPage(
            [.. page.Entries.Select(KeyEntry.From)], IsUnknown(result) ? 0 : result.Index,
            page.NextAfter.IsEmpty ? null : listing with { After = page.NextAfter.Memory });
    }

    /// <summary>Goes through all keys with a prefix, page by page, each key once and in order.</summary>
    /// <param name="prefix">How they begin.</param>
    /// <param name="keysOnly">Whether the values are left out.</param>
    /// <param name="sortsOldServers">
    /// Whether the entries of a server of 0.2.0 are sorted, for which all of them are held in memory.
    /// </param>
    /// <param name="after">Only keys greater than this one.</param>
    public async IAsyncEnumerable<KvEntry> ScanAsync(
        ReadOnlyMemory<byte> prefix, bool keysOnly, bool sortsOldServers, ReadOnlyMemory<byte> after = default)
    {
        var query = new KvCommand
        {
            Operation = KvCommand.Types.Operation.List,
            Key = UnsafeByteOperations.UnsafeWrap(prefix),
            After = UnsafeByteOperations.UnsafeWrap(after),
            Limit = ScanEntries,
            BytesMax = ScanBytes,
            KeysOnly = keysOnly,
        };
        do
        {
            ClientResult result = await ask(query.ToByteArray()).ConfigureAwait(false);
            if (IsUnknown(result))
            {
                IAsyncEnumerable<KvEntry> rest = ScanUnorderedAsync(query);
                await foreach (KvEntry entry in (sortsOldServers ? rest.Order(ByKey) : rest).ConfigureAwait(false))
                    yield return entry;
                yield break;
            }
            KvEntries page = EntriesOf(result);
            foreach (KvEntry entry in page.Entries)
                yield return entry;
            query.After = page.NextAfter;
        }
        while (!query.After.IsEmpty);
    }

    /// <summary>Reads several keys at one index.</summary>
    /// <param name="keys">At least one.</param>
    /// <param name="bytesMax">Most bytes of keys and values; 0: the server's limit.</param>
    public async ValueTask<KeyReads> ReadManyAsync(IReadOnlyList<ReadOnlyMemory<byte>> keys, int bytesMax = 0)
    {
        var query = new KvCommand
        {
            Operation = KvCommand.Types.Operation.ReadMany,
            Key = UnsafeByteOperations.UnsafeWrap(keys[0]),
            MoreKeys = { keys.Skip(1).Select(UnsafeByteOperations.UnsafeWrap) },
            BytesMax = (uint)bytesMax,
        };
        ClientResult result = await ask(query.ToByteArray()).ConfigureAwait(false);
        if (ReleasedTexts.SaysUnknownOperation(result.Code, result.Message))
        {
            result = result with
            {
                Message = "this server cannot read several keys at one index",
                Cure = "Upgrade it to Kvstore 0.3.0 or later",
            };
        }
        KvEntries found = EntriesOf(result);
        var entries = new KeyEntry?[keys.Count];
        for (int i = 0, next = 0; i < keys.Count && next < found.Entries.Count; i++)
        {
            if (found.Entries[next].Key.Span.SequenceEqual(keys[i].Span))
                entries[i] = KeyEntry.From(found.Entries[next++]);
        }
        return new KeyReads(entries, result.Index);
    }

    // No LIST is malformed. A store without any listing refuses the SCAN, too, and says why.
    private static bool IsUnknown(in ClientResult result) => result.Code == Code.BadRequest;

    private KvEntries EntriesOf(in ClientResult result) =>
        result.IsSuccess ? KvEntries.Parser.ParseFrom(result.Payload.Span) : throw explain(result);

    private async ValueTask<KvEntries> CollectPageAsync(KvCommand list)
    {
        var first = new SortedSet<KvEntry>(ByKey);
        KvEntry? firstLeftOut = null;
        long bytes = 0;
        await foreach (KvEntry entry in ScanUnorderedAsync(list, removesRepeats: false).ConfigureAwait(false))
        {
            // A small entry may fit after a large one that did not, but the next page would then skip the large one.
            if ((firstLeftOut is not null && ByKey.Compare(entry, firstLeftOut) >= 0) || !first.Add(entry))
                continue;
            bytes += entry.Key.Length + entry.Value.Length;
            while (first.Count > list.Limit || (bytes > KvListing.BytesMax && first.Count > 1))
            {
                firstLeftOut = first.Max!;
                first.Remove(firstLeftOut);
                bytes -= firstLeftOut.Key.Length + firstLeftOut.Value.Length;
            }
        }
        ByteString nextAfter = firstLeftOut is null ? ByteString.Empty : first.Max!.Key;
        return new KvEntries { Entries = { first }, NextAfter = nextAfter };
    }

    // A SCAN begins again when another replica answers, which repeats keys.
    private async IAsyncEnumerable<KvEntry> ScanUnorderedAsync(KvCommand list, bool removesRepeats = true)
    {
        var query = new KvCommand
        {
            Operation = KvCommand.Types.Operation.Scan,
            Key = list.Key,
            KeysOnly = list.KeysOnly,
        };
        HashSet<ByteString> seen = [];
        while (true)
        {
            ClientResult result = await ask(query.ToByteArray()).ConfigureAwait(false);
            if (result.Code == Code.Refused && query.Cursor != 0)
            {
                query.Cursor = 0;
                continue;
            }
            KvEntries some = EntriesOf(result);
            foreach (KvEntry entry in some.Entries)
            {
                if (entry.Key.Span.SequenceCompareTo(list.After.Span) > 0 && (!removesRepeats || seen.Add(entry.Key)))
                    yield return entry;
            }
            if (some.Next == 0)
                yield break;
            query.Cursor = some.Next;
        }
    }
}
