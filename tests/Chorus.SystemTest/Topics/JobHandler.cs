using Chorus.Common.Client;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Chorus.SystemTest;

internal enum JobKind
{
    Plain,
    WithoutEffects,
    Slow,
    Flaky,

    // These three must become dead letters.
    Failing,
    Malformed,
    InAnotherSlot,
}

internal sealed record Job(string Topic, int Number, JobKind Kind);

/// <summary>The process of a consumer in <see cref="ConsumerScenario"/>. It prints the jobs without effects.</summary>
internal sealed class JobHandler(IKeyValueStore store) : IMessageHandler<Job>
{
    public static string DoneOf(string topic) => $"{{{topic}}}.done";

    public static async Task<int> RunAsync(string servers, string topic)
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Logging.AddConsole(console => console.LogToStandardErrorThreshold = LogLevel.Trace);
        builder.Services.AddChorusClient(servers).AddChorusConsumer<Job, JobHandler>(topic, "workers", new()
        {
            Tries = 3,
            RetryDelay = TimeSpan.FromMilliseconds(10),
            Timeout = TimeSpan.FromSeconds(20),
            Lease = TimeSpan.FromSeconds(2),
        });
        await builder.Build().RunAsync();
        return 0;
    }

    public async Task HandleAsync(
        ReceivedMessage<Job> message, KeyValueTransaction effects, CancellationToken cancellation)
    {
        (string topic, int number, JobKind kind) = message.Value;
        if (kind == JobKind.WithoutEffects)
        {
            Console.WriteLine(number);
            return;
        }
        if (kind == JobKind.Slow)
            await Run.WorkAsync(new Random(number).Next(1_200));
        // One counter for all partitions, so that their commits conflict.
        string key = DoneOf(topic);
        VersionedValue<int>? count = await store.GetVersionedAsync<int>(key, cancellation);
        (count is null ? effects.IfAbsent(key) : effects.IfVersion(key, count.Version))
            .Set(key, (count?.Value ?? 0) + 1).Publish(DoneOf(topic), number, new() { Key = message.Key });
        if (kind == JobKind.InAnotherSlot)
            effects.Set("elsewhere", number);
        // A flaky job fails up to three times, so some of them use up their tries.
        if (kind == JobKind.Failing || (kind == JobKind.Flaky && message.Attempt <= new Random(number).Next(4)))
            throw new InvalidOperationException($"job {number} has failed");
    }
}
