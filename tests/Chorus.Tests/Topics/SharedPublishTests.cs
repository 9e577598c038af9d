using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Testing;

namespace Chorus.Tests.Topics;

/// <summary>Stores that share a client share records, but not their failures.</summary>
public sealed class SharedPublishTests : IAsyncLifetime
{
    private ChorusTestCluster _cluster = null!;
    private HoldingClient _client = null!;

    public async Task InitializeAsync()
    {
        _cluster = await ChorusTestCluster.StartAsync(3, () => new KvStateMachine());
        _client = new HoldingClient(_cluster.Client);
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Fact]
    public async Task Waiting_messages_of_many_stores_share_records()
    {
        TopicClient[] stores = await OpenAsync(20);

        Task<PublishResult>[] publishes = [.. stores.Select((store, i) => store.PublishAsync($"{i}"))];
        _client.Release();

        Assert.Equal(Enumerable.Range(20, 20), (await Task.WhenAll(publishes)).Select(result => (int)result.Offset));
        // Of 1, 1, 1, 2, 3, 4, 6 and 2 messages.
        Assert.Equal(8, _client.Published);
    }

    [Theory]
    [InlineData("condition")]
    [InlineData("size")]
    [InlineData("timeout")]
    public async Task A_failure_takes_only_the_later_messages_of_its_own_store(string cause)
    {
        TopicClient[] stores = await OpenAsync(2);
        _client.LosesNext = cause == "timeout";

        Task first = stores[0].PublishAsync(
            new byte[cause == "size" ? 1 << 20 : 1], new() { ExpectedOffset = cause == "condition" ? 99 : null });
        Task[][] later =
            [.. Enumerable.Range(0, 4).Select(i => stores.Select(one => one.PublishAsync($"{i}")).ToArray())];
        _client.Release();

        await Assert.ThrowsAnyAsync<Exception>(() => first);
        foreach (Task[] pair in later)
        {
            await Assert.ThrowsAnyAsync<Exception>(() => pair[0]);
            await pair[1];
        }
        await stores[0].PublishAsync("again");
        Assert.Equal(["0", "1", "2", "3", "again"], await ValuesAsync(stores[0], from: 2));
    }

    [Fact]
    public async Task A_lost_record_that_arrives_late_does_not_repeat_the_messages_of_others()
    {
        TopicClient[] stores = await OpenAsync(2);
        _client.LosesNext = true;
        Task lost = stores[0].PublishAsync("lost");
        Task<PublishResult> other = stores[1].PublishAsync("other");
        _client.Release();
        await Assert.ThrowsAsync<WriteOutcomeUnknownException>(() => lost);

        Assert.Equal(new PublishResult(0, 2), await other);
        await _cluster.Client.WriteAsync(_client.Lost);

        Assert.Equal(["other"], await ValuesAsync(stores[0], from: 2));
    }

    [Fact]
    public async Task Each_store_finds_out_by_itself_that_a_topic_was_created_again()
    {
        TopicClient[] stores = await OpenAsync(2);
        _client.Release();
        await stores[0].DeleteAsync();

        Assert.Equal(0, (await NewStore().PublishAsync("new")).Offset);
        foreach (TopicClient store in stores)
        {
            await Assert.ThrowsAsync<TopicException>(() => store.PublishAsync("for the old one"));
            await store.PublishAsync("new");
        }
        Assert.Equal(["new", "new", "new"], await ValuesAsync(stores[0], from: 0));
    }

    private static async Task<List<string>> ValuesAsync(TopicClient topic, long from) => await topic
        .ReadAsync<string>(TopicPosition.At(from), new() { StopAtEnd = true }).Select(one => one.Value).ToListAsync();

    private TopicClient NewStore() => new KeyValueStore(_client).Topic("orders");

    // Each has published once, and so knows the topic. From here on writes are held.
    private async Task<TopicClient[]> OpenAsync(int count)
    {
        TopicClient[] stores = [.. Enumerable.Range(0, count).Select(_ => NewStore())];
        foreach (TopicClient store in stores)
            await store.PublishAsync("open");
        _client.Hold();
        return stores;
    }

    private sealed class HoldingClient(ICommandClient inner) : ICommandClient
    {
        private TaskCompletionSource? _hold;
        private int _published;

        /// <summary>Writes since <see cref="Hold"/>.</summary>
        public int Published => _published;

        public bool LosesNext { get; set; }

        public ReadOnlyMemory<byte> Lost { get; private set; }

        public void Hold() => (_hold, _published) = (new TaskCompletionSource(), 0);

        public void Release() => _hold!.SetResult();

        // Writes go out in order and at once; only their results are held.
        public async ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation)
        {
            Interlocked.Increment(ref _published);
            var result = new ClientResult(Code.OutcomeUnknown, default, 0, "no response", "");
            if (LosesNext)
                (Lost, LosesNext) = (command, false);
            else
                result = await inner.WriteAsync(command, cancellation);
            await (_hold?.Task ?? Task.CompletedTask);
            return result;
        }

        public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation) =>
            inner.ReadAsync(query, cancellation);
    }
}
