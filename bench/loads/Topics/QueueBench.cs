using System.Diagnostics;
using System.Text.Json.Nodes;

namespace Chorus.Bench.Topics;

/// <summary>A broker with work queues.</summary>
internal interface IQueueBroker : IBroker
{
    /// <summary>Runs a new consumer, with confirmed acknowledgements, until the token fires.</summary>
    /// <param name="handlers">How many jobs it handles at once.</param>
    /// <param name="fromStart">Whether it begins with the first message, or with the next one.</param>
    /// <param name="handle">Called for each job.</param>
    /// <param name="stop">Ends it without an exception.</param>
    Task WorkAsync(int handlers, bool fromStart, Action handle, CancellationToken stop);
}

/// <summary>The measurements of <c>bench/topics queue</c>.</summary>
internal sealed class QueueBench(IQueueBroker broker, TimeSpan time)
{
    /// <summary>The rate for each number of handlers. The first number also warms the worker up.</summary>
    public async Task<JsonObject> MeasureRatesAsync(long backlog, int[] handlerCounts)
    {
        long jobs = await LoadOf(handlerCounts[0]).WarmUpAsync();
        JsonObject result = [];
        foreach (int handlers in handlerCounts)
        {
            WorkerRound round = await LoadOf(handlers).RunAsync(time);
            jobs += round.Jobs;
            result[$"{handlers}"] = round.Rate;
            result[$"cpu {handlers}"] = round.CpuMicros;
        }
        result["jobs"] = jobs;
        result["worker's memory"] = Environment.WorkingSet >> 20;
        return result;

        WorkerLoad LoadOf(int handlers) =>
            new((handle, stop) => broker.WorkAsync(handlers, fromStart: true, handle, stop), handlers, backlog);
    }

    /// <summary>The time from a publish to the handler of an idle worker.</summary>
    public async Task<JsonObject> MeasureLatencyAsync(byte[] value)
    {
        using var stop = new CancellationTokenSource();
        using var handled = new SemaphoreSlim(0);
        Task working = broker.WorkAsync(16, fromStart: false, () => handled.Release(), stop.Token);
        Func<byte[], Task> publish = broker.NewProducer();
        await Task.Delay(2_000);
        List<double> micros = [];
        // The pause lets the acknowledgement of the last job pass.
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < 2 * time; await Task.Delay(5))
        {
            long start = Stopwatch.GetTimestamp();
            Task acknowledged = publish(value);
            await handled.WaitAsync();
            if (clock.Elapsed >= time)
                micros.Add(Stopwatch.GetElapsedTime(start).TotalMicroseconds);
            await acknowledged;
        }
        await stop.CancelAsync();
        await working;
        micros.Sort();
        return new() { ["p50"] = micros[micros.Count / 2], ["p99"] = micros[micros.Count * 99 / 100] };
    }
}
