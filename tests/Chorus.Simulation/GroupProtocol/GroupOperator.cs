using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.KafkaClients;
using Chorus.Simulation.Shards;
using Chorus.Simulation.World;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.GroupProtocol;

/// <summary>Creates, grows and deletes topics, tries to reset offsets, and restores the cluster.</summary>
internal sealed class GroupOperator(KafkaWorld world, OwnershipLedger ledger)
{
    public static readonly string[] Topics = ["x", "y"];

    private readonly SeededRandom _random = world.Store.World.Random.Fork();
    private ClientProcess _process = new(world.Store, "op", world.Cluster);

    public async Task SetUpAsync() => await ChangeAsync(Topics[0], deletes: false);

    public async Task RunAsync()
    {
        bool restores = _random.Chance(0.15);
        double deletions = _random.Pick([0, 0.3, 0.6]);
        while (world.IsRunning)
        {
            await world.DelayAsync(_random.Between(1_000, 400_000));
            if (restores && _random.Chance(0.15))
            {
                restores = false;
                await world.RestoreAsync(world.Cluster.Commands.Count);
                ledger.NoteRestore();
                _process = new ClientProcess(world.Store, "op", world.Cluster);
            }
            else if (_random.Chance(0.5))
                await ChangeAsync(_random.Pick(Topics), _random.Chance(deletions));
            else
                await ResetAsync(_random.Pick(Topics));
        }
    }

    private Task ChangeAsync(string name, bool deletes)
    {
        Topic? topic = world.Cluster.State.Topics.Find(name);
        var step = new TopicStep { Kind = Kind.Delete, Topic = name, TopicId = topic?.Id ?? 0 };
        if (topic is null || !deletes)
        {
            step.Kind = topic is null ? Kind.Create : Kind.Grow;
            step.Settings = new() { Partitions = (uint)((topic?.Partitions.Length + 1) ?? _random.Pick([1, 3, 4])) };
        }
        world.Trace.Add("op", $"{step.Kind} {name}");
        return WriteAsync(TopicCommand.Write(step));
    }

    private Task ResetAsync(string topic) => WriteAsync(KafkaGroupCommand.Commit(topic, new KafkaCommit
    {
        Kind = KafkaCommit.Types.Kind.Store,
        Group = OwnershipLedger.Group,
        Caller = new KafkaCaller { Generation = -1 },
        Files = ledger.FilesOf(topic) ?? 0,
        Fence = world.Cluster.Commands.LastOrDefault().Index,
        Offsets = { new KafkaOffset() },
    }));

    private async Task WriteAsync(byte[] command)
    {
        while (await _process.WriteAsync(null, command, default) is ClientResult { IsAnswer: false })
            await world.DelayAsync(20_000);
    }
}
