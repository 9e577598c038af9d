using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Topics;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Shards;
using Chorus.Simulation.World;

namespace Chorus.Simulation.KafkaClients;

/// <summary>The Kafka port of one process of a replica. It stands still and ends with that process.</summary>
internal sealed class Door : ICommandClient
{
    private readonly KafkaWorld _world;
    private readonly Process? _process;
    private readonly ClientProcess _client;

    public Door(KafkaWorld world, SimulatedNode node)
    {
        _world = world;
        _process = node.Process;
        _client = new ClientProcess(world.Store, node.Name, world.Cluster) { ReadsAnywhere = 0.3 };
        Node = node;
        Appends = new AppendStore(this, Budget, new SimulatedTime(() => world.WallMicros));
    }

    public SimulatedNode Node { get; }

    public MemoryBudget Budget { get; } = new(long.MaxValue);

    public AppendStore Appends { get; }

    public bool IsUp => Node.Process == _process;

    /// <summary>Called after the production code has got a result, which may have completed a response.</summary>
    public Action? Progressed { get; set; }

    public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation = default) =>
        PassOnAsync(() => _client.WriteAsync(null, command, default));

    public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation = default) =>
        PassOnAsync(() => _client.ReadAsync(null, query, new ShardCall(Reads: ReadMode.Index)));

    /// <summary>Does something as soon as the process runs, and never if it has ended.</summary>
    public void WhenAwake(Action action)
    {
        _client.HasEnded = !IsUp;
        if (!IsUp)
            return;
        if (Node.IsPaused)
            _world.Events.At(Node.PausedUntil, () => WhenAwake(action));
        else
            action();
    }

    private async ValueTask<ClientResult> PassOnAsync(Func<ValueTask<ClientResult>> send)
    {
        ClientResult result = await send();
        var awake = new TaskCompletionSource();
        _world.Events.After(0, () => WhenAwake(() =>
        {
            awake.SetResult();
            Progressed?.Invoke();
        }));
        await awake.Task;
        return result;
    }
}
