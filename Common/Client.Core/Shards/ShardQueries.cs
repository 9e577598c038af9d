using System.Buffers;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>
/// Answers LIST and READ_MANY from all groups concerned. Each slot is read at one index of one group, so a transaction
/// is never seen in part; the result has no single index.
/// </summary>
internal sealed class ShardQueries(IShardNetwork network, ShardRoutes routes)
{
    private static readonly ClientResult Incomplete = new(Code.Refused, RefusalReason.Moved.ToArray(), 0, "", "");

    /// <summary>Asks once. A result of "moved" means that the map was out of date, or a slot between groups.</summary>
    public async ValueTask<ClientResult> AskAsync(ReadOnlyMemory<byte> bytes, ShardCall call)
    {
        if (routes.Layout is not { } layout)
            return Incomplete;
        if (KvCommand.Parser.ParseOrNull(bytes.Span) is not { } query)
            return await network.ReadAsync(null, bytes, call).ConfigureAwait(false);
        return query.Operation == KvCommand.Types.Operation.List
            ? await ListAsync(query, layout, call).ConfigureAwait(false)
            : await ReadManyAsync(query, call).ConfigureAwait(false);
    }

    private static int Limit(uint asked, int usual, int most) => asked == 0 ? usual : (int)Math.Min(asked, most);

    private static int Compare(ByteString one, ByteString other) => one.Span.SequenceCompareTo(other.Span);

    private static ClientResult Answer(ReadOnlyMemory<byte> entries) => new(Code.Ok, entries, 0, "", "");

    private static ClientResult Page(ArrayBufferWriter<byte> entries, ReadOnlySpan<byte> nextAfter, int rounds)
    {
        new KvEntries { NextAfter = ByteString.CopyFrom(nextAfter) }.WriteTo(entries);
        return Answer(entries.WrittenMemory) with { IsPieced = rounds > 1 };
    }

    private async ValueTask<ClientResult> ListAsync(KvCommand query, ShardLayout layout, ShardCall call)
    {
        int[] slots = ShardSlots.OfPrefix(query.Key.Span);
        ShardGroup[] groups = [.. slots.Select(slot => routes[slot]!.Group).DistinctBy(group => group.ClusterId)];
        int limit = Limit(query.Limit, KvListing.EntriesDefault, KvListing.EntriesMax);
        int bytesMax = Limit(query.BytesMax, KvListing.BytesMax, KvListing.BytesMax);
        var merged = new ArrayBufferWriter<byte>();
        ReadOnlyMemory<byte> lastKey = default;
        int count = 0;
        long bytes = 0;
        int rounds = 0;
        do
        {
            rounds++;
            // Keys are spread evenly, so a little more than its share from each group usually fills the page.
            int wanted = limit - count;
            query.Limit = (uint)Math.Min(wanted, (wanted / groups.Length * 9 / 8) + 16);
            query.BytesMax = (uint)Math.Max(1, (bytesMax - bytes) / groups.Length);
            (List<ListedPage>? pages, ClientResult failure) =
                await ListOnceAsync(query, slots, groups, layout, call).ConfigureAwait(false);
            if (pages is null)
                return failure;
            // Beyond the end of the shortest page, keys of its group are missing.
            query.After = pages.Select(page => page.NextAfter).Where(next => !next.IsEmpty)
                .Min(Comparer<ByteString>.Create(Compare)) ?? ByteString.Empty;
            // Growing by doubling would allocate twice the page.
            merged.GetSpan(pages.Sum(page => page.Length));
            foreach (ListedPage page in InOrder(pages, query.After))
            {
                bytes += page.Key.Length + page.ValueBytes;
                if (count == limit || (count > 0 && bytes > bytesMax))
                    return Page(merged, lastKey.Span, rounds);
                merged.Write(page.Entry.Span);
                lastKey = page.Key;
                count++;
            }
        }
        while (!query.After.IsEmpty && count > 0 && count < limit && bytes < bytesMax / 2);
        return Page(merged, query.After.Span, rounds);
    }

    private async ValueTask<(List<ListedPage>?, ClientResult)> ListOnceAsync(
        KvCommand query, int[] slots, ShardGroup[] groups, ShardLayout layout, ShardCall call)
    {
        (List<ListedPage>? pages, ClientResult failure) = await AskAllAsync(
            groups.Select(group => (group, query)), page => new ListedPage(page), call).ConfigureAwait(false);
        // The target of a move serves before the map says so, and the home may be down.
        if (pages is not null && !AreComplete(pages, slots) && layout.Map.Move is { } move)
        {
            (List<ListedPage>? more, failure) = await AskAllAsync(
                [(layout.Group(move.Target), query)], page => new ListedPage(page), call).ConfigureAwait(false);
            pages = more is null ? null : [.. pages, .. more];
        }
        return pages is null || AreComplete(pages, slots) ? (pages, failure) : (null, Incomplete);
    }

