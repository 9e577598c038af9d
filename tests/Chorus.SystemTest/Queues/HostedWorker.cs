using Chorus.Common.Client;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Chorus.SystemTest;

/// <summary>The process of a .NET worker in <see cref="QueueScenario"/>.</summary>
internal sealed class HostedWorker : IMessageHandler<int>
{
    public static Task<int> RunAsync(string servers) => RunAsync<HostedWorker>(servers, QueueJob.Topic, new()
    {
        Shared = true,
        Tries = QueueJob.Tries,
        RetryDelay = TimeSpan.FromMilliseconds(10),
        Lease = TimeSpan.FromSeconds(QueueJob.LeaseSeconds),
        DeadLetterTopic = QueueJob.Dead,
    });

    public static async Task<int> RunAsync<THandler>(string servers, string topic, HostedConsumerOptions options)
        where THandler : class, IMessageHandler<int>
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Logging.AddConsole(console => console.LogToStandardErrorThreshold = LogLevel.Trace);
        builder.Services.AddChorusClient(servers).AddChorusConsumer<int, THandler>(topic, QueueJob.Consumer, options);
        await builder.Build().RunAsync();
        return 0;
    }

    public async Task HandleAsync(
        ReceivedMessage<int> message, KeyValueTransaction effects, CancellationToken cancellation)
    {
        int number = message.Value;
        effects.Set($"{QueueJob.Done}/{number}", ".NET").Publish(QueueJob.Done, number, new() { Key = ".NET" });
        await QueueJob.WorkAsync(number);
        if (QueueJob.IsRejected(number))
            throw new RejectMessageException($"job {number} is rejected");
        if (QueueJob.Fails(number, message.Attempt))
            throw new InvalidOperationException($"job {number} has failed");
    }
}

/// <summary>A worker whose jobs wait for a thread for longer than their lease. It prints their attempts.</summary>
internal sealed class StarvedWorker : IMessageHandler<int>
{
    public const string Topic = "starved";

    /// <summary>Three for each thread.</summary>
    public const int Jobs = 24;

    public static Task<int> RunAsync(string servers)
    {
        StarvationScenario.LimitThreadPool();
        return HostedWorker.RunAsync<StarvedWorker>(
            servers, Topic, new() { Shared = true, Concurrency = Jobs, Lease = TimeSpan.FromSeconds(4) });
    }

    public Task HandleAsync(ReceivedMessage<int> message, KeyValueTransaction effects, CancellationToken cancellation)
    {
        Console.WriteLine(message.Attempt);
        Run.Block(3_000);
        return Task.CompletedTask;
    }
}
