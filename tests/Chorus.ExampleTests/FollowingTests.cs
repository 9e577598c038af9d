using System.Runtime.CompilerServices;
using System.Text;
using System.Threading.Channels;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Tests;
using Chorus.Tests.Log;
using Microsoft.Data.Sqlite;

namespace Chorus.ExampleTests;

/// <summary>The programs that follow the changes of keys, beside a replica in this process.</summary>
public sealed class FollowingTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly RunningReplica _cluster;
    private readonly KvClient _kv;
    private readonly KeyChangeLog _log;

    public FollowingTests()
    {
        _cluster = new RunningReplica("a", Path.Combine(_folder.Path, "a"));
        _kv = new KvClient(_cluster.Caller);
        _log = new KeyChangeLog(_cluster.ClientAddress);
    }

    public void Dispose()
    {
        _cluster.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task The_table_goes_on_where_it_was_and_has_each_change_once()
    {
        string file = Path.Combine(_folder.Path, "keys.db");
        await _kv.SetAsync("a", "1");
        await _kv.SetAsync("b", "1");
        await _kv.IncrementAsync("a");
        await CaptureAsync(file, "a=2x2 b=1x1");
        await _kv.DeleteAsync("b");
        await _kv.IncrementAsync("a");
        await CaptureAsync(file, "a=3x3");
    }

    [Fact]
    public async Task The_cache_holds_a_write_once_it_was_waited_for()
    {
        var store = new KeyValueStore(_cluster.Caller);
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        ulong written = await store.SetAsync("greeting", "hello");
        using var cache = new FollowingCache(new KeyValueWatcher(_cluster.ClientAddress), store);
        await cache.StartAsync(default);
        await cache.WaitForAsync("greeting", written, deadline.Token);
        Assert.Equal("hello", cache["greeting"]);
        await store.DeleteAsync("greeting");
        await cache.WaitForAsync("farewell", await store.SetAsync("farewell", "bye"), deadline.Token);
        Assert.Equal((null, "bye"), (cache["greeting"], cache["farewell"]));
        await cache.StopAsync(default);
    }

    [Fact]
    public async Task The_cache_does_not_take_the_version_of_one_key_for_that_of_another()
    {
        var changes = Channel.CreateUnbounded<KeyValueChange<string>>();
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        var store = new KeyValueStore(_cluster.Caller);
        await store.SetAsync("other", "x");
        using var cache = new FollowingCache(new ShardedWatcher(changes.Reader), store);
        await cache.StartAsync(default);
        await cache.WaitForAsync("listed", 5, deadline.Token);
        await cache.WaitForAsync("deleted before the listing", 3, deadline.Token);

        Task waiting = cache.WaitForAsync("listed", 6, deadline.Token);
        changes.Writer.TryWrite(new("other", "x") { Index = 900, Cursor = default(FeedCursor) });
        await cache.WaitForAsync("other", 900, deadline.Token);
        Assert.False(waiting.IsCompleted);
        changes.Writer.TryWrite(new("listed", "new") { Index = 6, Cursor = default(FeedCursor) });
        await waiting;

        Assert.Equal("new", cache["listed"]);
        await cache.StopAsync(default);
    }

    private async Task CaptureAsync(string file, string expected)
    {
        using var stop = new CancellationTokenSource();
        using var table = new KeyTable(file);
        Task following = table.FollowAsync(_log, _kv, stop.Token);
        string found = "";
        Waiting.Until(() => (found = Read(file)) == expected || following.IsCompleted, expected);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => following);
        Assert.Equal(expected, found);
    }

    private static string Read(string file)
    {
        using var database = new SqliteConnection($"Data Source={file};Mode=ReadOnly;Pooling=False");
        database.Open();
        using SqliteCommand command = database.CreateCommand();
        command.CommandText = "SELECT key, value, changes FROM entries ORDER BY key";
        using SqliteDataReader rows = command.ExecuteReader();
        List<string> found = [];
        while (rows.Read())
        {
            string key = Encoding.UTF8.GetString((byte[])rows[0]);
            found.Add($"{key}={Encoding.UTF8.GetString((byte[])rows[1])}x{rows[2]}");
        }
        return string.Join(' ', found);
    }

    // As a watcher of a sharded store: the listing has versions, and there is no start index.
    private sealed class ShardedWatcher(ChannelReader<KeyValueChange<string>> changes) : IKeyValueWatcher
    {
        public IAsyncEnumerable<KeyValueChange<T>> WatchAsync<T>(
            string prefix, WatchOptions? options = null, CancellationToken cancellation = default) =>
            (IAsyncEnumerable<KeyValueChange<T>>)WatchAsync(options!, cancellation);

        private async IAsyncEnumerable<KeyValueChange<string>> WatchAsync(
            WatchOptions options, [EnumeratorCancellation] CancellationToken cancellation)
        {
            yield return new("listed", "old") { Index = 5 };
            options.Started!(0);
            await foreach (KeyValueChange<string> change in changes.ReadAllAsync(cancellation))
                yield return change;
        }
    }
}
