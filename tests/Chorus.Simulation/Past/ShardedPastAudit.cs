using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Shards;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Past;

/// <summary>
/// The same as <see cref="PastAudit"/> for a sharded store. The right answer for a slot is the state of the group that
/// served it last before the time.
/// </summary>
internal sealed class ShardedPastAudit
{
    private const int Moments = 4;

    private readonly SimulatedStore _store;
    private readonly SeededRandom _random;
    private readonly PastReader _reader;

    private ShardedPastAudit(SimulatedStore store)
    {
        (_store, _random) = (store, store.World.Random.Fork());
        Dictionary<SimulatedGroup, ModelSource[]> sources = store.Groups.ToDictionary(group => group, SourcesOf);
        _reader = new PastReader(new ModelServers(store.Layout, named =>
        {
            SimulatedGroup group = store.GroupOf(named!.ClusterId);
            return (group.Context.Invariants.Committed.Last, sources[group]);
        }));
    }

    public static void Run(SimulatedStore store)
    {
        // The reference cannot replay a group that has begun from a backup.
        if (store.Layout is not { Map.Generation: 0 } || store.Groups.Any(group => group.Context.Backup is not null))
            return;
        var audit = new ShardedPastAudit(store);
        for (int i = 0; i < Moments; i++)
        {
            IReadOnlyList<(ulong, long TimeMicros)> order = audit._random.Pick(store.Groups).Context.Applied.Order;
            if (order.Count > 0)
                audit.Check((i == 0 ? order[^1] : audit._random.Pick(order)).TimeMicros + audit._random.Next(2));
        }
    }

    private ModelSource[] SourcesOf(SimulatedGroup group) => ModelSource.Of(group.Nodes, [], _random);

    private void Check(long timeMicros)
    {
        Dictionary<int, (ulong Epoch, KvEntry[] Entries)> slots = [];
        foreach (SimulatedGroup group in _store.Groups)
            Replay(group, timeMicros, slots);
        Moment at = Moment.TimeOf(timeMicros);
        ulong versionsFrom = _store.Home.State.Keys.VersionsFrom;
        foreach (ModelSlot slot in _store.Ledger.Slots)
        {
            byte[] key = _random.Pick(slot.Keys).ToByteArray();
            KvEntry[] right = slots.TryGetValue(ShardSlots.Of(key), out var last) ? last.Entries : [];
            Try(last.Epoch > 0, () => ReferenceState.Compare(
                _reader.GetAsync(key, at, default).GetAwaiter().GetResult() is { } entry ? [entry] : [],
                right.Where(one => one.Key.Span.SequenceEqual(key)), versionsFrom,
                $"a key of slot {slot.Number} at {at}"));
        }
        Try(slots.Values.Any(slot => slot.Epoch > 0), () => ReferenceState.Compare(
            _reader.ListAsync([], at, default).GetAwaiter().GetResult()
                .Where(entry => slots.ContainsKey(ShardSlots.Of(entry.Key.Span))),
            slots.Values.SelectMany(slot => slot.Entries)
                .OrderBy(one => one.Key.ToStringUtf8(), StringComparer.Ordinal),
            versionsFrom, $"the store at {at}"));
    }

    private void Try(bool hasMoved, Action check)
    {
        try
        {
            check();
            if (hasMoved)
                _store.Situations.Note(Situation.PastOfMovedKeyAnswered);
        }
        catch (PastException)
        {
            // These groups have no Loggers, so most of their past is cut.
        }
    }

    private void Replay(SimulatedGroup group, long timeMicros, Dictionary<int, (ulong Epoch, KvEntry[] Entries)> slots)
    {
        var reference = new ReferenceState(group.Context.Applied);
        while (reference.Next?.TimeMicros < timeMicros)
        {
            if (ShardCommand.TryReadStep(reference.NextCommand, out ShardStep? step, out _)
                && step.Kind == ShardStep.Types.Kind.Release)
                NoteServedSlots();
            reference.ApplyNext();
        }
        NoteServedSlots();

        void NoteServedSlots()
        {
            ShardTable? table = reference.Store.Shards.Table;
            List<KvEntry> entries = reference.EntriesAt(timeMicros);
            foreach (int slot in _store.Ledger.Slots.Select(one => one.Number))
            {
                if (!(table?.Serves(slot) ?? group == _store.Home))
                    continue;
                ulong epoch = table?.StampOf(slot).Epoch ?? 0;
                if (epoch >= slots.GetValueOrDefault(slot).Epoch)
                    slots[slot] = (epoch, [.. entries.Where(entry => ShardSlots.Of(entry.Key.Span) == slot)]);
            }
        }
    }
}
