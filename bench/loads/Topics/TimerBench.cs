using System.Diagnostics;
using System.Text.Json.Nodes;
using Chorus.Common.Client;

namespace Chorus.Bench.Topics;

/// <summary>The measurements of <c>bench/topics timers</c>. Client and servers share one clock.</summary>
internal sealed class TimerBench(ChorusClient client, byte[] value)
{
    private const int Writers = 16;
    private const int Setters = 4;
    private const int Window = 1_024;

    // Long enough for the replicas to become idle, and no multiple of their ticks.
    private static readonly TimeSpan Spacing = TimeSpan.FromMilliseconds(213);
    private static readonly TimeSpan BaseTime = TimeSpan.FromSeconds(2);

    private readonly KeyValueStore _store = new(client);
    private readonly TopicClient _topic = new KeyValueStore(client).Topic($"timers-{Guid.NewGuid():N}");
    private long _writes;

    public static async Task<JsonObject> RunAsync(string servers, string mode, byte[] value, int count)
    {
        await using var client = new ChorusClient(new() { Servers = [servers], Timeout = TimeSpan.FromSeconds(30) });
        var bench = new TimerBench(client, value);
        return mode switch
        {
            "timer-delay" => await bench.MeasureDelayAsync(count),
            "timer-burst" => await bench.MeasureBurstAsync(count),
            _ => new() { ["rate"] = await bench.SetAsync(count, TimerSchedule.After(TimeSpan.FromDays(1))) },
        };
    }

    // From the due time to the reader.
    private async Task<JsonObject> MeasureDelayAsync(int count)
    {
        DateTimeOffset first = DateTimeOffset.UtcNow + BaseTime;
        await Task.WhenAll(Enumerable.Range(0, count)
            .Select(number => _topic.ScheduleAsync(value, TimerSchedule.At(first + (number * Spacing)))));
        List<double> delays = await _topic.ReadAsync<byte[]>(TopicPosition.At(0)).Take(count)
            .Select(message => (DateTimeOffset.UtcNow - first - (message.Offset * Spacing)).TotalMilliseconds)
            .ToListAsync();
        delays.Sort();
        return new() { ["p50"] = delays[count / 2], ["p99"] = delays[count * 99 / 100] };
    }

    // The rate of key writes while the timers fire is compared with that just before and just after.
    private async Task<JsonObject> MeasureBurstAsync(int count)
    {
        DateTimeOffset due = DateTimeOffset.UtcNow + (5 * BaseTime);
        await SetAsync(count, TimerSchedule.At(due));
        using var stop = new CancellationTokenSource();
        Task writing = Task.WhenAll(Enumerable.Range(0, Writers).Select(number => WriteAsync(number, stop.Token)));
        TimeSpan warmUp = due - BaseTime - DateTimeOffset.UtcNow;
        await Task.Delay(warmUp > TimeSpan.Zero ? warmUp : throw new TimeoutException("setting them took too long"));
        double before = await WriteRateAsync(Task.Delay(BaseTime));
        double during = await WriteRateAsync(AwaitAllFiredAsync());
        double seconds = (DateTimeOffset.UtcNow - due).TotalSeconds;
        double after = await WriteRateAsync(Task.Delay(BaseTime));
        await stop.CancelAsync();
        await writing;
        if ((await _topic.DescribeAsync())!.Partitions[0].End != count)
            throw new InvalidOperationException("the topic does not have one message for each timer");
        return new() { ["seconds"] = seconds, ["writes"] = during, ["ratio"] = 2 * during / (before + after) };
    }

    // Returns the timers a second.
    private async Task<double> SetAsync(int count, TimerSchedule schedule)
    {
        var clock = Stopwatch.StartNew();
        await Task.WhenAll(Enumerable.Range(0, Setters).Select(_ => SetShareAsync(count / Setters, schedule)));
        return count / clock.Elapsed.TotalSeconds;
    }

    // A store has one command for a topic's timers under way at a time.
    private async Task SetShareAsync(int count, TimerSchedule schedule)
    {
        var store = new KeyValueStore(client);
        for (int number = 1; number <= count; number++)
        {
            _ = store.Topic(_topic.Name).ScheduleAsync(value, schedule);
            if (number % Window == 0 || number == count)
                await store.FlushAsync();
        }
    }

    private async Task AwaitAllFiredAsync()
    {
        while (await _topic.DescribeAsync() is { Timers: > 0 })
            await Task.Delay(20);
    }

    private async Task WriteAsync(int number, CancellationToken stop)
    {
        for (; !stop.IsCancellationRequested; Interlocked.Increment(ref _writes))
            await _store.SetAsync($"{number}", value, cancellation: CancellationToken.None);
    }

    private async Task<double> WriteRateAsync(Task period)
    {
        long before = Interlocked.Read(ref _writes);
        var clock = Stopwatch.StartNew();
        await period;
        return (Interlocked.Read(ref _writes) - before) / clock.Elapsed.TotalSeconds;
    }
}
