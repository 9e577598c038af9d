using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Kafka.Hosts;
using Chorus.Tests.Log;
using Chorus.Tests.LoggerProgram;
using Confluent.Kafka;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Kafka;

/// <summary>The Kafka port of a Logger, as librdkafka uses it.</summary>
public sealed class KafkaLoggerTests : IDisposable
{
    private const string Topic = "orders";

    private static readonly TopicPartition First = new(Topic, 0);

    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task Each_cluster_has_its_own_port_which_serves_the_history_and_refuses_writes_and_groups()
    {
        using RunningReplica a = new("a", Folder("a")), b = new("b", Folder("b"));
        using var logger = new RunningLogger(
            RunningLogger.Cluster("log0", Folder("log0"), a.Join),
            RunningLogger.Cluster("log1", Folder("log1"), b.Join));
        HostEndpoint[] ports = FreePorts.Endpoints(2);
        using LoggerKafka kafka = Serve(logger.View, ports);
        await PublishAsync(a, "one", "two");
        await PublishAsync(b, "other");
        Waiting.Poll(() => EndAt(logger, "log0") == 2 && EndAt(logger, "log1") == 1, "all is archived");
        await TrimAsync(a, 2);
        var clients = new KafkaClients($"{ports[0]}");

        using var consumer = clients.Consumer(("auto.offset.reset", "earliest"));
        consumer.Assign(First);
        Assert.Equal(["one", "two"], KafkaClients.Take(consumer, 2).Select(one => one.Message.Value));
        await PublishAsync(a, "three");
        Message<string?, string?> last = KafkaClients.Take(consumer, 1)[0].Message;
        Assert.Equal("three", last.Value);
        Assert.Equal(2, consumer.OffsetsForTimes([new(First, last.Timestamp)], Waiting.Patience)[0].Offset.Value);
        Assert.Equal("other", new KafkaClients($"{ports[1]}").Read(Topic, 1)[0].Message.Value);
        using IAdminClient admin = clients.Admin();
        Assert.Equal(Topic, admin.GetMetadata(Waiting.Patience).Topics.Single().Topic);

        Assert.Equal(ErrorCode.GroupAuthorizationFailed, Assert.ThrowsAny<KafkaException>(consumer.Commit).Error.Code);
        using var member = clients.Consumer();
        member.Subscribe(Topic);
        Assert.Equal(ErrorCode.GroupAuthorizationFailed, ErrorOf(member));
        using var newer = clients.Consumer(("group.protocol", "consumer"), ("log_level", "0"));
        newer.Subscribe(Topic);
        Assert.Equal(ErrorCode.GroupAuthorizationFailed, ErrorOf(newer));
        using var producer = clients.Producer();
        var refusal = await Assert.ThrowsAnyAsync<KafkaException>(() => producer.ProduceAsync(First, last));
        Assert.Equal(ErrorCode.PolicyViolation, refusal.Error.Code);
    }

    [Fact]
    public async Task A_logger_without_its_cluster_serves_what_it_has_and_a_gap_is_an_error()
    {
        LoggerCluster log0;
        using (var replica = new RunningReplica("a", Folder("a")))
        {
            using var first = new RunningLogger(log0 = RunningLogger.Cluster("log0", Folder("log0"), replica.Join));
            await using KeyValueStore store = StoreOf(replica);
            // Its files are so small that each message gets its own.
            await store.Topic(Topic).CreateAsync(new TopicOptions { Bytes = 4 << 20 });
            await PublishAsync(replica, [.. "abc".Select(letter => new string(letter, 900_000))]);
            // The archive does not wait for the log, without which a Logger cannot start alone.
            Waiting.Poll(() => EndAt(first, "log0") == 3 && first.Durable("log0") > 0, "all is archived");
        }
        string[] files = Directory.GetFiles(log0.Folder, "*.messages", SearchOption.AllDirectories);
        Assert.Equal(3, files.Length);
        File.Delete(files.Order(StringComparer.Ordinal).ElementAt(1));
        File.Delete(Path.Combine(log0.Folder, "archive"));
        HostEndpoint[] ports = FreePorts.Endpoints(1);
        var view = new LoggerView();
        using LoggerKafka kafka = Serve(view, ports);

        // The port opens before the archive.
        using var consumer = new KafkaClients($"{ports[0]}").Consumer(("auto.offset.reset", "earliest"));
        consumer.Assign(new TopicPartitionOffset(First, Offset.Beginning));
        using var logger = new RunningLogger(new() { Clusters = [log0 with { JoinEndpoint = null }] }, view: view);
        Assert.Equal('a', KafkaClients.Take(consumer, 1)[0].Message.Value![0]);
        Assert.Equal(ErrorCode.InvalidMsg, ErrorOf(consumer));
        consumer.Assign(new TopicPartitionOffset(First, 2));
        Assert.Equal('c', KafkaClients.Take(consumer, 1)[0].Message.Value![0]);
    }

