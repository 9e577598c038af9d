using Chorus.Common.Client;
using Chorus.Common.Health;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.State;
using Chorus.Tests.Topics;
using Google.Protobuf;
using CommitKind = Chorus.Common.Protocol.KafkaCommit.Types.Kind;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Tests.Replica;

/// <summary>Whole replicas whose machines were paused, so that only their wall clocks have moved on.</summary>
public sealed class SleepTests
{
    private const long Second = 1_000_000;
    private const long Minute = 60 * Second;
    private const long Day = TimeSpan.MicrosecondsPerDay;

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void The_first_write_after_a_night_has_the_right_time(int voters)
    {
        using MessageWorld world = Start(voters);
        ResourceWorld cluster = world.Cluster;

        cluster.Clock.WallAheadMicros += Day / 2;
        Response written = cluster.Leader.Ask(ResourceWorld.Set("k", 1));

        Assert.Equal(Code.Ok, written.Code);
        long timeMicros = cluster.Leader.Log.HeaderAt(new(written.Index)).TimeMicros;
        Assert.InRange(cluster.Clock.UnixMicros - timeMicros, -Second, Second);
    }

    [Fact]
    public void The_followers_of_an_idle_cluster_get_the_right_time_too()
    {
        using MessageWorld world = Start(3);

        world.Cluster.Clock.WallAheadMicros += Day / 2;
        world.Cluster.Run(2_000);

        Assert.All(world.Cluster.Nodes, node => Assert.InRange(node.Status().ClockAheadMs, -1_000, 1_000));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void After_a_trusted_jump_messages_keep_their_whole_life_at_every_leader(bool missesRecord)
    {
        using MessageWorld world = Start(3);
        ResourceWorld cluster = world.Cluster;
        CreateTopic(world, ageMicros: 7 * Day);
        world.Do(MessageWorld.Publish("orders", 10));
        LetLag(world);
        Node follower = cluster.Followers[0];
        if (missesRecord)
            follower.Stop();

        AcceptClocks(cluster.Leader);
        cluster.Run(1_100);
        if (missesRecord)
        {
            while (cluster.Leader.Log.FirstIndex.Value < follower.Log.LastIndex.Value + 10)
                cluster.Ask(ResourceWorld.Set("k", 1_000));
            follower.Start();
            cluster.Run(1_000);
        }
        foreach (Node node in cluster.Nodes)
            world.Restart(node);
        Assert.All(cluster.Nodes, node => Assert.True(node.Log.LagSkippedAtMicros > 9 * Day));
        cluster.Run(6_000);

        foreach (int day in (int[])[2, 4, 6, 8])
        {
            cluster.Clock.WallAheadMicros += 2 * Day;
            cluster.Run(1_000);
            Assert.Equal(day < 7, MessageWorld.SummaryOf(cluster.Leader).Bytes > 0);
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_clock_that_is_corrected_only_after_the_resume_expires_no_fresh_message(bool failsOver)
    {
        using MessageWorld world = Start(3);
        ResourceWorld cluster = world.Cluster;
        CreateTopic(world, ageMicros: 20 * Second);
        world.Do(MessageWorld.Publish("orders", 10));

        cluster.Clock.WallAheadMicros += Day / 2;
        cluster.Run(2_000);
        if (failsOver)
            cluster.Leader.Stop();
        cluster.Run(15_000);

        Assert.NotEqual(0ul, MessageWorld.SummaryOf(cluster.Leader).Bytes);
        world.RunUntil(() => MessageWorld.SummaryOf(cluster.Leader).Bytes == 0);
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(3, false)]
    [InlineData(3, true)]
    public void The_grace_of_a_late_correction_outlasts_restarts_and_the_next_pause(int voters, bool missesRecord)
    {
        using MessageWorld world = Start(voters);
        ResourceWorld cluster = world.Cluster;
        CreateTopic(world, ageMicros: Day);
        world.Do(MessageWorld.Publish("orders", 10));
        Node? absent = missesRecord ? cluster.Followers[0] : null;
        absent?.Stop();

        Pause(world, 2 * Day);
        Pause(world, Day / 2);
        if (absent is not null)
        {
            while (cluster.Leader.Log.FirstIndex.Value < absent.Log.LastIndex.Value + 10)
                cluster.Ask(ResourceWorld.Set("k", 1_000));
            absent.Start();
            cluster.Run(1_000);
        }
        foreach (Node node in cluster.Nodes)
            world.Restart(node);
        Assert.All(cluster.Nodes, node => Assert.Equal(2, node.Log.Jumps.All.Count));
        cluster.Run(6_000);

        Assert.NotEqual(0ul, MessageWorld.SummaryOf(cluster.Leader).Bytes);
        Pause(world, Day / 2);
        Assert.Equal(0ul, MessageWorld.SummaryOf(cluster.Leader).Bytes);
    }

    [Theory]
    [InlineData(1, "correction", true)]
    [InlineData(3, "correction", true)]
    [InlineData(3, "outage", false)]
    [InlineData(3, "outage with a reboot", false)]
    public void A_correction_while_all_replicas_are_stopped_is_not_taken_for_an_outage(
        int voters, string what, bool keepsMessages)
    {
        using MessageWorld world = Start(voters);
        ResourceWorld cluster = world.Cluster;
        cluster.Clock.BootId = Guid.NewGuid();
        RestartAll(world, runMs: 6_000);
        CreateTopic(world, ageMicros: Day);
        world.Do(MessageWorld.Publish("orders", 10));

        if (what == "outage")
            cluster.Clock.MonotonicMicros += 2 * Day;
        else
            cluster.Clock.WallAheadMicros += 2 * Day;
        if (what == "outage with a reboot")
            cluster.Clock.BootId = Guid.NewGuid();
        // The first start ends before an election, and the last one finds only the stored jump.
        foreach (int runMs in (int[])[10, 6_000, 6_000])
            RestartAll(world, runMs);

        Assert.Equal(keepsMessages, MessageWorld.SummaryOf(cluster.Leader).Bytes > 0);
        Pause(world, Day);
        Assert.Equal(0ul, MessageWorld.SummaryOf(cluster.Leader).Bytes);
    }

    [Theory]
    [InlineData(2 * Day, 0)]
    [InlineData(0, 2 * Minute)]
    public void An_outage_ages_messages_despite_an_earlier_or_small_correction(long earlierMicros, long stoppedMicros)
    {
        using MessageWorld world = Start(1);
        ResourceWorld cluster = world.Cluster;
        cluster.Clock.BootId = Guid.NewGuid();
        RestartAll(world, runMs: 6_000);
        Pause(world, earlierMicros);
        CreateTopic(world, ageMicros: Day);
        world.Do(MessageWorld.Publish("orders", 10));

        cluster.Clock.WallAheadMicros += stoppedMicros;
        cluster.Clock.MonotonicMicros += 2 * Day;
        RestartAll(world, runMs: 6_000);

        Assert.Equal(0ul, MessageWorld.SummaryOf(cluster.Leader).Bytes);
    }

    [Theory]
    [InlineData(1, 10 * Minute)]
    [InlineData(3, 10 * Minute)]
    public void Dates_follow_the_clocks_during_a_lag(int voters, long lagMicros)
    {
        using MessageWorld world = StartWithTimers(voters);
        Pause(world, lagMicros);

        SetTimer(world, new TimerStep { Name = "date", AtMicros = world.Cluster.Clock.UnixMicros + (2 * Second) });

        world.Cluster.Run(1_900);
        Assert.Equal(0ul, CountPublished(world));
        world.Cluster.Run(1_500);
        Assert.Equal(1ul, CountPublished(world));
    }

    [Fact]
    public void A_cron_timer_that_is_set_during_a_lag_gets_no_past_run_and_repeats_none()
    {
        using MessageWorld world = StartWithTimers(1);
        var timer = new TimerStep { Name = "cron", Cron = "* * * * *" };
        Pause(world, (10 * Minute) + (50 * Second) - (world.Cluster.Clock.UnixMicros % Minute));

        SetTimer(world, timer);
        world.Cluster.Run(5_000);
        Assert.Equal(0ul, CountPublished(world));
        world.RunUntil(() => CountPublished(world) == 1, millisecondsMax: 4_000);

        // This is how a slow message makes the clocks of other voters look.
        world.Cluster.Clock.WallAheadMicros -= Second / 2;
        SetTimer(world, timer);
        world.Cluster.Run(3_000);
        Assert.Equal(1ul, CountPublished(world));
    }

    [Theory]
    [InlineData(10 * Minute)]
    [InlineData(-10 * Minute)]
    public void A_difference_from_the_clocks_is_noted_when_it_arises_each_minute_and_when_it_ends(long stepMicros)
    {
        using MessageWorld world = Start(1);
        ResourceWorld cluster = world.Cluster;
        Assert.Empty(NotedDifferences(cluster.Leader.Log));

        Pause(world, stepMicros);
        for (int i = 0; i < 3; i++)
            cluster.Ask(ResourceWorld.Set("k", 1));
        Assert.InRange(Assert.Single(NotedDifferences(cluster.Leader.Log)) - stepMicros, -Second, Second);

        cluster.Clock.MonotonicMicros += 4 * Minute;
        cluster.Run(2_000);
        Assert.InRange(NotedDifferences(cluster.Leader.Log)[1] - (stepMicros * 9 / 10), -2 * Second, 2 * Second);

        Pause(world, -cluster.Leader.Replica.Context.Time.ClocksAheadMicros!.Value);
        cluster.Clock.MonotonicMicros += 4 * Minute;
        cluster.Run(2_000);
        Assert.Equal(0, Assert.Single(NotedDifferences(cluster.Leader.Log)[2..]));
    }

    [Fact]
    public void A_pause_still_ages_the_messages_from_hours_before_it()
    {
        using MessageWorld world = Start(1);
        ResourceWorld cluster = world.Cluster;
        CreateTopic(world, ageMicros: Day / 4);
        world.Do(MessageWorld.Publish("orders", 1_000));
        cluster.Clock.MonotonicMicros += Day / 8;
        cluster.Run(2_000);
        world.Do(MessageWorld.Publish("orders", 10));

        cluster.Clock.WallAheadMicros += Day / 2;
        cluster.Run(2_000);

        Assert.InRange(MessageWorld.SummaryOf(cluster.Leader).Bytes, 1ul, 999ul);
    }

    [Fact]
    public void An_expiry_that_was_planned_before_a_trusted_jump_is_not_applied_after_it()
    {
        using MessageWorld world = Start(1);
        ResourceWorld cluster = world.Cluster;
        world.Do(MessageWorld.Publish("orders", 10));
        cluster.Clock.MonotonicMicros += 4 * Day;
        world.Do(MessageWorld.Publish("orders", 10));
        LetLag(world);

        // This round finds the first message expired, and the next one jumps.
        cluster.Clock.MonotonicMicros += 3 * Day;
        cluster.Run(1);
        cluster.Clock.MonotonicMicros += Second;
        AcceptClocks(cluster.Leader);
        cluster.Run(1_000);

        Assert.NotEqual(0ul, MessageWorld.SummaryOf(cluster.Leader).Bytes);
    }

    [Fact]
    public void The_keys_that_a_trusted_jump_removes_are_counted_before_and_after_it()
    {
        using MessageWorld world = Start(1);
        Node node = world.Cluster.Leader;
        foreach (int days in (int[])[1, 2, 300])
        {
            var edit = new KeyEdit(new[] { (byte)days }) { Lifetime = TimeSpan.FromDays(days) };
            var write = new Request { Write = ByteString.CopyFrom(KvClient.EncodeEdits([edit])) };
            Assert.Equal(Code.Ok, world.Cluster.Ask(write).Code);
        }
        LetLag(world);

        Assert.Equal(2u, FindingCodec.DecodeDetails(node.Status().Details).KeysExpiringInLag);
        Assert.Contains(StatusFindings.Of(node.Status()), one => one.Kind == FindingCatalogue.ClocksUnconfirmed);

        AcceptClocks(node);
        world.Cluster.Run(1_500);
        Assert.Contains(node.Heard.Warnings, line => line.Contains("has let 2 keys expire"));
        Assert.Empty(StatusFindings.Of(node.Status()));
    }

    [Theory]
    [InlineData(1, "trust", true)]
    [InlineData(1, "trust", false)]
    [InlineData(1, "correction", true)]
    [InlineData(3, "trust", false)]
    [InlineData(3, "correction", false)]
    public void After_four_days_in_which_a_key_expires_nothing_is_served_by_the_old_date(
        int voters, string cure, bool wasOff)
    {
        using MessageWorld world = Start(voters);
        ResourceWorld cluster = world.Cluster;
        Node node = cluster.Leader;
        Assert.Equal(Code.Ok, cluster.Ask(Put("session", TimeSpan.FromDays(1))).Code);
        Assert.Equal(Code.Ok, cluster.Ask(Put("licence", TimeSpan.FromDays(30))).Code);
        Request publish = MessageWorld.Write(MessageWorld.Publish("orders", 10));

        cluster.Clock.WallAheadMicros += 4 * Day;
        if (wasOff)
            RestartAll(world, runMs: 1_000);
        else if (voters > 1)
            cluster.Run(2_500);

        Request[] refused =
        [
            publish, Query(Operation.Get, "session"), Query(Operation.Read, "session"), Query(Operation.List, ""),
            Query(Operation.ReadMany, "session"), Put("new", TimeSpan.FromMinutes(1)),
            new() { Write = ByteString.CopyFrom(KvClient.EncodeIncrement("session"u8.ToArray(), 1)) },
        ];
        Assert.All(refused.Select(cluster.Ask), response =>
        {
            Assert.Equal(Code.Refused, response.Code);
            Assert.Contains("accept-clocks", response.Cure);
        });
        Assert.All(cluster.Followers, one => Assert.Equal(Code.Refused, one.Ask(Query(Operation.Get, "session")).Code));
        Request[] served = [Query(Operation.Get, "licence"), Query(Operation.List, "l"), ResourceWorld.Set("k", 1)];
        Assert.All(served.Select(cluster.Ask), response => Assert.Equal(Code.Ok, response.Code));

        if (cure == "trust")
            AcceptClocks(node);
        else
            cluster.Clock.WallAheadMicros -= 4 * Day;
        cluster.Run(2_500);

        Assert.Equal(cure == "trust" ? Code.NotFound : Code.Ok, cluster.Ask(Query(Operation.Get, "session")).Code);
        long timeMicros = node.Log.HeaderAt(new(cluster.Ask(publish).Index)).TimeMicros;
        Assert.InRange(cluster.Clock.UnixMicros - timeMicros, -Minute, Minute);

        static Request Put(string key, TimeSpan lifetime)
        {
            var edit = new KeyEdit(ByteString.CopyFromUtf8(key).Memory) { Lifetime = lifetime };
            return new Request { Write = ByteString.CopyFrom(KvClient.EncodeEdits([edit])) };
        }

        static Request Query(Operation operation, string key) =>
            new() { Read = new KvCommand { Operation = operation, Key = ByteString.CopyFromUtf8(key) }.ToByteString() };
    }

    [Theory]
    [InlineData(1, true)]
    [InlineData(1, false)]
    [InlineData(3, false)]
    public void After_a_holiday_in_which_nothing_expires_the_first_publish_has_the_right_time(int voters, bool wasOff)
    {
        using MessageWorld world = Start(voters);
        ResourceWorld cluster = world.Cluster;
        CreateTopic(world, ageMicros: Day);
        world.Do(MessageWorld.Publish("orders", 1_000));
        // Each write of the small clients leaves such a key, which is not the user's.
        var marker = new KeyEdit("_chorus/txn/a"u8.ToArray()) { Lifetime = TimeSpan.FromMinutes(10) };
        cluster.Ask(new Request { Write = ByteString.CopyFrom(KvClient.EncodeEdits([marker])) });

        cluster.Clock.WallAheadMicros += 20 * Day;
        if (wasOff)
            RestartAll(world, runMs: 0);
        world.RunUntil(() => cluster.Nodes.Any(node => node.Replica.Node.Role == Chorus.Raft.Role.Leader));
        Response published = cluster.Leader.Ask(MessageWorld.Write(MessageWorld.Publish("orders", 10)));
        long timeMicros = cluster.Leader.Log.HeaderAt(new(published.Index)).TimeMicros;
        cluster.Run(2_000);

        Assert.Equal(Code.Ok, published.Code);
        Assert.InRange(cluster.Clock.UnixMicros - timeMicros, 0, Minute);
        Assert.True(MessageWorld.SummaryOf(cluster.Leader).Bytes > 1_000);
        Assert.Empty(StatusFindings.Of(cluster.Leader.Status()));
    }

    [Fact]
    public void A_timer_keeps_the_cluster_from_following_its_clocks_until_an_operator_has_seen_that_lag()
    {
        using MessageWorld world = Start(3);
        SetTimer(world, new TimerStep { Name = "launch", DelayMicros = 5 * Day });
        Pause(world, 9 * Day);
        Node leader = world.Cluster.Leader;
        Assert.Equal(1u, FindingCodec.DecodeDetails(leader.Status().Details).TimersDueInLag);
        var seen = new Request { AcceptClocks = new AcceptClocks { LagMs = (ulong)leader.Status().LogLagMs } };

        Pause(world, 100 * Day);
        Assert.Equal(Code.Refused, leader.Ask(seen).Code);
        Pause(world, -100 * Day);
        Assert.Equal(0ul, CountPublished(world));
        Assert.Equal(Code.Ok, world.Cluster.Followers[0].Ask(seen).Code);

        world.RunUntil(() => CountPublished(world) == 1);
    }

    [Fact]
    public void After_a_trusted_jump_the_offsets_of_an_idle_Kafka_group_stay_for_a_week()
    {
        using MessageWorld world = Start(1);
        ResourceWorld cluster = world.Cluster;
        TopicState topics = cluster.Leader.Replica.Context.Machine.Find<TopicMachine>()!.State;
        world.Do(MessageWorld.Publish("orders", 10));
        LetLag(world);
        Assert.Equal(Code.Ok, Commit("idle", CommitKind.Store));

        AcceptClocks(cluster.Leader);
        cluster.Run(6_000);

        Assert.Equal(Code.Ok, Commit("active", CommitKind.Store));
        foreach (int day in (int[])[0, 2, 4, 6, 8])
        {
            Commit("idle", CommitKind.Expire);
            Assert.Equal(day < 7, topics.Find("orders")!.Consumers.ContainsKey("idle"));
            cluster.Clock.WallAheadMicros += 2 * Day;
            cluster.Run(1_000);
        }

        Code Commit(string group, CommitKind kind)
        {
            var commit = new KafkaCommit { Kind = kind, Group = group, Caller = new KafkaCaller { Generation = -1 } };
            if (kind == CommitKind.Store)
                commit.Offsets.Add(new KafkaOffset { Offset = 1 });
            byte[] command = KafkaGroupCommand.Commit("orders", commit);
            return cluster.Ask(new Request { Write = ByteString.CopyFrom(command) }).Code;
        }
    }

    private static MessageWorld Start(int voters)
    {
        var snapshots = new SnapshotOptions { EveryBytes = 8 << 10, KeepBytes = 0, KeepMicros = 0 };
        var world = new MessageWorld(voters, snapshots);
        world.Cluster.Run(2_000);
        return world;
    }

    private static void CreateTopic(MessageWorld world, long ageMicros) => world.Do(new TopicStep
    {
        Kind = TopicStep.Types.Kind.Create,
        Topic = "orders",
        Settings = new TopicSettings { AgeMs = (ulong)ageMicros / 1_000 },
    });

    private static MessageWorld StartWithTimers(int voters)
    {
        MessageWorld world = Start(voters);
        return world;
    }

    private static void SetTimer(MessageWorld world, TimerStep timer) => world.Do(
        new TopicStep(MessageWorld.Publish("orders", 1)) { Kind = TopicStep.Types.Kind.Schedule, Timer = timer });

    private static ulong CountPublished(MessageWorld world) =>
        world.Cluster.Leader.Replica.Context.Machine.Find<TopicMachine>()!.State.Find("orders")!.Partitions[0].End;

    private static List<long> NotedDifferences(RecordLog log)
    {
        List<long> differences = [];
        for (var index = log.FirstIndex; index <= log.LastIndex; index = index.Next)
        {
            var reader = new RecordReader(log.Read(index, index.Next, out _), index, verify: false);
            if (reader.Read() && TimeNote.Read(reader.Header.Kind, reader.Payload) is { } note)
                differences.Add(note.ClocksAheadMicros);
        }
        return [.. differences.SkipWhile(difference => difference == 0)];
    }

    private static void RestartAll(MessageWorld world, int runMs)
    {
        foreach (Node node in world.Cluster.Nodes)
            world.Restart(node);
        world.Cluster.Run(runMs);
    }

    // Longer than the cluster accepts by itself.
    private static void LetLag(MessageWorld world) => Pause(world, 40 * Day);

    private static void AcceptClocks(Node leader) =>
        Assert.True(leader.Replica.Context.Time.TryAcceptLag(100 * Day));

    private static void Pause(MessageWorld world, long micros)
    {
        world.Cluster.Clock.WallAheadMicros += micros;
        world.Cluster.Run(2_500);
    }
}
