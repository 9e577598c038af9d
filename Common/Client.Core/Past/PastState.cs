using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Rebuilds the keys of a question: it loads the origin of each log, which is a snapshot or the empty store, and
/// applies the changes since.
/// </summary>
/// <remarks>
/// In a sharded store, a slot begins at the origin that served it in the highest epoch. If it has moved since, all logs
/// must reach back to the time of that origin. The copies that a move makes are no changes, and play no part.
/// </remarks>
internal sealed class PastState(PastQuestion question)
{
    private readonly Dictionary<uint, Origin> _origins = [];
    private readonly Start?[] _starts = new Start?[ShardSlots.Count];
    private readonly PastEntries _entries = new();

    /// <summary>The entries at the end of the question, in the order of their keys.</summary>
    public async Task<List<KvEntry>> ReadAsync()
    {
        int[] slots = question.Slots;
        await FindOriginsAsync(slots.Select(question.OwnerOf), slots).ConfigureAwait(false);
        if (!slots.All(HasStayed))
        {
            ShardGroup?[] all = await question.FindGroupsAsync(null).ConfigureAwait(false);
            await FindOriginsAsync(all, slots).ConfigureAwait(false);
            Array.ForEach(slots, CheckWhole);
        }
        foreach (Origin origin in _origins.Values)
            await LoadAsync(origin).ConfigureAwait(false);
        IEnumerable<PastRange> ranges =
            _origins.Values.Select(origin => new PastRange(origin.End.Log, origin.First.Index, origin.End.Index));
        PastChanges changes = question.ChangesIn(ranges);
        while (changes.HasMore)
            Apply(await changes.NextAsync(PastReader.WholePages, true, question.Cancellation).ConfigureAwait(false));
        return _entries.At(_origins.Values.Max(origin => origin.End.TimeMicros));
    }

    private bool HasStayed(int slot) => _starts[slot] is { } start && question.IsPresentEpoch(slot, start.Epoch);

    private async Task FindOriginsAsync(IEnumerable<ShardGroup?> groups, int[] slots)
    {
        foreach (ShardGroup? group in groups.Where(group => !_origins.ContainsKey(group?.Number ?? 0)))
        {
            PastEnd end = await question.EndOfAsync(group).ConfigureAwait(false);
            var origin = new Origin(end, await AskAsync(end, null).ConfigureAwait(false));
            _origins[group?.Number ?? 0] = origin;
            foreach (int slot in slots)
            {
                if (EpochOf(origin, slot) is { } epoch && !(_starts[slot]?.Epoch >= epoch))
                    _starts[slot] = new Start(origin, epoch);
            }
        }
    }

    // Null if the origin did not serve the slot.
    private ulong? EpochOf(Origin origin, int slot)
    {
        if (origin.First.SlotEpochs.Count == 0)
            return origin.End.Log.Group?.Number == question.Home?.Number ? 0 : null;
        return origin.First.SlotEpochs[slot] is > 0 and var served ? served - 1 : null;
    }

    private void CheckWhole(int slot)
    {
        if (HasStayed(slot))
            return;
        Start? start = _starts[slot];
        bool ReachesBack(Origin origin) => origin == start!.Origin
            || origin.First.TimeMicros < start.Origin.First.TimeMicros
            || origin.First.Index <= origin.End.Log.Group?.JoinIndex;
        if (start is not null && _origins.Values.All(ReachesBack))
            return;
        throw new PastException(
            PastError.NotKept,
            $"slot {slot} has moved or was restored, and the logs of the groups do not reach back to a snapshot of it",
            "Ask for a moment after the next set of the key. A Logger that follows all groups from their start keeps "
                + "everything");
    }

    private ValueTask<PastPage> AskAsync(PastEnd end, OriginPlace? place) => end.Log.AskAsync(
        question.Keys.Bytes,
        new PastQuery
        {
            Kind = PastQuery.Types.Kind.Origin,
            Exact = question.Keys.IsExact,
            LastIndex = end.Index,
            Place = place,
        },
        question.Cancellation);

    private async Task LoadAsync(Origin origin)
    {
        for (PastPage page = origin.First; ; page = await AskAsync(origin.End, page.Next).ConfigureAwait(false))
        {
            foreach (KvEntry entry in page.Entries.Where(one => _starts[ShardSlots.Of(one.Key.Span)]?.Origin == origin))
                _entries.Load(entry);
            if (page.Next is null)
                return;
        }
    }

    // Another log may have changes from before the origin of their slot.
    private void Apply(List<PastChange> changes)
    {
        foreach (PastChange change in changes)
        {
            if (question.Home is null || change.Command.Epoch >= _starts[ShardSlots.Of(change.Change.Key.Span)]!.Epoch)
                _entries.Apply(change);
        }
    }

    private sealed class Origin(PastEnd end, PastPage first)
    {
        public PastEnd End => end;

        public PastPage First => first;
    }

    private sealed record Start(Origin Origin, ulong Epoch);
}
