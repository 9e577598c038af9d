using Google.Protobuf;

namespace Chorus.Common.Protocol;

/// <summary>A <see cref="ShardMap"/> that is consistent, by slot. Its map must not be changed.</summary>
internal sealed class ShardLayout
{
    /// <summary>Length of a cluster id.</summary>
    public const int ClusterIdBytes = 16;

    /// <summary>Most bytes of a serialized map.</summary>
    public const int BytesMax = 512 << 10;

    private readonly ShardRange[] _slots;

    private ShardLayout(ShardMap map, ByteString bytes, ShardRange[] slots) =>
        (Map, Bytes, _slots) = (map, bytes, slots);

    /// <summary>The map.</summary>
    public ShardMap Map { get; }

    /// <summary>The map, serialized.</summary>
    public ByteString Bytes { get; }

    /// <summary>A serialized <see cref="ShardMap"/> with only version and groups, for watchers of keys.</summary>
    public byte[] Groups => field ??= new ShardMap { Version = Map.Version, Groups = { Map.Groups } }.ToByteArray();

    /// <summary>The group that has the original of the map.</summary>
    public ShardGroup Home => Map.Groups[0];

    /// <summary>The groups that have not left.</summary>
    public IEnumerable<ShardGroup> Present => Map.Groups.Where(group => !group.Gone);

    /// <summary>Whether a move is under way or wanted.</summary>
    public bool HasMoves => Map.Move is not null || Map.Ranges.Any(range => range.Wanted != range.Owner);

    /// <summary>What the map says about a slot.</summary>
    public ShardRange this[int slot] => _slots[slot];

    /// <summary>Reads a map; null if it is malformed or inconsistent.</summary>
    public static ShardLayout? Parse(ByteString bytes)
    {
        if (bytes.Length > BytesMax || ShardMap.Parser.ParseOrNull(bytes.Span) is not { } map
            || map.Groups.Count == 0 || map.Ranges.Sum(range => (long)range.Count) != ShardSlots.Count)
            return null;
        HashSet<uint> numbers = [];
        HashSet<ByteString> clusters = [];
        if (!map.Groups.All(group => group is { Number: > 0, ClusterId.Length: ClusterIdBytes }
                && numbers.Add(group.Number) && clusters.Add(group.ClusterId))
            || !map.Ranges.All(range => numbers.Contains(range.Owner) && numbers.Contains(range.Wanted)))
            return null;
        var slots = new ShardRange[ShardSlots.Count];
        int filled = 0;
        foreach (ShardRange range in map.Ranges)
        {
            Array.Fill(slots, range, filled, (int)range.Count);
            filled += (int)range.Count;
        }
        bool isConsistent = map.Move is not { } move
            || (move.Source != move.Target && numbers.Contains(move.Target) && move.Slots.Count > 0
                && TakesOwnedSlotsOnce(move, slots));
        return isConsistent ? new ShardLayout(map, bytes, slots) : null;
    }

    /// <summary>The client addresses of a group's members.</summary>
    public static string[] AddressesOf(ShardGroup group) =>
        [.. group.Members.Select(member => member.ClientAddress).Where(address => address.Length > 0)];

    /// <summary>Whether two groups have a client address in common.</summary>
    public static bool ShareAddress(ShardGroup one, ShardGroup other) =>
        AddressesOf(one).Intersect(AddressesOf(other)).Any();

    /// <summary>Whether this map replaces another of the same store.</summary>
    public bool IsNewerThan(ShardLayout other) =>
        (Map.Generation, Map.Version).CompareTo((other.Map.Generation, other.Map.Version)) > 0;

    /// <summary>Whether a rebind after another map has made this one, and has left a cluster out.</summary>
    public bool Replaces(ShardLayout other, ByteString clusterId) =>
        Map.Store == other.Map.Store && Map.Copy == other.Map.Copy && Map.Generation > other.Map.Generation
        && Find(clusterId) is null;

    /// <summary>The group with a number that the map names.</summary>
    public ShardGroup Group(uint number) => Map.Groups.First(group => group.Number == number);

    /// <summary>The group that a cluster is; null if there is none.</summary>
    public ShardGroup? Find(ByteString clusterId) => Map.Groups.FirstOrDefault(group => group.ClusterId == clusterId);

    /// <summary>The group with a name; null if there is none. A name is free again once its group has left.</summary>
    public ShardGroup? Find(string name) => Present.FirstOrDefault(group => group.Name == name);

    /// <summary>The slots that a group owns.</summary>
    public IEnumerable<uint> SlotsOf(ShardGroup group) => Enumerable.Range(0, ShardSlots.Count)
        .Where(slot => _slots[slot].Owner == group.Number).Select(slot => (uint)slot);

    /// <summary>Where the map sends requests for a slot.</summary>
    public ShardRoute RouteOf(int slot) => new()
    {
        Slot = (uint)slot,
        Group = Group(_slots[slot].Owner),
        Epoch = _slots[slot].Epoch,
        VersionOffset = _slots[slot].VersionOffset,
    };

    private static bool TakesOwnedSlotsOnce(ShardMove move, ShardRange[] slots)
    {
        Span<bool> isTaken = stackalloc bool[ShardSlots.Count];
        foreach (uint slot in move.Slots)
        {
            if (slot >= ShardSlots.Count || isTaken[(int)slot] || slots[slot].Owner != move.Source)
                return false;
            isTaken[(int)slot] = true;
        }
        return true;
    }
}
