using System.Net;
using System.Text.Json;
using Chorus.Common.Client;
using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>
/// Reads a topic from offset 0 by each protocol of the replicas and of a Logger. A skipped or wrong message is a
/// violation.
/// </summary>
internal sealed class HistoryReaders(Run run, Cluster cluster, IReadOnlyList<string> published)
{
    private static readonly HttpClient Browser = new(new SocketsHttpHandler { UseProxy = false });
    private static readonly TopicPartition First = new(BucketScenario.Topic, 0);

    private Node Replica => cluster.Nodes[^1];

    /// <summary>The offsets and values of one response; none while the messages are unavailable.</summary>
    public static async Task<List<(long Offset, string Value)>> PageAsync(
        string http, long from, string topic = BucketScenario.Topic)
    {
        using HttpResponseMessage response =
            await Browser.GetAsync($"http://{http}/topic/{topic}/messages?from={from}&limit=100");
        string text = await response.Content.ReadAsStringAsync();
        if (response.StatusCode == HttpStatusCode.ServiceUnavailable)
            return [];
        Run.Expect(response.IsSuccessStatusCode, $"HTTP says {response.StatusCode} at offset {from}: {text}");
        return
        [
            .. JsonDocument.Parse(text).RootElement.GetProperty("messages").EnumerateArray()
                .Select(one => (one.GetProperty("offset").GetInt64(), one.GetProperty("value").GetString()!)),
        ];
    }

    /// <summary>The readers that know only the addresses of the replicas.</summary>
    public Task ReadAtReplicasAsync() => run.AllAsync(
        ReadByLibraryAsync(), ReadByHttpAsync("HTTP at a replica", Replica.Http), OnThread(ReadAsNewGroup));

    public Task ReadAtLoggerAsync(string http, string kafka) =>
        run.AllAsync(ReadByHttpAsync("HTTP at the Logger", http), OnThread(() => ReadWithoutGroup(kafka)));

    /// <summary>A consumer that waits for the history still gets the new messages of another topic.</summary>
    public Task ReadBesideHistoryAsync(string topic, long offset) => OnThread(() =>
    {
        using IConsumer<Ignore, string> consumer = ConsumerAt(Replica.Kafka, AutoOffsetReset.Error);
        consumer.Assign([new TopicPartitionOffset(First, 0), new TopicPartitionOffset(topic, 0, offset)]);
        Run.Expect(consumer.Consume(Run.Deadline)?.Topic == topic, "the history has held up another topic");
    });

    private static Task OnThread(Action read) => Task.Factory.StartNew(read, TaskCreationOptions.LongRunning);

    private static IConsumer<Ignore, string> ConsumerAt(string server, AutoOffsetReset reset)
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = server,
            GroupId = $"{Guid.NewGuid()}",
            EnableAutoCommit = false,
            AutoOffsetReset = reset,
            TopicMetadataRefreshIntervalMs = 1_000,
        };
        return new ConsumerBuilder<Ignore, string>(config).SetLogHandler((_, _) => { }).Build();
    }

    private void Check(string reader, int expected, long offset, string? value)
    {
        string text = Padding.Remove(value?.Trim('"') ?? "");
        Run.Expect(
            offset == expected && text == published[expected],
            $"{reader} got '{text}' at offset {offset} instead of '{published[expected]}' at {expected}");
        run.Count($"messages by {reader}");
    }

    private async Task ReadByLibraryAsync()
    {
        await using var client = new ChorusClient(cluster.Options);
        var reading = new ReadOptions { StopAtEnd = true, OnUnavailable = _ => { } };
        int next = 0;
        await foreach (var message in new KeyValueStore(client).Topic(BucketScenario.Topic)
            .ReadAsync<string>(TopicPosition.At(0), reading, run.Stop))
            Check("the library", next++, message.Offset, message.Value);
        Run.Expect(next == published.Count, $"the library ends at offset {next} of {published.Count}");
    }

    private Task ReadByHttpAsync(string reader, string http)
    {
        int next = 0;
        return run.UntilClearAsync($"{reader} has delivered all messages", async () =>
        {
            foreach ((long offset, string value) in await PageAsync(http, next))
                Check(reader, next++, offset, value);
            return next == published.Count ? null : $"it is at offset {next}";
        });
    }

    private void ReadAsNewGroup()
    {
        using IConsumer<Ignore, string> consumer = ConsumerAt(Replica.Kafka, AutoOffsetReset.Earliest);
        consumer.Subscribe(BucketScenario.Topic);
        Consume("a Kafka group at a replica", consumer);
        consumer.Commit();
        long committed = consumer.Committed([First], Run.Deadline)[0].Offset;
        Run.Expect(committed == published.Count, $"the group has committed offset {committed} of {published.Count}");
        consumer.Close();
    }

    // With "latest", an offset that is out of range would make it skip everything.
    private void ReadWithoutGroup(string server)
    {
        using IConsumer<Ignore, string> consumer = ConsumerAt(server, AutoOffsetReset.Latest);
        consumer.Assign(new TopicPartitionOffset(First, Offset.Beginning));
        Consume("Kafka at the Logger", consumer);
    }

    private void Consume(string reader, IConsumer<Ignore, string> consumer)
    {
        for (int next = 0; next < published.Count; next++)
        {
            ConsumeResult<Ignore, string>? result = consumer.Consume(Run.Deadline);
            Run.Expect(result is not null, $"{reader} gets nothing at offset {next}");
            Check(reader, next, result!.Offset, result.Message.Value);
        }
    }
}
