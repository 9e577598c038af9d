using Chorus.Common.Client;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;
using Kind = Chorus.Common.Protocol.Member.Types.Kind;

namespace Chorus.Tests.Replica;

/// <summary>Voters that are started again at other addresses, or without their data.</summary>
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

    [Fact]
    public async Task The_one_that_is_joined_may_start_last()
    {
        StopAll();
        HostEndpoint[] ofA = FreePorts.Endpoints(5);
        foreach (string id in new[] { "b", "c" })
            Start(id, FreePorts.Endpoints(5), options => options with { JoinEndpoint = ofA[4] });
        await _replicas["b"].UntilAsync(_ => true, "b has given up its first join");
        await _replicas["c"].UntilAsync(_ => true, "c has given up its first join");
        Start("a", ofA);
        Waiting.Poll(() => Knows("a", 3) && Knows("b", 3) && Knows("c", 3), "everybody to know everybody");
    }

    [Fact]
    public async Task A_majority_that_moved_finds_itself_by_its_list_of_peers()
    {
        StopAll();
        Dictionary<string, HostEndpoint[]> moved =
            new[] { "b", "c" }.ToDictionary(id => id, _ => FreePorts.Endpoints(5));
        HostPeer[] peers = [.. moved.Select(node => new HostPeer(new(node.Key), node.Value[1]))];
        foreach ((string id, HostEndpoint[] endpoints) in moved)
            Start(id, endpoints, old => old with { Peers = peers, TransferEndpoint = null, FeedEndpoint = null });

        Status status = await _replicas["b"].UntilAsync(status => status.Leader.Length > 0, "a leader");
        Assert.Equal(3, status.Members.Count(member => member.Member.Kind == Kind.Voter));
    }

    [Fact]
    public async Task A_logger_that_moved_is_known_there_although_nobody_answered_its_first_join()
    {
        string folder = Path.Combine(_folder.Path, "log");
        HostEndpoint[] ofC = _replicas["c"].Endpoints;
        using (var first = new RunningLogger(RunningLogger.Cluster("log", folder, ofC[4])))
            Waiting.Until(() => first.Durable("log") > 0 && File.Exists(Path.Combine(folder, "members")), "it records");
        Stop("c");

        LoggerCluster moved = RunningLogger.Cluster("log", folder, ofC[4]);
        using var logger = new RunningLogger(moved);
        await _replicas["a"].SetAsync(0, 1);
        logger.WaitFor("log", StatusOf("a")!.CommitIndex);
        Start("c", ofC);

        await _replicas["a"].UntilAsync(
            status => status.Members.Any(one => one.Member.TransferAddress == $"{moved.TransferEndpoint}"),
            "the cluster knows its new address");
    }

    [Fact]
    public async Task A_repeated_join_does_not_admit_a_removed_node()
    {
        RunningReplica a = _replicas["a"];
        Status removed = await _replicas["c"].UntilAsync(_ => true, "its status");
        Stop("c");
        // An election can take the response to a removal that is committed nevertheless.
        await Waiting.UntilAsync(
            async () => (await a.Caller.RemoveMemberAsync("c")).Code is Code.Ok or Code.NotFound, "c is removed");

        Assert.False(IsWelcome("c"));
        Assert.True(IsWelcome("b"));
        Waiting.Poll(() => Knows("a", 2), "only two members");

        // Repeats the join for as long as three attempts take.
        bool IsWelcome(string id)
        {
            using var context = new Common.Messaging.ZmqContext();
            var request = new JoinRequest
            {
                ProtocolVersion = 1,
                ClusterId = removed.ClusterId,
                StateBase = removed.StateBase,
                Member = removed.Members.Single(member => member.Member.Id == id).Member,
            };
            using var search = new MemberSearch(context, a.Join, request);
            (bool isWelcome, long nowMicros, int attempts) = (false, 0, 0);
            Waiting.Until(
                () =>
                {
                    isWelcome = search.Work(isLost: true, nowMicros += 10_000_000) is not null;
                    attempts += search.IsAsking || id == "b" ? 0 : 1;
                    return isWelcome || attempts == 3;
                },
                "the responses");
            return isWelcome;
        }
    }

    [Fact]
    public async Task The_holders_of_the_data_go_on_beside_an_empty_first_node_which_names_them()
    {
        await _replicas["a"].SetAsync(0, 1);
        Dictionary<string, HostEndpoint[]> before = _replicas.ToDictionary(one => one.Key, one => one.Value.Endpoints);
        StopAll();
        using var empty = new RunningReplica("a", Path.Combine(_folder.Path, "empty"), endpoints: before["a"]);
        await empty.UntilAsync(status => status.Role == "leader", "an empty cluster");

        Start("b", before["b"], empty);
        Start("c", before["c"], empty);

        Assert.True((await new KvClient(_replicas["b"].Caller).GetAsync("key/0"u8.ToArray())).IsOk);
        await empty.UntilAsync(
            status => StatusFindings.Of(status).Any(finding => finding.Kind == FindingCatalogue.OtherClusterCalls
                && finding.Message.Contains($"b at {before["b"][1]}, c at {before["c"][1]}")),
            "it names both");
    }

    [Fact]
    public async Task A_single_voter_that_joins_another_cluster_stops_and_asks_for_the_volume()
    {
        string folder = Path.Combine(_folder.Path, "single");
        using (var first = new RunningReplica("single", folder))
        {
            await first.SetAsync(0, 1);
            Waiting.Until(() => File.Exists(Path.Combine(folder, "members")), "it has stored its members");
        }

        // A start asks only once, and goes on unless a leader refuses it within a second.
        Exception? refusal = null;
        Waiting.Poll(() => (refusal = StartAgain()) is not null, "a refusal");

        Assert.Contains("without its volume", Assert.IsType<ChorusException>(refusal).Cure);
        Assert.Contains(StatusFindings.Of(StatusOf("a")!), one => one.Kind == FindingCatalogue.OtherClusterCalls);

        Exception? StartAgain()
        {
            bool goesOn = false;
            using var again = new RunningReplica("single", folder, _replicas["a"], make: () =>
            {
                goesOn = true;
                return new Common.KeyValue.KvStateMachine();
            });
            Waiting.Until(() => goesOn || again.Failure is not null, "the end of its join");
            again.Cancel();
            return again.AwaitEnd();
        }
    }

    [Fact]
    public async Task A_voter_finds_a_snapshot_after_all_others_have_changed_their_transfer_ports()
    {
        Dictionary<string, HostEndpoint[]> ports = _replicas.ToDictionary(one => one.Key, one => one.Value.Endpoints);
        StopAll();
        foreach (string id in new[] { "a", "b" })
        {
            ports[id][2] = FreePorts.Endpoints(1)[0];
            Start(id, ports[id], RunningReplica.CutsLog);
        }
        await Waiting.UntilAsync(
            async () =>
            {
                await Task.WhenAll(Enumerable.Range(0, 200).Select(_ => WriteAsync(_replicas["a"])));
                return _replicas.Keys.All(id => StatusOf(id)?.Counters["chorus_log_cuts_total"] > 0);
            },
            "both logs are cut");
        ulong end = StatusOf("a")!.CommitIndex;

        Start("c", ports["c"]);

        await _replicas["c"].UntilAsync(status => status.AppliedIndex >= end, "it catches up");

        static Task WriteAsync(RunningReplica replica) =>
            new KvClient(replica.Caller).SetAsync("k"u8.ToArray(), new byte[4_000]).AsTask();
    }

    private void Start(string id, HostEndpoint[] endpoints, Func<ReplicaHostOptions, ReplicaHostOptions> change) =>
        _replicas.Add(id, new RunningReplica(id, Path.Combine(_folder.Path, id), endpoints: endpoints, change: change));

    private void StopAll()
    {
        Waiting.Poll(() => Knows("b", 3) && Knows("c", 3), "everybody to know the voters");
        foreach (string id in new[] { "c", "b", "a" })
            Stop(id);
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
