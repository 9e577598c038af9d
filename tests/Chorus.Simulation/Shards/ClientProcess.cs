using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Shards;

/// <summary>One life of a program that talks to the groups: an application, a mover, an operator's command.</summary>
/// <param name="store">The groups.</param>
/// <param name="machine">Where it runs.</param>
/// <param name="first">The group whose servers it was given.</param>
internal sealed class ClientProcess(SimulatedStore store, string machine, SimulatedGroup first) : IShardNetwork
{
    /// <summary>The timeout of a request.</summary>
    public const long TimeoutMs = 600;

    private readonly SeededRandom _random = store.World.Random.Fork();

    // By their addresses, because a group that is about to join has no cluster id yet.
    private readonly SortedDictionary<string, GroupClient> _clients = new(StringComparer.Ordinal);

    public string Machine => machine;

    public SimulatedGroup First => first;

    /// <summary>Whether it can reach the cluster that was replaced, which is kept from all others.</summary>
    public bool IsAstray { get; init; }

    public bool UsesSessions { get; init; } = true;

    /// <summary>Share of reads that go to any replica.</summary>
    public double ReadsAnywhere { get; init; }

    /// <summary>Share of writes of which a stray copy is sent.</summary>
    public double StrayShare { get; init; }

    /// <summary>Whether it was killed. What it awaits then never ends, and what it has sent may still arrive.</summary>
    public bool HasEnded
    {
        get => field || HasHostEnded?.Invoke() == true;
        set;
    }

    /// <summary>For a client within a server, which ends with that.</summary>
    public Func<bool>? HasHostEnded { get; init; }

    public long NowMs => store.World.Events.Now / 1_000;

    public ValueTask<ClientResult> WriteAsync(ShardGroup? group, ReadOnlyMemory<byte> command, ShardCall call)
    {
        if (new StoreCommand(command.Span).Part == StorePart.Shards
            && ShardCommand.TryReadStep(command.Span, out ShardStep? step, out _))
            store.StepSent?.Invoke(group is null ? first : store.GroupOf(group.ClusterId), step.Kind);
        return SendAsync(group, new Request { Write = ByteString.CopyFrom(command.Span) }, call);
    }

    public ValueTask<ClientResult> ReadAsync(ShardGroup? group, ReadOnlyMemory<byte> query, ShardCall call) =>
        SendAsync(
            group, new Request { Read = ByteString.CopyFrom(query.Span), Reads = call.Reads ?? ReadMode.Server }, call);

    public async ValueTask<ClientResult> StatusAsync(ShardGroup? group, ShardCall call)
    {
        ClientResult found = await ReadAsync(group, ShardCommand.Report(), call);
        return found.IsAnswer ? await SendAsync(group, new Request { Status = new StatusRequest() }, call) : found;
    }

    public Task DelayAsync(long ms, CancellationToken cancellation = default)
    {
        store.CheckThread();
        var passed = new TaskCompletionSource();
        store.World.Events.After(ms * 1_000, () =>
        {
            if (!HasEnded)
                passed.SetResult();
        });
        return passed.Task;
    }

    public void Learn(ShardLayout layout)
    {
        foreach (ShardGroup group in layout.Map.Groups.Where(one => one.Gone && one.ClusterId != first.ClusterId))
        {
            string key = string.Join(',', ShardLayout.AddressesOf(group));
            if (_clients.GetValueOrDefault(key) is not { IsConnected: false } client)
                continue;
            _clients.Remove(key);
            store.World.Events.After(0, client.Close);
        }
    }

    private ValueTask<ClientResult> SendAsync(ShardGroup? group, Request request, ShardCall call)
    {
        store.CheckThread();
        IReadOnlyList<string> servers = group is null ? first.Addresses : ShardLayout.AddressesOf(group);
        string key = string.Join(',', servers);
        if (!_clients.TryGetValue(key, out GroupClient? client))
            _clients[key] = client = new GroupClient(this, store, _random, servers);
        return new(client.SendAsync(request, (call.DeadlineMs ?? NowMs + TimeoutMs) * 1_000));
    }
}
