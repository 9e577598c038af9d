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

/// <summary>The measurements of <c>bench/topics queue</c>. Each is preceded by a warm-up of the same length.</summary>
internal sealed class QueueBench(IQueueBroker broker, TimeSpan time)
{
    /// <summary>Works on the backlog until the time is over, or the backlog is.</summary>
    public async Task<JsonObject> MeasureRateAsync(int handlers, long backlog)
    {
        long jobs = 0;
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < time;)
            jobs += (await WorkAsync(handlers, backlog)).Jobs;
        (long measured, double rate) = await WorkAsync(handlers, backlog);
        return new() { ["rate"] = rate, ["jobs"] = jobs + measured };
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

    // Timed from the first job on, so that the creation of the consumer does not count.
    private async Task<(long Jobs, double Rate)> WorkAsync(int handlers, long backlog)
    {
        using var stop = new CancellationTokenSource();
        var clock = new Stopwatch();
        var end = new TaskCompletionSource<double>(TaskCreationOptions.RunContinuationsAsynchronously);
        long jobs = 0;
        Task working = broker.WorkAsync(handlers, fromStart: true, Handle, stop.Token);
        await Task.WhenAny(working, end.Task);
        await stop.CancelAsync();
        await working;
        return (jobs, await end.Task);

        void Handle()
        {
            long count = Interlocked.Increment(ref jobs);
            if (count == 1)
                clock.Start();
            if (count == backlog || clock.Elapsed >= time)
                end.TrySetResult((count - handlers) / clock.Elapsed.TotalSeconds);
        }
    }
}
