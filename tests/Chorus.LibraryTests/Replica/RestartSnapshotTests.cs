using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Tests.Replica;

/// <summary>A restart snapshot shortens a start, and changes nothing else.</summary>
public sealed class RestartSnapshotTests : IDisposable
{
    private static readonly SnapshotOptions Options = new() { RestartBytes = 20_000, KeepBytes = 0, KeepMicros = 0 };

    private readonly SessionWorld _world = new(snapshots: Options);

    private SnapshotStore Store => _world.Replica.Context.Ports.Snapshots!.Store;

    private SnapshotTaker Taker => _world.Replica.Loop.Snapshots!.Taker;

    private string[] Segments =>
        [.. _world.Storage.List().Where(name => SegmentHeader.TryParseName(name, out _)).Order(StringComparer.Ordinal)];

    public void Dispose() => _world.Dispose();

    [Fact]
    public void A_start_applies_only_the_log_after_it_and_verifies_older_segments_later()
    {
        ulong session = _world.Open();
        Request command = SessionWorld.Write(session, 1, SessionWorld.Increment("n"));
        _world.Ask(command);
        Write(100);
        (ulong digest, LogIndex index) = (_world.Machine.Digest, Store.Restart!.Index);
        _world.BeginAgain();
        Assert.Equal(index, _world.Machine.RestoredIndex);
        Assert.False(_world.Log.Skipped.IsComplete);
        _world.RunUntil(() => _world.Log.Skipped.IsComplete && _world.Replica.Node.Role == Role.Leader);
        _world.Run(5);
        Assert.Equal("1", _world.Ask(command).Payload.ToStringUtf8());
        Assert.Equal(digest, _world.Machine.Digest);
        Assert.InRange(_world.Log.BytesBetween(_world.Log.FirstIndex, _world.Log.LastIndex), 100_000, 120_000);
    }

    [Fact]
    public void No_log_is_cut_for_it_and_no_other_node_is_shown_it()
    {
        Write(200);
        _world.Run(2_000);
        Assert.NotNull(Store.Restart);
        Assert.Equal((1ul, null, null), (_world.Log.FirstIndex.Value, Store.Newest, _world.Snapshots.Newest));
    }

    [Fact]
    public void A_regular_snapshot_comes_when_it_would_without_and_replaces_it()
    {
        _world.Restart(Options with { EveryBytes = 100_000 });
        Write(90);
        Assert.Equal((true, false), (Store.Restart is not null, Store.Newest is not null));
        Write(15);
        Assert.Equal((false, true), (_world.Storage.Exists(SnapshotNames.Restart), Store.Newest is not null));
    }

    [Fact]
    public void The_larger_the_state_the_more_log_comes_between_two()
    {
        Write(100, keys: 20);
        Assert.Null(Store.Restart);
        Write(100, keys: 20);
        Assert.NotNull(Store.Restart);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(500)]
    public void A_damaged_one_is_removed_and_the_log_is_applied_instead(int offset)
    {
        Write(100);
        ulong digest = _world.Machine.Digest;
        Flip(SnapshotNames.Restart, offset);
        _world.BeginAgain();
        Assert.Equal((LogIndex.Zero, true), (_world.Machine.RestoredIndex, _world.Log.Skipped.IsComplete));
        Assert.False(_world.Storage.Exists(SnapshotNames.Restart));
        _world.RunUntil(() => _world.Machine.Digest == digest);
    }

    [Fact]
    public void One_whose_last_record_the_log_lacks_is_removed_and_no_segment_is_skipped()
    {
        Write(100);
        foreach (string name in Segments[^3..])
            _world.Storage.Delete(name);
        _world.BeginAgain();
        Assert.Equal((LogIndex.Zero, true), (_world.Machine.RestoredIndex, _world.Log.Skipped.IsComplete));
        Assert.False(_world.Storage.Exists(SnapshotNames.Restart));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Damage_in_a_skipped_segment_is_found_by_the_check_or_by_the_first_reader(bool isRead)
    {
        Write(100);
        Flip(Segments[2], 10_000);
        _world.BeginAgain();
        Action work = isRead ? () => _world.Kinds() : () => _world.Run(1_000);
        SkippedSegmentException found = Assert.Throws<SkippedSegmentException>(work);
        Assert.Contains(Segments[2], found.Message, StringComparison.Ordinal);
        Assert.Throws<LogCorruptionException>(() => _world.Restart(Options with { RestartBytes = 0 }));
    }

    [Fact]
    public void A_missing_segment_is_found_before_the_start()
    {
        Write(100);
        _world.Storage.Delete(Segments[2]);
        Assert.Throws<LogCorruptionException>(_world.BeginAgain);
    }

    [Fact]
    public void A_disk_that_runs_short_gets_its_space_back()
    {
        _world.Restart(Options with { KeepBytes = long.MaxValue / 4 });
        Write(100);
        _world.Storage.CapacityBytes -= _world.Storage.FreeBytes;
        _world.RunUntil(() => !_world.Storage.Exists(SnapshotNames.Restart));
        Assert.Null(Store.Restart);
    }

    [Theory]
    [InlineData(1, 256 << 20, false)]
    [InlineData(10, 256 << 20, true)]
    [InlineData(10, 1_000, false)]
    public void A_stop_takes_one_if_there_is_some_log_and_the_state_is_small(int writes, int perSecond, bool takes)
    {
        _world.Restart(Options with { RestartBytes = 50_000, HurriedBytesPerSecond = perSecond });
        Write(writes);
        Taker.BeginLast(_world.Clock.MonotonicMicros);
        Assert.Equal(takes, Taker.IsTakingLast);
        _world.RunUntil(() => !Taker.IsTakingLast);
        Assert.Equal(takes ? _world.Log.LastIndex : null, Store.Restart?.Index);
    }

    [Fact]
    public void It_gets_its_name_only_when_the_log_has_the_outcomes_of_its_commands()
    {
        Write(10);
        _world.Ask(new Request { Write = SessionWorld.Increment("n") });
        Taker.BeginLast(_world.Clock.MonotonicMicros);
        _world.RunUntil(() => Store.Restart is not null);
        Assert.Equal(RecordKind.NoOp, _world.Log.HeaderAt(_world.Replica.AppliedIndex).Kind);
    }

    private void Write(int count, int keys = 1)
    {
        for (int i = 0; i < count; i++)
            _world.Ask(new Request { Write = SessionWorld.Set($"{i % keys}", $"{i}".PadRight(1_000)) });
        _world.Run(300);
    }

    private void Flip(string name, int offset)
    {
        using IStorageFile file = _world.Storage.Open(name, writable: true);
        byte[] one = new byte[1];
        file.Read(offset, one);
        one[0] ^= 1;
        file.Write(offset, one);
    }
}
