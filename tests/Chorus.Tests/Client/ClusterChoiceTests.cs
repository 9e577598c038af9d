using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Microsoft.Extensions.Logging;

namespace Chorus.Tests.Client;

public sealed class ClusterChoiceTests
{
    private static readonly Guid Own = Guid.NewGuid();
    private static readonly Guid Other = Guid.NewGuid();
    private static readonly byte[] Command = [1];

    private readonly Endpoint _first = new(Endpoint.Loopback, FreePorts.Take(1)[0]);
    private readonly Endpoint _second = new(Endpoint.Loopback, FreePorts.Take(1)[0]);
    private readonly Events _events = new();

    [Fact]
    public async Task A_command_is_refused_while_its_servers_belong_to_two_clusters()
    {
        using FakeServer one = Leader(Own, _first), other = Leader(Other, _second);
        await using var client = new ChorusClient(Options() with { RefusesSecondCluster = true }, _events);
        Waiting.Until(() => _events.Has(840) || _events.Has(841), "both have answered");
        ClientResult result = await client.WriteAsync(Command);
        Assert.Equal((Code.Refused, 0, 0), (result.Code, one.Seen, other.Seen));
        Assert.Contains(Own.ToString(), result.Message);
        Assert.Contains(Other.ToString(), result.Message);
        Assert.NotNull(await client.StatusAsync(other.Address));
    }

    [Fact]
    public async Task A_client_does_not_move_to_another_cluster_when_its_own_dies()
    {
        using FakeServer one = Leader(Own, _first);
        await using var client = new ChorusClient(Options() with { Timeout = TimeSpan.FromSeconds(1) }, _events);
        await Waiting.UntilAsync(async () => (await client.WriteAsync(Command)).IsOk, "a write");
        one.Dispose();
        using FakeServer other = Leader(Other, _second, term: 9);
        Waiting.Until(() => _events.Has(841), "the other cluster is noticed");
        ClientResult result = await client.ReadAsync(Command);
        Assert.Equal((Code.NotLeader, 0, Own), (result.Code, other.Seen, client.ClusterId));
        Assert.Contains($"belongs to cluster {Other}", result.Message);
    }

