using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Store;

/// <summary>The part of a replica's status that concerns sharding. Used by the loop's thread.</summary>
internal sealed class ShardStatus(ShardMachine? shards, ShardGate? gate)
{
    private ShardTable? _described;
    private ByteString _summary = ByteString.Empty;

    /// <summary>Adds it, if the store is sharded.</summary>
    public void AddTo(Status status)
    {
        if (shards?.Table is not { } table)
            return;
        if (table != _described)
            (_described, _summary) = (table, Describe(table).ToByteString());
        status.Shards = _summary;
        status.Counters.Add("chorus_shard_misrouted_writes_total", (ulong)shards.MisroutedWrites);
        status.Counters.Add("chorus_shard_spanning_refusals_total", gate!.SpanningRefusals);
    }

    private static ShardSummary Describe(ShardTable table)
    {
        ShardLayout layout = table.Layout;
        uint Count(Func<int, bool> holds) => (uint)Enumerable.Range(0, ShardSlots.Count).Count(holds);
        return new ShardSummary
        {
            Home = table.State.Unbound ? ByteString.Empty : layout.Home.ClusterId,
            Group = table.Self?.Name ?? "",
            MapVersion = layout.Map.Version,
            Slots = table.State.Unbound ? 0 : Count(table.Serves),
            WantedSlots = Count(slot => layout[slot].Wanted == table.Self?.Number),
            SlotsLeft = Count(slot => layout[slot].Wanted != layout[slot].Owner),
            DecidedMove = table.Move is { Decided: true } move ? move.Number : 0,
            Obstructed = layout.Map.Obstacle.Length > 0,
            Fenced = table.State.Fenced,
        };
    }
}
