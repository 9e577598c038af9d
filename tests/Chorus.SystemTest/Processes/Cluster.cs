using Chorus.Common.Client;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.SystemTest;

/// <summary>The replicas of one program, and what an operator does to them.</summary>
internal sealed class Cluster : IDisposable
{
    private readonly Run _run;
    private readonly Programs _programs;
    private readonly ChorusClient _probe;
    private readonly Queue<Node> _spares;

    public Cluster(
        Run run, Programs programs, string name, string program, int replicas = 3, params string[] flags)
    {
        (_run, _programs, Name) = (run, programs, name);
        KeyFolder = programs.KeyFolderOf(name);
        flags = [.. flags, .. KeyFlags];
        int count = run.Soak is { ChangesMembers: true } ? 2 * replicas : replicas;
        // A founder of the earlier release chooses a command version that both know.
        Node Create(int number) =>
            new(run, programs, $"{name}{number}", number % 2 == 0 ? programs.OldPathOf(program) : program, flags);
        Node[] all = [.. Enumerable.Range(0, count).Select(Create)];
        (Nodes, _spares, Servers) = (all[..replicas], new(all[replicas..]), string.Join(',', all.Select(n => n.Port)));
        _probe = new ChorusClient(Options with { Timeout = TimeSpan.FromSeconds(1) });
    }

    public string Name { get; }

    /// <summary>The members, the oldest first.</summary>
    public Node[] Nodes { get; private set; }

    /// <summary>The client ports of all nodes, also of those that join later.</summary>
    public string Servers { get; }

    /// <summary>The Kafka ports of the members.</summary>
    public string KafkaPorts => string.Join(',', Nodes.Select(node => node.Kafka));

    /// <summary>Its keyring; null without encryption.</summary>
    public string? KeyFolder { get; }

    /// <summary>The flags with which a program reaches it.</summary>
    public string[] ClientFlags => ["-servers", Servers, .. KeyFlags];

    public ChorusClientOptions Options =>
        new() { Servers = [Servers], Keys = KeyFolder is null ? null : Keyring.Open(KeyFolder, Keyring.ClientName) };

    /// <summary>The same with a writer's CURVE key that is limited to the keys of the model.</summary>
    public ChorusClientOptions LimitedOptions => Options with { Keys = _programs.KeysOf("limited") };

    private string[] KeyFlags => KeyFolder is null ? [] : ["-keyring", KeyFolder];

    public async Task StartAsync()
    {
        Nodes[0].Start();
        await LeaderAsync();
        foreach (Node node in Nodes[1..])
            node.Start("-join", Nodes[0].Join);
        await HealthyAsync();
    }

    public Task<Output> ClientAsync(params string[] arguments) =>
        _programs.RepeatAsync("Client", [.. arguments, .. ClientFlags]);

    /// <summary>Null if the node is down or does not answer.</summary>
    public async Task<Status?> StatusAsync(Node node) =>
        node.Server.IsRunning ? await _probe.StatusAsync(node.Port) : null;

    public async Task<Status> LeaderStatusAsync()
    {
        Status? leader = null;
        await _run.UntilAsync($"{Name} has a leader", async () =>
            (leader = (await StatusesAsync()).FirstOrDefault(status => status?.Role == "leader")) is not null);
        return leader!;
    }

    public async Task<Node> LeaderAsync()
    {
        Status leader = await LeaderStatusAsync();
        return Nodes.First(node => node.Name == leader.Id);
    }

    public async Task<Node> FollowerAsync(Random random)
    {
        Node leader = await LeaderAsync();
        return Nodes.Where(node => node != leader).ElementAt(random.Next(2));
    }

    /// <summary>Waits until all are voters and have applied what the leader had at first.</summary>
    public Task HealthyAsync()
    {
        ulong? target = null;
        return _run.UntilClearAsync($"{Name} is healthy", async () =>
        {
            Status?[] all = await StatusesAsync();
            if (all.FirstOrDefault(status => status?.Role == "leader") is not { } leader)
                return "no node leads";
            target ??= leader.LastIndex;
            target = Math.Min(target.Value, leader.LastIndex);
            foreach ((Node node, Status? status) in Nodes.Zip(all))
            {
                Member? member = leader.Members.Select(one => one.Member).FirstOrDefault(one => one.Id == node.Name);
                if (status is null || status.Repair.Length > 0 || status.DiskFull || status.AppliedIndex < target
                    || status.Leader != leader.Id || member?.Kind != Member.Types.Kind.Voter
                    || member.Incarnation != status.Incarnation)
                    return $"{node.Name} is {status?.Role ?? "silent"}, a {member?.Kind} at index "
                        + $"{status?.AppliedIndex} of {target}. {status?.Repair}\n{node.Server.Tail()}";
            }
            return null;
        });
    }

    /// <summary>With no writes under way: all reach one index, with the same state and sessions.</summary>
    public async Task EqualAsync()
    {
        Status?[] all = [];
        await _run.UntilClearAsync(
            $"the replicas of {Name} have applied the same index",
            async () => (all = await StatusesAsync()).All(one => one?.AppliedIndex == (all[0]?.AppliedIndex ?? 0))
                ? null : string.Join(", ", all.Select(one => one?.AppliedIndex)),
            Run.Wrong);
        string[] states = [.. all.Select(one => $"state {one!.Digest} and sessions {one.SessionDigest}").Distinct()];
        Run.Expect(states.Length == 1, $"the replicas of {Name} differ: {string.Join("; ", states)}");
        _run.Say($"all replicas of {Name} have {states[0]} at index {all[0]!.AppliedIndex}");
    }

    /// <summary>Kills the leader, and starts it again when another one is elected.</summary>
    public async Task FailOverAsync()
    {
        Node leader = await LeaderAsync();
        await leader.Server.KillAsync();
        await LeaderAsync();
        leader.Start();
    }

    public async Task FreezeLeaderAsync(int milliseconds)
    {
        Node leader = await LeaderAsync();
        leader.Server.Freeze();
        await _run.PauseAsync(milliseconds);
        leader.Server.Thaw();
    }

    /// <summary>Starts a node that has never been a member.</summary>
    public Node Add()
    {
        Node node = _spares.Dequeue();
        node.Start("-join", Nodes[^1].Join);
        Nodes = [.. Nodes, node];
        return node;
    }

    public async Task RemoveAsync(Node node)
    {
        await ClientAsync("members", "remove", node.Name);
        Nodes = [.. Nodes.Where(other => other != node)];
        await node.Server.StopAsync();
    }

    public async Task ReplaceAsync(Node node)
    {
        await node.WipeAsync();
        // Whatever it kept for a Logger is gone already.
        await ClientAsync("members", "replace", node.Name, "-i-accept-data-loss");
        node.Start("-join", Nodes.First(other => other != node).Join);
    }

    /// <summary>Destroys the cluster, and starts a new one from a backup or a bucket at the same addresses.</summary>
    public async Task RestoreAsync(params string[] source)
    {
        await Task.WhenAll(Nodes.Select(node => node.WipeAsync()));
        await _programs.RunAsync("Client", ["restore", .. source, .. Nodes[0].Identity, .. KeyFlags]);
        await StartAsync();
    }

    public void Dispose() => _probe.Dispose();

    private Task<Status?[]> StatusesAsync() => Task.WhenAll(Nodes.Select(StatusAsync));
}
