using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Chorus.Tests.Log;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Kafka;

/// <summary>A Kafka port without its cluster, or without memory.</summary>
public sealed class KafkaPortTests
{
    private readonly HostEndpoint _endpoint = FreePorts.Endpoints(1)[0];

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
    public void While_the_budget_is_used_up_large_requests_wait_and_small_ones_pass()
    {
        var budget = new MemoryBudget(1 << 20);
        using var port = new KafkaPort(new EmptyStore(), null, NullLoggerFactory.Instance) { Budget = budget };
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

    private sealed class EmptyStore : IKafkaStore
    {
        public bool MayLag => false;

        public ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation) => default;

        public ValueTask<KafkaCluster> DescribeAsync(CancellationToken cancellation) =>
            throw new NotSupportedException();

        public ValueTask<KafkaListing> ListAsync(CancellationToken cancellation) => throw new NotSupportedException();

        public ValueTask<FetchedPage> FetchAsync(string topic, TopicFetch fetch, CancellationToken cancellation) =>
            throw new NotSupportedException();
    }
}
