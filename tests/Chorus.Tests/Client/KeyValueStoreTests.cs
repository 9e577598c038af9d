using System.Collections.Concurrent;
using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Testing;
using Chorus.Tests.Log;
using Microsoft.Extensions.DependencyInjection;

namespace Chorus.Tests.Client;

/// <summary>The store that the manual teaches, over a simulated cluster where no socket is needed.</summary>
public sealed class KeyValueStoreTests
{
    [Fact]
    public async Task Values_keep_their_type_and_a_missing_key_is_null()
    {
        await using ChorusTestCluster cluster = await StartAsync();
        var store = new KeyValueStore(cluster.Client);
        await store.SetAsync("text", "é");
        await store.SetAsync("empty", "");
        await store.SetAsync("bytes", new byte[] { 0xff, 0 }.AsMemory());
        await store.SetAsync("user", new User("Ann", 3));
        await store.SetAsync("number", 41);

        Assert.Equal("é"u8.ToArray(), await store.GetAsync<byte[]>("text"));
        Assert.Equal(new byte[] { 0xff, 0 }, await store.GetAsync<byte[]>("bytes"));
        Assert.Equal(new User("Ann", 3), await store.GetAsync<User>("user"));
        Assert.Equal(42, await store.IncrementAsync("number"));
        Assert.Equal(42, await store.GetAsync<long?>("number"));
        Assert.Equal(new[] { "", null, "é" }, await store.GetManyAsync<string>(["empty", "missing", "text"]));
        Assert.Null(await store.GetAsync<long?>("missing"));
        Assert.True(await store.DeleteAsync("text"));
        Assert.False(await store.DeleteAsync("text"));
        Assert.Null(await store.GetAsync<string>("text"));
    }

    [Fact]
    public async Task Wrong_types_and_arguments_throw()
    {
        await using ChorusTestCluster cluster = await StartAsync();
        var store = new KeyValueStore(cluster.Client);
        await store.SetAsync("k", new byte[] { 0xff });
        await Assert.ThrowsAsync<ValueFormatException>(async () => await store.GetAsync<string>("k"));
        await Assert.ThrowsAsync<ValueFormatException>(async () => await store.GetAsync<User>("k"));
        await Assert.ThrowsAsync<ValueFormatException>(async () => await store.IncrementAsync("k"));
        await Assert.ThrowsAsync<ArgumentException>(async () => await store.GetAsync<long>("missing"));
        await Assert.ThrowsAsync<ArgumentException>(async () => await store.SetAsync("", "v"));
        await Assert.ThrowsAsync<ArgumentException>(async () => await store.TryCommitAsync(new()));
        await Assert.ThrowsAsync<ArgumentNullException>(async () => await store.SetAsync<string?>("k", null));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(
            async () => await store.SetAsync("k", "v", TimeSpan.Zero));
    }

    [Fact]
    public async Task Plain_reads_and_writes_do_not_start_versions_and_listings_are_ordered()
    {
        await using ChorusTestCluster cluster = await StartAsync();
        var store = new KeyValueStore(cluster.Client);
        foreach (string key in new[] { "a/3", "b", "a/1", "a/2" })
            await store.SetAsync(key, key);
        Assert.Equal(new[] { "a/1", "a/2", "a/3" }, await store.ListKeysAsync("a/").ToArrayAsync());
        Assert.Equal(KeyValuePair.Create("a/3", "a/3"), await store.ListAsync<string>("a/", "a/2").SingleAsync());
        await store.GetAsync<string>("b");
        await store.GetManyAsync<string>(["b"]);

        byte[] read = KvClient.Encode(KvCommand.Types.Operation.Read, "b"u8.ToArray(), default);
        Assert.Equal(0ul, KeyEntry.Of(await cluster.Client.ReadAsync(read))!.Version);
    }

    [Fact]
    public async Task A_version_allows_one_write_even_if_it_is_the_first_that_the_cluster_counts()
    {
        await using ChorusTestCluster cluster = await StartAsync();
        var store = new KeyValueStore(cluster.Client);
        await store.SetAsync("k", 1);
        VersionedValue<int> first = (await store.GetVersionedAsync<int>("k"))!;
        KeyVersion? second = await store.TryUpdateAsync("k", 2, first.Version);

        Assert.Null(await store.TryUpdateAsync("k", 3, first.Version));
        Assert.Null(await store.TryCreateAsync("k", 3));
        Assert.False(await store.TryDeleteAsync("k", first.Version));
        Assert.Equal(new VersionedValue<int>(2, second!.Value), await store.GetVersionedAsync<int>("k"));
        Assert.True(await store.TryDeleteAsync("k", second.Value));
        Assert.False(await store.TryDeleteAsync("k", second.Value));
        Assert.Null(await store.TryUpdateAsync("k", 3, second.Value));
        Assert.Null(await store.GetVersionedAsync<int>("k"));
    }

