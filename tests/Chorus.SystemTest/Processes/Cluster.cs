using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.SystemTest;

/// <summary>The replicas of one program, and what an operator does to them.</summary>
internal sealed class Cluster : IDisposable
{
    private readonly Run _run;
    private readonly Programs _programs;
    private readonly ChorusClient _probe;

    public Cluster(
        Run run, Programs programs, string name, string program, int replicas = 3, params string[] flags)
    {
        (_run, _programs, Name) = (run, programs, name);
        Nodes =
            [.. Enumerable.Range(0, replicas).Select(i => new Node(run, programs, $"{name}{i}", program, flags))];
        _probe = new ChorusClient(Options with { Timeout = TimeSpan.FromSeconds(1) });
    }

    public string Name { get; }

    public Node[] Nodes { get; }

    public string Servers => string.Join(',', Nodes.Select(node => node.Port));

    public ChorusClientOptions Options => new() { Servers = [Servers], Keys = _programs.Keys };

    /// <summary>The same with a writer's CURVE key that is limited to the keys of the model.</summary>
    public ChorusClientOptions LimitedOptions => Options with { Keys = _programs.KeysOf("limited") };

    public async Task StartAsync()
    {
        Nodes[0].Start();
        await LeaderAsync();
        foreach (Node node in Nodes[1..])
            node.Start("-join", Nodes[0].Join);
        await HealthyAsync();
    }

    public Task<Output> ClientAsync(params string[] arguments) =>
        _programs.RepeatAsync("Client", [.. arguments, "-servers", Servers]);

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

    public async Task ReplaceAsync(Node node)
    {
        await node.WipeAsync();
        await ClientAsync("members", "replace", node.Name);
        node.Start("-join", Nodes.First(other => other != node).Join);
    }

    /// <summary>Destroys the cluster, and starts a new one from a backup at the same addresses.</summary>
    public async Task RestoreAsync(string backup)
    {
        await Task.WhenAll(Nodes.Select(node => node.WipeAsync()));
        await _programs.RunAsync("Client", ["restore", backup, .. Nodes[0].Identity]);
        await StartAsync();
    }

    public void Dispose() => _probe.Dispose();

    private Task<Status?[]> StatusesAsync() => Task.WhenAll(Nodes.Select(StatusAsync));
}
