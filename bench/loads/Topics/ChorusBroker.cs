using System.Diagnostics;
using Chorus.Common.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Chorus.Bench.Topics;

/// <summary>A topic of Chorus; or its keys, for comparison.</summary>
/// <param name="cluster">Its addresses and keys.</param>
/// <param name="kind"><c>chorus</c>; <c>shared</c>: one store for all; <c>named</c> producers; <c>keys</c>.</param>
internal sealed class ChorusBroker(ChorusClientOptions cluster, string kind) : IQueueBroker
{
    private const string Topic = "bench";

    private static readonly string[] Keys = [.. Enumerable.Range(0, 10_000).Select(number => $"{number}")];

    private readonly ChorusClient _client = new(cluster with { Timeout = TimeSpan.FromSeconds(30) });
    private KeyValueStore? _shared;

    public async Task<IBroker> OpenAsync()
    {
        await new KeyValueStore(_client).Topic(Topic).CreateAsync(new TopicOptions { Bytes = 0 });
        return this;
    }

    public Func<byte[], Task> NewProducer()
    {
        KeyValueStore store = kind == "shared" ? _shared ??= new(_client) : new(_client);
        TopicClient topic = store.Topic(Topic);
        (string name, long sequence) = ($"{Guid.NewGuid():N}"[..16], 0);
        return kind switch
        {
            "keys" => value => store.SetAsync(Keys[Random.Shared.Next(Keys.Length)], value).AsTask(),
            "named" => value => topic.PublishAsync(value, new() { Producer = name, Sequence = ++sequence }),
            _ => value => topic.PublishAsync(value),
        };
    }

    public async IAsyncEnumerable<int> ReadAsync(bool fromStart)
    {
        await foreach (ReceivedMessage<byte[]> message in new KeyValueStore(_client).Topic(Topic)
            .ReadAsync<byte[]>(fromStart ? TopicPosition.At(0) : TopicPosition.End))
            yield return message.Value.Length;
    }

    /// <summary>Reads the newest messages for a second, so that the reader's code is compiled.</summary>
    public async Task WarmUpAsync(long offset)
    {
        TopicClient topic = new KeyValueStore(_client).Topic(Topic);
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < TimeSpan.FromSeconds(1);)
            await topic.ReadAsync<byte[]>(TopicPosition.At(offset), new ReadOptions { StopAtEnd = true }).CountAsync();
    }

    public async Task WorkAsync(int handlers, bool fromStart, Action handle, CancellationToken stop)
    {
        var options = new HostedConsumerOptions { Concurrency = handlers, BeginsAtEnd = !fromStart };
        using IHost host = await StartWorkersAsync(1, options, handle);
        await host.WaitForShutdownAsync(stop);
    }

    /// <summary>Starts workers of a new shared consumer. With the kind <c>keys</c>, each job writes a key.</summary>
    public async Task<IHost> StartWorkersAsync(int count, HostedConsumerOptions options, Action handle)
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddChorusClient(cluster).AddSingleton(new Handler(handle, writesKey: kind == "keys"));
        string consumer = $"{Guid.NewGuid():N}";
        for (int i = 0; i < count; i++)
            builder.Services.AddChorusConsumer<byte[], Handler>(Topic, consumer, options with { Shared = true });
        IHost host = builder.Build();
        await host.StartAsync();
        return host;
    }

    public ValueTask DisposeAsync() => _client.DisposeAsync();

    private sealed class Handler(Action handle, bool writesKey) : IMessageHandler<byte[]>
    {
        public Task HandleAsync(
            ReceivedMessage<byte[]> message, KeyValueTransaction effects, CancellationToken cancellation)
        {
            handle();
            if (writesKey)
                effects.Set(Keys[message.Offset % Keys.Length], "done");
            return Task.CompletedTask;
        }
    }
}
