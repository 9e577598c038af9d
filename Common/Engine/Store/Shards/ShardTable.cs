using Chorus.Common.Protocol;
using Google.Protobuf;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.KeyValue;

/// <summary>What a group does with the keys of a slot.</summary>
internal enum SlotUse : byte
{
    /// <summary>Another group has the slot. Keys that are still here are being dropped.</summary>
    Absent,

    /// <summary>Its keys are being copied here, and are not visible yet.</summary>
    Arriving,

    /// <summary>It is read and written here.</summary>
    Served,

    /// <summary>It was released, and its keys are kept unchanged until the move has ended.</summary>
    Frozen,
}

/// <summary>
/// Which slots a group serves, and by which routes: its copy of the map, corrected by its own steps in the move under
/// way. Immutable, so that the loop can judge writes by it while another thread applies.
/// </summary>
internal sealed class ShardTable
{
    private readonly SlotUse[] _uses = new SlotUse[ShardSlots.Count];

    /// <summary>Makes a table.</summary>
    /// <param name="layout">The map.</param>
    /// <param name="clusterId">This group's cluster; it serves nothing if the map does not name it.</param>
    /// <param name="progress">Its part in the map's move; null if it has taken no step.</param>
    public ShardTable(ShardLayout layout, ByteString clusterId, ShardProgress? progress = null)
        : this(layout, new ShardState { Map = layout.Bytes, ClusterId = clusterId, Progress = progress })
    {
    }

    private ShardTable(ShardLayout layout, ShardState state)
    {
        (State, Layout, Self, Bytes) = (state, layout, layout.Find(state.ClusterId), state.ToByteArray());
        (Digest, Group) = (KvDigest.OfEntry(default, Bytes), RouteStamp.GroupOf(state.ClusterId.Span));
        for (int slot = 0; slot < ShardSlots.Count; slot++)
            _uses[slot] = layout[slot].Owner == Self?.Number ? SlotUse.Served : SlotUse.Absent;
        if (state.Progress is { } progress && Move is { } move)
        {
            SlotUse use = IsSource ? SlotUse.Frozen : progress.Release is null ? SlotUse.Arriving : SlotUse.Served;
            foreach (uint slot in move.Slots)
                _uses[slot] = use;
        }
        ServesAll = Array.TrueForAll(_uses, use => use == SlotUse.Served);
    }

    /// <summary>All of it, as it is stored; not to be changed.</summary>
    public ShardState State { get; }

    /// <summary><see cref="State"/>, serialized.</summary>
    public byte[] Bytes { get; }

    /// <summary>Its part of the state's digest.</summary>
    public ulong Digest { get; }

    /// <summary>The map.</summary>
    public ShardLayout Layout { get; }

    /// <summary>This group in the map; null until the home has added it.</summary>
    public ShardGroup? Self { get; }

    /// <summary>This group, as routes name it.</summary>
    public ulong Group { get; }

    /// <summary>Whether every slot is served here.</summary>
    public bool ServesAll { get; }

    /// <summary>The move under way.</summary>
    public ShardMove? Move => Layout.Map.Move;

    /// <summary>Whether this group has the original of the map.</summary>
    public bool IsHome => Self == Layout.Home;

    /// <summary>Whether the move under way takes slots from here.</summary>
    public bool IsSource => Self is not null && Move?.Source == Self.Number;

    /// <summary>Whether the move under way brings slots here.</summary>
    public bool IsTarget => Self is not null && Move?.Target == Self.Number;

    /// <summary>Reads <see cref="Bytes"/>; null if they are malformed.</summary>
    public static ShardTable? Parse(ReadOnlySpan<byte> bytes) =>
        ShardState.Parser.ParseOrNull(bytes) is { } state ? Of(state) : null;

    /// <summary>The table of a state; null if that is malformed.</summary>
    public static ShardTable? Of(ShardState state) =>
        state.ClusterId.Length == ShardLayout.ClusterIdBytes && ShardLayout.Parse(state.Map) is { } layout
            ? new ShardTable(layout, state)
            : null;

    /// <summary>The same after a step of the move.</summary>
    public ShardTable With(ShardProgress? progress) => new(Layout, State.ClusterId, progress);

    /// <summary>The same with a newer map. A move that it no longer names has ended.</summary>
    public ShardTable With(ShardLayout layout) =>
        new(layout, State.ClusterId, layout.Map.Move?.Number == Move?.Number ? State.Progress : null);

    /// <summary>The same as the state of another cluster.</summary>
    /// <param name="lastIndex">The last index that was applied.</param>
    /// <param name="isFenced">Whether it stays in this cluster instead, which a rebind has left out.</param>
    public ShardTable Unbound(ulong lastIndex, bool isFenced = false) =>
        new(Layout, new ShardState(State) { Unbound = true, Fenced = isFenced, VersionMax = VersionMaxAt(lastIndex) });

