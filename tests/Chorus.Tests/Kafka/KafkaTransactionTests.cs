using System.Diagnostics;
using System.Text.RegularExpressions;
using Chorus.Kafka.Wire;
using Chorus.Tests.Shards;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using Producer = Confluent.Kafka.IProducer<string?, string?>;

namespace Chorus.Tests.Kafka;

/// <summary>Transactions of librdkafka at the seams that neither the simulator nor the system test reaches.</summary>
[Collection(KafkaServer.Collection)]
public sealed class KafkaTransactionTests(KafkaServer server)
{
    private readonly string _name = KafkaServer.NewName();

    [Theory]
    [InlineData("zstd", "producer")]
    [InlineData("none", "gzip")]
    public async Task Compressed_and_large_messages_come_with_their_commit(string sent, string stored)
    {
        await CreateAsync(new() { ["compression.type"] = stored, ["max.message.bytes"] = "4000000" });
        using Producer producer = Start(server.Clients, ("compression.type", sent), ("message.max.bytes", "4000000"));
        string[] values = [new('a', 5_000), new('b', 2 << 20)];
        Stage(producer, "aborted");
        producer.AbortTransaction(Waiting.Patience);

        Stage(producer, values);
        producer.CommitTransaction(Waiting.Patience);

        Assert.Equal(values, server.Clients.Read(_name, 2).Select(one => one.Message.Value));
    }

    [Fact]
    public async Task A_batch_that_is_too_large_fails_the_commit_although_others_follow_it()
    {
        await CreateAsync(new() { ["max.message.bytes"] = "1000" });
        using Producer producer = Start(server.Clients);

        AssertRefused(producer, ErrorCode.MsgSizeTooLarge, ["a", new('b', 2_000), "c", "d", "e"]);

        Assert.Equal("next", server.Clients.Read(_name, 1)[0].Message.Value);
    }

    [Fact]
    public void A_producer_that_announces_offsets_and_sends_none_is_woken_within_the_ten_seconds_of_Streamiz()
    {
        const int TimeoutMs = 9_500;
        using var wire = new KafkaWire($"127.0.0.1:{server.Port}");
        KafkaReader init = wire.Ask(KafkaApi.InitProducerId, 0, body => body.String(_name).Int32(TimeoutMs));
        Assert.Equal((0, KafkaError.None), (init.Int32(), (KafkaError)init.Int16()));
        (long id, short epoch) = (init.Int64(), init.Int16());

        KafkaReader announced =
            wire.Ask(KafkaApi.AddOffsetsToTxn, 0, body => body.String(_name).Int64(id).Int16(epoch).String(_name));

        Assert.Equal((0, KafkaError.None), (announced.Int32(), (KafkaError)announced.Int16()));
        // The server leaves the connection open if the transaction has already timed out.
        wire.ExpectEnd();
    }

    [Fact]
    public async Task Beyond_its_share_of_the_quota_a_transaction_must_abort_and_the_operator_is_told()
    {
        int port = FreePorts.Take(1)[0];
        using var small = new RunningServer("-kafka", $":{port}", "-maxmemory", "8M");
        await small.AwaitAsync("readyz");
        var clients = new KafkaClients($"127.0.0.1:{port}");
        using Producer producer = Start(clients);

        AssertRefused(producer, ErrorCode.PolicyViolation, [.. Enumerable.Repeat(new string('x', 500_000), 8)]);

        Assert.Equal("next", clients.Read(_name, 1)[0].Message.Value);
        Waiting.Until(
            () => small.Http.GetStringAsync("status").Result.Contains("transaction_too_large"),
            "the status has the finding");
    }

    [Fact]
    public async Task Large_transactions_leave_room_for_a_small_one_and_the_finding_names_the_largest()
    {
        int port = FreePorts.Take(1)[0];
        using var small = new RunningServer("-kafka", $":{port}", "-kafka-transaction-memory", "4M");
        await small.AwaitAsync("readyz");
        var clients = new KafkaClients($"127.0.0.1:{port}");
        string value = new('x', 60_000);
        using Producer import = Start(clients, ("transactional.id", "import"));
        using Producer streams = Start(clients, ("client.id", "app-StreamThread-1-producer"));
        using Producer shop = Start(clients, ("transactional.id", "shop"));
        Stage(import, [.. Enumerable.Repeat(value, 34)]);
        Stage(streams, [.. Enumerable.Repeat(value, 18)]);

        streams.Produce(new TopicPartition(_name, 0), new() { Value = value });
        var refusal = Assert.ThrowsAny<KafkaException>(() => streams.CommitTransaction(Waiting.Patience));
        Stage(shop, value);
        shop.CommitTransaction(Waiting.Patience);

        // Kafka Streams recovers from this error, and not from POLICY_VIOLATION.
        Assert.Equal(ErrorCode.Local_Fenced, refusal.Error.Code);
        Waiting.Until(
            () => Regex.IsMatch(small.Http.GetStringAsync("status").Result, "import.{1,6} holds the most"),
            "the finding names the holder");
        import.CommitTransaction(Waiting.Patience);
    }

