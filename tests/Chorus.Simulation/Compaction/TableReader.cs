using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Topics;
using Google.Protobuf;

namespace Chorus.Simulation.Compaction;

/// <summary>
/// Restores a table from a compacted partition with the production <see cref="TieredPartition"/>, slowly, and from any
/// replica. It must end with the table of a reader that has seen every message.
/// </summary>
internal sealed class TableReader(TopicCaller caller, IReadOnlyList<SimulatedArchive> loggers)
    : ArchivedHistoryReader(caller, loggers)
{
    private CompactionLedger Ledger => Caller.Ledger.Compaction;

    protected override async Task ReadAllAsync()
    {
        ModelTopic topic = Caller.Ledger.Find(Target.Id);
        ModelPartition partition = topic.Partitions[Target.Partition];
        // Before the policy, a reader may take from a Logger what a later pass removes.
        if (!Ledger.WasAlwaysCompacted(topic) || await FindStartAsync(partition).ConfigureAwait(false) is not { } from)
            return;
        var reader = new TieredPartition(this) { Loggers = new(this), Others = Random.Chance(0.5) ? this : null };
        var fetch = new TopicFetch { TopicId = Target.Id, Partition = (uint)Target.Partition, Offset = from };
        fetch.BytesMax = Random.Pick([1u, 400u, 20_000u]);
        long pauseMs = Random.Pick([1, 15]);
        Dictionary<ByteString, ulong> table = [];
        ulong until = Target.End;
        long startMicros = Caller.NowMicros;
        for (int waits = 0; fetch.Offset < until;)
        {
            long sentMicros = Caller.NowMicros;
            ReadResult read = await reader.ReadAsync(fetch, default).ConfigureAwait(false);
            bool advances = read.Outcome is ReadOutcome.Messages or ReadOutcome.Gap;
            if (read.Outcome == ReadOutcome.TopicGone || (!advances && ++waits > WaitsMax))
                return;
            if (read.Outcome == ReadOutcome.Gap)
            {
                table.Clear();
                from = read.Next;
            }
            foreach (ulong offset in read.Messages().Select(message => (ulong)message.Offset))
            {
                if (read.Logger is not null)
                    Ledger.CheckAge(read.Logger, partition, offset, sentMicros);
                // The policy may have ended since the reader began.
                if (partition.Messages[(int)offset].Message is { HasKey: true } message)
                    table[message.Key] = offset;
            }
            until = read.Extend(until);
            fetch.Offset = advances ? read.Next : fetch.Offset;
            await DelayAsync(advances ? pauseMs : PauseMs, default).ConfigureAwait(false);
        }
        Ledger.CheckTable(
            topic, partition, (from, fetch.Offset), table, Caller.NowMicros - startMicros,
            hasPassedEnd: until > Target.End);
    }

    // At the start that the topic's description names, or before it.
    private async Task<ulong?> FindStartAsync(ModelPartition partition)
    {
        var described = new TaskCompletionSource<TopicList?>();
        Caller.Describe(Target.Topic, list => Resume(() => described.SetResult(list)));
        if (await described.Task.ConfigureAwait(false) is not { Topics: [{ } info] } || info.Id != Target.Id)
            return null;
        ulong first = info.Partitions[Target.Partition].First;
        if (first > partition.First)
            throw new Violation("readers begin before the blocks", $"{Target} does not begin at {first}");
        return Random.Pick([0UL, first]);
    }
}
