using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Tests.Log;
using Kind = Chorus.Common.Protocol.Member.Types.Kind;

namespace Chorus.Tests.Hosting;

/// <summary>The same command line for the first start of a node, for one more, and for an empty disk.</summary>
public sealed class EntranceTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly Dictionary<string, RunningReplica> _nodes = [];
    private readonly Dictionary<string, HostEndpoint[]> _ports =
        "abcd".ToDictionary(name => $"{name}", _ => FreePorts.Endpoints(5));

    public void Dispose()
    {
        foreach (RunningReplica node in _nodes.Values)
            node.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task Founders_begin_together_and_whoever_comes_later_joins_them()
    {
        HostPeer[] founders =
            [.. new[] { "a", "b", "c" }.Select(name => new HostPeer(new NodeId(name), _ports[name][1]))];
        foreach (string name in (string[])["a", "b", "c", "d"])
            Start(name, _ports["a"][4], founders);
        await using ChorusClient client = Client("a");
        await AwaitVoters(client, "a", "b", "c", "d");

        await Lose(client, "c");
        await AwaitVoters(client, "a", "b", "c", "d");
    }

    [Fact]
    public async Task The_first_node_begins_no_second_cluster_when_it_has_lost_its_disk()
    {
        Start("a", join: null);
        foreach (string name in (string[])["b", "c"])
            Start(name, _nodes["a"].Join);
        await using ChorusClient client = Client("b");
        await AwaitVoters(client, "a", "b", "c");

        await Lose(client, "a");
        await AwaitVoters(client, "a", "b", "c");
    }

    // It is refused with the cure, which is carried out, and the same line brings it back.
    private async Task Lose(ChorusClient client, string name)
    {
        RunningReplica node = _nodes[name];
        node.Stop();
        Directory.Delete(Path.Combine(_folder.Path, name), recursive: true);
        node.Start();
        ChorusException refused = Assert.IsType<ChorusException>(node.AwaitEnd());
        Assert.Contains($"{name} is a member with another data directory", refused.Message, StringComparison.Ordinal);
        Assert.Contains($"Client members replace {name}", refused.Cure, StringComparison.Ordinal);
        await Waiting.UntilAsync(
            async () => (await client.ChangeMembersAsync(
                [new MemberChange { Action = MemberChange.Types.Action.Replace, Id = name }])).IsSuccess,
            "the member to be replaced");
        node.Start();
    }

    private Task AwaitVoters(ChorusClient client, params string[] names) => Waiting.UntilAsync(
        async () => _nodes.Values.All(node => node.Failure is null ? true : throw node.Failure)
            && (await client.StatusAsync(_nodes["b"].ClientAddress)) is { } status
            && status.Members.Where(one => one.Member.Kind == Kind.Voter && one.Member.Incarnation != 0)
                .Select(one => one.Member.Id).SequenceEqual(names),
        $"{string.Join(", ", names)} to vote");

    private ChorusClient Client(string name) =>
        new(new ChorusClientOptions { Servers = [_nodes[name].ClientAddress] });

    // Founders have their transfer and feed ports at fixed distances from the peer port.
    private void Start(string name, HostEndpoint? join, HostPeer[]? founders = null) => _nodes[name] = new(
        name, Path.Combine(_folder.Path, name), endpoints: _ports[name], change: options => options with
        {
            QuietTime = TimeSpan.FromSeconds(1),
            JoinEndpoint = join,
            Peers = founders ?? [],
            TransferEndpoint = founders is null ? options.TransferEndpoint : null,
            FeedEndpoint = founders is null ? options.FeedEndpoint : null,
        });
}