    [Fact]
    public async Task Streams_must_pause_after_repeated_refusals_and_can_then_commit()
    {
        int port = FreePorts.Take(1)[0];
        using var small = new RunningServer("-kafka", $":{port}", "-kafka-transaction-memory", "1M");
        await small.AwaitAsync("readyz");
        var clients = new KafkaClients($"127.0.0.1:{port}");
        (string, string) ofStreams = ("client.id", "app-StreamThread-1-producer");
        string value = new('x', 300_000);
        var sinceRefusal = new Stopwatch();
        for (int attempt = 0; attempt < 3; attempt++)
        {
            using Producer refused = Start(clients, ofStreams);
            Stage(refused, value);
            sinceRefusal.Restart();
            refused.Produce(new TopicPartition(_name, 0), new() { Value = value });
            Assert.ThrowsAny<KafkaException>(() => refused.CommitTransaction(Waiting.Patience));
        }

        using Producer next = Start(clients, ofStreams);

        Assert.True(sinceRefusal.Elapsed >= TimeSpan.FromSeconds(2));
        Stage(next, "fits");
        next.CommitTransaction(Waiting.Patience);
        Assert.Equal("fits", clients.Read(_name, 1)[0].Message.Value);
    }

    [Fact]
    public async Task Batches_of_Streams_are_refused_during_a_pause_and_a_commit_clears_its_record()
    {
        const int TooMany = 20;
        int port = FreePorts.Take(1)[0];
        using var small = new RunningServer("-kafka", $":{port}", "-kafka-transaction-memory", "1M");
        await small.AwaitAsync("readyz");
        using var settings = new StringContent("""{"compression": "none"}""");
        (await small.Http.PutAsync($"topic/{_name}", settings)).EnsureSuccessStatusCode();
        using var wire = new KafkaWire($"127.0.0.1:{port}");

        Waiting.Poll(
            () => !TryAsStreams(wire, TooMany) && !TryAsStreams(wire, TooMany) && !TryAsStreams(wire, messages: 1),
            "a batch that fits is refused");
        Waiting.Poll(() => TryAsStreams(wire, messages: 1), "the pause ends");

        Assert.False(TryAsStreams(wire, TooMany));
        Assert.True(TryAsStreams(wire, messages: 1));
    }

    [Fact]
    public void The_description_of_an_empty_id_is_an_invalid_request()
    {
        using var wire = new KafkaWire($"127.0.0.1:{server.Port}");

        var response = new KafkaReader(
            wire.AskWithTags(KafkaApi.DescribeTransactions, 0, body => body.Length(1).String("")), isFlexible: false);

        // The tagged fields of the header, the throttle time, and the length of the list.
        _ = (response.Int8(), response.Int32(), response.Int8());
        Assert.Equal(KafkaError.InvalidRequest, (KafkaError)response.Int16());
    }

    [Fact]
    public void A_transaction_may_be_larger_than_64_MiB()
    {
        using Producer producer = Start(server.Clients);
        string[] values = [.. Enumerable.Range(0, 80).Select(number => new string((char)('!' + number), 900_000))];

        Stage(producer, values);
        producer.CommitTransaction(Waiting.Patience);

        Assert.True(values.SequenceEqual(server.Clients.Read(_name, values.Length).Select(one => one.Message.Value)));
    }

    [Fact]
    public void A_store_is_sharded_only_between_transactions_and_then_refuses_them_with_the_reason()
    {
        int port = FreePorts.Take(1)[0];
        using var store = new RunningStore("-kafka", $":{port}");
        var clients = new KafkaClients($"127.0.0.1:{port}");
        using Producer producer = Start(clients);
        Stage(producer, "before");

        Assert.NotEqual(0, store.TryRun("shards", "init", "a", "-force", "-dry-run"));
        Assert.Contains($"open Kafka transaction {_name}", store.Program.Error, StringComparison.Ordinal);
        producer.CommitTransaction(Waiting.Patience);
        Assert.NotEqual(0, store.TryRun("shards", "init", "a"));
        Assert.Contains($"use the transactional id {_name}", store.Program.Error, StringComparison.Ordinal);
        store.Run("shards", "init", "a", "-force");

        // Java's client shows the reason only with this error.
        Waiting.Until(() => FindCoordinator(clients) == KafkaError.InvalidRequest, "the port knows of the shards");
        using Producer later = clients.Producer(("transactional.id", _name), ("log_level", "0"));
        var refusal = Assert.ThrowsAny<KafkaException>(() => later.InitTransactions(Waiting.Patience));
        Assert.Equal(ErrorCode.TransactionalIdAuthorizationFailed, refusal.Error.Code);
        Assert.Contains("a sharded store has no Kafka transactions", refusal.Message, StringComparison.Ordinal);
    }