    [Fact]
    public async Task A_transaction_applies_all_or_nothing_and_keys_expire()
    {
        await using ChorusTestCluster cluster = await StartAsync();
        var store = new KeyValueStore(cluster.Client);
        KeyVersion version = (await store.TryCreateAsync("a", 10))!.Value;
        KeyValueTransaction move = new KeyValueTransaction()
            .IfVersion("a", version).IfAbsent("b").Set("a", 7).Set("b", 3, TimeSpan.FromSeconds(5));

        Assert.NotNull(await store.TryCommitAsync(move));
        Assert.Null(await store.TryCommitAsync(move.Set("c", 1)));
        Assert.Null(await store.TryCommitAsync(new KeyValueTransaction().IfVersion("c", version)));
        Assert.NotNull(await store.TryCommitAsync(new KeyValueTransaction().Delete("c")));
        await store.SetAsync("d", 1, TimeSpan.FromSeconds(5));
        Assert.Equal(new int?[] { 7, 3, null, 1 }, await store.GetManyAsync<int?>(["a", "b", "c", "d"]));
        cluster.Advance(TimeSpan.FromSeconds(6));
        Assert.Equal("a", await store.ListKeysAsync("").SingleAsync());
    }

    [Fact]
    public async Task Without_a_server_calls_throw()
    {
        await using var store = new KeyValueStore(new ChorusClientOptions
        {
            Servers = [$"127.0.0.1:{FreePorts.Take(1)[0]}"],
            Timeout = TimeSpan.FromMilliseconds(100),
        });
        await Assert.ThrowsAsync<ClientException>(async () => await store.SetAsync("k", "v"));
        await Assert.ThrowsAsync<ClientException>(async () => await store.GetAsync<string>("k"));
        await Assert.ThrowsAsync<ClientException>(async () => await store.ListKeysAsync("").ToArrayAsync());
    }

