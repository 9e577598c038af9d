using System.Buffers;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Topics;
using Chorus.Raft;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Shards;
using Chorus.Simulation.World;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.KafkaClients;

/// <summary>Brings about each <see cref="Change"/>, one after the other, while the clients go on.</summary>
/// <param name="world">The cluster.</param>
/// <param name="readers">Now and then they must catch up, before the next change takes their messages away.</param>
internal sealed class ClusterChanges(KafkaWorld world, IReadOnlyList<ReadLedger> readers)
{
    private const int PartitionsMax = 4;
    private const long QuietMicros = 660_000_000;

    // More than the clocks of any two machines differ.
    private const long ClockMicros = 300_000;

    private readonly SeededRandom _random = world.Store.World.Random.Fork();
    private ClientProcess _process = new(world.Store, "op", world.Cluster);
    private int _partitions = 1;
    private int _clusters = 1;

    /// <summary>Creates the topic, and makes changes until the run ends.</summary>
    public async Task RunAsync()
    {
        Change[] changes = [.. Enum.GetValues<Change>().Where(_ => _random.Chance(0.6)).DefaultIfEmpty()];
        await CreateAsync();
        while (world.IsRunning)
        {
            await WaitAsync(400);
            if (world.Cluster.State.Topics.EnabledVersion < CommandVersions.Newest && _random.Chance(0.15))
                await SwitchVersionOnAsync();
            Change change = _random.Pick(changes);
            world.Trace.Add("op", $"begins {change}");
            world.IsRecreating = change == Change.Recreation;
            world.Changing?.Invoke();
            await WaitAsync(5);
            await (change switch
            {
                Change.Recreation => RecreateAsync(),
                Change.Growth => GrowAsync(),
                Change.Restore => RestoreAsync(),
                Change.EmptyRestart => RestartEmptyAsync(),
                Change.Eviction => EvictAsync(),
                _ => PauseAsync(),
            });
            world.IsRecreating = false;
            if (change is Change.Recreation or Change.Restore or Change.EmptyRestart && _random.Chance(0.4))
            {
                await WaitAsync(300);
                await CatchUpAsync();
            }
        }
    }

    /// <summary>Waits until all readers have got what the topic has now.</summary>
    public async Task CatchUpAsync()
    {
        foreach (ReadLedger reader in readers)
            await reader.CatchUpAsync(() => world.DelayAsync(20_000));
    }

    /// <summary>Its messages are left out, since the files of a backup are not simulated.</summary>
    public static Action<KvStateMachine> BackupOf(SimulatedGroup lost, int commands, long restoredMicros) => state =>
    {
        lost.Context.Backup?.Invoke(state);
        var last = new LogIndex(0);
        foreach ((ulong index, long timeMicros, byte[] command) in lost.Commands.Take(commands))
        {
            last = new LogIndex(index);
            state.Apply(last, timeMicros, command, new ArrayBufferWriter<byte>());
        }
        foreach (Partition partition in state.Topics.Topics.SelectMany(topic => topic.Partitions))
            state.Topics.Trim(partition, partition.End, last);
        state.BeginNewCluster(last, restoredMicros);
    };

    private Task WaitAsync(double meanMs) => _process.DelayAsync(1 + _random.Exponential(meanMs));

    private async Task SwitchVersionOnAsync() =>
        await _process.WriteAsync(null, CommandVersions.Enable(CommandVersions.Newest), default);

    private async Task<TopicReply> WriteAsync(TopicStep step)
    {
        while (true)
        {
            ClientResult result = await _process.WriteAsync(null, TopicCommand.Write(step), default);
            if (result.IsAnswer)
                return TopicReply.Parser.ParseFrom(result.Payload.Span);
            await WaitAsync(20);
        }
    }

    // With as many partitions as it has ever had, since producers stay with theirs.
    private async Task CreateAsync()
    {
        var settings = new TopicSettings { Partitions = (uint)_partitions };
        settings.Declared.Add(
            new DeclaredSetting { Name = ProduceRules.BatchSize, Value = $"{Producer.BatchBytesMax}" });
        Kind kind = _random.Chance(0.5) ? Kind.CreateConfigured : Kind.CreateWithPartitioner;
        await WriteAsync(new TopicStep { Kind = kind, Topic = KafkaWorld.Topic, Settings = settings });
        if (world.Messages.Partitions < _partitions)
            await WriteAsync(new TopicStep { Kind = Kind.Grow, Topic = KafkaWorld.Topic, Settings = settings });
    }

    // The id keeps a late copy of the command from deleting the next topic.
    private async Task DeleteAsync(string name)
    {
        if (world.Cluster.State.Topics.Find(name) is { } topic)
            await WriteAsync(new TopicStep { Kind = Kind.Delete, Topic = name, TopicId = topic.Id });
    }

    private async Task RecreateAsync()
    {
        // An epoch is a second, so two topics that begin within one look the same.
        ulong id = world.Cluster.State.Topics.Find(KafkaWorld.Topic)?.Id ?? 0;
        long nextEpochMicros = (((long)id / 1_000_000) + 1) * 1_000_000;
        if (world.HasEpochs)
            await world.DelayAsync(Math.Max(0, nextEpochMicros + ClockMicros - world.WallMicros));
        world.HasRecreated = true;
        await DeleteAsync(KafkaWorld.Topic);
        world.Changed?.Invoke(Change.Recreation, null);
        await WaitAsync(_random.Pick([0, 50]));
        await CreateAsync();
    }

