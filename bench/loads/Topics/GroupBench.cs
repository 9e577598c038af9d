using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text.Json.Nodes;
using Confluent.Kafka;

namespace Chorus.Bench.Topics;

/// <summary>
/// A fourth member of the consumer protocol joins and leaves a group, while each of its twelve partitions gets a
/// message every 50 ms.
/// </summary>
internal sealed class GroupBench(string servers, string topic)
{
    private const int Partitions = 12;
    private const int Stayers = 3;
    private const int IntervalMs = 50;

    // The longest interval of heartbeats. Changes are spread over it, or they would keep step with them.
    private const int SpreadMs = 5_000;

    private readonly ConcurrentDictionary<int, int> _shares = [];
    private readonly ConcurrentDictionary<int, bool> _revoked = [];

    // For each partition, the longest time from the creation of a message to its delivery.
    private readonly ConcurrentDictionary<int, double> _delaysMs = [];

    public async Task<string> RunAsync(int rounds)
    {
        using var stop = new CancellationTokenSource();
        Task[] running =
            [ProduceAsync(stop.Token), .. Enumerable.Range(0, Stayers).Select(one => Start(one, stop.Token))];
        await AwaitSharesAsync(Stayers);
        List<Change> joins = [], leaves = [];
        for (int round = 0; round < rounds; round++)
        {
            using var leave = new CancellationTokenSource();
            int pauseMs = 1_000 + (SpreadMs * round / rounds);
            Task visitor = Task.CompletedTask;
            joins.Add(await MeasureAsync(pauseMs, () => visitor = Start(Stayers, leave.Token), Stayers + 1));
            leaves.Add(await MeasureAsync(pauseMs, leave.Cancel, Stayers));
            await visitor;
        }
        await stop.CancelAsync();
        await Task.WhenAll(running);
        return new JsonObject
        {
            ["a join settles, mean seconds"] = joins.Average(change => change.Seconds),
            ["a leave settles, mean seconds"] = leaves.Average(change => change.Seconds),
            ["most partitions that a change moves, of 12"] = joins.Concat(leaves).Max(change => change.Moved),
            ["longest delay in the others, ms"] = joins.Concat(leaves).Max(change => change.DelayMs),
        }.ToJsonString();
    }

    private async Task<Change> MeasureAsync(int pauseMs, Action change, int members)
    {
        await Task.Delay(pauseMs);
        _revoked.Clear();
        _delaysMs.Clear();
        var clock = Stopwatch.StartNew();
        change();
        await AwaitSharesAsync(members);
        double seconds = clock.Elapsed.TotalSeconds;
        // A pause shows only when its messages arrive.
        await Task.Delay(500);
        IEnumerable<int> kept = Enumerable.Range(0, Partitions).Except(_revoked.Keys);
        return new Change(seconds, _revoked.Count, kept.Max(partition => _delaysMs[partition]));
    }

    private async Task AwaitSharesAsync(int members)
    {
        while (Enumerable.Range(0, members).Any(member => _shares.GetValueOrDefault(member) != Partitions / members))
            await Task.Delay(10);
    }

    private async Task ProduceAsync(CancellationToken stop)
    {
        using var producer = new ProducerBuilder<Null, Null>(new ProducerConfig { BootstrapServers = servers }).Build();
        while (!stop.IsCancellationRequested)
        {
            for (int partition = 0; partition < Partitions; partition++)
                producer.Produce(new TopicPartition(topic, partition), new());
            await Task.Delay(IntervalMs, CancellationToken.None);
        }
    }

    private Task Start(int member, CancellationToken stop) =>
        Task.Factory.StartNew(() => Consume(member, stop), TaskCreationOptions.LongRunning);

    private void Consume(int member, CancellationToken stop)
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = servers,
            GroupId = topic,
            GroupProtocol = GroupProtocol.Consumer,
        };
        using var consumer = new ConsumerBuilder<Ignore, Ignore>(config)
            .SetPartitionsRevokedHandler((_, revoked) => revoked.ForEach(one => _revoked[one.Partition] = true))
            .Build();
        consumer.Subscribe(topic);
        while (!stop.IsCancellationRequested)
        {
            if (consumer.Consume(20) is { } result)
            {
                double delayMs = (DateTime.UtcNow - result.Message.Timestamp.UtcDateTime).TotalMilliseconds;
                _delaysMs.AddOrUpdate(result.Partition, delayMs, (_, longest) => Math.Max(longest, delayMs));
            }
            _shares[member] = consumer.Assignment.Count;
        }
        consumer.Close();
        _shares[member] = 0;
    }

    private sealed record Change(double Seconds, int Moved, double DelayMs);
}
