using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Tests.Replica;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Topics;

/// <summary>Fetches with hints at a replica and a Logger, and the life of their indexes.</summary>
public sealed class KeyIndexTests : IDisposable
{
    // Sixteen extents, in which each key has three messages.
    private const int Count = 6_000;
    private const int Keys = 2_000;
    private const string Key = "order/0007";
    private const int WarmBytesMax = 100 << 10;

    private readonly KeyReadWorld _world = new();

    public static TheoryData<FetchRoute> Sources => [FetchRoute.Port, FetchRoute.Logger];

    public void Dispose() => _world.Dispose();

    [Theory]
    [MemberData(nameof(Sources))]
    public void The_first_read_scans_and_later_ones_read_little_also_after_a_restart(FetchRoute route)
    {
        Fill();
        KeyRead first = _world.Check(route, Key);
        _world.Work();
        KeyRead second = _world.Check(route, Key);
        _world.Restart();
        _world.Work();

        Assert.InRange(first.Bytes, 900_000, 1_100_000);
        Assert.All([first, second], read => Assert.True(read is { IsNarrowed: true, Lines.Count: 3, Pages.Count: 1 }));
        Assert.All([second, _world.Check(route, Key)], read => Assert.InRange(read.Bytes, 1, WarmBytesMax));
    }

    [Theory]
    [MemberData(nameof(Sources))]
    public void An_end_offset_alone_shortens_an_ordinary_page_and_builds_nothing(FetchRoute route)
    {
        Fill();

        ReadResult read = _world.Fetch(route, new() { Hints = new() { EndOffset = 50 } });
        _world.Work();

        Assert.Equal((false, 60ul), (read.Page.Head.Narrowed, read.Next));
        Assert.Empty(_world.IndexOf(route).List());
    }

    [Fact]
    public void Hints_outside_the_rules_are_ignored()
    {
        _world.Publish(["a", null, "b"]);
        TopicFetch[] fetches =
        [
            new() { Hints = KeyReadWorld.HintsOf("a", "*") },
            new() { Hints = KeyReadWorld.HintsOf(new string('a', 129)) },
            new() { Hints = KeyReadWorld.HintsOf("a"), WaitMs = 10 },
            new() { Hints = KeyReadWorld.HintsOf("a"), MorePartitions = { 1 }, MoreOffsets = { 0 } },
        ];

        Assert.All(fetches, fetch => Assert.Equal(3, _world.Fetch(FetchRoute.Client, fetch).Messages().Count()));
    }

    [Theory]
    [MemberData(nameof(Sources))]
    public void A_subscriber_gets_ordinary_pages_until_its_own_fetch_has_built_the_index(FetchRoute route)
    {
        Fill();
        var fetch = new TopicFetch { Hints = new(KeyReadWorld.HintsOf(Key)) { OnlyIndexed = true } };

        Assert.False(_world.Fetch(route, fetch).Page.Head.Narrowed);
        _world.Work();
        Assert.True(_world.Check(route, fetch).Pages[0].Page.Head.Narrowed);
    }

    [Theory]
    [MemberData(nameof(Sources))]
    public void Runs_that_are_damaged_or_missing_hide_nothing_and_are_built_again(FetchRoute route)
    {
        Fill();
        _world.Warm();
        MessageDisk index = _world.IndexOf(route);
        foreach (string how in (string[])["removed", "changed", "cut", "emptied"])
        {
            index.List().ToList().ForEach(name => index.Damage(name, how));

            Assert.True(_world.Check(route, "order/*") is { IsNarrowed: true, Lines.Count: Count });
            _world.Work();
            Assert.InRange(_world.Check(route, Key).Bytes, 1, WarmBytesMax);
        }
        Assert.Empty(_world.Archive.Damaged);
    }

    // Names, offsets and lengths are the same in both histories. With 300 messages, the run covers only a prefix.
    [Theory]
    [InlineData(300)]
    [InlineData(Count)]
    public void Runs_from_before_a_restore_do_not_count_for_the_reused_offsets(int abandonedCount)
    {
        using var abandoned = new KeyReadWorld();
        abandoned.Publish(Enumerable.Range(0, abandonedCount).Select(number => $"other/{number:0000}"));
        abandoned.Warm();
        Fill();
        _world.TakeIndexesOf(abandoned);

        foreach (FetchRoute route in (FetchRoute[])[FetchRoute.Port, FetchRoute.Logger])
        {
            Assert.NotEmpty(_world.IndexOf(route).List());
            Assert.Equal(3, _world.Check(route, Key).Lines.Count);
        }
    }

