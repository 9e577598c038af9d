using System.Net;
using System.Text.Json;
using Chorus.Common.Client;
using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>
/// Reads a topic from offset 0 by each protocol of a Logger. A skipped or wrong message is a violation.
/// </summary>
internal sealed class HistoryReaders(
    Run run, ChorusClientOptions options, string http, string kafka, IReadOnlyList<string> published)
{
    private static readonly HttpClient Browser = new(new SocketsHttpHandler { UseProxy = false });

    /// <summary>The offsets and values of one response; none while the Logger is unavailable.</summary>
    public static async Task<List<(long Offset, string Value)>> PageAsync(string http, long from)
    {
        using HttpResponseMessage response =
            await Browser.GetAsync($"http://{http}/topic/{BucketScenario.Topic}/messages?from={from}&limit=100");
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

    public Task ReadAllAsync() => run.AllAsync(
        ReadByLibraryAsync(), ReadByHttpAsync(), Task.Factory.StartNew(ReadByKafka, TaskCreationOptions.LongRunning));

    private void Check(string reader, int expected, long offset, string? value)
    {
        string text = value?.Trim('"', ' ') ?? "";
        Run.Expect(
            offset == expected && text == published[expected],
            $"{reader} got '{text}' at offset {offset} instead of '{published[expected]}' at {expected}");
        run.Count($"messages by {reader}");
    }

    private async Task ReadByLibraryAsync()
    {
        await using var client = new ChorusClient(options);
        var reading = new ReadOptions { StopAtEnd = true, OnUnavailable = _ => { } };
        int next = 0;
        await foreach (var message in new KeyValueStore(client).Topic(BucketScenario.Topic)
            .ReadAsync<string>(TopicPosition.At(0), reading, run.Stop))
            Check("the library", next++, message.Offset, message.Value);
        Run.Expect(next == published.Count, $"the library ends at offset {next} of {published.Count}");
    }

    private Task ReadByHttpAsync()
    {
        int next = 0;
        return run.UntilClearAsync("HTTP has delivered all messages", async () =>
        {
            foreach ((long offset, string value) in await PageAsync(http, next))
                Check("HTTP", next++, offset, value);
            return next == published.Count ? null : $"it is at offset {next}";
        });
    }

    // With "latest", an offset that is out of range would make it skip everything.
    private void ReadByKafka()
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = kafka,
            GroupId = "unused",
            EnableAutoCommit = false,
            AutoOffsetReset = AutoOffsetReset.Latest,
            TopicMetadataRefreshIntervalMs = 1_000,
        };
        using IConsumer<Ignore, string> consumer =
            new ConsumerBuilder<Ignore, string>(config).SetLogHandler((_, _) => { }).Build();
        consumer.Assign(new TopicPartitionOffset(BucketScenario.Topic, 0, Offset.Beginning));
        for (int next = 0; next < published.Count; next++)
        {
            ConsumeResult<Ignore, string>? result = consumer.Consume(Run.Deadline);
            Run.Expect(result is not null, $"Kafka's client gets nothing at offset {next}");
            Check("Kafka", next, result!.Offset, result.Message.Value);
        }
    }
}