    // For each key up to the end, if there is one, yields the page that stands at that key.
    private static IEnumerable<ListedPage> InOrder(List<ListedPage> pages, ByteString end)
    {
        var heads = new PriorityQueue<ListedPage, ReadOnlyMemory<byte>>(
            Comparer<ReadOnlyMemory<byte>>.Create((one, other) => one.Span.SequenceCompareTo(other.Span)));
        heads.EnqueueRange(pages.Where(page => page.MoveNext()).Select(page => (page, page.Key)));
        while (heads.TryDequeue(out ListedPage? page, out ReadOnlyMemory<byte> key)
            && (end.IsEmpty || key.Span.SequenceCompareTo(end.Span) <= 0))
        {
            // A slot that moved between two responses is in both pages. Only one of them counts.
            if (FirstWith(pages, ShardSlots.Of(key.Span)) == page)
                yield return page;
            if (page.MoveNext())
                heads.Enqueue(page, page.Key);
        }
    }

    private static ListedPage? FirstWith(List<ListedPage> pages, int slot)
    {
        foreach (ListedPage page in pages)
        {
            if (page.Covers(slot))
                return page;
        }
        return null;
    }

    private static bool AreComplete(List<ListedPage> pages, int[] slots) =>
        slots.All(slot => FirstWith(pages, slot) is not null);

    private async ValueTask<ClientResult> ReadManyAsync(KvCommand query, ShardCall call)
    {
        ByteString[] keys = [query.Key, .. query.MoreKeys];
        if (keys.Length > KvListing.EntriesMax)
        {
            return new ClientResult(
                Code.BadRequest, default, 0, $"one read can name at most {KvListing.EntriesMax} keys", "Split it");
        }
        // Each slot's route is read once, so that its keys stay in one query.
        var parts = keys.Distinct().GroupBy(key => ShardSlots.Of(key.Span))
            .Select(slot => (routes[slot.Key]!.Group, Keys: slot)).GroupBy(slot => slot.Group.ClusterId)
            .Select(slots => (slots.First().Group, Part(query, [.. slots.SelectMany(slot => slot.Keys)])));
        (List<KvEntries>? pages, ClientResult failure) =
            await AskAllAsync(parts, page => KvEntries.Parser.ParseFrom(page.Span), call).ConfigureAwait(false);
        if (pages is null)
            return failure;
        Dictionary<ByteString, KvEntry> found = pages.SelectMany(page => page.Entries).ToDictionary(entry => entry.Key);
        var all = new KvEntries { Entries = { keys.Where(found.ContainsKey).Select(key => found[key]) } };
        long bytes = all.Entries.Sum(entry => (long)entry.Key.Length + entry.Value.Length);
        int bytesMax = Limit(query.BytesMax, KvListing.BytesMax, KvListing.BytesMax);
        return all.Entries.Count <= 1 || bytes <= bytesMax
            ? Answer(all.ToByteArray())
            : new ClientResult(
                Code.TooLarge, default, 0, $"the keys and values have {bytes} bytes and the limit is {bytesMax}",
                "Read fewer keys");
    }

    private static KvCommand Part(KvCommand query, ByteString[] keys) => new()
    {
        Operation = query.Operation,
        Key = keys[0],
        MoreKeys = { keys.Skip(1) },
        KeysOnly = query.KeysOnly,
        BytesMax = query.BytesMax,
    };

    private async ValueTask<(List<T>?, ClientResult)> AskAllAsync<T>(
        IEnumerable<(ShardGroup Group, KvCommand Query)> parts, Func<ReadOnlyMemory<byte>, T> read, ShardCall call)
    {
        (ShardGroup Group, Task<ClientResult> Result)[] asked =
        [
            .. parts.Select(part => (part.Group, network.ReadAsync(
                part.Group, RouteStamp.Of(part.Group).AddTo(part.Query.ToByteArray()), call).AsTask())),
        ];
        List<T> pages = [];
        foreach ((ShardGroup group, Task<ClientResult> task) in asked)
        {
            ClientResult result = await task.ConfigureAwait(false);
            if (ShardCommand.MovedOf(result.Code, result.Payload.Span) is { } moved)
                routes.Learn(moved, group);
            else if (!result.IsOk)
                result = result with { Message = $"group {group.Name}: {result.Message}" };
            if (!result.IsOk)
                return (null, result);
            pages.Add(read(result.Payload));
        }
        return (pages, default);
    }
}
