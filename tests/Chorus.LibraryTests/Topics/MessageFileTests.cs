using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Chorus.Tests.Replica;
using Google.Protobuf;
using static Chorus.Tests.Topics.MessageWorld;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Member = Chorus.Raft.Member;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;

namespace Chorus.Tests.Topics;

/// <summary>What a replica does when the files of messages are damaged, or their disk is slow, full or fails.</summary>
public sealed class MessageFileTests
{
    private const int NoSpaceLeft = 28;

    private static readonly SnapshotOptions Often = new() { EveryBytes = 8_000, KeepBytes = 0, KeepMicros = 0 };

    [Fact]
    public void A_sync_that_fails_for_lack_of_space_stops_the_replica_before_any_snapshot()
    {
        using var world = new MessageWorld(1, Often);
        Node node = world.Cluster.Leader;
        world[node].SyncError = new IOException("No space left on device", NoSpaceLeft);

        var stopped = Assert.Throws<ReplicaStoppedException>(() => PublishAndCutLog(world));

        Assert.StartsWith("Make room", stopped.Cure);
        Assert.Equal(1, world[node].Syncs);
        Assert.Equal(0, node.Replica.Counters.Snapshots);
    }

    [Fact]
    public void A_store_with_topics_takes_no_restart_snapshot_because_its_start_must_replay_their_messages()
    {
        using var world = new MessageWorld(1, new SnapshotOptions { RestartBytes = 1_000 });
        for (int i = 0; i < 100; i++)
            world.Do(MessageWorld.Publish("t", 1_000));
        world.Cluster.Run(1_000);

        Assert.False(world.Cluster.Leader.Storage.Exists(SnapshotNames.Restart));
    }

    [Fact]
    public void A_writer_syncs_a_file_before_it_closes_it_and_never_repeats_a_failed_sync()
    {
        var disk = new MessageDisk(new MemoryStorage());
        using var writer = new ExtentWriter(disk, openMax: 2);
        for (int partition = 0; partition < 3; partition++)
            writer.Write(new ExtentKey(1, partition, 0), 0, "bytes"u8);
        Assert.Equal(1, disk.Syncs);
        disk.SyncError = new IOException("No space left on device", NoSpaceLeft);

        Assert.Throws<IOException>(writer.Sync);
        Assert.Throws<IOException>(writer.Sync);

        Assert.Equal(2, disk.Syncs);
    }

    [Theory]
    [InlineData("removed", false)]
    [InlineData("emptied", false)]
    [InlineData("cut", false)]
    [InlineData("removed", true)]
    [InlineData("emptied", true)]
    [InlineData("cut", true)]
    public void A_file_that_is_too_short_is_reported_before_any_read_or_scrub(string how, bool isStopped)
    {
        using var world = new MessageWorld(1, Often);
        Node node = world.Cluster.Leader;
        string name = PublishAndCutLog(world);
        world.Cluster.Run(5_000);

        world[node].Damage(name, how);
        if (isStopped)
            world.Restart(node);
        else
            world.Cluster.Run(500);

        Assert.NotEqual(0UL, SummaryOf(node).MissingBytes);
    }

    [Fact]
    public void Damage_that_was_found_is_known_after_a_restart_also_at_a_full_disk()
    {
        using var world = new MessageWorld(1, Often, scrubsOften: true);
        Node node = world.Cluster.Leader;
        world[node].Damage(PublishAndCutLog(world), "changed");
        node.FillDisk();
        world.RunUntil(() => node.Replica.Store.Topics!.MissingBytes > 0);
        world.Cluster.Run(10);

        world.Restart(node);
        world.Cluster.Run(1_000);

        Assert.NotEqual(0UL, SummaryOf(node).MissingBytes);
    }

    [Fact]
    public void The_scrub_reads_the_disk_and_the_page_cache_repairs_it()
    {
        using var world = new MessageWorld(1, Often, scrubsOften: true);
        Node node = world.Cluster.Leader;

        world[node].LostOnDisk.Add(PublishAndCutLog(world));

        world.RunUntil(() => node.Heard.Lines.Any(line => line.Contains("holds all messages again")));
        Assert.Empty(world[node].LostOnDisk);
    }