    [Fact]
    public void Messages_after_the_index_are_found_even_before_they_are_written()
    {
        _world.Publish(Enumerable.Repeat("other", 300));
        _world.Warm();
        Assert.NotEmpty(_world.ReplicaIndex.List());
        _world.Publish([Key]);
        _world.Work();
        _world.FilesOf(FetchRoute.Port).IsHung = true;
        _world.Publish([Key]);

        Assert.True(_world.Check(FetchRoute.Port, Key) is { IsNarrowed: true, Lines.Count: 2 });
        Assert.True(_world.Check(FetchRoute.Logger, Key) is { IsNarrowed: true, Lines.Count: 1 });
    }

    [Fact]
    public void Overlapping_hints_deliver_each_message_once()
    {
        Fill();
        _world.Warm();

        Assert.Equal(300, _world.Check(FetchRoute.Client, Key, Key, $"{Key}*", "order/000*", "order/00*").Lines.Count);
    }

    [Theory]
    [InlineData(FetchRoute.Client)]
    [InlineData(FetchRoute.Port)]
    [InlineData(FetchRoute.Logger)]
    public void A_damaged_slice_is_reported_and_not_served(FetchRoute route)
    {
        Fill();
        _world.Warm();
        MessageDisk files = _world.FilesOf(route);
        using (IStorageFile file = files.Open(files.Files[0], writable: true))
            file.Write(files.Read(file.Name).AsSpan().IndexOf(Encoding.UTF8.GetBytes(Key)) + 50, "damage"u8);

        ReadResult read = _world.Fetch(route, new() { Hints = KeyReadWorld.HintsOf(Key) });

        Assert.Equal((ReadOutcome.Wait, WaitCause.Damaged), (read.Outcome, read.Cause));
    }

    [Fact]
    public void At_a_logger_a_search_of_recent_messages_does_not_wait_behind_replays()
    {
        _world.Publish([Key]);
        _world.Work();
        ResourceWorld cluster = _world.Messages.Cluster;
        var reads = new ArchiveReads(_world.Archive) { Freshness = () => new() { NowMicros = cluster.NowMicros } };
        var fetch = new TopicFetch { Hints = KeyReadWorld.HintsOf(Key) };

        Assert.Equal(ArchiveLane.Recent, reads.Plan(KeyReadWorld.Topic, fetch).Lane);
        _world.Work(leapSeconds: 10);
        Assert.Equal(ArchiveLane.Backlog, reads.Plan(KeyReadWorld.Topic, fetch).Lane);
    }

    [Fact]
    public void A_search_stops_at_a_gap_in_the_archive()
    {
        Fill();
        _world.Warm();
        _world.Archive.Partitions.Single(partition => partition.Number == 0).Extents.RemoveAt(2);

        Assert.Contains(_world.Check(FetchRoute.Logger, Key).Pages, page => page.Outcome == ReadOutcome.Gap);
    }

    [Fact]
    public void Trimmed_messages_are_not_served_and_their_keys_leave_the_disk_without_a_reader()
    {
        _world.Publish(["secret"]);
        Fill();
        _world.Warm();
        _world.Messages.Do(new TopicStep { Kind = Kind.Trim, Topic = KeyReadWorld.Topic, Offset = Keys + 9 });
        Assert.Equal(["Gap", "4008"], _world.Check(FetchRoute.Port, Key).Lines.Select(line => line.Split(' ')[0]));
        Assert.True(HasSecret(_world.ReplicaIndex));

        for (int minute = 0; minute < 10; minute++)
            _world.Work(leapSeconds: 60);

        Assert.False(HasSecret(_world.ReplicaIndex));
        Assert.InRange(_world.Check(FetchRoute.Port, "order/0500").Bytes, 1, WarmBytesMax);
        Assert.Single(_world.Check(FetchRoute.Logger, "secret").Lines);
    }

    [Fact]
    public void A_compacted_topic_is_indexed_by_the_keys_in_its_blocks_and_serves_no_replaced_message()
    {
        using var table = new KeyReadWorld(compacts: true);
        var random = new Random(1);
        table.Publish(Enumerable.Range(0, 2 * Count).Select(_ => $"{random.NextInt64():x}").Prepend(Key), 200, 0, 10);
        table.Publish([Key]);
        table.Warm();
        table.Work(milliseconds: 8_000);
        table.Fetch(FetchRoute.Client, new TopicFetch());
        KeyRead cold = table.Check(FetchRoute.Port, Key);
        table.Work();
        KeyRead warm = table.Check(FetchRoute.Port, Key);

        Assert.StartsWith($"{(2 * Count) + 1} ", Assert.Single(warm.Lines));
        Assert.True(warm.IsNarrowed);
        Assert.InRange(warm.Bytes, 1, cold.Bytes / 2);
    }