    private async Task GrowAsync()
    {
        if (_partitions == PartitionsMax)
            return;
        var settings = new TopicSettings { Partitions = (uint)++_partitions };
        await WriteAsync(new TopicStep { Kind = Kind.Grow, Topic = KafkaWorld.Topic, Settings = settings });
        world.Changed?.Invoke(Change.Growth, null);
    }

    private async Task RestoreAsync()
    {
        SimulatedGroup lost = world.Cluster;
        int commands = lost.Commands.Count;
        TopicContents contents = world.Messages.Contents.Copy();
        await WaitAsync(_random.Pick([0, 300]));
        if (_random.Chance(0.3))
            await (_random.Chance(0.5) ? GrowAsync() : RecreateAsync());
        await SwitchOffAsync();
        world.Messages.Contents = contents;
        Action<KvStateMachine> backup = BackupOf(lost, commands, world.WallMicros);
        world.Skip(ClockMicros);
        Start(backup);
        world.Changed?.Invoke(Change.Restore, null);
        await WaitAsync(_random.Pick([0, 400]));
        await CreateAsync();
        if (_random.Chance(0.3))
            await GrowAsync();
    }

    private async Task RestartEmptyAsync()
    {
        await SwitchOffAsync();
        world.Messages.Contents = new([]);
        Start(backup: null);
        world.Changed?.Invoke(Change.EmptyRestart, null);
        await CreateAsync();
    }

    // For more than a leader epoch.
    private async Task SwitchOffAsync()
    {
        world.Cluster.SwitchOff();
        await _process.DelayAsync(50);
        world.Skip(1_000_000 + ClockMicros);
    }

    private void Start(Action<KvStateMachine>? backup)
    {
        string name = $"{(char)('a' + _clusters++)}";
        world.Replace(new SimulatedGroup(world.Store.World, name, voters: 3, backup));
        _process = new ClientProcess(world.Store, "op", world.Cluster);
    }

    // The time of the log leaps only over an outage. Short-lived producers then fill the table before the others are
    // back, and some of them make room again.
    private async Task EvictAsync()
    {
        world.IsReachable = false;
        await SwitchOffAsync();
        world.Changed?.Invoke(Change.Eviction, null);
        world.Skip(QuietMicros);
        world.Cluster.SwitchOn();
        await CrowdAsync("crowd", (KafkaProducers.CountMax / 2) + 1);
        await CrowdAsync("room", (KafkaProducers.CountMax / 2) - 1);
        await DeleteAsync("room");
        await EvictGroupAsync();
        world.IsReachable = true;
    }

    // As a door does for a new group in a full topic: first while there are members, and then after their sessions.
    private async Task EvictGroupAsync()
    {
        await MakeRoomAsync();
        while (world.Cluster.State.Topics.KafkaGroups!.MembersOf(OffsetLedger.Group) > 0)
            await WaitAsync(50);
        if (_random.Chance(0.5))
            await MakeRoomAsync();
    }

    private async Task MakeRoomAsync()
    {
        if (world.Cluster.Leader is not { } leader || world.DoorOf(leader) is not { } door)
            return;
        // The door may end meanwhile.
        await Task.WhenAny(
            new IdleGroups(door).TryMakeRoomAsync(KafkaWorld.Topic, new KafkaCommit(), default),
            world.DelayAsync(2_000_000));
    }

    private async Task CrowdAsync(string topic, int producers)
    {
        await WriteAsync(new TopicStep { Kind = Kind.Create, Topic = topic });
        var step = new TopicStep { Kind = Kind.Append, Topic = topic, Partition = 0 };
        var messages = new TopicMessages();
        for (int i = 0; i < producers; i++)
        {
            TopicReply reply = await WriteAsync(new TopicStep { Kind = Kind.NewProducer, Topic = "ids" });
            step.Batches.Add(new KafkaBatch { Producer = reply.Results[0].Producer, Count = 1 });
            messages.Messages.Add(new TopicMessage());
        }
        step.Messages = messages.ToByteString();
        await WriteAsync(step);
    }

    // The next change may come before the replica wakes.
    private Task PauseAsync()
    {
        if (world.Cluster.Nodes.Any(one => one.IsPaused))
            return Task.CompletedTask;
        SimulatedNode node = world.Cluster.Leader ?? world.Cluster.Nodes[0];
        node.Pause(_random.Between(800_000, 2_000_000));
        world.Events.After(50_000, () => world.Changed?.Invoke(Change.Pause, node));
        return world.HasRaces && _random.Chance(0.3)
            ? RecreateBeforeAsync(node.PausedUntil)
            : _process.DelayAsync(_random.Pick([100, 800]));
    }

    // The batches that have waited in the paused replica are then the first that the new topic gets.
    private async Task RecreateBeforeAsync(long wakeMicros)
    {
        // This changes nothing, but finds the new leader in time.
        await CreateAsync();
        await world.DelayAsync(Math.Max(0, wakeMicros - world.Events.Now - 40_000));
        await RecreateAsync();
    }
}
