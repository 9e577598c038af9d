using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>The state of sharding in one group: its table, and the slots of its keys.</summary>
internal sealed class GroupSlots(KvStore store) : ISlots
{
    private volatile ShardTable? _table;

    /// <summary>Which slots are served; null: the store is not sharded. Any thread.</summary>
    public ShardTable? Table => _table;

    /// <summary>The slots of the keys; null: the store is not sharded.</summary>
    public ShardKeys? Keys { get; private set; }

    /// <inheritdoc/>
    public bool IsUnbound => _table is { State.Unbound: true };

    /// <inheritdoc/>
    public bool IsSharded => _table is not null;

    /// <summary>Replaces the table. The first one shards the store.</summary>
    public void Use(ShardTable table)
    {
        store.DefersDigest = false;
        store.Index = Keys ??= new ShardKeys(store.Entries, this);
        _table = table;
    }

    /// <summary>Returns to a store that is not sharded.</summary>
    public void Clear() => (_table, Keys, store.Index, store.VersionOffset) = (null, null, null, 0);

    /// <inheritdoc/>
    public bool Serves(int slot) => _table?.Serves(slot) ?? true;

    /// <inheritdoc/>
    public bool IsLeaving(int slot) => _table is { IsSource: true, Move: { } move } && move.Slots.Contains((uint)slot);

    /// <inheritdoc/>
    public RouteStamp RouteOf(int slot) => _table?.StampOf(slot) ?? default;
}