    [Theory]
    [InlineData("removed", false)]
    [InlineData("changed", false)]
    [InlineData("cut", true)]
    public void A_single_replica_rebuilds_a_file_from_its_log_without_the_publishes_that_failed(string how, bool isCut)
    {
        using var world = new MessageWorld(1, Often with { KeepBytes = isCut ? 0 : 1 << 30 }, scrubsOften: true);
        Node node = world.Cluster.Leader;
        PublishAndCutLog(world);
        long snapshots = node.Replica.Counters.Snapshots;
        foreach (Code expected in (Code[])[Code.Ok, Code.ConditionFailed])
            Assert.Equal(expected, world.Cluster.Ask(PublishUnlessKeyExists("new")).Code);
        world.Do(Publish("new", 300));
        while (!isCut && node.Replica.Counters.Snapshots < snapshots + 3)
            world.Cluster.Ask(ResourceWorld.Set("filler", 1_000));
        world.Cluster.Run(100);
        string name = world[node].Files[^1];
        byte[] whole = world[node].Read(name);

        world[node].Damage(name, how);

        world.RunUntil(() => node.Heard.Lines.Any(line => line.Contains("holds all messages again")));
        Assert.Equal(whole, world[node].Read(name));
        Assert.DoesNotContain(node.Heard.Lines, line => line.Contains("gives them up"));
    }

    [Fact]
    public void A_replay_that_would_exceed_the_memory_quota_says_so_and_the_log_stays_until_it_fits()
    {
        using var world = new MessageWorld(1, Often, quotaBytes: 300_000);
        Node node = world.Cluster.Leader;
        for (int i = 0; world.Cluster.Ask(ResourceWorld.Set($"key{i}", 7_000)).Code == Code.Ok; i++)
            Assert.InRange(i, 0, 100);
        world.Do(Publish("orders", 300));
        world.Cluster.Run(100);

        world[node].Damage(world[node].Files[0], "removed");

        world.RunUntil(() => node.Heard.Warnings.Any(line => line.Contains("a higher -maxmemory")));
        for (int i = 0; i < 100; i++)
            world.Cluster.Ask(ResourceWorld.Delete($"key{i}"));
        for (int i = 0; i < 150; i++)
            Assert.Equal(Code.Ok, world.Cluster.Ask(ResourceWorld.Set("filler", 7_000)).Code);
        world.Cluster.Run(2_000);

        node.QuotaBytes = 0;
        world.Restart(node);

        world.RunUntil(() => node.Heard.Lines.Any(line => line.Contains("holds all messages again")));
    }

    [Fact]
    public void A_message_that_is_published_into_a_lost_file_stays_readable_and_a_backup_completes_the_file()
    {
        using var world = new MessageWorld(1, Often);
        Node node = world.Cluster.Leader;
        string name = PublishAndCutLog(world);
        byte[] backup = world[node].Read(name);
        world[node].Damage(name, "removed");
        world.RunUntil(() => node.Heard.Warnings.Any(line => line.Contains("-before 4 gives them up")));

        world.Do(Publish("orders", 10));
        WriteKeys(world);
        world.Restart(node);
        world.Cluster.Run(2_000);

        Assert.Equal(4UL, Assert.Single(Fetch(node, 4).Batches).Offset);
        Assert.Equal(TopicPage.Types.State.Unavailable, Fetch(node, 3).State);
        using (IStorageFile file = world[node].Open(name, writable: true))
            file.Write(0, backup);
        world.RunUntil(() => node.Replica.Store.Topics!.MissingBytes == 0);
        Assert.Equal(5, Fetch(node, 0).Batches.Count);
    }

