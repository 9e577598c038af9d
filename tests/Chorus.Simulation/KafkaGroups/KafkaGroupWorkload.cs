using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Simulation.Shards;
using Chorus.Simulation.World;

namespace Chorus.Simulation.KafkaGroups;

/// <summary>
/// Two of Kafka's consumer groups in a sharded store. Their topics stay at the home, and so does one of the groups; the
/// other one is in a slot that moves. Kafka allows commits beyond the end, so the topics need no messages.
/// </summary>
internal sealed class KafkaGroupWorkload
{
    /// <summary>The partitions of both topics by one number. The last ones never get an offset.</summary>
    public static readonly int[] All = [0, 1, 2, 3, 4, 5], Assigned = All[..4];

    private readonly SeededRandom _random;
    private readonly string[] _topics;
    private readonly KafkaGroupLedger[] _groups;
    private long _offset;

    /// <summary>Creates the topics, and starts a member of each group on each machine.</summary>
    public KafkaGroupWorkload(SimulatedStore store, IReadOnlyList<string> machines)
    {
        (Store, _random) = (store, store.World.Random.Fork());
        string tag = Enumerable.Range(0, int.MaxValue).Select(number => $"{{{number}}}").First(
            one => store.Ledger.Slots.All(slot => slot.Number != ShardSlots.Of(Encoding.ASCII.GetBytes(one))));
        _topics = [$"a{tag}", $"b{tag}"];
        _groups = [new(store, $"g{tag}"), new(store, store.Ledger.Slots[0].Keys[0].ToStringUtf8())];
        foreach (string topic in _topics)
        {
            var create = new TopicStep { Kind = TopicStep.Types.Kind.Create, Topic = topic };
            create.Settings = new TopicSettings { Partitions = (uint)(All.Length / _topics.Length) };
            var process = new ClientProcess(store, "op", store.Home);
            for (ClientResult result = default; !result.IsAnswer || result.Index == 0;)
                result = store.Await(process.WriteAsync(null, TopicCommand.Write(create), default).AsTask());
        }
        foreach (KafkaGroupLedger group in _groups)
        {
            store.Ledger.CommandApplied += group.Applied;
            store.Ledger.CommandPlanned += group.Planned;
            foreach (string machine in machines.Take(3))
                new KafkaGroupClient(this, group, machine, _random.Chance(0.35) ? machine : "").Start();
        }
    }

    public SimulatedStore Store { get; }

    /// <summary>The newest client of each group on each machine.</summary>
    public Dictionary<(string Group, string Machine), KafkaGroupClient> Running { get; } = [];

    /// <summary>Whether the store has faults, so that no wait has a bound.</summary>
    public bool HasFaults { get; private set; } = true;

    /// <summary>Whether members come, go and misbehave.</summary>
    public bool HasMischief { get; private set; } = true;

    /// <summary>An offset that no commit has had.</summary>
    public long NextOffset() => ++_offset;

    /// <summary>The partition with a number of <see cref="All"/>.</summary>
    public KafkaPartition PartitionOf(int number, long offset) => new(
        _topics[number % _topics.Length], new() { Partition = (uint)(number / _topics.Length), Offset = offset });

    /// <summary>
    /// After the faults and moves: rebalances must end in time although members misbehave; then the groups must become
    /// stable, and stay so without a write while the leaders of all clusters fail.
    /// </summary>
    public void Finish()
    {
        HasFaults = false;
        Store.RunFor(300_000);
        Array.ForEach(_groups, group => group.BeginCalm());
        for (int i = 0; i < 40; i++)
        {
            Store.RunFor(50_000);
            Array.ForEach(_groups, group => group.CheckProgress());
        }
        HasMischief = false;
        long settledMicros = Store.World.Events.Now;
        // For a while, because a request may still be on its way.
        Store.Await("the Kafka groups become stable", () =>
        {
            Array.ForEach(_groups, group => group.CheckProgress());
            settledMicros = IsSettled() ? settledMicros : Store.World.Events.Now;
            return Store.World.Events.Now - settledMicros > 300_000;
        });
        Array.ForEach(_groups, group => group.IsIdle = true);
        for (int i = 0; i < 2; i++)
        {
            foreach (SimulatedGroup cluster in Store.Groups)
                FailOver(cluster);
            Store.RunFor(900_000);
        }
    }

    private bool IsSettled() => Running.Values.All(client => client.IsSettled) && _groups.All(
        group => group.Info is { Phase: KafkaPhase.Stable, Invited.Count: 0 }
            && group.Info.Members.Count == Running.Count / _groups.Length);

    private void FailOver(SimulatedGroup cluster)
    {
        if (cluster.Leader is not { } leader)
            return;
        if (cluster.Nodes.Count > 1 && _random.Chance(0.6))
            leader.Pause(250_000);
        else
        {
            leader.Kill();
            Store.World.Events.After(100_000, leader.Start);
        }
    }
}
