using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;
using Kind = Chorus.Common.Protocol.Member.Types.Kind;

namespace Chorus.Tests.Replica;

/// <summary>Voters that are started again at other addresses, without a word to the others.</summary>
public sealed class MovedMembersTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly Dictionary<string, RunningReplica> _replicas = [];

    public MovedMembersTests()
    {
        foreach (string id in new[] { "a", "b", "c" })
        {
            Start(id, FreePorts.Endpoints(5), _replicas.GetValueOrDefault("a"));
            Waiting.Poll(() => Knows("a", _replicas.Count), $"{id} to vote");
        }
    }

    public void Dispose()
    {
        foreach (RunningReplica replica in _replicas.Values)
            replica.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task One_that_moved_is_known_by_all_its_addresses_and_found_when_it_leads()
    {
        string[] known = [.. _replicas.Values.Select(replica => replica.ClientAddress)];
        Stop("c");
        Start("c", FreePorts.Endpoints(5));
        Waiting.Poll(() => Knows("a", 3) && Knows("b", 3) && Knows("c", 3), "everybody to know it");
        await using var client = new ChorusClient(new ChorusClientOptions { Servers = known });
        await Waiting.UntilAsync(
            async () => (await client.TransferLeadershipAsync("c")).Code == Code.Ok, "it to lead");
        var store = new KvClient(client);
        ClientResult written = await store.SetAsync("k"u8.ToArray(), "v"u8.ToArray());
        Assert.True(written.Code == Code.Ok, written.Message);
        Assert.Equal(_replicas["c"].ClientAddress, client.Leader);
    }

    [Fact]
    public void Two_that_change_places_are_both_known_again()
    {
        HostEndpoint[] ofB = _replicas["b"].Endpoints, ofC = _replicas["c"].Endpoints;
        Stop("b");
        Stop("c");
        Start("b", ofC);
        Start("c", ofB);
        Waiting.Poll(() => Knows("a", 3) && Knows("b", 3) && Knows("c", 3), "everybody to know them");
    }

    [Fact]
    public void A_cluster_that_moved_as_a_whole_finds_itself_through_one_that_is_joined()
    {
        foreach (string id in new[] { "a", "b", "c" })
            Stop(id);
        Start("a", FreePorts.Endpoints(5));
        Waiting.Poll(() => StatusOf("a") is not null, "the first one");
        Start("b", FreePorts.Endpoints(5), _replicas["a"]);
        Start("c", FreePorts.Endpoints(5), _replicas["a"]);
        Waiting.Poll(() => Knows("a", 3) && Knows("b", 3) && Knows("c", 3), "everybody to know everybody");
    }

    private void Start(string id, HostEndpoint[] endpoints, RunningReplica? join = null) => _replicas.Add(
        id, new RunningReplica(id, Path.Combine(_folder.Path, id), join, endpoints: endpoints));

    private void Stop(string id)
    {
        _replicas.Remove(id, out RunningReplica? stopped);
        stopped!.Dispose();
    }

    // Transfer and feed are in no message between replicas: what is said of them comes from the configuration.
    private bool Knows(string id, int voters) =>
        StatusOf(id) is { } status
        && status.Members.Count(member => member.Member.Kind == Kind.Voter) == voters
        && status.Members.All(member => _replicas.TryGetValue(member.Member.Id, out RunningReplica? replica)
            && member.Member.PeerAddress == replica.Peer.ToString()
            && member.Member.ClientAddress == replica.ClientAddress
            && member.Member.TransferAddress == replica.Transfer.ToString()
            && member.Member.FeedAddress == replica.Feed.ToString());

    private Status? StatusOf(string id) => _replicas[id].StatusAsync().Result;
}
