using NATS.Client.Core;
using NATS.Client.JetStream;
using NATS.Client.JetStream.Models;

namespace Chorus.Bench.Topics;

/// <summary>A stream of JetStream with three replicas in files, through a connection to its leader.</summary>
internal sealed class NatsBroker(NatsConnection connection) : IQueueBroker
{
    private const string Name = "bench";

    private readonly NatsJSContext _jetStream = new(connection);

    /// <param name="servers">The addresses of the servers n0, n1 and n2, separated by commas.</param>
    public static async Task<IBroker> OpenAsync(string servers)
    {
        string[] addresses = servers.Split(',');
        for (int attempt = 0; ; attempt++)
        {
            try
            {
                await using NatsConnection first = Connect(addresses[0]);
                INatsJSStream stream =
                    await new NatsJSContext(first)
                        .CreateStreamAsync(new StreamConfig(Name, [Name]) { NumReplicas = 3 });
                if (stream.Info.Cluster?.Leader is ['n', var digit])
                    return new NatsBroker(Connect(addresses[digit - '0']));
            }
            catch (NatsException) when (attempt < 60)
            {
                // The servers are still electing their leader.
            }
            await Task.Delay(500);
        }
    }

    public Func<byte[], Task> NewProducer() =>
        async value => (await _jetStream.PublishAsync(Name, value)).EnsureSuccess();

    // An ordered consumer needs no acknowledgements, and is JetStream's fastest way to read.
    public async IAsyncEnumerable<int> ReadAsync(bool fromStart)
    {
        INatsJSConsumer consumer = await _jetStream.CreateOrderedConsumerAsync(Name, new NatsJSOrderedConsumerOpts
        {
            DeliverPolicy = fromStart ? ConsumerConfigDeliverPolicy.All : ConsumerConfigDeliverPolicy.New,
        });
        await foreach (var message in consumer.ConsumeAsync<byte[]>(opts: new NatsJSConsumeOpts { MaxMsgs = 5_000 }))
            yield return message.Data!.Length;
    }

    // The client fetches ahead, as it does by default. The consumer has the three replicas of its stream.
    public async Task WorkAsync(int handlers, bool fromStart, Action handle, CancellationToken stop)
    {
        var config = new ConsumerConfig($"{Guid.NewGuid():N}")
        {
            DeliverPolicy = fromStart ? ConsumerConfigDeliverPolicy.All : ConsumerConfigDeliverPolicy.New,
            MaxAckPending = 16_384,
        };
        INatsJSConsumer consumer = await _jetStream.CreateOrUpdateConsumerAsync(Name, config, stop);
        var parallel = new ParallelOptions { MaxDegreeOfParallelism = handlers, CancellationToken = stop };
        try
        {
            await Parallel.ForEachAsync(consumer.ConsumeAsync<byte[]>(cancellationToken: stop), parallel, (job, _) =>
            {
                handle();
                return job.AckAsync(new AckOpts { DoubleAck = true }, CancellationToken.None);
            });
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // The measurement is over.
        }
        await _jetStream.DeleteConsumerAsync(Name, config.Name!, CancellationToken.None);
    }

    public ValueTask DisposeAsync() => connection.DisposeAsync();

    private static NatsConnection Connect(string address) => new(new NatsOpts
    {
        Url = $"nats://{address}",
        RequestTimeout = TimeSpan.FromSeconds(30),
        RequestReplyMode = NatsRequestReplyMode.Direct,
        SubPendingChannelFullMode = System.Threading.Channels.BoundedChannelFullMode.Wait,
    });
}
