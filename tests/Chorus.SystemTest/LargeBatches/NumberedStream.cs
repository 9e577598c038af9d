using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// A topic with one partition and one writer, whose messages follow from their offsets. Three of four are large enough
/// to stay in the log, even when they are compressed.
/// </summary>
internal sealed class NumberedStream(Run run, KeyValueStore store, string topic, int largeBytes = 128 << 10)
{
    private const int SmallBytes = 200;
    private const int ShiftMax = 10_000;

    private readonly string _text = Padding.Add(topic, largeBytes + ShiftMax);

    public string Topic => topic;

    public ulong Id { get; private set; }

    /// <summary>The number of acknowledged messages.</summary>
    public int Count { get; set; }

    public string MessageAt(int offset) =>
        $"{offset} {_text.AsSpan(offset % ShiftMax, offset % 4 == 1 ? SmallBytes : largeBytes)}";

    public async Task CreateAsync()
    {
        // Retention must remove nothing, however long a soak runs.
        await store.Topic(topic).CreateAsync(new TopicOptions { Partitions = 1, Bytes = 1L << 40 }, run.Stop);
        Id = (await store.Topic(topic).DescribeAsync(run.Stop))!.Id;
    }

    /// <summary>Repeats each message until it is acknowledged.</summary>
    public async Task PublishAsync(int count = 1)
    {
        for (int i = 0; i < count; i++)
            await run.UntilClearAsync($"{topic} takes a message", async () => (await TryPublishAsync())?.Message);
    }

    /// <summary>Null if the next message was acknowledged. Otherwise the next call repeats it.</summary>
    public async Task<ChorusClientException?> TryPublishAsync()
    {
        try
        {
            var options = new PublishOptions { Producer = topic, Sequence = Count + 1 };
            await store.Topic(topic).PublishAsync(MessageAt(Count), options, run.Stop);
            Count++;
            return null;
        }
        catch (ChorusClientException error)
        {
            return error;
        }
    }

    /// <summary>With no publish under way: each replica serves every message by itself, whole and once.</summary>
    public Task VerifyAsync(Cluster cluster) => run.AllAsync(cluster.Nodes.Select(node => VerifyAsync(cluster, node)));

    public async Task VerifyAsync(Cluster cluster, Node node)
    {
        await using var client = new ChorusClient(cluster.Options with { ReadFrom = node.Port });
        TopicClient there = new KeyValueStore(new SingleSource(client)).Topic(topic);
        await run.UntilClearAsync($"{node.Name} serves {topic}", () => TryReadAsync(there, node), Run.Wrong);
    }

    private async Task<string?> TryReadAsync(TopicClient there, Node node)
    {
        int offset = 0;
        try
        {
            await foreach (ReceivedMessage<string> message in
                there.ReadAsync<string>(TopicPosition.At(0), new() { StopAtEnd = true }, run.Stop))
            {
                Run.Expect(
                    message.Offset == offset && message.Value == MessageAt(offset),
                    $"{node.Name} serves another message in place of number {offset} of {topic}");
                offset++;
            }
        }
        catch (ChorusClientException error)
            when (error is ClientException or TopicException { Error: TopicError.Unavailable })
        {
            return $"at offset {offset}: {error.Message}";
        }
        Run.Expect(offset == Count, $"{node.Name} serves {offset} messages of {topic} instead of {Count}");
        return null;
    }

    // Given the ChorusClient itself, a reader would get from other servers what this one lacks.
    private sealed class SingleSource(ICommandClient client) : ICommandClient
    {
        public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation) =>
            client.WriteAsync(command, cancellation);

        public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation) =>
            client.ReadAsync(query, cancellation);
    }
}