    [Fact]
    public void A_deleted_topic_loses_its_runs_and_an_erasure_waits_for_those_of_the_logger()
    {
        Fill();
        _world.Warm();
        _world.Messages.Do(new TopicStep { Kind = Kind.Delete, Topic = KeyReadWorld.Topic });
        _world.Work(leapSeconds: 11);
        Assert.Empty(_world.ReplicaIndex.List());
        Assert.NotEmpty(_world.LoggerIndex.List());
        var actions = new ArchiveActions(_world.Archive, remote: null, _world.LoggerKeeper);
        string Erase() => actions.Run(KeyReadWorld.Topic, new() { Action = ArchiveAction.EraseDeleted }).Pending;

        Erase();
        _world.Archive.Erase();
        Assert.Contains("topics/index", Erase());
        _world.Work();

        Assert.Empty(Erase());
        Assert.Empty(_world.LoggerIndex.List());
    }

    [Fact]
    public void A_start_removes_orphans_and_drafts()
    {
        foreach (string name in (string[])["draft.keys", $"{7:x16}-00-{0:x16}-{9:x16}-01.keys"])
            _world.ReplicaIndex.Replace(name, "copy", "secret"u8);
        _world.ReplicaIndex.Replace($"{long.MaxValue:x16}-00-{0:x16}-{9:x16}-01.keys", "copy", "future"u8);

        _world.Restart();
        _world.Work(leapSeconds: 11);
        Assert.Single(_world.ReplicaIndex.List());
        _world.Work(leapSeconds: 300);

        Assert.Empty(_world.ReplicaIndex.List());
    }

    [Fact]
    public void The_index_gives_up_its_space_before_publishes_are_refused_and_returns_with_room()
    {
        Fill();
        _world.Warm();
        _world.Node.FillDisk();
        _world.Node.Storage.CapacityBytes += MessageWorld.ReserveBytes * 5 / 4;
        _world.Work(leapSeconds: 1);
        Assert.Empty(_world.ReplicaIndex.List());
        Assert.Equal(3, _world.Check(FetchRoute.Port, Key).Lines.Count);

        _world.Node.Storage.CapacityBytes = long.MaxValue;
        _world.Work(leapSeconds: 1);

        Assert.InRange(_world.Check(FetchRoute.Port, Key).Bytes, 1, WarmBytesMax);
    }

    [Fact]
    public void A_builder_that_fails_or_hangs_delays_neither_writes_nor_reads()
    {
        var full = new MemoryStorage(capacityBytes: 100);
        var disk = new MessageDisk(full);
        _world.Messages.Index = (disk, disk);
        _world.Restart();
        Fill();
        Assert.Equal(3, _world.Check(FetchRoute.Client, Key).Lines.Count);

        disk.Step();
        _world.Publish([Key]);
        Assert.Equal(4, _world.Check(FetchRoute.Client, Key).Lines.Count);
        Assert.Empty(disk.List());
        Assert.Empty(disk.Jobs);

        full.CapacityBytes = long.MaxValue;
        _world.Work(leapSeconds: 61);
        disk.Step();
        Assert.NotEmpty(disk.List());
    }

    [Fact]
    public void Runs_do_not_count_as_free_space_while_nobody_would_delete_them()
    {
        Fill();
        _world.Warm();

        _world.Messages.Cluster.Clock.MonotonicMicros += 20_000_000;
        Assert.Equal(0, _world.LoggerKeeper.ReclaimableBytes);
        _world.Work();
        Assert.NotEqual(0, _world.LoggerKeeper.ReclaimableBytes);
    }

    [Fact]
    public void Only_uploaded_files_can_make_room_in_place_of_the_index()
    {
        Fill();
        List<ArchivedExtent> extents = _world.Archive.Partitions.Single(partition => partition.Number == 0).Extents;
        extents.ForEach(extent => extent.UploadedBytes = extent.Bytes);
        extents[1].UploadedBytes = 0;

        Assert.Equal(extents[0].Bytes, _world.Archive.CountUploadedBytes());
    }

    private static bool HasSecret(MessageDisk index) =>
        index.List().Any(name => index.Read(name).AsSpan().IndexOf("secret"u8) >= 0);

    private void Fill()
    {
        _world.Publish(Enumerable.Range(0, Count).Select(number => $"order/{number % Keys:0000}"));
        _world.Work();
    }
}
