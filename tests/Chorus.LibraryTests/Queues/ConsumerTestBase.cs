using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Chorus.Tests.Queues;

/// <summary>Replicas in memory, and hosts whose consumer "c" of the topic "jobs" runs a script.</summary>
public abstract class ConsumerTestBase : IAsyncLifetime
{
    protected const string Dead = "{jobs}.c.dead";

    protected static readonly HostedConsumerOptions Quick = new() { Shared = true, Tries = 3, RetryDelay = default };

    private readonly List<IHost> _hosts = [];

    protected ConcurrentQueue<(int Job, int Attempt)> Calls { get; } = [];

    protected TaskCompletionSource Gate { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    protected ChorusTestCluster Cluster { get; private set; } = null!;

    protected KeyValueStore Store { get; private set; } = null!;

    protected delegate Task Script(ReceivedMessage<int> message, KeyValueTransaction effects, CancellationToken token);

    protected TimeSpan ShutdownTimeout { get; set; } = TimeSpan.FromSeconds(30);

    protected TopicClient Jobs => Store.Topic("jobs");

    public async Task InitializeAsync()
    {
        Cluster = await ChorusTestCluster.StartAsync(3, () => new KvStateMachine());
        Store = new KeyValueStore(Cluster.Client);
    }

    public async Task DisposeAsync()
    {
        Gate.TrySetResult();
        _hosts.ForEach(host => host.Dispose());
        await Cluster.DisposeAsync();
    }

    private protected static TopicStep Step(TopicStep.Types.Kind kind) =>
        new() { Kind = kind, Topic = "jobs", Consumer = "c", Count = 1, LeaseMs = 100, TakesSuspect = true };

    protected async Task<IHost> StartAsync(
        Script script, HostedConsumerOptions? options = null, ICommandClient? client = null)
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddSingleton(script).AddSingleton(Calls)
            .AddChorusClient(client ?? Cluster.Client).AddChorusConsumer<int, Handler>("jobs", "c", options ?? Quick);
        builder.Services.Configure<HostOptions>(host => host.ShutdownTimeout = ShutdownTimeout);
        _hosts.Add(builder.Build());
        await _hosts[^1].StartAsync();
        return _hosts[^1];
    }

    protected Task<PublishResult[]> PublishAsync(int count) =>
        Task.WhenAll(Enumerable.Range(0, count).Select(number => Jobs.PublishAsync(number)));

    protected Task UntilAsync(Func<ConsumerDescription, bool> holds) => Waiting.UntilAsync(
        async () => await Jobs.DescribeAsync() is { Consumers: [var consumer] } && holds(consumer), "the consumer");

    protected Task<List<ReceivedMessage<int>>> ReadAsync(string topic) =>
        Store.Topic(topic).ReadAsync<int>(TopicPosition.At(0), new() { StopAtEnd = true }).ToListAsync().AsTask();

    protected sealed class Handler(Script script, ConcurrentQueue<(int, int)> calls) : IMessageHandler<int>
    {
        public Task HandleAsync(
            ReceivedMessage<int> message, KeyValueTransaction effects, CancellationToken cancellation)
        {
            calls.Enqueue((message.Value, message.Attempt));
            return script(message, effects, cancellation);
        }
    }
}
