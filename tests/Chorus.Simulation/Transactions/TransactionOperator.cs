using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.KafkaClients;
using Chorus.Simulation.Shards;
using Chorus.Simulation.World;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Transactions;

/// <summary>Replaces topics, resets consumers and restores the cluster while transactions are open.</summary>
internal sealed class TransactionOperator(KafkaWorld world, TransactionLedger ledger)
{
    /// <summary>Transactions commit offsets in it.</summary>
    public const string Input = "input";

    /// <summary>Only the processors write to it.</summary>
    public const string Changelog = "changelog";

    /// <summary>It has two partitions, and a size limit that one transaction can exceed.</summary>
    public const string Small = "small";

    /// <summary>It has a shared consumer, and in some runs a codec.</summary>
    public const string Jobs = "jobs";

    private readonly SeededRandom _random = world.Store.World.Random.Fork();
    private ClientProcess _process = new(world.Store, "op", world.Cluster);

    /// <summary>When it switches the newest command version on, if the cluster lacks it; null: never.</summary>
    public long? SwitchAfterMicros { get; init; }

    public async Task SetUpAsync()
    {
        if (world.Store.World.Plan.RestartBytes > 0)
            await CauseRestartSnapshotsAsync();
        foreach (string topic in (string[])[Input, Changelog, Jobs, Small])
            await CreateAsync(topic);
        await WriteAsync(TopicCommand.Write(new TopicStep { Kind = Kind.Share, Topic = Jobs, Consumer = "workers" }));
        world.Store.Ledger.CommandPlanned += RepeatTimeoutLater;
    }

    public async Task RunAsync()
    {
        if (SwitchAfterMicros > 0)
            world.Store.Watch(SwitchLaterAsync(SwitchAfterMicros.Value));
        bool restores = _random.Chance(0.2);
        double replacements = _random.Pick([0, 0.03, 0.1]);
        while (world.IsRunning)
        {
            await world.DelayAsync(_random.Exponential(40_000));
            if (restores && _random.Chance(0.05))
            {
                restores = false;
                await RestoreAsync();
            }
            else if (_random.Chance(replacements))
            {
                await ReplaceAsync(_random.Pick([Input, Small]));
            }
            else if (ledger.HeldGroups.FirstOrDefault(group => group != Processor.Group) is { } group)
            {
                await _process.WriteAsync(null, ResetOf(group), default);
            }
        }
    }

    // A replica takes restart snapshots only until it has topics. It starts from the last of them until it takes an
    // ordinary snapshot, and must then rebuild all topics and transactions from the log after it.
    private async Task CauseRestartSnapshotsAsync()
    {
        var delete = new KvCommand
        {
            Operation = KvCommand.Types.Operation.Delete,
            Key = ByteString.CopyFromUtf8(new string('k', 200)),
        };
        for (int i = 0; i < 14; i++)
            await WriteAsync(delete.ToByteArray());
        await world.DelayAsync(300_000);
    }

    // It is refused while a replica is down, and the run then keeps its version.
    private async Task SwitchLaterAsync(long micros)
    {
        await world.DelayAsync(micros);
        await _process.WriteAsync(null, CommandVersions.Enable(CommandVersions.Newest), default);
    }

    private byte[] ResetOf(string group)
    {
        if (_random.Chance(0.5))
        {
            Kind kind = _random.Pick([Kind.Reset, Kind.DeleteConsumer]);
            return TopicCommand.Write(new TopicStep { Kind = kind, Topic = Input, Consumer = group });
        }
        return KafkaGroupCommand.Commit(Input, new KafkaCommit
        {
            Kind = _random.Pick([KafkaCommit.Types.Kind.Store, KafkaCommit.Types.Kind.Forget]),
            Group = group,
            Caller = new KafkaCaller { Generation = -1 },
            Fence = world.Cluster.Commands[^1].Index,
            Offsets = { new KafkaOffset { Offset = -1 } },
        });
    }

    // A leader's own EXPIRE is seldom late enough to meet the next transaction.
    private void RepeatTimeoutLater(byte[] command)
    {
        if (new StoreCommand(command).Operation != KvCommand.Types.Operation.KafkaTransaction)
            return;
        ClientProcess process = _process;
        world.Events.After(
            _random.Exponential(200_000), () => world.Store.Watch(process.WriteAsync(null, command, default).AsTask()));
    }

    private async Task WriteAsync(byte[] command)
    {
        while (await _process.WriteAsync(null, command, default) is ClientResult { IsAnswer: false })
            await world.DelayAsync(20_000);
    }

    private Task CreateAsync(string topic)
    {
        TopicSettings settings = topic switch
        {
            Small => new() { Partitions = 2, Bytes = 2_500 },
            Jobs when _random.Chance(0.2) => new() { Compression = Compression.Zstd },
            _ => new(),
        };
        return WriteAsync(
            TopicCommand.Write(new TopicStep { Kind = Kind.CreateConfigured, Topic = topic, Settings = settings }));
    }

    private async Task ReplaceAsync(string topic)
    {
        world.Trace.Add("op", $"replaces {topic}");
        ulong id = world.Cluster.State.Topics.Find(topic)!.Id;
        await WriteAsync(TopicCommand.Write(new TopicStep { Kind = Kind.Delete, Topic = topic, TopicId = id }));
        await CreateAsync(topic);
    }

    private async Task RestoreAsync()
    {
        SimulatedGroup lost = world.Cluster;
        int commands = lost.Commands.Count;
        world.Seen.NoteIf(lost.State.Topics.Transactions.StagedBytes > 0, Situation.OpenTransactionInBackup);
        await world.DelayAsync(_random.Pick([0, 20_000]));
        await world.RestoreAsync(commands);
        ledger.FollowCluster();
        _process = new ClientProcess(world.Store, "op", world.Cluster);
    }
}
