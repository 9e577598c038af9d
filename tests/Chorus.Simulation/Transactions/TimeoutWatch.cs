using System.Text;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.KafkaClients;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Shards;
using Kind = Chorus.Common.Protocol.KafkaTransactionStep.Types.Kind;

namespace Chorus.Simulation.Transactions;

/// <summary>Checks that a transaction times out only after its whole timeout, under one leader.</summary>
internal sealed class TimeoutWatch
{
    private const long LookMicros = 10_000;

    private readonly KafkaWorld _world;
    private readonly Dictionary<(SimulatedNode Node, ulong Term), long> _leadsSinceMicros = [];
    private readonly Dictionary<(SimulatedGroup Cluster, ulong BeginIndex), (long Micros, long TimeoutMicros)> _begun =
        [];

    private readonly Dictionary<string, ulong> _beginIndexes = [];

    public TimeoutWatch(KafkaWorld world)
    {
        _world = world;
        world.Store.Ledger.CommandApplied += Applied;
        world.Store.Ledger.CommandPlanned += Planned;
        Look();
    }

    private long NowMicros => _world.Events.Now;

    private void Look()
    {
        LongestLeadMicros();
        _world.Events.After(LookMicros, Look);
    }

    // A deposed leader may not know that yet.
    private long LongestLeadMicros()
    {
        long longest = 0;
        foreach (SimulatedNode node in _world.Cluster.Nodes.Where(node => node.IsLeader))
        {
            var key = (node, node.Process!.Replica.Node.Term.Value);
            _leadsSinceMicros.TryAdd(key, NowMicros);
            longest = Math.Max(longest, NowMicros - _leadsSinceMicros[key]);
        }
        return longest;
    }

    private void Planned(byte[] command)
    {
        if (TransactionRules.ReadStep(new StoreCommand(command)) is not { } step
            || !_begun.TryGetValue((_world.Cluster, step.Index), out var begun))
            return;
        long hadMicros = Math.Min(NowMicros - begun.Micros, LongestLeadMicros());
        if (hadMicros + (2 * LookMicros) < begun.TimeoutMicros)
            throw new Violation("a transaction has its whole timeout", $"that of {step.Index} had {hadMicros} us");
    }

    private void Applied(SimulatedGroup cluster, AppliedLog.Applied applied)
    {
        var command = new StoreCommand(applied.Command);
        if (applied.Code != Code.Ok || TransactionRules.ReadStep(command) is not { } step)
            return;
        string id = Encoding.UTF8.GetString(command.Key);
        if (step.Kind == Kind.Begin)
        {
            TransactionalIdInfo info = cluster.State.Topics.Transactions.Find(id)!.Info;
            _begun.TryAdd((cluster, info.BeginIndex), (NowMicros, info.TimeoutMs * 1_000L));
            _beginIndexes[id] = info.BeginIndex;
        }
        if (step.Kind != Kind.Expire)
            return;
        _world.Seen.Note(Situation.TransactionTimedOut);
        if (step.Index != _beginIndexes[id])
            throw new Violation("a transaction has its whole timeout", $"that of {id} ends at its predecessor's");
    }
}