    [Fact]
    public async Task A_logger_that_lacks_the_start_of_a_compacted_topic_does_not_serve_the_rest_as_all()
    {
        LoggerCluster log0;
        using (var replica = new RunningReplica("a", Folder("a")))
        {
            using var first = new RunningLogger(log0 = RunningLogger.Cluster("log0", Folder("log0"), replica.Join));
            await using KeyValueStore store = StoreOf(replica);
            // Its files are so small that each message gets its own.
            await store.Topic(Topic).CreateAsync(new TopicOptions { Compact = true, Bytes = 8 << 20 });
            foreach (string key in (string[])["a", "b"])
                await store.Topic(Topic).PublishAsync(new byte[600_000], new() { Key = key });
            Waiting.Poll(() => EndAt(first, "log0") == 2 && first.Durable("log0") > 0, "all is archived");
        }
        string[] files = Directory.GetFiles(log0.Folder, "*.messages", SearchOption.AllDirectories);
        File.Delete(files.Order(StringComparer.Ordinal).First());
        File.Delete(Path.Combine(log0.Folder, "archive"));
        HostEndpoint[] ports = FreePorts.Endpoints(1);
        using var logger = new RunningLogger(log0 with { JoinEndpoint = null });
        using LoggerKafka kafka = Serve(logger.View, ports);

        using var consumer = new KafkaClients($"{ports[0]}").Consumer(("auto.offset.reset", "earliest"));
        consumer.Assign(new TopicPartitionOffset(First, Offset.Beginning));

        Assert.Equal(ErrorCode.InvalidMsg, ErrorOf(consumer));
    }

    [Theory]
    [InlineData(1, true)]
    [InlineData(2, false)]
    public async Task A_logger_serves_a_trimmed_table_if_it_has_all_that_the_replicas_have(int removed, bool isWhole)
    {
        LoggerCluster log0;
        using (var replica = new RunningReplica("a", Folder("a")))
        {
            using var first = new RunningLogger(log0 = RunningLogger.Cluster("log0", Folder("log0"), replica.Join));
            await using KeyValueStore store = StoreOf(replica);
            // Its files are so small that each message gets its own.
            await store.Topic(Topic).CreateAsync(new TopicOptions { Compact = true, Bytes = 8 << 20 });
            foreach (string key in (string[])["a", "b", "c"])
                await store.Topic(Topic).PublishAsync(new byte[600_000], new() { Key = key });
            Waiting.Poll(() => EndAt(first, "log0") == 3 && first.Durable("log0") > 0, "all is archived");
            await TrimAsync(replica, 1);
            Waiting.Poll(
                () => first.View.DescribeTopic(Topic, "log0")!.Partitions[0].TableFirst == 1, "the trim is known");
        }
        RemoveFirstFiles(log0, removed);
        HostEndpoint[] ports = FreePorts.Endpoints(1);
        using var logger = new RunningLogger(log0 with { JoinEndpoint = null });
        using LoggerKafka kafka = Serve(logger.View, ports);

        using var consumer = new KafkaClients($"{ports[0]}").Consumer(("auto.offset.reset", "earliest"));
        consumer.Assign(new TopicPartitionOffset(First, Offset.Beginning));

        if (isWhole)
            Assert.Equal(["b", "c"], KafkaClients.Take(consumer, 2).Select(one => one.Message.Key));
        else
            Assert.Equal(ErrorCode.InvalidMsg, ErrorOf(consumer));
    }

