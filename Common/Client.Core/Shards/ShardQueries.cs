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

    private static bool Covers(KvEntries page, int slot) =>
        page.Slots.Length > slot / 8 && (page.Slots[slot / 8] >> (slot % 8) & 1) != 0;

    private static ClientResult Answer(KvEntries entries) => new(Code.Ok, entries.ToByteArray(), 0, "", "");

    private async ValueTask<ClientResult> ListAsync(KvCommand query, ShardLayout layout, ShardCall call)
    {
        int[] slots = ShardSlots.OfPrefix(query.Key.Span);
        ShardGroup[] groups = [.. slots.Select(slot => routes[slot]!.Group).DistinctBy(group => group.ClusterId)];
        int limit = Limit(query.Limit, KvListing.EntriesDefault, KvListing.EntriesMax);
        int bytesMax = Limit(query.BytesMax, KvListing.BytesMax, KvListing.BytesMax);
        var merged = new KvEntries();
        long bytes = 0;
        int rounds = 0;
        do
        {
            rounds++;
            // Keys are spread evenly, so a little more than its share from each group usually fills the page.
            int wanted = limit - merged.Entries.Count;
            query.Limit = (uint)Math.Min(wanted, (wanted / groups.Length * 9 / 8) + 16);
            query.BytesMax = (uint)Math.Max(1, (bytesMax - bytes) / groups.Length);
            (KvEntries? round, ClientResult failure) =
                await ListOnceAsync(query, slots, groups, layout, call).ConfigureAwait(false);
            if (round is null)
                return failure;
            foreach (KvEntry entry in round.Entries)
            {
                bytes += entry.Key.Length + entry.Value.Length;
                if (merged.Entries.Count == limit || (merged.Entries.Count > 0 && bytes > bytesMax))
                {
                    merged.NextAfter = merged.Entries[^1].Key;
                    return Answer(merged) with { IsPieced = rounds > 1 };
                }
                merged.Entries.Add(entry);
            }
            merged.NextAfter = query.After = round.NextAfter;
        }
        while (!query.After.IsEmpty && merged.Entries.Count is > 0 and var count && count < limit
            && bytes < bytesMax / 2);
        return Answer(merged) with { IsPieced = rounds > 1 };
    }

    private async ValueTask<(KvEntries?, ClientResult)> ListOnceAsync(
        KvCommand query, int[] slots, ShardGroup[] groups, ShardLayout layout, ShardCall call)
    {
        (List<KvEntries>? pages, ClientResult failure) =
            await AskAllAsync(groups.Select(group => (group, query)), call).ConfigureAwait(false);
        // The target of a move serves before the map says so, and the home may be down.
        if (pages is not null && !AreComplete(pages, slots) && layout.Map.Move is { } move)
        {
            (List<KvEntries>? more, failure) =
                await AskAllAsync([(layout.Group(move.Target), query)], call).ConfigureAwait(false);
            pages = more is null ? null : [.. pages, .. more];
        }
        if (pages is null || !AreComplete(pages, slots))
            return (null, pages is null ? failure : Incomplete);
        // Beyond the end of the shortest page, keys of its group are missing.
        ByteString? end = pages.Select(page => page.NextAfter).Where(next => !next.IsEmpty)
            .Min(Comparer<ByteString>.Create(Compare));
        // A slot that moved between two responses is in both pages. Only one of them counts.
        IEnumerable<KvEntry> entries = pages.SelectMany(page => page.Entries.Where(entry =>
            (end is null || Compare(entry.Key, end) <= 0)
            && ShardSlots.Of(entry.Key.Span) is var slot && ReferenceEquals(FirstWith(pages, slot), page)));
        var round = new KvEntries { NextAfter = end ?? ByteString.Empty };
        round.Entries.AddRange(entries.OrderBy(entry => entry.Key, Comparer<ByteString>.Create(Compare)));
        return (round, default);
    }

    private static KvEntries? FirstWith(List<KvEntries> pages, int slot) => pages.Find(page => Covers(page, slot));

    private static bool AreComplete(List<KvEntries> pages, int[] slots) =>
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
        (List<KvEntries>? pages, ClientResult failure) = await AskAllAsync(parts, call).ConfigureAwait(false);
        if (pages is null)
            return failure;
        Dictionary<ByteString, KvEntry> found = pages.SelectMany(page => page.Entries).ToDictionary(entry => entry.Key);
        var all = new KvEntries { Entries = { keys.Where(found.ContainsKey).Select(key => found[key]) } };
        long bytes = all.Entries.Sum(entry => (long)entry.Key.Length + entry.Value.Length);
        int bytesMax = Limit(query.BytesMax, KvListing.BytesMax, KvListing.BytesMax);
        return all.Entries.Count <= 1 || bytes <= bytesMax
            ? Answer(all)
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

    private async ValueTask<(List<KvEntries>?, ClientResult)> AskAllAsync(
        IEnumerable<(ShardGroup Group, KvCommand Query)> parts, ShardCall call)
    {
        (ShardGroup Group, Task<ClientResult> Result)[] asked =
        [
            .. parts.Select(part => (part.Group, network.ReadAsync(
                part.Group, RouteStamp.Of(part.Group).AddTo(part.Query.ToByteArray()), call).AsTask())),
        ];
        List<KvEntries> pages = [];
        foreach ((ShardGroup group, Task<ClientResult> task) in asked)
        {
            ClientResult result = await task.ConfigureAwait(false);
            if (ShardCommand.MovedOf(result.Code, result.Payload.Span) is { } moved)
                routes.Learn(moved, group);
            else if (!result.IsOk)
                result = result with { Message = $"group {group.Name}: {result.Message}" };
            if (!result.IsOk)
                return (null, result);
            pages.Add(KvEntries.Parser.ParseFrom(result.Payload.Span));
        }
        return (pages, default);
    }
}
