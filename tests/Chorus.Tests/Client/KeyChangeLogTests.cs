using System.Diagnostics.Metrics;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Tests.Log;

namespace Chorus.Tests.Client;

public sealed class KeyChangeLogTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly CancellationTokenSource _stop = new(TimeSpan.FromMinutes(2));

    public void Dispose()
    {
        _stop.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task Changes_of_several_clusters_come_once_each_also_when_the_reader_begins_again_at_its_cursors()
    {
        using var first = new RunningReplica("a", Folder("a"));
        using var second = new RunningReplica("a", Folder("b"));
        await first.SetAsync(0, 40);
        await second.SetAsync(100, 140);
        var log = new KeyChangeLog([first.ClientAddress, second.ClientAddress]);
        Dictionary<Guid, FeedCursor> cursors = [];
        List<string> seen = [];
        await ReadAsync(50);
        await first.SetAsync(40, 50);
        await ReadAsync(40);
        Assert.Equal(2, cursors.Count);
        Assert.Equal(
            Enumerable.Range(0, 50).Concat(Enumerable.Range(100, 40)).Select(i => $"key/{i}=value {i}").Order(),
            seen.Order());

        async Task ReadAsync(int count)
        {
            await foreach (KeyChange change in log.ReadAsync(cursors.Values, _stop.Token))
            {
                seen.Add($"{Text(change.Key)}={Text(change.Value)}");
                cursors[change.Cursor.ClusterId] = change.Cursor;
                if (--count == 0)
                    return;
            }
        }
    }

    [Fact]
    public async Task Every_kind_of_write_is_a_change_once_it_took_place_and_only_then()
    {
        using var cluster = new RunningReplica("a", Folder("a"));
        await using var kv = new KvClient(Waiting.PatientOptions(cluster.ClientAddress));
        Assert.True((await kv.SetIfAbsentAsync("n", "7")).IsOk);
        Assert.True((await kv.SetIfAbsentAsync("n", "8")).IsConditionFailed);
        Assert.Equal(10, (await kv.IncrementAsync("n", 3)).Number);
        Assert.True((await kv.CompareAndSetAsync("n", "7", "x")).IsConditionFailed);
        Assert.True((await kv.DeleteAsync("n")).IsOk);
        List<string> seen = [];
        await foreach (KeyChange change in new KeyChangeLog(cluster.ClientAddress).ReadAsync(null, _stop.Token))
        {
            seen.Add(change.IsDelete ? "deleted" : Text(change.Value));
            if (change.IsDelete)
                break;
        }
        Assert.Equal(["7", "10", "deleted"], seen);
    }

    [Fact]
    public async Task Where_history_is_no_longer_kept_the_state_replaces_it_and_the_reader_goes_on_behind_it()
    {
        using var replica = new RunningReplica(
            "a", Folder("a"), snapshots: new SnapshotOptions { EveryBytes = 300_000, KeepBytes = 0, KeepMicros = 0 },
            segmentBytes: 400_000);
        await using var kv = new KvClient(Waiting.PatientOptions(replica.ClientAddress));
        var expected = new Dictionary<string, string>();
        string filling = new('v', 20_000);
        long deadline = Environment.TickCount64 + 60_000;
        for (int i = 0; await CutsAsync() == 0; i++)
        {
            Assert.True(Environment.TickCount64 < deadline, "the log is never cut");
            await WriteAsync($"key{i % 7}", $"{i} {filling}");
        }
        var log = new KeyChangeLog(replica.ClientAddress);
        HistoryGapException gap = await Assert.ThrowsAsync<HistoryGapException>(async () =>
        {
            await foreach (KeyChange change in log.ReadAsync(null, _stop.Token))
                Assert.Fail($"a change at index {change.Index}");
        });
        Assert.Equal(1ul, gap.LostFrom);
        var state = new Dictionary<string, string>();
        FeedCursor cursor;
        using (KeySnapshot snapshot = await log.ReadStateAsync(gap, _stop.Token))
        {
            foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in snapshot.ReadEntries())
                state.Add(Text(key), Text(value));
            cursor = snapshot.Cursor;
        }
        Assert.True(cursor.Index.Value >= gap.KeptFrom - 1);
        await WriteAsync("last", "one");
        await foreach (KeyChange change in log.ReadAsync(cursor, _stop.Token))
        {
            state[Text(change.Key)] = Text(change.Value);
            if (Text(change.Key) == "last")
                break;
        }
        Assert.Equal(expected.OrderBy(entry => entry.Key), state.OrderBy(entry => entry.Key));

        async Task WriteAsync(string key, string value)
        {
            Assert.True((await kv.SetAsync(key, value)).IsOk);
            expected[key] = value;
        }

        async Task<ulong> CutsAsync() =>
            (await kv.Client.StatusAsync(replica.ClientAddress))?.Counters["chorus_log_cuts_total"] ?? 0;
    }

    [Fact]
    public async Task The_cursor_of_another_cluster_is_refused()
    {
        using var cluster = new RunningReplica("a", Folder("a"));
        await cluster.SetAsync(0, 1);
        var foreign = new FeedCursor(Guid.NewGuid(), new LogIndex(3), 7);
        WrongClusterException refused = await Assert.ThrowsAsync<WrongClusterException>(async () =>
        {
            await foreach (KeyChange change in new KeyChangeLog(cluster.ClientAddress).ReadAsync(foreign, _stop.Token))
                Assert.Fail($"a change at index {change.Index}");
        });
        Assert.Equal(foreign.ClusterId, refused.ClusterId);
    }

    [Fact]
    public async Task A_reader_that_waits_in_vain_for_servers_or_changes_can_be_cancelled()
    {
        using var stop = new CancellationTokenSource();
        var reading = new KeyChangeLog("127.0.0.1:1").ReadAsync(null, stop.Token).GetAsyncEnumerator(stop.Token);
        ValueTask<bool> next = reading.MoveNextAsync();
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await next);
    }

    [Fact]
    public async Task A_slow_reader_gets_everything_in_the_end_and_its_lag_is_a_gauge()
    {
        const int Changes = 60;
        using var cluster = new RunningReplica("a", Folder("a"));
        await using var kv = new KvClient(Waiting.PatientOptions(cluster.ClientAddress));
        byte[] large = new byte[500_000];
        for (int i = 0; i < Changes; i++)
            Assert.True((await kv.SetAsync($"{i}", large)).IsOk);
        List<string> seen = [];
        await foreach (KeyChange change in new KeyChangeLog(cluster.ClientAddress).ReadAsync(null, _stop.Token))
        {
            seen.Add(Text(change.Key));
            if (seen.Count == 1)
                Waiting.Until(() => Lag(change.Cursor.ClusterId) >= Changes - 1, "what is not read counts as lag");
            if (seen.Count < Changes)
                continue;
            Waiting.Until(() => Lag(change.Cursor.ClusterId) == 0, "nothing is left");
            break;
        }
        Assert.Equal(Enumerable.Range(0, Changes).Select(i => $"{i}"), seen);
    }

    [Fact]
    public async Task A_subscription_whose_handler_has_no_room_takes_no_more_until_it_has()
    {
        using var cluster = new RunningReplica("a", Folder("a"));
        await cluster.SetAsync(0, 50);
        int handled = 0;
        bool hasRoom = false;
        using var subscription = new LogSubscription(
            new LogSubscriptionOptions { Sources = [cluster.Source], HasRoom = () => Volatile.Read(ref hasRoom) },
            _ => Interlocked.Increment(ref handled));
        Waiting.Until(() => subscription.Status.Commit.Value >= 50, "it knows what there is");
        Assert.Equal(0, Volatile.Read(ref handled));
        Volatile.Write(ref hasRoom, true);
        subscription.GoOn();
        Waiting.Until(() => Volatile.Read(ref handled) == 50, "all");
    }

    private static long Lag(Guid cluster)
    {
        long lag = -1;
        using var listener = new MeterListener
        {
            InstrumentPublished = (instrument, self) =>
            {
                if (instrument.Meter.Name == KeyChangeLog.MeterName)
                    self.EnableMeasurementEvents(instrument);
            },
        };
        listener.SetMeasurementEventCallback<long>((_, value, tags, _) =>
        {
            if (tags.Length == 1 && (string?)tags[0].Value == cluster.ToString())
                lag = value;
        });
        listener.Start();
        listener.RecordObservableInstruments();
        return lag;
    }

    private static string Text(ReadOnlyMemory<byte> bytes) => Encoding.UTF8.GetString(bytes.Span);

    private string Folder(string name) => Path.Combine(_folder.Path, name);
}
