using Chorus.Common.Protocol;
using Chorus.Raft;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;

namespace Chorus.Common.KeyValue;

/// <summary>Applies the steps of sharding to a store: see <c>ShardStep</c> in <c>shards.proto</c>.</summary>
/// <remarks>Each method returns why the step was refused, or null. Any step may come late, or twice.</remarks>
internal sealed class ShardSteps(KvStore store, GroupSlots slots, Func<IEnumerable<SlotPin>> pins)
{
    private const string OtherMove = "the step belongs to a move that is not under way";
    private const string OtherRebind = "another rebind has begun meanwhile";

    private ShardTable Table => slots.Table!;

    private ShardProgress? Progress => Table.State.Progress;

    /// <summary>Applies a step.</summary>
    /// <returns>Why it was refused; null if it was carried out, now or before.</returns>
    public string? Apply(LogIndex index, ShardStep step, ReadOnlySpan<byte> entries)
    {
        ShardLayout? layout = step.Map.IsEmpty ? null : ShardLayout.Parse(step.Map);
        if (layout is null && step.Kind is Kind.Init or Kind.Join or Kind.SetMap or Kind.CopyMap or Kind.Rebind)
            return "the shard map is malformed";
        if (step.Kind is Kind.Init or Kind.Join)
            return step.Kind == Kind.Init ? Init(index, step, layout!) : Join(step, layout!);
        if (slots.Table is null)
            return "the cluster is not sharded";
        if (Table.State.Fenced)
            return step.Kind == Kind.Fence ? null : ShardRefusal.Replaced.Message;
        if (step.Kind == Kind.Fence)
            return Fence(index, step.Number);
        if (step.Kind is Kind.PrepareRebind or Kind.Rebind)
            return step.Kind == Kind.Rebind ? Rebind(step, layout!) : PrepareRebind(index, step.Number);
        if (Table.State.Unbound)
            return ShardRefusal.Unbound.Message;
        if (Table.State.PreparedGeneration != 0)
            return ShardRefusal.Rebinding.Message;
        if (step.Kind is Kind.Index or Kind.Purge)
            return Maintain(entries);
        if (step.Home != Table.Layout.Home.ClusterId || (layout is not null && layout.Home.ClusterId != step.Home))
            return "the group has another home";
        if (step.Kind == Kind.SetMap)
            return SetMap(layout!);
        // The home's own map is never older than a copy.
        if (layout?.Map.Version > Table.Layout.Map.Version && !Table.IsHome && Adopt(layout) is { } refusal)
            return refusal;
        return step.Kind == Kind.CopyMap ? null : Advance(index, step, entries);
    }

    private string? Init(LogIndex index, ShardStep step, ShardLayout layout)
    {
        if (slots.Table is not null)
            return "the cluster is already sharded";
        if (pins().FirstOrDefault(pin => pin.Slot == SlotPin.AllSlots) is { } held)
            return $"the cluster has the {held.Noun} {held.Name}, and a sharded store can have none";
        var table = new ShardTable(layout, layout.Home.ClusterId);
        if (step.ClusterId != layout.Home.ClusterId || !table.ServesAll
            || layout.Map.Ranges.Any(range => range.Epoch != 0 || range.VersionOffset != 0))
            return "the first map must give all slots to the home";
        store.CountVersions(index);
        slots.Use(table);
        return null;
    }

    private string? Join(ShardStep step, ShardLayout layout)
    {
        if (slots.Table is not null)
        {
            return Table.State.Unbound ? ShardRefusal.OfUnbound(Table.State).Message
                : Table.Layout.Home.ClusterId == layout.Home.ClusterId ? null
                : "the cluster belongs to another sharded store";
        }
        if (store.Entries.Count > 0)
            return "the cluster holds keys";
        if (pins().FirstOrDefault() is { } held)
            return $"the cluster holds {held.Noun}s";
        if (step.VersionsFrom == 0 || step.ClusterId.Length != ShardLayout.ClusterIdBytes
            || layout.Find(step.ClusterId) is not null)
            return "the map must not name the cluster yet";
        // Entries keep their versions and hashes when they move, also those that are older than the first edit.
        store.AdoptVersions(step.VersionsFrom);
        slots.Use(new ShardTable(layout, step.ClusterId));
        return null;
    }

    private string? SetMap(ShardLayout layout)
    {
        if (!Table.IsHome)
            return "only the home changes the shard map";
        if (layout.Bytes == Table.Layout.Bytes)
            return null;
        if (layout.Map.Version != Table.Layout.Map.Version + 1)
            return "the shard map has changed meanwhile";
        return Adopt(layout);
    }

    // An equal generation is refused too: two operators must not make two maps for it.
    private string? PrepareRebind(LogIndex index, ulong generation)
    {
        if (generation <= Math.Max(Table.State.PreparedGeneration, Table.Layout.Map.Generation))
            return OtherRebind;
        slots.Use(Table.Prepared(generation, index.Value));
        return null;
    }