    /// <summary>The same after a PREPARE_REBIND at an index.</summary>
    public ShardTable Prepared(ulong generation, ulong index) => new(Layout, new ShardState(State)
    {
        PreparedGeneration = generation,
        PreparedIndex = index,
        VersionMax = VersionMaxAt(index),
    });

    /// <summary>What is done with a slot.</summary>
    public SlotUse UseOf(int slot) => _uses[slot];

    /// <summary>Whether a slot is read and written here.</summary>
    public bool Serves(int slot) => _uses[slot] == SlotUse.Served;

    /// <summary>Whether keys of a slot that are still here may be removed.</summary>
    public bool Drops(int slot) => _uses[slot] == SlotUse.Absent;

    /// <summary>The route of a slot that is served here.</summary>
    public RouteStamp StampOf(int slot) => Layout[slot] is var range && range.Owner == Self!.Number
        ? new RouteStamp(Group, range.Epoch, range.VersionOffset)
        : new RouteStamp(Group, range.Epoch + 1, State.Progress.VersionOffset);

    /// <summary>Whether another table serves the same slots by the same routes.</summary>
    public bool ServesLike(ShardTable other)
    {
        for (int slot = 0; slot < ShardSlots.Count; slot++)
        {
            if (Serves(slot) != other.Serves(slot) || (Serves(slot) && StampOf(slot) != other.StampOf(slot)))
                return false;
        }
        return true;
    }

    /// <summary>The slots that are served, as <see cref="KvEntries.Slots"/>.</summary>
    public ByteString ServedSlots()
    {
        Span<byte> bits = stackalloc byte[ShardSlots.Count / 8];
        bits.Clear();
        for (int slot = 0; slot < ShardSlots.Count; slot++)
            bits[slot / 8] |= (byte)(Serves(slot) ? 1 << (slot % 8) : 0);
        return ByteString.CopyFrom(bits);
    }

    /// <summary>Why a write is not carried out; null if it is.</summary>
    /// <remarks>
    /// A write counts only in the epoch that it names, and a group serves each epoch of a slot for one stretch of its
    /// log. So a write that was sent elsewhere cannot take effect here later, even if the slot comes back.
    /// </remarks>
    public ShardRefusal? JudgeWrite(in StoreCommand command)
    {
        if (State.Unbound)
            return ShardRefusal.OfUnbound(State);
        if (command.SpansSlots())
            return ShardRefusal.SpansSlots;
        (int slot, RouteStamp stamp) = (command.Slot, command.Route);
        return Serves(slot) && StampOf(slot) == stamp with { Group = Group } ? null : Redirect(slot, stamp);
    }

    /// <summary>Why a read is not answered; null if it is.</summary>
    public ShardRefusal? JudgeRead(in StoreCommand query)
    {
        RouteStamp stamp = query.Route;
        if (State.Unbound)
            return ShardRefusal.OfUnbound(State);
        if (stamp.Group != 0 && stamp.Group != Group)
            return ShardRefusal.OtherCluster;
        if (query.IsListing)
        {
            // Only a router puts the pages of several groups together.
            return ServesAll || stamp.Group != 0
                ? null
                : ShardRefusal.Moved(RouteOf(Array.FindIndex(_uses, use => use != SlotUse.Served)));
        }
        int first = query.Slot;
        if (!Serves(first) || stamp.Epoch > StampOf(first).Epoch)
            return Redirect(first, stamp);
        var fields = new WireReader(query.Operation == Operation.ReadMany ? query.Bytes : default);
        while (fields.Read())
        {
            if (fields is { Field: KvCommand.MoreKeysFieldNumber, WireType: 2 }
                && ShardSlots.Of(fields.Bytes) is var slot && !Serves(slot))
                return ShardRefusal.Moved(RouteOf(slot));
        }
        return null;
    }

    /// <summary>The route of a moving slot after the move. Only the target knows the version offset.</summary>
    private ShardRoute RouteAfterMove(int slot) => new()
    {
        Slot = (uint)slot,
        Group = Layout.Group(Move!.Target),
        Epoch = Layout[slot].Epoch + 1,
        VersionOffset = State.Progress?.VersionOffset ?? 0,
    };

    // The indexes of an unbound state belong to another log than its version offsets.
    private ulong VersionMaxAt(ulong index) => State.Unbound
        ? State.VersionMax
        : Enumerable.Range(0, ShardSlots.Count).Where(Serves).Select(slot => StampOf(slot).VersionAt(index))
            .Append(State.Progress?.Release?.Version ?? 0).Max();

    private ShardRefusal Redirect(int slot, RouteStamp stamp) =>
        RouteOf(slot) is var route && stamp.Epoch > route.Epoch ? ShardRefusal.NotYet : ShardRefusal.Moved(route);

    private ShardRoute RouteOf(int slot) =>
        _uses[slot] == SlotUse.Frozen || (Serves(slot) && Layout[slot].Owner != Self!.Number)
            ? RouteAfterMove(slot)
            : Layout.RouteOf(slot);
}
