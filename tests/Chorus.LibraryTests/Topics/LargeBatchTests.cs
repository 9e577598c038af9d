using Chorus.Common.Health;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Tests.Replica;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;

namespace Chorus.Tests.Topics;

/// <summary>Replicas that leave batches in small segments. Their log and their messages share one disk.</summary>
public sealed class LargeBatchTests : IDisposable
{
    private const int LargeBytes = 1_000;

    private MessageWorld _world = null!;
    private Node _node = null!;

    private MessageDisk Disk => _world[_node];

    private TopicSummary Summary => MessageWorld.SummaryOf(_node);

    private long LinkedBytes => Named(".segment").Sum(name => ExtentBytes.LengthOf(Disk, name));

    private long CopiedBytes => Disk.Files.Sum(name => ExtentBytes.LengthOf(Disk, name));

    private bool IsWhole => (long)Summary.Bytes == ExtentKey.In(Disk)
        .Sum(key => ExtentReader.Verify(Disk, key, (int)ExtentReader.LengthOf(Disk, key)).Bytes);

    public void Dispose() => _world.Dispose();

    [Fact]
    public void Large_batches_are_not_written_again_and_outlast_cuts_and_a_restart()
    {
        Start();
        Publish(100, "a");
        _world.Restart(_node);
        _world.Cluster.Run(2_000);

        Assert.True(_node.Log.FirstIndex.Value > 50);
        Assert.True(IsWhole);
        Assert.Empty(Disk.Files);
        Assert.Equal(Summary.Bytes, Summary.LinkedBytes);
    }

    [Theory]
    [InlineData("sole voter")]
    [InlineData("no links")]
    [InlineData("tight disk")]
    public void They_are_written_twice_where_they_cannot_stay(string reason)
    {
        Start(reason == "sole voter" ? 1 : 3);
        Disk.CanLink = reason != "no links";
        if (reason == "tight disk")
            LeaveFree(4 * MessageWorld.ReserveBytes);
        Publish(10, "a");

        Assert.True(IsWhole);
        Assert.Empty(Named(".places"));
        IEnumerable<FindingKind> findings = StatusFindings.Of(_node.Status()).Select(finding => finding.Kind);
        Assert.Equal(!Disk.CanLink, findings.Contains(FindingCatalogue.HardLinksRefused));
        Assert.Equal(Disk.CanLink ? 0 : 1, _node.Heard.Warnings.Count(line => line.Contains("hard links")));
    }

    [Theory]
    [InlineData("stored")]
    [InlineData("stored, and links fail now")]
    [InlineData("deleted")]
    public void A_start_on_a_tight_disk_needs_no_room_for_the_batches_that_it_replays(string batches)
    {
        Start(snapshotBytes: 1 << 30);
        Publish(300, "a");
        if (batches == "deleted")
            Delete("a");
        Disk.CanLink = batches != "stored, and links fail now";
        _node.FillDisk();
        _node.Storage.CapacityBytes += 2 * MessageWorld.ReserveBytes;
        _node.YieldsToFullDisk = false;
        long copiedBytes = CopiedBytes;

        _world.Restart(_node);
        _world.Cluster.Run(2_000);

        Assert.Equal(copiedBytes, CopiedBytes);
        Assert.Equal(_world.Cluster.Leader.Replica.AppliedIndex, _node.Replica.AppliedIndex);
        Assert.True(IsWhole);
        if (batches != "deleted")
            Delete("a");
        Assert.Equal(0u, Summary.Topics);
    }

    [Fact]
    public void Replicas_give_their_links_different_names()
    {
        Start();
        var position = new LogPosition(_node.Storage, Named(".log")[0], default, 0);
        foreach (ulong incarnation in (ulong[])[5, 9])
        {
            using var writer = new ExtentWriter(Disk, incarnation: incarnation);
            writer.Places.Add(default, [new(0, new byte[BatchFrame.HeaderBytes], position)], out _);
        }

        Assert.Equal(2, Named(".segment").Length);
    }

    [Fact]
    public void A_copy_out_of_a_segment_fails_if_the_list_was_lost()
    {
        Start();
        var position = new LogPosition(_node.Storage, Named(".log")[0], default, 0);
        using var writer = new ExtentWriter(Disk, incarnation: 5);
        writer.Places.Add(default, [new(0, new byte[BatchFrame.HeaderBytes], position)], out _);

        Disk.Damage(Assert.Single(Named(".places")), "emptied");

        Assert.False(writer.Places.TryCopyOut(default, Assert.Single(writer.Places.Use.Counted).Link));
    }

    [Fact]
    public void A_deleted_topic_gives_its_share_of_the_segments_back()
    {
        Start();
        Publish(200, "a", "b");
        Delete("b");

        Assert.True(IsWhole);
        Assert.InRange(LinkedBytes, 1, (1.25 * Summary.LinkedBytes) + (3 * _node.Log.SegmentBytes));
    }

    [Fact]
    public void Waste_that_is_allowed_gives_way_before_publishes_are_refused()
    {
        // Only the headers are waste here, some two percent.
        Start(segmentBytes: 256 << 10);
        for (int i = 0; i < 200; i++)
            _world.Do(MessageWorld.Publish("a", 7_000));
        Publish(20, "a");
        Assert.Empty(Disk.Files);

        LeaveFree(4 * _node.Log.SegmentBytes);

        _world.RunUntil(() => Summary.LinkedBytes < Summary.Bytes / 2);
        Assert.True(IsWhole);
    }

