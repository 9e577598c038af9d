using System.Buffers;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>
/// The commands of two groups in the middle of a move, with every kind of step. They are spelled out, so that a change
/// of the mover does not change them. The keys "{x}..." belong to the slot that moves.
/// </summary>
internal static class ShardFormats
{
    public const string Source = "shard-source";
    public const string Target = "shard-target";

    private const ulong Generation = 1_790_000_000_000_000;

    private static readonly ByteString Own = ByteString.CopyFrom(LogTestOptions.Cluster.ToByteArray());
    private static readonly ByteString Other = ByteString.CopyFrom([.. Enumerable.Repeat((byte)7, 16)]);

    public static int Slot { get; } = ShardSlots.Of("x"u8);

    /// <summary>The home, from index 3 on. It has released the slot. The last two follow its snapshot.</summary>
    public static byte[][] OfSource() =>
    [
        Set("{x}old", default),
        Step(Kind.Init, Map(Own, null, version: 1), step => step.ClusterId = Own),
        Step(Kind.Index),
        Set("{x}new", new RouteStamp(RouteStamp.GroupOf(Own.Span), 0, 0)),
        Step(Kind.SetMap, Map(Own, Other, version: 2)),
        Step(Kind.PrepareRebind, null, step => (step.ClusterId, step.Number) = (Own, Generation)),
        Step(Kind.Rebind, Map(Own, Other, version: 3), step => step.ClusterId = Own),
        Step(Kind.SetMap, Map(Own, Other, version: 4, move: 4)),
        Step(Kind.Release, Map(Own, Other, version: 4, move: 4), step => step.Slots.Add((uint)Slot)),
        Set("stays", default),
        Step(Kind.Purge, entries: Entry("{x}old", 0)),
    ];

    /// <summary>A target, from index 3 on. It has two pieces, and the last two come after its snapshot.</summary>
    public static byte[][] OfTarget() =>
    [
        Step(Kind.Join, Map(Other, null, version: 1), step => (step.ClusterId, step.VersionsFrom) = (Own, 4)),
        Step(Kind.CopyMap, Map(Other, Own, version: 2)),
        Step(Kind.Arrive, Map(Other, Own, version: 4, move: 4), step => step.Bytes = 300),
        Step(Kind.Piece, null, step => (step.Home, step.Attempt) = (Other, 5), Entry("{x}old", 4)),
        Step(Kind.Piece, null, step => (step.Home, step.Attempt, step.Number) = (Other, 5, 1), Entry("{x}new", 6)),
        Step(Kind.Serve, Map(Other, Own, version: 4, move: 4), step => step.Release = new ShardRelease
        {
            ClusterId = Other,
            Index = 11,
            TimeMicros = 1,
            Version = 11,
            Digest = 0xBAD,
            Move = 4,
        }),
    ];

    private static ShardMap Map(ByteString home, ByteString? second, ulong version, ulong move = 0)
    {
        var map = new ShardMap { Store = home, Version = version, Generation = version > 2 ? Generation : 0 };
        map.Groups.Add(Group(1, "a", home));
        map.History.Add(new ShardEvent { Version = version, Text = "changed" });
        if (second is not null)
            map.Groups.Add(Group(2, "b", second));
        map.Ranges.Add(new ShardRange { Count = (uint)Slot, Owner = 1, Wanted = 1 });
        map.Ranges.Add(new ShardRange { Count = 1, Owner = 1, Wanted = (uint)map.Groups.Count, Pinned = true });
        map.Ranges.Add(new ShardRange { Count = (uint)(ShardSlots.Count - Slot - 1), Owner = 1, Wanted = 1 });
        map.Move = move == 0 ? null : new ShardMove
        {
            Number = move,
            Slots = { (uint)Slot },
            Source = 1,
            Target = 2,
            Bytes = 300,
            Decided = true,
            Attempt = 5,
        };
        return map;
    }

    private static ShardGroup Group(uint number, string name, ByteString clusterId) => new()
    {
        Number = number,
        Name = name,
        ClusterId = clusterId,
        Joined = number,
        Members = { new Member { Id = name, ClientAddress = $"{name}:11000" } },
    };

    private static byte[] Step(
        Kind kind, ShardMap? map = null, Action<ShardStep>? more = null, ByteString? entries = null)
    {
        var step = new ShardStep { Kind = kind, Move = kind is >= Kind.Arrive and <= Kind.Serve ? 4ul : 0 };
        if (map is not null)
            (step.Map, step.Home) = (map.ToByteString(), map.Store);
        more?.Invoke(step);
        return ShardCommand.Encode(step, entries);
    }

    private static ByteString Entry(string key, ulong version)
    {
        var piece = new ArrayBufferWriter<byte>();
        KvPieces.Write(piece, Encoding.UTF8.GetBytes(key), "v"u8, new KvAttributes { Version = version });
        return ByteString.CopyFrom(piece.WrittenSpan);
    }

    private static byte[] Set(string key, RouteStamp stamp)
    {
        byte[] command = KvClient.Encode(KvCommand.Types.Operation.Set, Encoding.UTF8.GetBytes(key), "v"u8.ToArray());
        return stamp == default ? command : stamp.AddTo(command);
    }
}
