using System.Collections.Concurrent;
using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Chorus.Testing;
using Chorus.Tests.Kafka;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Topics;

/// <summary>A reader that waits for many partitions sends few requests, and still gets each message.</summary>
public sealed class IdleReaderTests
{
    private const int Partitions = 256;

    [Fact]
    public async Task The_library_waits_for_all_partitions_together()
    {
        await using ChorusTestCluster cluster = await ChorusTestCluster.StartAsync(1, () => new KvStateMachine());
        var client = new WatchedClient(cluster.Client);
        TopicClient topic = new KeyValueStore(cluster.Client).Topic("t");
        await topic.CreateAsync(new TopicOptions { Partitions = Partitions });
        using var stop = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        await using IAsyncEnumerator<ReceivedMessage<string>> messages = new KeyValueStore(client).Topic("t")
            .ReadAsync<string>(TopicPosition.At(0), cancellation: stop.Token).GetAsyncEnumerator();
        Task<bool> delivery = messages.MoveNextAsync().AsTask();

        // Once all partitions have joined, no reader is left that asks alone.
        await Waiting.UntilAsync(
            () => Task.FromResult(client.Fetches.ToArray() is [.., true, true, true]), "the waits are shared");
        var clock = Stopwatch.StartNew();
        int before = client.Fetches.Count;
        await Waiting.UntilAsync(() => Task.FromResult(client.Fetches.Count >= before + 3), "further fetches");
        Assert.InRange(client.Fetches.Count - before - 1, 0, 2 * clock.Elapsed.TotalSeconds);

        await topic.PublishAsync("first", new PublishOptions { Partition = 77 });
        Assert.True(await delivery);
        Assert.Equal("first", messages.Current.Value);
        await topic.PublishAsync("second", new PublishOptions { Partition = 200 });
        Assert.True(await messages.MoveNextAsync());
        Assert.Equal("second", messages.Current.Value);
    }

    [Fact]
    public async Task A_Kafka_port_waits_for_all_partitions_of_another_shard_together()
    {
        await using ChorusTestCluster cluster = await ChorusTestCluster.StartAsync(1, () => new KvStateMachine());
        await new KeyValueStore(cluster.Client).Topic("t").CreateAsync(new TopicOptions { Partitions = Partitions });
        var client = new WatchedClient(cluster.Client);
        var shard = new OtherShard(new ClusterPages(new TopicRequests(client), NullLogger.Instance));
        HostEndpoint endpoint = FreePorts.Endpoints(1)[0];
        using var port = new KafkaPort(shard, null, NullLoggerFactory.Instance);
        KafkaReads.AddTo(port, new KafkaTopics(shard));
        port.Listen(endpoint, null);
        using var wire = new KafkaWire($"{endpoint}");
        void Fetch()
        {
            wire.SendFetch("t", offset: 0, Partitions, waitMs: 500);
            Assert.Equal(KafkaError.None, wire.ReceiveFetch());
        }
        Fetch();

        var clock = Stopwatch.StartNew();
        int before = client.Requests;
        for (int i = 0; i < 8; i++)
            Fetch();

        Assert.InRange(client.Requests - before, 1, 2 * clock.Elapsed.TotalSeconds);
    }

    /// <summary>Topics that a port reaches only by requests.</summary>
    private sealed class OtherShard(ClusterPages pages) : IKafkaStore
    {
        public bool MayLag => false;

        public ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation) =>
            pages.FindAsync(topic, cancellation);

        public TieredPartition Open(string topic) => pages.Open(topic);

        public ValueTask<KafkaCluster> DescribeAsync(CancellationToken cancellation) =>
            throw new NotSupportedException();

        public ValueTask<KafkaListing> ListAsync(CancellationToken cancellation) => throw new NotSupportedException();
    }

    /// <summary>Notes the fetches.</summary>
    private sealed class WatchedClient(ICommandClient client) : ICommandClient
    {
        private int _requests;

        public int Requests => Volatile.Read(ref _requests);

        /// <summary>For each fetch, whether it is that of a shared wait.</summary>
        public ConcurrentQueue<bool> Fetches { get; } = [];

        public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation) =>
            client.WriteAsync(command, cancellation);

        public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation)
        {
            Interlocked.Increment(ref _requests);
            var command = new StoreCommand(query.Span);
            if (command.Operation != KvCommand.Types.Operation.TopicFetch)
                return client.ReadAsync(query, cancellation);
            TopicFetch fetch = TopicFetch.Parser.ParseFrom(command.TopicBody);
            Fetches.Enqueue(fetch.MorePartitions.Count == Partitions - 1);
            return client.ReadAsync(query, cancellation);
        }
    }
}
