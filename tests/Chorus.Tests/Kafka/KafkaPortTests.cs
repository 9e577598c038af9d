using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Chorus.Tests.Log;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Kafka;

/// <summary>A Kafka port without its cluster, or without memory.</summary>
public sealed class KafkaPortTests
{
    private readonly HostEndpoint _endpoint = FreePorts.Endpoints(1)[0];

    [Fact]
    public void A_response_that_is_being_read_is_not_dropped_in_place_of_one_that_has_stalled()
    {
        var room = new ResponseRoom(1);
        List<string> dropped = [];
        long taken = 0;
        room.Add(() => dropped.Add("slow"), () => ++taken);
        room.Add(() => dropped.Add("stalled"), () => 1);

        for (int second = 0; second < 10; second++)
            room.TryDropStalled(Environment.TickCount64 + (second * 1_000));

        Assert.Equal(["stalled"], dropped);
    }

    [Fact]
    public async Task A_replica_that_is_cut_off_answers_with_an_error_and_hangs_up()
    {
        using var server = new RunningServer("-kafka", $"{_endpoint}");
        await server.AwaitAsync("readyz");
        using var folder = new TemporaryDirectory();
        var join = HostEndpoint.Parse(server.JoinAddress, "a");
        using var other = new RunningReplica("b", folder.Path, change: options => options with { JoinEndpoint = join });
        await other.UntilVotersAsync(2);
        using var wire = new KafkaWire($"{_endpoint}");
        Assert.Equal(KafkaError.UnknownTopicOrPartition, wire.AskForEnd("t"));

        other.Stop();

        Assert.Equal(KafkaError.NotLeaderOrFollower, wire.AskForEnd("t"));
        wire.ExpectEnd();
    }

    [Fact]
    public async Task The_port_reaches_a_replica_that_listens_on_loopback_and_advertises_another_host()
    {
        // Nothing listens at that address.
        using var server = new RunningServer("-kafka", $"{_endpoint}", "-advertise", "127.0.0.2");
        await server.AwaitAsync("readyz");
        using var wire = new KafkaWire($"{_endpoint}");

        Assert.Equal(KafkaError.UnknownTopicOrPartition, wire.AskForEnd("t"));
    }

    [Fact]
    public async Task A_voter_that_is_down_stays_a_replica_but_is_not_in_sync()
    {
        using var server = new RunningServer("-kafka", $"{_endpoint}");
        await server.AwaitAsync("readyz");
        using TemporaryDirectory second = new(), third = new();
        var join = HostEndpoint.Parse(server.JoinAddress, "a");
        using var stays = new RunningReplica("b", second.Path, change: options => options with { JoinEndpoint = join });
        using var stops = new RunningReplica("c", third.Path, change: options => options with { JoinEndpoint = join });
        await stops.UntilVotersAsync(3);
        using var admin = new KafkaClients($"{_endpoint}").Admin();
        await admin.CreateTopicsAsync([new() { Name = "t", NumPartitions = 1 }]);
        int OutOfSync() => admin.GetMetadata("t", Waiting.Patience).Topics[0].Partitions is [var partition]
            ? partition.Replicas.Except(partition.InSyncReplicas).Count()
            : -1;
        Waiting.Poll(() => OutOfSync() == 0, "all replicas are in sync");

        stops.Stop();

        Waiting.Poll(() => OutOfSync() == 1, "one replica is out of sync");
    }

    [Fact]
    public async Task A_limit_that_is_reached_shows_in_the_metrics_and_in_doctor()
    {
        using var server = new RunningServer("-kafka", $"{_endpoint}");
        await server.AwaitAsync("readyz");
        using var wire = new KafkaWire($"{_endpoint}");
        byte[] subscription = new byte[KafkaGroupRules.GroupBytesMax];

        KafkaReader joined = wire.Ask(KafkaApi.JoinGroup, 0, request => request
            .String("g").Int32(10_000).String("").String("consumer").Length(1).String("range").Bytes(subscription));

        Assert.Equal(KafkaError.GroupMaxSizeReached, (KafkaError)joined.Int16());
        await using var probe = new ClusterProbe(() => [server.ClientAddress]);
        Assert.Contains(
            ClusterFindings.Of(await probe.AskAsync(), default), finding => finding.Cure == KafkaLimit.Groups.Cure);
        Waiting.Poll(
            () => server.Http.GetStringAsync("metrics").Result.Split('\n')
                .Any(line => line.StartsWith("chorus_kafka_limits_reached_total", StringComparison.Ordinal)
                    && line.EndsWith(" 1", StringComparison.Ordinal)),
            "the metric counts it");
    }

