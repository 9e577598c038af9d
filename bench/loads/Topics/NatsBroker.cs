using NATS.Client.Core;
using NATS.Client.JetStream;
using NATS.Client.JetStream.Models;

namespace Chorus.Bench.Topics;

/// <summary>A stream of JetStream with three replicas in files, through a connection to its leader.</summary>
/// <param name="connection">That connection.</param>
/// <param name="bucketConnection">One to the leader of the bucket; null unless jobs write keys.</param>
internal sealed class NatsBroker(NatsConnection connection, NatsConnection? bucketConnection) : IQueueBroker
{
    private const string Name = "bench";

    private static readonly string[] Keys = [.. Enumerable.Range(0, 10_000).Select(number => $"$KV.jobs.{number}")];
    private static readonly byte[] Done = "done"u8.ToArray();

    // This is the stream behind a key-value bucket without history. A put is a publish to it.
    private static readonly StreamConfig Bucket = new("KV_jobs", ["$KV.jobs.>"])
    {
        NumReplicas = 3,
        MaxMsgsPerSubject = 1,
        Discard = StreamConfigDiscard.New,
        AllowDirect = true,
    };

    private readonly NatsJSContext _jetStream = new(connection);
    private readonly NatsJSContext _bucket = new(bucketConnection ?? connection);

    /// <param name="servers">The addresses of the servers n0, n1 and n2, separated by commas.</param>
    /// <param name="certificate">For mutual TLS, the path of the files without .crt and .key; otherwise null.</param>
    /// <param name="writesKeys">Whether each job writes a key before it is acknowledged.</param>
    public static async Task<IBroker> OpenAsync(string servers, string? certificate, bool writesKeys)
    {
        string[] addresses = servers.Split(',');

        // A connection opens at its first use.
        NatsConnection? LeaderOf(INatsJSStream stream) =>
            stream.Info.Cluster?.Leader is ['n', var digit] ? Connect(addresses[digit - '0'], certificate) : null;

        for (int attempt = 0; ; attempt++)
        {
            try
            {
                await using NatsConnection first = Connect(addresses[0], certificate);
                var jetStream = new NatsJSContext(first);
                INatsJSStream stream =
                    await jetStream.CreateStreamAsync(new StreamConfig(Name, [Name]) { NumReplicas = 3 });
                INatsJSStream bucket = writesKeys ? await jetStream.CreateStreamAsync(Bucket) : stream;
                if (LeaderOf(stream) is { } leader && LeaderOf(bucket) is { } bucketLeader)
                    return new NatsBroker(leader, writesKeys ? bucketLeader : null);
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
            var jobs = consumer.ConsumeAsync<byte[]>(cancellationToken: stop);
            await Parallel.ForEachAsync(jobs, parallel, async (job, _) =>
            {
                handle();
                if (bucketConnection is not null)
                    await PutAsync(Keys[job.Metadata!.Value.Sequence.Stream % (ulong)Keys.Length]);
                await job.AckAsync(new AckOpts { DoubleAck = true }, CancellationToken.None);
            });
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // The measurement is over.
        }
        await _jetStream.DeleteConsumerAsync(Name, config.Name!, CancellationToken.None);
    }

    public async ValueTask DisposeAsync()
    {
        await connection.DisposeAsync();
        if (bucketConnection is not null)
            await bucketConnection.DisposeAsync();
    }

    private static NatsConnection Connect(string address, string? certificate) => new(new NatsOpts
    {
        Url = $"nats://{address}",
        RequestTimeout = TimeSpan.FromSeconds(30),
        RequestReplyMode = NatsRequestReplyMode.Direct,
        SubPendingChannelFullMode = System.Threading.Channels.BoundedChannelFullMode.Wait,
        TlsOpts = certificate is null ? NatsTlsOpts.Default : MutualTls(certificate),
    });

    private static NatsTlsOpts MutualTls(string certificate) => new()
    {
        Mode = TlsMode.Implicit,
        CaFile = $"{certificate}.crt",
        CertFile = $"{certificate}.crt",
        KeyFile = $"{certificate}.key",
    };

    private async ValueTask PutAsync(string key) => (await _bucket.PublishAsync(key, Done)).EnsureSuccess();
}