    [Fact]
    public void A_file_that_is_removed_while_batches_wait_for_a_slow_disk_is_repaired_without_a_hole()
    {
        using var world = new MessageWorld(3);
        (Node leader, Node node) = (world.Cluster.Leader, world.Cluster.Followers[0]);
        world.Do(Publish("orders", 100));
        world.Cluster.Run(100);
        string name = world[node].Files[0];
        world[node].RoundsPerJob = 60;

        world[node].Damage(name, "removed");
        for (int i = 0; i < 100; i++)
        {
            world.Do(Publish("orders", 100));
            world.Cluster.Run(10);
        }
        world[node].RoundsPerJob = 0;
        world.Cluster.Run(300);

        Assert.Equal(world[leader].Read(name), world[node].Read(name));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_start_needs_no_room_for_the_small_batches_of_a_deleted_topic_and_loses_no_others(int voters)
    {
        using var world = new MessageWorld(voters) { GraceMicros = 0 };
        foreach (Node any in world.Cluster.Nodes)
            world.Restart(any);
        world.Cluster.Run(2_000);
        Node node = world.Cluster.Leader;
        for (int i = 0; i < 300; i++)
        {
            world.Do(Publish("deleted", 2_000));
            world.Do(Publish("kept", 10));
            world.Cluster.Run(8);
        }
        world.Do(new TopicStep { Kind = Kind.Delete, Topic = "deleted" });
        world.RunUntil(() => world[node].Files.Length == 1);
        world.Cluster.Run(600);
        string name = world[node].Files[0];
        byte[] kept = world[node].Read(name);
        LogIndex applied = node.Replica.AppliedIndex;
        // It was never flushed, so a power failure may take it.
        world[node].Delete(name);
        node.FillDisk();
        node.Storage.CapacityBytes += 2 * ReserveBytes;
        node.YieldsToFullDisk = false;

        world.Restart(node);

        world.RunUntil(() => node.Replica.AppliedIndex >= applied);
        world.RunUntil(() => world[node].Read(name).SequenceEqual(kept), 60_000);
        world.RunUntil(() => node.Replica.Store.Topics!.MissingBytes == 0, 60_000);
        Assert.Equal([name], world[node].Files);
    }

    [Fact]
    public void A_Logger_can_copy_a_batch_before_it_is_in_its_file()
    {
        using var world = new MessageWorld(1);
        Node node = world.Cluster.Leader;
        world.Do(Publish("orders", 100));
        world.Cluster.Run(200);
        ExtentKey key = Assert.Single(ExtentKey.In(world[node]));
        int copied = world[node].Read(key.FileName).Length;
        world[node].IsHung = true;
        for (int i = 0; i < 20; i++)
            world.Do(Publish("orders", 100));
        byte[] Read(uint bytes)
        {
            var read = new ExtentRead { Extent = key.Describe(), Position = (uint)copied, BytesMax = bytes };
            return ((ExtentPiece)node.Replica.Store.Topics!.Answer(new() { Read = read })!).Data.ToByteArray();
        }

        byte[] all = Read(uint.MaxValue);

        Assert.Equal(all[..1_000], Read(1_000));
        world[node].IsHung = false;
        world.Cluster.Run(200);
        Assert.Equal(world[node].Read(key.FileName)[copied..], all);
    }

    [Fact]
    public void A_replica_that_is_cut_off_says_so_in_its_catalog()
    {
        using var world = new MessageWorld(3);
        world.Do(Publish("orders", 100));
        Node node = world.Cluster.Followers[0];
        bool IsCutOff() => ((TopicCatalog)node.Replica.Store.Topics!.Answer(new() { Catalog = new() })!).IsCutOff;
        Assert.False(IsCutOff());

        foreach (Node other in world.Cluster.Nodes.Where(other => other != node))
            other.Stop();

        world.RunUntil(IsCutOff);
    }

    [Fact]
    public void Followers_apply_a_publish_without_waiting_for_a_tick()
    {
        using var world = new MessageWorld(3);
        Node leader = world.Cluster.Leader;

        for (int pauseMs = 20; pauseMs < 40; pauseMs++)
        {
            world.Do(Publish("orders", 100));
            world.Cluster.Run(3);
            Assert.All(world.Cluster.Followers, one => Assert.Equal(leader.Log.LastIndex, one.Replica.AppliedIndex));
            world.Cluster.Run(pauseMs);
        }
    }

    // Otherwise it would offer a state whose files are gone to a member that it needs to commit the trim again.
    [Fact]
    public void A_replica_that_has_deleted_a_trimmed_file_applies_the_trim_after_a_restart_without_a_majority()
    {
        using var world = new MessageWorld(3) { GraceMicros = 0 };
        foreach (Node node in world.Cluster.Nodes)
            world.Restart(node);
        world.Cluster.Run(2_000);
        Node leader = world.Cluster.Leader;
        world.Do(Publish("orders", 100));
        world.RunUntil(() => world[leader].Files.Length == 1);

        Response trim = leader.Ask(Write(new TopicStep { Kind = Kind.Trim, Topic = "orders", Offset = 1 }));
        world.RunUntil(() => world[leader].Files.Length == 0);
        foreach (Node follower in world.Cluster.Followers)
            follower.Stop();
        world.Restart(leader);
        world.Cluster.Run(100);

        Assert.Equal(trim.Index, leader.Replica.AppliedIndex.Value);
    }

    [Fact]
    public void Members_with_the_only_good_copies_leave_after_the_last_voter_has_found_its_damage_and_repaired_it()
    {
        using var world = new MessageWorld(3, Often);
        string name = PublishAndCutLog(world);
        world.Cluster.Run(5_000);
        Node staying = world.Cluster.Leader;
        byte[] whole = world[staying].Read(name);
        world[staying].Damage(name, "changed");

        Assert.Equal(Code.Ok, staying.Ask(Remove(world.Cluster.Followers)).Code);

        Assert.Equal(whole, world[staying].Read(name));
    }

    [Fact]
    public void A_removal_shows_which_voter_it_waits_for_and_does_not_wait_for_a_stalled_one_for_ever()
    {
        using var world = new MessageWorld(3, Often);
        PublishAndCutLog(world);
        (Node leader, Node slow) = (world.Cluster.Leader, world.Cluster.Followers[0]);
        Request remove = Remove(world.Cluster.Followers[1]);
        world[slow].IsHung = true;

        Response waiting = leader.Ask(remove);
        world.Cluster.Run(9_000);

        Assert.Equal((Code.Overloaded, TopicRules.VerifyingCure), (waiting.Code, waiting.Cure));
        Assert.True(RefusalReason.IsVerifying(waiting.Code, waiting.Payload.Span));
        Assert.EndsWith($"first: {slow.Name} has 1 MiB left", waiting.Message);
        Assert.Equal(Code.Ok, leader.Ask(remove).Code);
    }

    [Fact]
    public void A_removal_that_has_waited_for_the_voters_does_not_hit_the_members_successor()
    {
        using var world = new MessageWorld(3);
        world.Do(Publish("orders", 100));
        Node leader = world.Cluster.Leader;
        Node leaving = world.Cluster.Followers[0];
        RaftNode raft = leader.Replica.Node;
        Member old = raft.Configuration.Find(new NodeId(leaving.Name))!;
        Member successor = old with { Incarnation = 2, Kind = MemberKind.Learner };
        leaving.Stop();
        ulong removal = leader.Send(Remove(leaving));
        world.Cluster.Run(1);

        // Before the leader looks at the request again, its repetition is carried out, and a new directory joins.
        Assert.Equal(ConfigurationProposal.Accepted, raft.TryProposeConfiguration(raft.Configuration.Without(old.Id)));
        world.RunUntil(() => raft.Commit >= raft.ConfigurationIndex);
        Assert.Equal(ConfigurationProposal.Accepted, raft.TryProposeConfiguration(raft.Configuration.With(successor)));
        world.RunUntil(() => leader.Answers.ContainsKey(removal));

        Assert.Equal(successor, raft.Configuration.Find(old.Id));
        Assert.Equal(Code.NotFound, leader.Answers[removal].Code);
        Assert.Contains("has left and joined again", leader.Answers[removal].Message);
    }

    [Fact]
    public void A_removal_does_not_rely_on_what_was_verified_for_another_member()
    {
        using var world = new MessageWorld(3, Often);
        string name = PublishAndCutLog(world);
        world.Cluster.Run(5_000);
        Node staying = world.Cluster.Leader;
        Node[] followers = world.Cluster.Followers;
        byte[] whole = world[staying].Read(name);
        // The leader verifies its files for this removal, which the hung disk leaves unfinished.
        world[followers[0]].IsHung = true;
        Assert.Equal(Code.Overloaded, staying.Ask(Remove(followers[1])).Code);
        world[followers[0]].IsHung = false;
        world[staying].Damage(name, "changed");

        Assert.Equal(Code.Ok, staying.Ask(Remove(followers)).Code);

        Assert.Equal(whole, world[staying].Read(name));
    }

    [Fact]
    public void A_member_that_is_down_is_not_removed_while_no_other_has_a_good_copy()
    {
        using var world = new MessageWorld(3, Often);
        string name = PublishAndCutLog(world);
        world.Cluster.Run(5_000);
        Node down = world.Cluster.Followers[0];
        down.Stop();
        foreach (Node node in world.Cluster.Nodes.Where(node => node.IsUp))
            world[node].Damage(name, "changed");

        Response refused = world.Cluster.Ask(Remove(down));

        Assert.Equal(Code.Refused, refused.Code);
        Assert.StartsWith($"{down.Name} may hold the last copy", refused.Message);
    }

    [Fact]
    public void Keys_and_messages_are_written_while_hundreds_of_files_are_flushed()
    {
        using var world = new MessageWorld(1, new SnapshotOptions { EveryBytes = 60_000 });
        Node node = world.Cluster.Leader;
        world.Do(new TopicStep { Kind = Kind.Create, Topic = "wide", Settings = new() { Partitions = 256 } });
        for (uint partition = 0; partition < 256; partition++)
            world.Do(Publish("wide", 1, partition));
        world[node].RoundsPerSync = 50;

        for (int i = 0; i < 60; i++)
        {
            world.Do(Publish("large", 7_000));
            Assert.Equal(Code.Ok, node.Ask(ResourceWorld.Set("key", 1)).Code);
            world.Cluster.Run(20);
        }

        Assert.InRange(world[node].Syncs, 1, 255);
        world.RunUntil(() => node.Replica.Counters.Snapshots > 0, 20_000);
    }

    [Fact]
    public void A_disk_of_messages_that_hangs_delays_publishes_and_not_keys()
    {
        using var world = new MessageWorld(1);
        Node node = world.Cluster.Leader;
        world[node].IsHung = true;

        Code[] codes = [.. Enumerable.Range(0, 20).Select(_ => node.Ask(Write(Publish("orders", 4_000))).Code)];

        Assert.Equal([Code.Ok, Code.Overloaded], codes.Distinct());
        Assert.Equal(Code.Ok, node.Ask(ResourceWorld.Set("key", 1)).Code);
        world[node].IsHung = false;
        world.Do(Publish("orders", 4_000));
    }

    [Fact]
    public void The_log_is_cut_to_make_room_for_publishes_also_when_nothing_else_is_written()
    {
        using var world = new MessageWorld(1);
        Node node = world.Cluster.Leader;
        for (int i = 0; i < 100; i++)
            world.Cluster.Ask(ResourceWorld.Set("key", 2_000));
        node.Storage.CapacityBytes = 1 << 30;
        node.Storage.CapacityBytes -= node.Storage.FreeBytes - (ReserveBytes - 4_000);

        for (int i = 0; i < 20; i++)
            world.Do(Publish("orders", 2_000));

        Assert.NotEqual(0, node.Replica.Counters.LogCutsForRoom);
    }

    [Fact]
    public void A_disk_that_other_files_fill_is_not_blamed_on_the_topics()
    {
        using var world = new MessageWorld(1);
        Node node = world.Cluster.Leader;
        world.Do(Publish("orders", 100));
        world.Cluster.Run(100);
        node.FillDisk();
        world.Cluster.Run(300);

        Response refused = world.Cluster.Ask(Write(Publish("orders", 100)));

        Assert.Equal(Code.DiskFull, refused.Code);
        Assert.StartsWith("Enlarge the disk, or remove other files", refused.Cure);
    }

    [Fact]
    public void Trimmed_messages_count_as_lag_only_while_a_logger_can_serve_them()
    {
        using var world = new MessageWorld(1);
        Node node = world.Cluster.Leader;
        for (int i = 0; i < 3; i++)
            world.Do(Publish("orders", 1));
        world.Do(new TopicStep { Kind = Kind.Reset, Topic = "orders", Consumer = "slow" });
        world.Do(new TopicStep { Kind = Kind.Trim, Topic = "orders", Offset = 2 });
        Assert.Equal(1UL, SummaryOf(node).Lags[0].Lag);

        var logger = new Member(new("log"), 1, MemberKind.Observer, "log:1", "");
        node.Replica.Store.Topics!.Use(node.Replica.Node.Configuration.With(logger));
        world.Cluster.Run(300);

        Assert.Equal(3UL, SummaryOf(node).Lags[0].Lag);
    }

    // Returns the file of the first messages, which the log no longer has if snapshots are frequent.
    private static string PublishAndCutLog(MessageWorld world)
    {
        for (int i = 0; i < 4; i++)
            world.Do(Publish("orders", 500));
        WriteKeys(world);
        return world[world.Cluster.Leader].Files[0];
    }

    private static TopicPage Fetch(Node node, ulong offset) => TopicPage.Parser.ParseFrom(
        node.Ask(new Request { Read = ByteString.CopyFrom(TopicCommand.Fetch("orders", new() { Offset = offset })) })
            .Payload);

    private static void WriteKeys(MessageWorld world)
    {
        for (int i = 0; i < 40; i++)
        {
            world.Cluster.Ask(ResourceWorld.Set("filler", 2_000));
            world.Cluster.Run(50);
        }
        world.Cluster.Run(1_000);
    }

    private static Request PublishUnlessKeyExists(string topic)
    {
        var edit = new KvCommand
        {
            Operation = KvCommand.Types.Operation.Edit,
            Key = ByteString.CopyFromUtf8("once"),
            Presence = KvPresence.Absent,
        };
        return new Request { Write = ByteString.CopyFrom(TopicCommand.Write(edit, [Publish(topic, 200)])) };
    }

    private static Request Remove(params Node[] nodes) => new()
    {
        ChangeMembers = new ChangeMembers
        {
            Changes =
            {
                nodes.Select(node => new MemberChange { Action = MemberChange.Types.Action.Remove, Id = node.Name }),
            },
        },
    };
}