    private string? Rebind(ShardStep step, ShardLayout layout)
    {
        if (layout.Bytes == Table.Layout.Bytes && Table.State is { Unbound: false, PreparedGeneration: 0 })
            return null;
        if (Table.State.PreparedGeneration == 0 || Table.State.PreparedGeneration != layout.Map.Generation)
            return OtherRebind;
        if (layout.Map.Store != Table.Layout.Map.Store || layout.Map.Move is not null
            || layout.Find(step.ClusterId) is null)
            return "the map must be of this store, name this cluster, and have no move";
        var next = new ShardTable(layout, step.ClusterId);
        if (!Table.State.Unbound && Enumerable.Range(0, ShardSlots.Count).Any(
            slot => Table.Serves(slot) && !(next.Serves(slot) && next.StampOf(slot) == Table.StampOf(slot))))
            return "the map contradicts the slots that this group serves";
        slots.Use(next);
        slots.Keys!.Export = null;
        return null;
    }

    private string? Fence(LogIndex index, ulong generation)
    {
        if (Table.State.Unbound || generation <= Table.Layout.Map.Generation)
            return "the cluster was restored, or has a map of that generation";
        slots.Use(Table.Unbound(index.Value, isFenced: true));
        return null;
    }

    // Only RELEASE, SERVE and REBIND change what is served. So no other map drops keys or serves missing ones.
    private string? Adopt(ShardLayout layout)
    {
        ShardTable next = Table.With(layout);
        if (!next.ServesLike(Table))
            return $"version {layout.Map.Version} of the shard map contradicts the slots that this group serves";
        // Nothing is pinned in these slots from here on, so this holds until the move has ended.
        if (next is { IsSource: true, Move: { } move }
            && pins().FirstOrDefault(pin => move.Slots.Contains((uint)pin.Slot)) is { } pinned)
            return $"slot {pinned.Slot} holds {pinned.Noun} {pinned.Name}, and {pinned.Noun}s do not move";
        slots.Use(next);
        if (slots.Keys!.Export?.Move != next.Move?.Number)
            slots.Keys.Export = null;
        return null;
    }

    private string? Maintain(ReadOnlySpan<byte> keys)
    {
        slots.Keys!.IndexMore();
        while (KvPieces.TryRead(ref keys, out ReadOnlySpan<byte> key, out _, out _))
        {
            if (Table.Drops(ShardSlots.Of(key)) && store.Entries.Find(key) is >= 0 and var place)
                store.Remove(place);
        }
        return null;
    }

    private string? Advance(LogIndex index, ShardStep step, ReadOnlySpan<byte> entries)
    {
        if (Table.Move is not { } move || move.Number != step.Move
            || !(step.Kind == Kind.Release ? Table.IsSource : Table.IsTarget))
            return OtherMove;
        if (Progress?.Release is not null)
            return step.Kind is Kind.Release or Kind.Serve ? null : "the slots are served already";
        return step.Kind switch
        {
            Kind.Arrive => Arrive(index, move),
            Kind.Piece => Stage(step, entries),
            Kind.Release => Release(index, step, move),
            _ => Serve(index, step.Release, move),
        };
    }

    // A key of an earlier attempt may have been deleted since, and no piece of this one would say so.
    private string? Arrive(LogIndex index, ShardMove move)
    {
        bool isEmpty = slots.Keys!.TotalsOf(move.Slots).Keys == 0;
        slots.Use(Table.With(isEmpty ? new ShardProgress { Attempt = index.Value } : null));
        return null;
    }

    private string? Stage(ShardStep step, ReadOnlySpan<byte> entries)
    {
        if (Progress is not { } progress || progress.Attempt != step.Attempt || step.Number > progress.Pieces)
            return "the piece belongs to another attempt";
        if (step.Number < progress.Pieces)
            return null;
        while (KvPieces.TryRead(
            ref entries, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value, out KvAttributes attributes))
        {
            if (key.IsEmpty || Table.UseOf(ShardSlots.Of(key)) != SlotUse.Arriving)
                continue;
            if (attributes.Version != ShardExport.Removed)
                store.Put(key, value, attributes.Version, attributes.Flags, attributes.ExpiresMs);
            else if (store.Entries.Find(key) is >= 0 and var place)
                store.Remove(place);
        }
        slots.Use(Table.With(new ShardProgress { Attempt = progress.Attempt, Pieces = progress.Pieces + 1 }));
        return null;
    }

    private string? Release(LogIndex index, ShardStep step, ShardMove move)
    {
        // The gate has held back the writes for the slots that the step names.
        if (!move.Decided || !move.Slots.Equals(step.Slots))
            return "the move is not decided";
        var release = new ShardRelease
        {
            ClusterId = Table.State.ClusterId,
            Move = move.Number,
            Index = index.Value,
            TimeMicros = store.TimeMicros,
            Version = move.Slots.Max(slot => Table.StampOf((int)slot).VersionAt(index.Value)),
            Digest = slots.Keys!.TotalsOf(move.Slots).Digest,
        };
        slots.Use(Table.With(new ShardProgress { Release = release }));
        return null;
    }

    private string? Serve(LogIndex index, ShardRelease? release, ShardMove move)
    {
        if (Progress is null || !move.Decided || release?.Move != move.Number
            || slots.Keys!.TotalsOf(move.Slots).Digest != release.Digest)
            return "the target does not hold what the source released";
        // A value that had expired at the source must not come back here. The mover repeats the step.
        if (store.TimeMicros < release.TimeMicros)
            return null;
        // The versions of the keys must go on rising from where the source has left them.
        long offset = unchecked((long)(release.Version - index.Value));
        slots.Use(Table.With(new ShardProgress { Release = release, VersionOffset = offset }));
        return null;
    }
}
