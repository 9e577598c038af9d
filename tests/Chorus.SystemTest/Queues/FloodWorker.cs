using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// The process of a worker in <see cref="FloodScenario"/>. The jobs of each key are the numbers from 1 on, and it adds
/// them up. A job that comes out of order or twice becomes a dead letter.
/// </summary>
internal sealed class FloodWorker(IKeyValueStore store) : IMessageHandler<int>
{
    public const string Topic = "events";
    public const string FailingPrefix = "failing";
    public const string SumPrefix = "sum/";

    public static Task<int> RunAsync(string servers) => HostedWorker.RunAsync<FloodWorker>(servers, Topic, new()
    {
        Shared = true,
        OrderByKey = true,
        Concurrency = 64,
        RetryDelay = TimeSpan.FromMinutes(1),
        Lease = TimeSpan.FromSeconds(QueueJob.LeaseSeconds),
    });

    /// <summary>The sum of the numbers up to one.</summary>
    public static long SumUpTo(long number) => number * (number + 1) / 2;

    public async Task HandleAsync(
        ReceivedMessage<int> message, KeyValueTransaction effects, CancellationToken cancellation)
    {
        if (message.Key!.StartsWith(FailingPrefix, StringComparison.Ordinal))
            throw new IOException("the endpoint is down");
        if (Random.Shared.Next(50) == 0)
            throw new PostponeException(TimeSpan.FromMilliseconds(10));
        long sum = (await store.GetVersionedAsync<long>(SumPrefix + message.Key, cancellation))?.Value ?? 0;
        if (sum != SumUpTo(message.Value - 1))
            throw new RejectMessageException($"job {message.Value} of {message.Key} finds the sum {sum}");
        effects.Set(SumPrefix + message.Key, sum + message.Value);
    }
}
