// bench/topics runs this: TopicsBench chorus|keys|nats SERVERS publish|latency|fill|replay BYTES AMOUNT.
// AMOUNT is seconds for publish and latency, and a number of messages otherwise. It prints one number.
using System.Diagnostics;
using System.Globalization;
using Chorus.Bench.Topics;

const int Producers = 64;
const int FillWindow = 2_000;

await using IBroker broker = args[0] == "nats"
    ? await NatsBroker.OpenAsync(args[1])
    : await new ChorusBroker(args[1], setsKeys: args[0] == "keys").OpenAsync();
byte[] value = new byte[int.Parse(args[3], CultureInfo.InvariantCulture)];
Random.Shared.NextBytes(value);
int amount = int.Parse(args[4], CultureInfo.InvariantCulture);
double result = await (args[2] switch
{
    "publish" => PublishesPerSecondAsync(),
    "latency" => MedianMicrosAsync(),
    "fill" => FillAsync(),
    _ => ReplaySecondsAsync(),
});
Console.WriteLine(result.ToString(CultureInfo.InvariantCulture));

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
    Func<byte[], Task> publish = broker.NewProducer();
    Queue<Task> pending = [];
    for (int i = 0; i < amount; i++)
    {
        if (pending.Count == FillWindow)
            await pending.Dequeue();
        pending.Enqueue(publish(value));
    }
    await Task.WhenAll(pending);
    return clock.Elapsed.TotalSeconds;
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