    [Fact]
    public void While_the_budget_is_used_up_large_requests_wait_and_small_ones_pass()
    {
        var budget = new MemoryBudget(1 << 20);
        using var port = new KafkaPort(new OneTopic(), null, NullLoggerFactory.Instance) { Budget = budget };
        KafkaReads.AddTo(port, new KafkaTopics(port.Store));
        port.Listen(_endpoint, null);
        using KafkaWire large = new($"{_endpoint}"), small = new($"{_endpoint}");
        budget.Take(budget.BytesMax);

        large.Send(KafkaApi.ApiVersions, 0, request => request.Bytes(new byte[20_000]));
        for (int i = 0; i < 100; i++)
            Assert.Equal(KafkaError.UnknownTopicOrPartition, small.AskForEnd("t"));
        Assert.False(large.HasResponse);

        budget.Release(budget.BytesMax);
        Assert.Equal(0, large.Receive().Int16());
        Waiting.Until(() => budget.UsedBytes == 0, "all memory is given back");
    }

    [Fact]
    public void Consumers_that_do_not_read_hold_up_neither_requests_nor_another_consumer()
    {
        var budget = new MemoryBudget(1 << 20);
        var responses = new ResponseRoom(8 << 20);
        var limits = new KafkaLimits();
        using var port = new KafkaPort(new OneTopic(), null, NullLoggerFactory.Instance)
        {
            Budget = budget,
            Responses = responses,
            Limits = limits,
        };
        KafkaReads.AddTo(port, new KafkaTopics(port.Store));
        port.Listen(_endpoint, null);
        using KafkaWire stalled = new($"{_endpoint}"), other = new($"{_endpoint}");
        // More than the buffers of a socket hold.
        for (int i = 0; i < 10; i++)
            stalled.SendFetch(OneTopic.Name, 0);
        Waiting.Until(() => stalled.HasResponse && responses.ResponseBytesMax == 0, "the responses use all room");

        Assert.Equal(0, other.Ask(KafkaApi.ApiVersions, 0, request => request.Bytes(new byte[20_000])).Int16());
        var status = new Status();
        Waiting.Until(
            () =>
            {
                other.SendFetch(OneTopic.Name, 0);
                Assert.Equal(KafkaError.None, other.ReceiveFetch());
                limits.AddTo(status);
                return status.ReachedLimits.ContainsKey(KafkaLimit.Responses.Problem);
            },
            "the stalled consumer is dropped");

        Assert.NotEqual(0ul, status.Counters["chorus_kafka_limits_reached_total"]);
        Waiting.Until(() => responses.Budget.UsedBytes == 0, "all memory is given back");
    }

    [Fact]
    public void Large_requests_that_together_exceed_the_budget_are_all_read()
    {
        var budget = new MemoryBudget(32 << 20);
        using var port = new KafkaPort(new OneTopic(), null, NullLoggerFactory.Instance) { Budget = budget };
        port.Listen(_endpoint, null);
        byte[] body = new byte[7 << 20];

        Parallel.For(0, 12, _ =>
        {
            using var wire = new KafkaWire($"{_endpoint}");
            Assert.Equal(0, wire.Ask(KafkaApi.ApiVersions, 0, request => request.Bytes(body)).Int16());
        });
    }

    // Requests that each held a part could all wait for more. A load shows that only if its requests happen to overlap.
    [Fact]
    public void A_request_takes_all_its_memory_before_its_body_arrives()
    {
        const int Size = 7 << 20;
        var budget = new MemoryBudget(32 << 20);
        using var port = new KafkaPort(new OneTopic(), null, NullLoggerFactory.Instance) { Budget = budget };
        port.Listen(_endpoint, null);

        using (var wire = new KafkaWire($"{_endpoint}"))
        {
            wire.SendOnlySize(Size);
            Waiting.Until(() => budget.UsedBytes >= Size, "the request has all its memory");
        }

        Waiting.Until(() => budget.UsedBytes == 0, "all memory is given back");
    }

    // Its one message is larger than the buffers of a socket.
    private sealed class OneTopic : IKafkaStore, IPageSource
    {
        public const string Name = "large";

        public bool MayLag => false;

        public ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation) => new(topic == Name
            ? new TopicInfo { Name = Name, Id = 1, Settings = new(), Partitions = { new PartitionInfo { End = 1 } } }
            : null);

        public ValueTask<KafkaCluster> DescribeAsync(CancellationToken cancellation) =>
            throw new NotSupportedException();

        public ValueTask<KafkaListing> ListAsync(CancellationToken cancellation) => throw new NotSupportedException();

        public TieredPartition Open(string topic) => new(this);

        public ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
        {
            var messages = new TopicMessages();
            messages.Messages.Add(new TopicMessage { Value = ByteString.CopyFrom(new byte[8 << 20]) });
            var page = new TopicPage { End = 1, Batches = { new TopicBatch { Messages = messages.ToByteString() } } };
            page.Next = 1;
            return new(ReadResult.Of(fetch, new FetchedPage(page.ToByteArray())));
        }
    }
}
