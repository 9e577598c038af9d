using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Chorus.Raft;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;

namespace Chorus.Tests.Shards;

public sealed class ShardedChangesTests
{
    private readonly MemoryGroups _groups = new("a", "b", "c");
    private readonly List<(string Key, ulong Version)> _writes = [];

    private FeedCursor Beginning => new(IdOf("a"), LogIndex.Zero, 0);

    [Fact]
    public async Task Each_write_comes_once_with_its_version_in_the_order_of_its_key_however_the_logs_arrive()
    {
        await MoveBackAndForthAsync();

        for (int seed = 0; seed < 4; seed++)
        {
            var random = new Random(seed);
            List<KeyChange> changes = Read(Beginning, random, _writes.Count / 3);
            while (changes.Count < _writes.Count)
            {
                Assert.True(FeedCursor.TryParse(changes[^1].Cursor.ToString(), out FeedCursor cursor));
                Assert.Equal(changes[^1].Cursor, cursor);
                changes.AddRange(Read(cursor, random, _writes.Count / 3));
            }
            Assert.Equal(
                _writes.OrderBy(write => write.Key),
                changes.Select(change => (Key: Encoding.UTF8.GetString(change.Key.Span), change.Index))
                    .OrderBy(change => change.Key));
        }
    }

    [Fact]
    public async Task A_group_that_has_left_is_read_only_up_to_its_last_release()
    {
        await MoveBackAndForthAsync();
        var merged = new ShardedChanges(Beginning);

        Read(merged, new Random(1), int.MaxValue);

        Assert.Equal([IdOf("a"), IdOf("b")], merged.Logs.Select(log => log.ClusterId));
        Assert.NotNull(merged.Cursor.In(IdOf("c")));
    }

    [Fact]
    public async Task The_end_of_a_store_has_passed_the_release_of_slots_that_a_later_reading_serves()
    {
        await _groups.Admin.InitAsync("a");
        await _groups.Admin.JoinAsync("b", ["b"]);
        (ShardState, ulong) early = Reading("a");
        Assert.Null(StoreEnd.Of(_groups.Layout, [early, Reading("b")]).Others);
        await WriteAsync(30);
        await _groups.SettleAsync();

        FeedCursor end = StoreEnd.Of(_groups.Layout, [early, Reading("b")]);
        await WriteAsync(30);

        Assert.Equal(30, Read(end, new Random(1), int.MaxValue).Count);
    }

    [Fact]
    public async Task A_cursor_of_another_group_and_the_log_of_a_cluster_that_joins_are_refused()
    {
        await _groups.Admin.InitAsync("a");
        await _groups.Admin.JoinAsync("b", ["b"]);
        await _groups.SettleAsync();
        var other = new FeedCursor(IdOf("c"), new LogIndex(5), 0);

        Assert.Throws<WrongClusterException>(
            () => new ShardedChanges(FeedCursor.Of([Beginning, other])).Learn(_groups.Layout));
        Assert.Throws<WrongClusterException>(
            () => Read(new ShardedChanges(Beginning with { ClusterId = IdOf("b") }), new Random(1), 1));
    }

    [Fact]
    public async Task A_late_step_with_a_map_from_before_a_join_does_not_end_a_resumed_reader()
    {
        await _groups.Admin.InitAsync("a");
        var late = new ShardStep { Kind = Kind.CopyMap, Home = _groups["a"].ClusterId, Map = _groups.Layout.Bytes };
        await _groups.Admin.JoinAsync("b", ["b"]);
        await _groups.SettleAsync();
        FeedCursor end = StoreEnd.Of(_groups.Layout, [Reading("a"), Reading("b")]);
        await _groups.WriteAsync(null, ShardCommand.Encode(late), default);
        await WriteAsync(30);

        Assert.Equal(30, Read(new ShardedChanges(end), new Random(1), int.MaxValue).Count);
    }

    private Guid IdOf(string name) => new(_groups[name].ClusterId.Span);

    private (ShardState, ulong) Reading(string name) =>
        (_groups[name].Machine.Shards.Table!.State, _groups[name].Index);

    private async Task MoveBackAndForthAsync()
    {
        var options = new ShardMoverOptions { SlotsMax = 256 };
        await WriteAsync(20);
        await _groups.Admin.InitAsync("a");
        _groups.BeforeStep = kind => _ = kind is Kind.Release or Kind.Arrive ? WriteAsync(20) : null;
        Func<Task>[] changes =
        [
            () => _groups.Admin.JoinAsync("b", ["b"]), () => _groups.Admin.JoinAsync("c", ["c"]),
            () => _groups.Admin.LeaveAsync("b"), () => _groups.Admin.JoinAsync("b", ["b"]),
            () => _groups.Admin.LeaveAsync("c"),
        ];
        foreach (Func<Task> change in changes)
        {
            await change();
            await _groups.SettleAsync(options);
        }
        await WriteAsync(20);
    }

    private async Task WriteAsync(int count)
    {
        for (int i = 0; i < count; i++)
        {
            var set = new KvCommand
            {
                Operation = KvCommand.Types.Operation.Set,
                Key = ByteString.CopyFromUtf8($"key{i}"),
            };
            ClientResult result = await _groups.Router.WriteAsync(set.ToByteArray(), default);
            _writes.Add(($"key{i}", result.EnsureAnswered().Index));
        }
    }

    private List<KeyChange> Read(FeedCursor cursor, Random random, int count)
    {
        var merged = new ShardedChanges(cursor);
        merged.Learn(_groups.Layout);
        return Read(merged, random, count);
    }

    // Long runs of one log, so that it gets far ahead of the others.
    private List<KeyChange> Read(ShardedChanges merged, Random random, int count)
    {
        Dictionary<Guid, List<byte[]>> logs = "abc".ToDictionary(
            name => IdOf($"{name}"), name => _groups[$"{name}"].Commands);
        List<KeyChange> changes = [];
        while (changes.Count < count
            && merged.Logs.Where(log => (int)log.Index.Value < logs[log.ClusterId].Count).ToArray() is [_, ..] open)
        {
            FeedCursor position = open[random.Next(open.Length)];
            var reader = new KeyChangeReader(position.ClusterId);
            LogIndex index = position.Index;
            foreach (byte[] command in logs[position.ClusterId].Skip((int)index.Value).Take(random.Next(1, 200)))
                reader.Add(new RecordHeader(0, index = index.Next, Term.Zero, 1, 0, RecordKind.Command), command);
            while (reader.TryTakeRecord(out ChangeRecord record))
                merged.Add(record);
            merged.Add(new ChangeRecord(reader.Position!.Value, []));
            while (changes.Count < count && merged.TryTake(out ChangeRecord record))
                changes.AddRange(record.Changes);
        }
        return changes;
    }
}
