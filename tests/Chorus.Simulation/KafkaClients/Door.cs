using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Topics;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Shards;
using Chorus.Simulation.World;

namespace Chorus.Simulation.KafkaClients;

/// <summary>The Kafka port of one process of a replica. It stands still and ends with that process.</summary>
internal sealed class Door : ICommandClient, IKafkaGroupStore
{
    private readonly KafkaWorld _world;
    private readonly Process? _process;
    private readonly ClientProcess _client;
    private readonly SeededRandom _random;
    private readonly Dictionary<string, ClientResult> _firstStaleResults = [];

    public Door(KafkaWorld world, SimulatedNode node)
    {
        _world = world;
        _process = node.Process;
        _client = new ClientProcess(world.Store, node.Name, world.Cluster)
        {
            ReadsAnywhere = 0.3,
            HasHostEnded = () => !IsUp,
        };
        _random = world.Store.World.Random.Fork();
        Node = node;
        Directory = new TopicDirectory(this);
        var time = new SimulatedTime(() => world.WallMicros, RunLater);
        Rounds = new AppendRounds(this, time);
        Appends = new AppendStore(world.HasRounds ? Rounds : this, Budget, time);
    }

    public SimulatedNode Node { get; }

    public MemoryBudget Budget { get; } = new(long.MaxValue);

    public AppendRounds Rounds { get; }

    public AppendStore Appends { get; }

    public TopicDirectory Directory { get; }

    public bool IsUp => Node.Process == _process;

    /// <summary>Called after the production code has got a result, which may have completed a response.</summary>
    public Action? Progressed { get; set; }

    public long NowMicros => _world.WallMicros;

    public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation = default) =>
        PassOnAsync(_client.WriteAsync(null, command, default));

    public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation = default) =>
        PassOnAsync(_client.ReadAsync(null, query, new ShardCall(Reads: ReadMode.Index)));

    // Now and then a commit is held up on its way to the leader for longer than the door waits.
    ValueTask<ClientResult> IKafkaGroupStore.WriteAsync(byte[] command, CancellationToken cancellation)
    {
        if (_world.Writes.TryStrike(command, () => _client.WriteAsync(null, command, default).AsTask()) is { } struck)
            return PassOnAsync(new(struck));
        bool isCommit = new StoreCommand(command).Operation == KvCommand.Types.Operation.KafkaCommit;
        double chance = _world.IsRecreating ? 0.7 : 0.03;
        if (!(isCommit || _world.HasLateGroupSteps) || !_world.IsRunning || !_random.Chance(chance))
            return WriteAsync(command, cancellation);
        long delayMicros = _random.Exponential(150_000);
        _world.Events.After(delayMicros, () => _world.Store.Watch(_client.WriteAsync(null, command, default).AsTask()));
        return PassOnAsync(new(new ClientResult(Code.OutcomeUnknown, default, 0, "no response arrived", "")));
    }

    async ValueTask<ClientResult> IKafkaGroupStore.ReadAsync(
        byte[] query, ReadMode reads, CancellationToken cancellation)
    {
        if (_world is { HasLateGroupSteps: true, IsRunning: true } && _random.Chance(0.05))
            await WakeAsync(_random.Between(0, 150_000));
        ClientResult result = await PassOnAsync(_client.ReadAsync(null, query, new ShardCall(Reads: reads)));
        if (reads != ReadMode.Stale || !_world.HasLateGroupSteps || !_world.IsRunning)
            return result;
        string key = Convert.ToHexString(query);
        _firstStaleResults.TryAdd(key, result);
        return _random.Chance(0.3) ? _firstStaleResults[key] : result;
    }

    async Task IKafkaGroupStore.DelayAsync(long ms, CancellationToken cancellation)
    {
        await WakeAsync(ms * 1_000);
        cancellation.ThrowIfCancellationRequested();
    }

    // The simulated backup leaves the messages out, but the ledger serves them.
    ValueTask<long?> IKafkaGroupStore.FindFirstAsync(TopicInfo topic, int partition, CancellationToken cancellation) =>
        new(0);

    /// <summary>Does something as soon as the process runs, and never if it has ended.</summary>
    public void WhenAwake(Action action)
    {
        if (!IsUp)
            return;
        if (Node.IsPaused)
            _world.Events.At(Node.PausedUntil, () => WhenAwake(action));
        else
            action();
    }

    private async ValueTask<ClientResult> PassOnAsync(ValueTask<ClientResult> sent)
    {
        ClientResult result = await sent;
        await WakeAsync(afterMicros: 0);
        return result;
    }

    private Task WakeAsync(long afterMicros)
    {
        var awake = new TaskCompletionSource();
        RunLater(afterMicros, awake.SetResult);
        return awake.Task;
    }

    private void RunLater(long afterMicros, Action action) => _world.Events.After(afterMicros, () => WhenAwake(() =>
    {
        action();
        Progressed?.Invoke();
    }));
}