    [Fact]
    public void Waste_goes_before_the_files_that_a_Logger_waits_for()
    {
        Start(loggers: ["log0"]);
        Publish(200, "a");
        string awaited = Assert.Single(Named(".places"));
        LeaveFree((4 * MessageWorld.ReserveBytes) + (long)(Summary.Bytes - (Summary.LinkedWasteBytes / 2)));

        Delete("a");

        Assert.True(ExtentKey.TryParseList(awaited, out ExtentKey key));
        Assert.Equal(200ul, ExtentReader.Verify(Disk, key, 1 << 20).End);
    }

    [Fact]
    public void A_disk_without_room_for_copies_is_reported_and_recovers_with_a_little_room()
    {
        Start();
        Publish(200, "a", "b");
        _world.Do(new TopicStep { Kind = Kind.Delete, Topic = "b" });
        // Another program takes whatever becomes free.
        _node.AfterRound = () =>
        {
            _node.FillDisk();
            if (Disk.Jobs.TryDequeue(out IDiskJob? job))
                DiskWork.Run(job);
        };
        _world.RunUntil(() => _node.Heard.Lines.Any(line => line.Contains("cannot give back")));

        _node.AfterRound = Disk.Step;
        LeaveFree(2 * _node.Log.SegmentBytes);

        _world.RunUntil(() => Disk.FreeBytes > 150 * LargeBytes);
        Assert.True(IsWhole);
    }

    [Fact]
    public void A_deleted_value_leaves_the_disk_when_its_segment_is_old()
    {
        Start(linkedMicrosMax: 5_000_000);
        _world.Cluster.Ask(ResourceWorld.Set("secret", 1));
        _world.Cluster.Ask(ResourceWorld.Delete("secret"));
        Publish(100, "a");
        bool IsOnDisk() => Disk.List().Any(name => Disk.Read(name).AsSpan().IndexOf("secret"u8) >= 0);
        Assert.True(IsOnDisk());

        _world.RunUntil(() => !IsOnDisk());
        Assert.True(IsWhole);
    }

    [Theory]
    [InlineData(".segment", "removed")]
    [InlineData(".places", "removed")]
    [InlineData(".places", "emptied")]
    public void A_lost_file_is_noticed_once_although_the_message_file_has_the_full_length(string suffix, string how)
    {
        Start();
        Publish(100, "a");
        _world.Do(MessageWorld.Publish("a", 1));
        // The scrub has then read everything, and rests for an hour.
        _world.Cluster.Run(6_000);

        Disk.Damage(Named(suffix)[0], how);

        Assert.False(IsWhole);
        _world.RunUntil(() => IsWhole);
        _world.Cluster.Run(1_500);
        Assert.Single(_node.Heard.Warnings, line => line.Contains("damaged"));
    }

    [Fact]
    public void An_unreadable_list_is_replaced_and_does_not_keep_the_segments()
    {
        Start();
        Publish(100, "a");
        Disk.Unreadable.Add(Assert.Single(Named(".places")));

        _world.Restart(_node);

        _world.RunUntil(() => LinkedBytes == 0);
        Assert.True(IsWhole);
    }

    [Fact]
    public void A_file_from_a_backup_takes_the_place_of_a_segment_that_is_damaged_everywhere()
    {
        Start();
        Publish(100, "a");
        ExtentKey key = Assert.Single(ExtentKey.In(Disk));
        ByteString backup = ExtentReader.ReadPiece(Disk, key, 0, int.MaxValue);
        foreach (MessageDisk disk in _world.Cluster.Nodes.Select(node => _world[node]))
        {
            BatchPlace place = BatchPlace.ReadList(disk, key)![3];
            using IStorageFile segment = disk.Open(place.Link.FileName, writable: true);
            segment.Write(place.SegmentPosition, "damage"u8);
        }
        _world.RunUntil(() => Summary.MissingBytes > 0);

        Disk.Replace(key.FileName, "copy", backup.Span);

        _world.RunUntil(() => Summary.MissingBytes == 0);
        Assert.True(IsWhole);
    }

    private void Start(
        int voters = 3, long linkedMicrosMax = TimeSpan.MicrosecondsPerDay,
        int segmentBytes = 16 << 10, string[]? loggers = null, int snapshotBytes = 8 << 10)
    {
        var snapshots = new SnapshotOptions { EveryBytes = snapshotBytes, KeepBytes = 0, KeepMicros = 0 };
        _world = new MessageWorld(voters, snapshots, loggers: loggers)
        {
            LargeBatchBytes = LargeBytes,
            LinkedMicrosMax = linkedMicrosMax,
            GraceMicros = 0,
        };
        foreach (Node node in _world.Cluster.Nodes)
        {
            node.LogOptions = node.LogOptions with { SegmentSizeBytes = segmentBytes };
            _world.Restart(node);
        }
        _world.Cluster.Run(2_000);
        _node = _world.Cluster.Leader;
        _world.Do(new TopicStep { Kind = Kind.Create, Topic = "a" });
    }

    private void Publish(int rounds, params string[] topics)
    {
        foreach (string topic in Enumerable.Repeat(topics, rounds).SelectMany(round => round))
        {
            _world.Do(MessageWorld.Publish(topic, LargeBytes));
            _world.Cluster.Run(8);
        }
        _world.Cluster.Run(600);
    }

    private void Delete(string topic)
    {
        _world.Do(new TopicStep { Kind = Kind.Delete, Topic = topic });
        _world.Cluster.Run(3_000);
    }

    private void LeaveFree(long bytes)
    {
        _node.FillDisk();
        _node.Storage.CapacityBytes += bytes;
        _world.Cluster.Run(600);
    }

    private string[] Named(string suffix) => [.. Disk.List().Where(name => name.EndsWith(suffix))];
}