    [Theory]
    [InlineData(Code.OutcomeUnknown, typeof(WriteOutcomeUnknownException))]
    [InlineData(Code.Internal, typeof(WriteOutcomeUnknownException))]
    [InlineData(Code.DiskFull, typeof(ClientException))]
    [InlineData(Code.Refused, typeof(ClientException))]
    public async Task Only_a_write_that_may_be_applied_has_an_unknown_outcome(Code code, Type expected)
    {
        var store = new KeyValueStore(new Answering(code));
        Assert.IsType(
            expected, await Assert.ThrowsAnyAsync<ChorusClientException>(async () => await store.SetAsync("k", "v")));
        await Assert.ThrowsAsync(expected, async () => await store.TryCreateAsync("k", "v"));
        await Assert.ThrowsAsync<ClientException>(async () => await store.GetAsync<string>("k"));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            async () => await store.DeleteAsync("k", new CancellationToken(canceled: true)));
    }

    [Fact]
    public async Task Spans_name_the_operation_and_its_failure_but_no_key_or_value()
    {
        using Activity parent = new Activity("test").Start();
        ConcurrentQueue<Activity> all = [];
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == KeyValueStore.ActivitySourceName,
            // A span would add a header to the messages of other tests.
            Sample = (ref span) =>
                span.Parent.TraceId == parent.TraceId ? ActivitySamplingResult.AllData : ActivitySamplingResult.None,
            ActivityStopped = all.Enqueue,
        };
        ActivitySource.AddActivityListener(listener);
        await new KeyValueStore(new Answering(Code.NotFound)).GetAsync<string>("secret");
        await Assert.ThrowsAsync<ClientException>(
            async () => await new KeyValueStore(new Answering(Code.DiskFull)).SetAsync("secret", "secret"));

        Activity[] spans = [.. all.Where(span => span.Parent == parent)];
        Assert.Equal(
            new[] { "get Unset ", "set Error DiskFull" },
            spans.Select(span => $"{span.DisplayName} {span.Status} {span.GetTagItem("error.type")}"));
        Assert.All(spans, span => Assert.DoesNotContain("secret", string.Concat(span.Tags) + span.StatusDescription));
    }

    [Fact]
    public async Task A_watch_yields_the_keys_of_its_prefix_then_whole_values_and_resumes_after_a_transaction()
    {
        using var folder = new TemporaryDirectory();
        using var cluster = new RunningReplica("a", folder.Path);
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        await using ServiceProvider services = new ServiceCollection()
            .AddChorusClient(cluster.ClientAddress).AddKeyedChorusClient("one", cluster.ClientAddress)
            .BuildServiceProvider();
        IKeyValueStore store = services.GetRequiredService<IKeyValueStore>();
        IKeyValueWatcher watcher = services.GetRequiredKeyedService<IKeyValueWatcher>("one");
        await store.SetAsync("a/0", "overwritten");
        ulong index = await store.SetAsync("a/0", "old");
        ulong start = 0;
        await using IAsyncEnumerator<KeyValueChange<string>> watch = watcher
            .WatchAsync<string>("a/", new() { Started = at => start = at }, deadline.Token).GetAsyncEnumerator();
        Assert.Equal(new KeyValueChange<string>("a/0", "old"), await NextAsync(watch));

        await store.SetAsync("b", "other");
        await store.TryCommitAsync(new KeyValueTransaction().Set("a/1", "x").Delete("a/0").Set("b", "last"));
        await new KvClient(cluster.Caller).EditAsync(
            new KeyEdit("a/1"u8.ToArray(), KvEdit.Append) { Value = "y"u8.ToArray() });
        Assert.True(await NextAsync(watch) is { Key: "a/1", Value: "x", Cursor: null });
        KeyValueChange<string> deleted = await NextAsync(watch);
        Assert.True(deleted is { Key: "a/0", IsDelete: true, Cursor: not null });
        Assert.InRange(start, index, deleted.Index - 1);

        KeyValueChange<string> resumed =
            await watcher.WatchAsync<string>("a/", new() { After = deleted.Cursor }, deadline.Token).FirstAsync();
        Assert.Equal(("a/1", "xy"), (resumed.Key, resumed.Value));
    }

    [Fact]
    public async Task All_keys_of_DiskStorage_are_watched_without_a_listing()
    {
        using var folder = new TemporaryDirectory();
        using var replica = new RunningReplica("a", folder.Path, slots: new SlotGeometry(16, 512));
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        var client = new ChorusClientOptions { Servers = [$"{replica.Client}"], Timeout = TimeSpan.FromSeconds(60) };
        await using var store = new KeyValueStore(client);
        Task? write = null;
        WatchOptions options =
            new() { SkipExisting = true, Started = _ => write = store.SetAsync("7", "x").AsTask() };
        KeyValueChange<string> change =
            await new KeyValueWatcher(client).WatchAsync<string>("", options, deadline.Token).FirstAsync();
        await write!;
        Assert.Equal(("7", "x"), (change.Key, change.Value));
    }

    [Fact]
    public async Task A_watch_starts_at_a_cluster_that_has_cut_its_log()
    {
        using var folder = new TemporaryDirectory();
        using var cluster = new RunningReplica("a", folder.Path, change: RunningReplica.CutsLog);
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        await cluster.SetAsync(0, 3_000);
        var store = new KeyValueStore(cluster.Caller);
        Task? written = null;
        var options = new WatchOptions
        {
            SkipExisting = true,
            Started = _ => written = store.SetAsync("new", 5).AsTask(),
        };
        KeyValueChange<int> change =
            await new KeyValueWatcher(cluster.ClientAddress).WatchAsync<int>("", options, deadline.Token).FirstAsync();
        await written!;
        Assert.Equal(("new", 5), (change.Key, change.Value));
    }

    private static Task<ChorusTestCluster> StartAsync() => ChorusTestCluster.StartAsync(3, () => new KvStateMachine());

    private static async Task<KeyValueChange<string>> NextAsync(IAsyncEnumerator<KeyValueChange<string>> watch)
    {
        Assert.True(await watch.MoveNextAsync());
        return watch.Current;
    }

    private sealed record User(string Name, int Visits);

    private sealed class Answering(Code code) : ICommandClient
    {
        public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation) =>
            new(new ClientResult(code, default, 0, "about secret", ""));

        public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation) =>
            WriteAsync(query, cancellation);
    }
}
