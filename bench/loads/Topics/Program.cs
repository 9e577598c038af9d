// bench/topics runs this:
// TopicsBench BROKER SERVERS publish|pipeline|latency|fill|replay|warm-replay|idle BYTES AMOUNT.
// AMOUNT is a number of messages for fill and replays, of consumers for idle, and seconds otherwise.
// It prints one number. Idle consumers then stay until standard input ends.
// The modes for work queues print JSON: work BYTES SECONDS BACKLOG HANDLERS..., and work-latency BYTES SECONDS.
// idle-workers is as idle. timer-delay, timer-burst and timer-fill take a number of timers, and print JSON.
// TopicsBench rebalance SERVERS TOPIC ROUNDS measures a Kafka group, and prints JSON.
// TopicsBench kitchen SERVERS SECONDS measures the README's worker, and prints JSON. So does `order` for order by key.
// TopicsBench turns SERVERS TOPIC prints JSON, after fill KEYS JOBS_PER_KEY mixed|bursts, work JOBS or latency JOBS.
// To encrypt, BENCH_KEYS names a keyring, or for NATS a certificate and its key without their endings.
using System.Diagnostics;
using System.Globalization;
using Chorus.Bench.Topics;
using Chorus.Common.Client;
using Chorus.Common.Messaging;

const int Producers = 64;
const int PipelineWindow = 2_000;

if (args is ["rebalance", var servers, var topic, var rounds])
{
    Console.WriteLine(await new GroupBench(servers, topic).RunAsync(int.Parse(rounds, CultureInfo.InvariantCulture)));
    return;
}
string? keys = Environment.GetEnvironmentVariable("BENCH_KEYS");
if (args is ["kitchen" or "order", _, var seconds])
{
    TimeSpan time = TimeSpan.FromSeconds(int.Parse(seconds, CultureInfo.InvariantCulture));
    Console.WriteLine(await (args[0] == "order"
        ? new KeyOrderBench(Cluster(), time).RunAsync()
        : new KitchenBench(Cluster(), time).RunAsync()));
    return;
}
if (args is ["turns", _, var turnsTopic, var mode, var number, ..])
{
    var turns = new TurnsBench(Cluster(), turnsTopic);
    int count = int.Parse(number, CultureInfo.InvariantCulture);
    Console.WriteLine(await (mode switch
    {
        "fill" => turns.FillAsync(count, int.Parse(args[5], CultureInfo.InvariantCulture), isMixed: args[6] == "mixed"),
        "work" => turns.WorkAsync(count),
        _ => turns.MeasureLatencyAsync(count),
    }));
    return;
}
await using IBroker broker = args[0] switch
{
    "nats" => await NatsBroker.OpenAsync(args[1], keys, writesKeys: false),
    "nats-keys" => await NatsBroker.OpenAsync(args[1], keys, writesKeys: true),
    "kafka" => await new KafkaBroker(args[1], lingerMs: 0).OpenAsync(),
    "kafka-linger" => await new KafkaBroker(args[1], lingerMs: 5).OpenAsync(),
    _ => await new ChorusBroker(Cluster(), kind: args[0]).OpenAsync(),
};
byte[] value = new byte[int.Parse(args[3], CultureInfo.InvariantCulture)];
Random.Shared.NextBytes(value);
int amount = int.Parse(args[4], CultureInfo.InvariantCulture);
if (args[2] is "timer-delay" or "timer-burst" or "timer-fill")
{
    Console.WriteLine(await TimerBench.RunAsync(servers: args[1], mode: args[2], value, amount));
    return;
}
if (args[2] is "work" or "work-latency")
{
    var queue = new QueueBench((IQueueBroker)broker, TimeSpan.FromSeconds(amount));
    int[] sizes = [.. args[5..].Select(text => int.Parse(text, CultureInfo.InvariantCulture))];
    Console.WriteLine(await (args[2] == "work"
        ? queue.MeasureRatesAsync(backlog: sizes[0], handlerCounts: sizes[1..])
        : queue.MeasureLatencyAsync(value)));
    return;
}
if (args[2] is "idle" or "idle-workers")
{
    if (args[2] == "idle")
        ((KafkaBroker)broker).AddIdleConsumers(amount);
    else
        await ((ChorusBroker)broker).StartWorkersAsync(amount, new() { BeginsAtEnd = true }, () => { });
    Console.WriteLine(amount);
    await Console.In.ReadToEndAsync();
    return;
}
if (args[2] == "warm-replay")
    await ((ChorusBroker)broker).WarmUpAsync(offset: Math.Max(0, amount - ((1 << 20) / value.Length)));