    private static KafkaError FindCoordinator(KafkaClients clients)
    {
        using var wire = new KafkaWire(clients.Servers);
        // The tagged fields of the header, the key "tx", its type, and those of the request.
        KafkaReader response = wire.Ask(
            KafkaApi.FindCoordinator, 3, request => request.Int8(0).Int8(3).Int8('t').Int8('x').Int8(1).Int8(0));
        Assert.Equal((0, 0), (response.Int8(), response.Int32()));
        return (KafkaError)response.Int16();
    }

    private async Task CreateAsync(Dictionary<string, string> settings)
    {
        using IAdminClient admin = server.Clients.Admin();
        await admin.CreateTopicsAsync([new TopicSpecification { Name = _name, Configs = settings }]);
    }

    // Its messages outlast the patience of the test, so a commit that waits for their timeout fails it.
    private Producer Start(KafkaClients clients, params (string, string)[] settings)
    {
        Producer producer = clients.Producer(
        [
            ("transactional.id", _name), ("transaction.timeout.ms", "900000"), ("message.timeout.ms", "900000"),
            ("batch.num.messages", "1"), ("log_level", "0"), .. settings,
        ]);
        producer.InitTransactions(Waiting.Patience);
        return producer;
    }

    private void Stage(Producer producer, params string[] values)
    {
        producer.BeginTransaction();
        // Once the transaction has failed, so does this, and the commit says why.
        foreach (string value in values)
            Record.Exception(() => producer.Produce(new TopicPartition(_name, 0), new() { Value = value }));
        Assert.Equal(0, producer.Flush(Waiting.Patience));
    }

    // Commits one batch with a new producer; false if the batch is refused. The producer starts under another client
    // id, so that it does not wait for the end of a pause.
    private bool TryAsStreams(KafkaWire wire, int messages)
    {
        wire.ClientId = "other";
        KafkaReader init = wire.Ask(KafkaApi.InitProducerId, 0, body => body.String(_name).Int32(900_000));
        Assert.Equal((0, KafkaError.None), (init.Int32(), (KafkaError)init.Int16()));
        (long id, short epoch) = (init.Int64(), init.Int16());
        wire.ClientId = "app-StreamThread-1-producer";
        wire.Ask(KafkaApi.AddPartitionsToTxn, 0, body => Partition(body.String(_name).Int64(id).Int16(epoch)));

        byte[] batch = GzipBatch.OfTransaction(messages, id, epoch);
        KafkaError error = KafkaError.None;
        Waiting.Poll(() => (error = Produce()) != KafkaError.NotEnoughReplicas, "the batch is staged or refused");
        if (error == KafkaError.InvalidProducerEpoch)
            return false;
        Assert.Equal(KafkaError.None, error);
        KafkaReader end = wire.Ask(KafkaApi.EndTxn, 0, body => body.String(_name).Int64(id).Int16(epoch).Int8(1));
        Assert.Equal((0, KafkaError.None), (end.Int32(), (KafkaError)end.Int16()));
        return true;

        KafkaWriter Partition(KafkaWriter body) => body.Length(1).String(_name).Length(1).Int32(0);

        KafkaError Produce()
        {
            KafkaReader response = wire.Ask(
                KafkaApi.Produce, 3, body => Partition(body.String(_name).Int16(-1).Int32(30_000)).Bytes(batch));
            Assert.Equal((1, _name, 1, 0), (response.Int32(), response.String(), response.Int32(), response.Int32()));
            return (KafkaError)response.Int16();
        }
    }

    private void AssertRefused(Producer producer, ErrorCode code, string[] values)
    {
        Stage(producer, values);
        var refusal = Assert.Throws<KafkaTxnRequiresAbortException>(() => producer.CommitTransaction(Waiting.Patience));
        Assert.Equal(code, refusal.Error.Code);
        producer.AbortTransaction(Waiting.Patience);
        Stage(producer, "next");
        producer.CommitTransaction(Waiting.Patience);
    }
}