    [Fact]
    public async Task A_consumer_starts_again_when_its_topic_is_created_anew()
    {
        using var replica = new RunningReplica("a", Folder("a"));
        using var logger = new RunningLogger(RunningLogger.Cluster("log0", Folder("log0"), replica.Join));
        HostEndpoint[] ports = FreePorts.Endpoints(1);
        using LoggerKafka kafka = Serve(logger.View, ports);
        await PublishAsync(replica, "one", "two");
        Waiting.Poll(() => EndAt(logger, "log0") == 2, "all is archived");
        using var consumer = new KafkaClients($"{ports[0]}").Consumer(("auto.offset.reset", "earliest"));
        consumer.Assign(First);
        KafkaClients.Take(consumer, 2);

        await using KeyValueStore store = StoreOf(replica);
        await store.Topic(Topic).DeleteAsync();
        await PublishAsync(replica, "new");

        Assert.Equal("new", KafkaClients.Take(consumer, 1)[0].Message.Value);
    }

    [Theory]
    [InlineData("-kafka :9592,:9593", "-kafka has 2 values")]
    [InlineData("-kafka :14003", "-kafka: another flag uses port 14003")]
    [InlineData("-kafka 192.0.2.1:9592", "-keyring and TLS")]
    [InlineData("-kafka 0.0.0.0:9592 -insecure", "-kafka-advertise")]
    [InlineData("-kafka-advertise :9592", "requires -kafka")]
    public void Flags_that_cannot_work_are_refused(string flags, string message)
    {
        ToolRun run = ToolRun.Of(["-id", "log0", "-raft", ":12003", .. flags.Split(' ')]);
        Assert.Equal(ExitCodes.Usage, run.Code);
        Assert.Contains(message, run.Error);
    }

    private static LoggerKafka Serve(LoggerView view, HostEndpoint[] ports) => LoggerKafka.Start(
        ports.Select((port, i) => new ArchivePort($"log{i}", false, port, port)), null, null, view,
        NullLoggerFactory.Instance);

    // Leaves the archive as -keep does.
    private static void RemoveFirstFiles(LoggerCluster logger, int count)
    {
        string[] files = Directory.GetFiles(logger.Folder, "*.messages", SearchOption.AllDirectories);
        foreach (string file in files.Order(StringComparer.Ordinal).Take(count))
            File.Delete(file);
        string path = Path.Combine(logger.Folder, ArchiveFile.Index);
        Assert.True(SmallFiles.TryCheck(File.ReadAllBytes(path), out ReadOnlySpan<byte> content));
        ArchiveIndex index = ArchiveIndex.Parser.ParseFrom(content);
        ArchiveIndex.Types.Partition partition = Assert.Single(index.Partitions);
        for (int i = 0; i < count; i++)
            partition.Extents.RemoveAt(0);
        partition.KeptFrom = partition.Extents[0].First;
        File.WriteAllBytes(path, SmallFiles.WithChecksum(index.ToByteArray()));
    }

    private static ErrorCode ErrorOf(IConsumer<string?, string?> consumer) =>
        Assert.Throws<ConsumeException>(() => consumer.Consume(Waiting.Patience)).Error.Code;

    private static ulong? EndAt(RunningLogger logger, string record) =>
        logger.View.DescribeTopic(Topic, record)?.Partitions[0].End;

    private static KeyValueStore StoreOf(RunningReplica replica) =>
        new(new ChorusClientOptions { Servers = [replica.ClientAddress], Timeout = Waiting.Patience });

    private static async Task PublishAsync(RunningReplica replica, params string[] values)
    {
        await using KeyValueStore store = StoreOf(replica);
        foreach (string value in values)
            await store.Topic(Topic).PublishAsync(value);
    }

    private static async Task TrimAsync(RunningReplica replica, long before)
    {
        await using KeyValueStore store = StoreOf(replica);
        await store.Topic(Topic).TrimAsync(TopicPosition.At(before), partition: 0);
    }

    private string Folder(string name) => Path.Combine(_folder.Path, name);
}
