using Chorus.Common.Client;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Chorus.SystemTest;

/// <summary>
/// The process of a consumer in <see cref="StarvationScenario"/>. Its handler blocks, as in a synchronous call to a
/// database, and prints the number of each message.
/// </summary>
internal sealed class BlockingHandler : IMessageHandler<int>
{
    public const string Topic = "starved";

    private const int CallMs = 100;

    public static async Task<int> RunAsync(string servers)
    {
        StarvationScenario.LimitThreadPool();
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Logging.AddConsole(console => console.LogToStandardErrorThreshold = LogLevel.Trace);
        builder.Services.AddChorusClient(servers)
            .AddChorusConsumer<int, BlockingHandler>(Topic, "workers", new() { Lease = StarvationScenario.Lease });
        await builder.Build().RunAsync();
        return 0;
    }

    public Task HandleAsync(ReceivedMessage<int> message, KeyValueTransaction effects, CancellationToken cancellation)
    {
        Console.WriteLine(message.Value);
        Run.Block(CallMs);
        return Task.CompletedTask;
    }
}