    [Fact]
    public async Task A_hint_or_a_server_for_reads_does_not_lead_into_another_cluster()
    {
        using FakeServer one = Leader(Own, _first), other = Leader(Other, _second);
        one.Answer = FakeServer.NotLeader(other.Address);
        await using var client = new ChorusClient(one.Options(), _events);
        Task<ClientResult> write = client.WriteAsync(Command).AsTask();
        Waiting.Until(() => _events.Has(841), "the hint is followed");
        one.Answer = FakeServer.Ok;
        Assert.True((await write).IsOk);

        await using var reader = new ChorusClient(one.Options() with { ReadFrom = other.Address });
        Waiting.Until(() => reader.ClusterId == Own, "the cluster is chosen");
        Assert.Equal((Code.Refused, 0), ((await reader.ReadAsync(Command)).Code, other.Seen));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_restored_cluster_at_the_same_address_is_followed_with_a_warning_if_that_is_wanted(bool follows)
    {
        using FakeServer old = Leader(Own, _first, term: 9);
        await using var client = new ChorusClient(Options() with { FollowsRestoredCluster = follows }, _events);
        Assert.True((await client.WriteAsync(Command)).IsOk);
        old.Dispose();
        using FakeServer restored = RestoredLeader(_first);
        Waiting.Until(() => _events.Has(follows ? 842 : 841), "the new cluster is noticed");
        if (follows)
            Assert.True((await client.WriteAsync(Command)).IsOk);
        else
            Assert.NotNull(await client.StatusAsync(restored.Address));
        Assert.Equal(follows ? Other : Own, client.ClusterId);
    }

    [Fact]
    public async Task An_empty_cluster_at_the_same_address_is_refused_with_the_advice_to_restart()
    {
        using FakeServer old = Leader(Own, _first);
        await using var client = new ChorusClient(Options() with { Timeout = TimeSpan.FromSeconds(1) }, _events);
        await Waiting.UntilAsync(async () => (await client.WriteAsync(Command)).IsOk, "a write");
        old.Dispose();
        using FakeServer empty = Leader(Other, _first);
        Waiting.Until(() => _events.Has(841), "the other cluster is noticed");
        ClientResult result = await client.WriteAsync(Command);
        Assert.Equal((Code.NotLeader, 0, Own), (result.Code, empty.Seen, client.ClusterId));
        Assert.Contains("restart the client", result.Cure);
    }

    [Fact]
    public async Task A_returned_server_of_a_restored_group_is_not_taken_for_a_group_of_the_store()
    {
        var shards = new ShardSummary { Home = ByteString.CopyFrom(Guid.NewGuid().ToByteArray()) };
        Status oldStatus = StatusOf(Own, 1), restoredStatus = RestoredStatus();
        oldStatus.Shards = restoredStatus.Shards = shards.ToByteString();
        using FakeServer old = new(FakeServer.Ok, _first, oldStatus);
        using FakeServer restored = new(FakeServer.Ok, _second, restoredStatus);
        await using var client = new ChorusClient(Options() with { RefusesSecondCluster = true }, _events);
        Waiting.Until(() => _events.Has(840) || _events.Has(841), "both have answered");
        Assert.Equal((Code.Refused, 0), ((await client.WriteAsync(Command)).Code, old.Seen));
    }

    // A busy cluster without shards reports the same as a restarted group, so neither may be passed over.
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Restarted_groups_are_refused_until_they_know_their_store(bool areBothRestarted)
    {
        using FakeServer one = new(FakeServer.Ok, _first, Unapplied(Own));
        using FakeServer other = new(FakeServer.Ok, _second, areBothRestarted ? Unapplied(Other) : InStore(Other));
        await using var client = new ChorusClient(Options() with { RefusesSecondCluster = true }, _events);
        Waiting.Until(() => _events.Has(840) || _events.Has(841), "both have answered");
        ClientResult early = await client.WriteAsync(Command);
        Assert.Equal((Code.Refused, 0, 0), (early.Code, one.Seen, other.Seen));
        Assert.Contains("try again", early.Cure);

        (one.Status, other.Status) = (InStore(Own), InStore(Other));

        await Waiting.UntilAsync(async () => (await client.WriteAsync(Command)).IsOk, "a write");
    }

    [Fact]
    public async Task A_write_under_way_is_not_sent_to_the_restored_cluster()
    {
        using FakeServer old = Leader(Own, _first);
        old.KeepsSessions = true;
        old.Answer = request => request.BodyCase == Request.BodyOneofCase.Write ? null : new Response
        {
            Id = request.Id,
            Payload = new SessionOpened { Session = 7, TimeoutMs = 600_000, SequencesMax = 8 }.ToByteString(),
        };
        await using var client = new ChorusClient(Options(), _events);
        Task<ClientResult> write = client.WriteAsync(Command).AsTask();
        Waiting.Until(() => old.Seen == 2, "the session is open and the write is sent");
        old.Dispose();
        using FakeServer restored = RestoredLeader(_first);
        Assert.Equal((Code.OutcomeUnknown, 0), ((await write).Code, restored.Seen));
        restored.Answer = request => new Response { Id = request.Id, Index = request.Session };
        Assert.Equal((Code.Ok, 0ul), await client.WriteAsync(Command) is var next ? (next.Code, next.Index) : default);
    }

    [Fact]
    public async Task A_cluster_that_ran_beside_the_own_one_is_not_taken_for_a_restored_one()
    {
        using FakeServer one = Leader(Own, _first), member = Leader(Own, _second, term: 0);
        member.Status = new Status { Role = "follower", ClusterId = ByteString.CopyFrom(Own.ToByteArray()) };
        await using var client = new ChorusClient(Options(), _events);
        Assert.NotNull(await client.StatusAsync(member.Address));
        Assert.True((await client.WriteAsync(Command)).IsOk);
        member.Dispose();
        using FakeServer drill = RestoredLeader(_second);
        Waiting.Until(() => _events.Has(841), "the other cluster is noticed");
        Assert.True((await client.WriteAsync(Command)).IsOk);
        one.Dispose();
        Waiting.Until(() => client.Leader is null, "the loss is noticed");
        Assert.NotNull(await client.StatusAsync(drill.Address));
        Assert.Equal((Own, 0), (client.ClusterId, drill.Seen));
    }

    [Fact]
    public async Task The_status_of_two_clusters_is_an_error_even_if_their_nodes_have_one_name()
    {
        ChorusException error = await Assert.ThrowsAsync<ChorusException>(() => ClusterStatus.AskAsync(
            address => Task.FromResult<Status?>(StatusOf(address == "a:1" ? Own : Other, 1)), ["a:1", "b:1"], false));
        Assert.Equal("wrong_cluster", error.Code);
        Assert.Contains($"node0 at b:1 to {Other}", error.Message);
    }

    private ChorusClientOptions Options() =>
        new() { Servers = [_first.ToString(), _second.ToString()], Timeout = TimeSpan.FromSeconds(60) };

    private static FakeServer Leader(Guid cluster, Endpoint endpoint, ulong term = 1) =>
        new(FakeServer.Ok, endpoint, StatusOf(cluster, term));

    private static FakeServer RestoredLeader(Endpoint endpoint) => new(FakeServer.Ok, endpoint, RestoredStatus());

    private static Status RestoredStatus() =>
        new(StatusOf(Other, term: 1)) { Ancestors = ClusterAncestors.OfChild(Own, ByteString.Empty) };

    private static Status Unapplied(Guid cluster) => new(StatusOf(cluster, term: 1)) { LastIndex = 5 };

    private static Status InStore(Guid cluster) => new(StatusOf(cluster, term: 1))
    {
        Shards = new ShardSummary { Home = ByteString.CopyFrom(Own.ToByteArray()) }.ToByteString(),
    };

    private static Status StatusOf(Guid cluster, ulong term) =>
        new() { Id = "node0", Role = "leader", Term = term, ClusterId = ByteString.CopyFrom(cluster.ToByteArray()) };

    private sealed class Events : ILogger
    {
        private readonly System.Collections.Concurrent.ConcurrentBag<int> _ids = [];

        public bool Has(int id) => _ids.Contains(id);

        public bool IsEnabled(LogLevel logLevel) => true;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter) => _ids.Add(eventId.Id);
    }
}