double result = await (args[2] switch
{
    "publish" => PublishesPerSecondAsync(),
    "pipeline" => PipelinedPerSecondAsync(),
    "latency" => MedianMicrosAsync(),
    "fill" => FillAsync(),
    _ => ReplaySecondsAsync(),
});
Console.WriteLine(result.ToString(CultureInfo.InvariantCulture));

ChorusClientOptions Cluster() =>
    new() { Servers = [args[1]], Keys = keys is null ? null : Keyring.Open(keys, "client") };

// As long again goes before the measurement, to warm up.
async Task<double> PublishesPerSecondAsync()
{
    var clock = Stopwatch.StartNew();
    long[] counts = await Task.WhenAll(Enumerable.Range(0, Producers).Select(async _ =>
    {
        Func<byte[], Task> publish = broker.NewProducer();
        for (long count = 0; ; count += clock.Elapsed.TotalSeconds >= amount ? 1 : 0)
        {
            await publish(value);
            if (clock.Elapsed.TotalSeconds >= 2 * amount)
                return count;
        }
    }));
    return (double)counts.Sum() / amount;
}

async Task<double> PipelinedPerSecondAsync()
{
    Func<byte[], Task> publish = broker.NewProducer();
    var clock = Stopwatch.StartNew();
    await PipelineAsync(publish, _ => clock.Elapsed.TotalSeconds < amount);
    clock.Restart();
    return await PipelineAsync(publish, _ => clock.Elapsed.TotalSeconds < amount) / clock.Elapsed.TotalSeconds;
}

async Task<double> MedianMicrosAsync()
{
    Func<byte[], Task> publish = broker.NewProducer();
    await using IAsyncEnumerator<int> messages = broker.ReadAsync(fromStart: false).GetAsyncEnumerator();
    Task<bool> delivery = messages.MoveNextAsync().AsTask();
    await Task.Delay(1_000);
    List<double> micros = [];
    for (var clock = Stopwatch.StartNew(); ; delivery = messages.MoveNextAsync().AsTask())
    {
        long start = Stopwatch.GetTimestamp();
        Task acknowledged = publish(value);
        await delivery;
        if (clock.Elapsed.TotalSeconds >= amount)
            micros.Add(Stopwatch.GetElapsedTime(start).TotalMicroseconds);
        await acknowledged;
        if (clock.Elapsed.TotalSeconds >= 2 * amount)
            return micros.Order().ElementAt(micros.Count / 2);
    }
}

async Task<double> FillAsync()
{
    var clock = Stopwatch.StartNew();
    await PipelineAsync(broker.NewProducer(), count => count < amount);
    return clock.Elapsed.TotalSeconds;
}

// Returns the number of messages, when all are acknowledged.
async Task<int> PipelineAsync(Func<byte[], Task> publish, Predicate<int> continuesAfter)
{
    Queue<Task> pending = [];
    int count = 0;
    for (; continuesAfter(count); count++)
    {
        if (pending.Count == PipelineWindow)
            await pending.Dequeue();
        pending.Enqueue(publish(value));
    }
    await Task.WhenAll(pending);
    return count;
}

async Task<double> ReplaySecondsAsync()
{
    var clock = Stopwatch.StartNew();
    int count = 0;
    await foreach (int length in broker.ReadAsync(fromStart: true))
    {
        if (length != value.Length)
            throw new InvalidOperationException($"message {count} has {length} bytes");
        if (++count == amount)
            break;
    }
    return clock.Elapsed.TotalSeconds;
}
