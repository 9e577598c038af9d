using System.Buffers;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Chorus.Raft;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;

namespace Chorus.Tests.Topics;

/// <summary>Compaction with the sizes and times of production, which the simulator shortens.</summary>
public sealed class CompactionTests : IDisposable
{
    private const string Topic = "prices";
    private const int Limit = 1 << 20;
    private const int LargeBytes = 7_000;

    private readonly MessageWorld _world = new(voters: 1);
    private readonly Random _random = new(1);

    private Node Leader => _world.Cluster.Leader;

    public void Dispose() => _world.Dispose();

    [Fact]
    public void Each_key_keeps_its_newest_message_at_its_offset_and_an_idle_topic_writes_nothing()
    {
        Create(withinMs: 1);
        Publish(("a", "1"), ("b", "1"), ("", "1"), ("a", "2"), ("", ""), ("b", null), ("c", "1"));

        AwaitMessages(4);

        Assert.Equal(["3 a=2", "4 =", "5 b deleted", "6 c=1"], ReadAll());
        Assert.Equal(["5 b deleted", "6 c=1"], ReadAll(from: 5));
        LogIndex last = Leader.Log.LastIndex;
        _world.Cluster.Run(12_000);
        Assert.Equal(last, Leader.Log.LastIndex);
    }

    [Fact]
    public void A_tombstone_outlasts_its_age_by_a_minute()
    {
        Create(withinMs: 1, tombstoneMs: 100);
        Publish(("a", "1"), ("a", null), ("b", null));
        AwaitMessages(2);

        _world.Cluster.Run(59_000);
        Assert.Equal(["1 a deleted", "2 b deleted"], ReadAll());

        AwaitMessages(1);
        Assert.Equal(["2 b deleted"], ReadAll());
    }

    [Fact]
    public void A_full_disk_does_not_wait_ten_minutes()
    {
        Create(withinMs: null);
        for (int i = 0; i < 20; i++)
            Publish(("a", new string('x', 7_000)));
        _world.Cluster.Run(3_000);
        Assert.Equal(0ul, Describe().Partitions[0].Holes);

        // Another program takes what cutting the log frees.
        _world.RunUntil(() =>
        {
            if (Describe().Partitions[0].Holes == 19)
                return true;
            Leader.Storage.CapacityBytes -= Math.Max(0, Leader.Storage.FreeBytes - (MessageWorld.ReserveBytes - 1_000));
            return false;
        });

        _world.RunUntil(() => !MessageWorld.SummaryOf(Leader).AtReserve);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_producer_that_outruns_the_cleaner_waits_and_displaces_no_key(bool limitsPartitions)
    {
        var settings = limitsPartitions ? new TopicSettings { PartitionBytes = Limit } : new() { Bytes = Limit };
        CompactionSettings.Declare(settings, CompactionSettings.MinLag, 3_600_000);
        Create(settings);
        Publish(("quiet", "1"));
        CleanerRoute route = Leader.Replica.Store.Topics!.Cleaner.Route;
        // The cleaner stands still until the producer has had to wait for it.
        route.AddRoute = _ => null;
        Request busy = MessageWorld.Write(StepOf(MessageOf("busy", RandomText(LargeBytes))));

        int refusals = 0;
        for (long bytes = 0; bytes < 3 * Limit;)
        {
            Response response = Leader.Ask(busy);
            bytes += response.Code == Code.Ok ? LargeBytes : 0;
            if (response.Message.Contains("compaction is making room", StringComparison.Ordinal))
            {
                Assert.InRange(++refusals, 1, 200);
                route.AddRoute = command => command;
            }
            if (response.Code != Code.Ok)
                _world.Cluster.Run(20);
        }

        Assert.NotEqual(0, refusals);
        Assert.Equal("0 quiet=1", ReadAll()[0]);
        Assert.False(Describe().LiveExceedsLimit);
    }

    [Fact]
    public void The_steps_of_a_transaction_do_not_wait_for_each_other()
    {
        Leader.LogOptions = Leader.LogOptions with { PayloadBytesMax = Limit / 2, SegmentSizeBytes = 2 * Limit };
        Use(new CompactionOptions());
        Create(withinMs: null);
        for (int key = 0; key < 125; key++)
            Publish(($"key{key}", RandomText(LargeBytes)));
        _world.Do(new TopicStep { Kind = Kind.Set, Topic = Topic, Settings = new() { Bytes = Limit } });
        _world.Cluster.Run(4_000);
        Assert.InRange((long)Describe().Partitions[0].Bytes, 700_000, 800_000);
        TopicStep step = StepOf(MessageOf("large", new string('x', 120_000)));

        Response response = Leader.Ask(new() { Write = ByteString.CopyFrom(TopicCommand.Write(step, step, step)) });

        Assert.Equal(Code.Ok, response.Code);
        Assert.Equal(128ul, Describe().Partitions[0].End);
    }

    [Fact]
    public void Producers_at_a_limit_do_not_wait_for_the_pass_of_another_topic()
    {
        Use(new CompactionOptions { PageBytes = 1 });
        Create(new TopicSettings { Bytes = Limit });
        _world.Do(new TopicStep { Kind = Kind.Create, Topic = "large" });
        for (int i = 0; i < 4 * Limit / LargeBytes; i++)
            _world.Do(new TopicStep(StepOf(MessageOf("a", new string('x', LargeBytes)))) { Topic = "large" });
        CleanerRoute route = Leader.Replica.Store.Topics!.Cleaner.Route;
        route.AddRoute = command => new StoreCommand(command).Key.SequenceEqual("large"u8) ? command : null;
        Request busy = MessageWorld.Write(StepOf(MessageOf("busy", new string('x', LargeBytes))));
        _world.RunUntil(() => Leader.Ask(busy).Message.Contains("compaction is making room", StringComparison.Ordinal));
        _world[Leader].RoundsPerJob = 10;
        var settings = new TopicSettings { Compact = true };
        CompactionSettings.Declare(settings, CompactionSettings.MaxLag, 1);
        _world.Do(new TopicStep { Kind = Kind.ConfigureCompaction, Topic = "large", Settings = settings });
        _world.Cluster.Run(1_500);

        route.AddRoute = command => command;
        _world.RunUntil(() => Leader.Ask(busy).Code == Code.Ok, millisecondsMax: 30_000);

        _world.Cluster.Run(300);
        TopicUsage large = MessageWorld.SummaryOf(Leader).Largest.Single(one => one.Name == "large");
        Assert.Equal(0, large.CompactedMicros);
    }

    [Fact]
    public void A_lower_limit_compacts_first()
    {
        FillWithOneKey();

        _world.Do(new TopicStep { Kind = Kind.Set, Topic = Topic, Settings = new() { Bytes = Limit } });

        AwaitMessages(2);
        Assert.Equal("0 quiet=1", ReadAll()[0]);
    }

    [Fact]
    public void Live_data_beyond_the_limit_loses_its_oldest_keys_and_is_reported_until_the_limit_is_raised()
    {
        Use(new CompactionOptions());
        Create(new TopicSettings());
        for (int key = 0; key < 2 * Limit / LargeBytes; key++)
            Publish(($"key{key}", RandomText(LargeBytes)));

        _world.Do(new TopicStep { Kind = Kind.Set, Topic = Topic, Settings = new() { Bytes = Limit } });
        _world.RunUntil(() => Describe().Partitions[0].First > 0);

        Assert.InRange((long)Describe().Partitions[0].Bytes, Limit, Limit * 9 / 8);
        Assert.True(Describe().LiveExceedsLimit);
        _world.RunUntil(IsReported);
        Assert.Empty(Leader.Status().ReachedLimits);
        _world.Do(new TopicStep { Kind = Kind.Set, Topic = Topic, Settings = new() { Bytes = 2 * Limit } });
        Assert.False(Describe().LiveExceedsLimit);
        _world.RunUntil(() => !IsReported());

        bool IsReported() => ConsumerFindings.Of(Leader.Status(), DateTimeOffset.UtcNow)
            .Any(finding => finding is { Kind.Code: "topic_losing_keys", Topic: Topic });
    }

    [Fact]
    public void A_few_bytes_of_tombstones_lead_to_a_pass_if_they_delete_most_keys()
    {
        Use(new CompactionOptions { LagMicros = 1_000_000 });
        Create(withinMs: null);
        for (int key = 0; key < 30; key++)
            Publish(($"key{key}", RandomText(LargeBytes)));
        _world.Cluster.Run(3_000);

        Publish([.. Enumerable.Range(1, 29).Select(key => ($"key{key}", (string?)null))]);

        AwaitMessages(30);
    }

    [Theory]
    [InlineData("0.1", 6)]
    [InlineData("0.5", 0)]
    [InlineData("many", 0)]
    public void The_dirty_ratio_says_how_much_a_pass_must_remove(string ratio, int holes)
    {
        Use(new CompactionOptions { LagMicros = 1_000_000 });
        Create(new() { Declared = { new DeclaredSetting { Name = CompactionSettings.DirtyRatio, Value = ratio } } });
        for (int i = 0; i < 30; i++)
            Publish(($"key{i % 24}", RandomText(LargeBytes)));

        _world.Cluster.Run(4_000);

        Assert.Equal(holes, (int)Describe().Partitions[0].Holes);
    }

    [Fact]
    public void A_topic_that_the_group_may_not_write_holds_up_no_other()
    {
        Create(withinMs: 1);
        Leader.Replica.Store.Topics!.Cleaner.Route.AddRoute =
            command => new StoreCommand(command).Key.SequenceEqual("moved"u8) ? null : command;
        _world.Do(new TopicStep { Kind = Kind.CreateCompacted, Topic = "moved", Settings = Describe().Settings });
        _world.Do(new TopicStep(StepOf(MessageOf("a", "1"), MessageOf("a", "2"))) { Topic = "moved" });
        _world.Cluster.Run(2_000);

        Publish(("a", "1"), ("a", "2"));

        AwaitMessages(1);
    }

    [Fact]
    public void A_small_topic_does_not_wait_for_the_pass_of_a_large_one()
    {
        Use(new CompactionOptions { PageBytes = 1 });
        Create(withinMs: 1);
        _world.Do(new TopicStep { Kind = Kind.Create, Topic = "large" });
        for (int i = 0; i < 150; i++)
            _world.Do(new TopicStep(StepOf(MessageOf("a", RandomText(LargeBytes)))) { Topic = "large" });
        _world[Leader].RoundsPerJob = 50;
        var settings = new TopicSettings { Compact = true, Declared = { Describe().Settings.Declared } };
        _world.Do(new TopicStep { Kind = Kind.ConfigureCompaction, Topic = "large", Settings = settings });
        _world.Cluster.Run(1_500);

        Publish(("a", "1"), ("a", "2"));
        AwaitMessages(1);

        TopicUsage large = MessageWorld.SummaryOf(Leader).Largest.Single(one => one.Name == "large");
        Assert.Equal(0, large.CompactedMicros);
    }

    [Fact]
    public void A_removed_value_leaves_the_message_files_although_its_file_had_a_newer_message()
    {
        Create(withinMs: 3_000);
        Publish(("ann", "Rosenweg"), ("ann", null));
        _world.Cluster.Run(2_500);
        Publish(("bob", "1"));
        AwaitMessages(2);

        _world.RunUntil(
            () => _world[Leader].Files.All(file => _world[Leader].Read(file).AsSpan().IndexOf("Rosenweg"u8) < 0),
            millisecondsMax: 60_000);
    }

    [Fact]
    public void Tombstones_without_an_age_stay()
    {
        TopicSettings settings = new TopicOptions { Compact = true, TombstoneAge = TimeSpan.Zero }.ToSettings();

        Assert.Equal((long)TopicLimits.AgeMsMax, CompactionSettings.Of(settings).TombstoneMs);
        Assert.Equal(TimeSpan.Zero, TopicOptions.Of(settings).TombstoneAge);
    }

    [Fact]
    public void A_missing_file_behind_a_hole_is_a_wait()
    {
        var page = new TopicPage { Compacted = true, Next = 7, End = 9, Lagging = true, Damaged = true };

        ReadResult read = ReadResult.Of(new TopicFetch { Offset = 3 }, new FetchedPage(page.ToByteArray()));

        Assert.Equal((ReadOutcome.Wait, WaitCause.Damaged), (read.Outcome, read.Cause));
    }

    [Fact]
    public void A_search_for_a_time_finds_the_messages_of_blocks()
    {
        Create(withinMs: 1);
        Publish(("a", "1"), ("a", "2"), ("b", "1"));
        AwaitMessages(2);
        Publish(("c", "1"));

        Assert.Equal(new OffsetRange { Until = 3 }, Describe(new TimeSearch { TimeMs = 1 }).Found);
        Assert.Equal(new OffsetRange { From = 3, Until = 4 }, Describe(new TimeSearch()).Found);
    }

    [Fact]
    public void A_damaged_block_is_a_wait_and_not_a_hole()
    {
        Create(withinMs: 1);
        for (int i = 0; i < 2; i++)
            Publish(("a", "1"), ("b", "1"));
        AwaitMessages(2);
        // The cache must lose the block.
        for (int i = 0; i < 20; i++)
            _world.Do(MessageWorld.Publish("other", 7_000));
        _world.Cluster.Run(200);
        _world[Leader].BadSectors.Add(50);

        ReadResult read = Read(0);

        Assert.Equal((ReadOutcome.Wait, WaitCause.Damaged, false), (read.Outcome, read.Cause, read.AllowsLoggers));
        Assert.Equal(TopicPage.Types.State.Ok, read.Page.Head.State);
    }

    [Fact]
    public void The_status_says_why_a_topic_cannot_be_compacted_until_it_is_deleted()
    {
        Create(withinMs: 2_000);
        Publish(("a", "1"), ("a", "2"));
        // The cache must lose the messages.
        for (int i = 0; i < 20; i++)
            _world.Do(MessageWorld.Publish("other", 7_000));
        _world.Cluster.Run(1_200);
        _world[Leader].BadSectors.Add(50);

        _world.RunUntil(() => Leader.Status().ReachedLimits.Count > 0, millisecondsMax: 60_000);

        Assert.StartsWith(
            "it could not compact partition 0 of topic prices, because its messages at offset 0 are damaged",
            Assert.Single(Leader.Status().ReachedLimits).Key);
        _world.Do(new TopicStep { Kind = Kind.Delete, Topic = Topic });
        Assert.Empty(Leader.Status().ReachedLimits);
    }

    [Fact]
    public void A_trim_among_blocks_is_a_gap()
    {
        Create(withinMs: 1);
        Publish(("a", "1"), ("b", "1"), ("c", "1"), ("c", "2"));
        AwaitMessages(3);

        _world.Do(new TopicStep { Kind = Kind.Trim, Topic = Topic, Offset = 1 });

        Assert.Equal((ReadOutcome.Gap, 1ul, false), (Read(0).Outcome, Read(0).Next, Read(0).AllowsLoggers));
        Assert.Equal(["1 b=1", "3 c=2"], ReadAll(from: 1));
    }

    [Fact]
    public void A_batch_with_a_keyless_message_and_a_queue_are_refused()
    {
        Create(withinMs: null);
        TopicStep keyless = StepOf(new TopicMessage { Key = ByteString.Empty }, new TopicMessage());

        Assert.Equal(Failure.NoKey, FailureOf(keyless));
        Assert.Equal(Failure.Compacted, FailureOf(new TopicStep { Kind = Kind.Share, Consumer = "workers" }));
        Assert.Equal(
            Failure.Compacted, FailureOf(new TopicStep { Kind = Kind.Set, Settings = new() { UntilConsumed = true } }));
        Assert.True(Describe() is { Partitions: [{ End: 0 }], Consumers: [], Settings.UntilConsumed: false });
    }

    [Fact]
    public void A_queue_cannot_become_compacted()
    {
        _world.Do(new TopicStep { Kind = Kind.Create, Topic = Topic });
        _world.Do(new TopicStep { Kind = Kind.Share, Topic = Topic, Consumer = "workers" });

        Assert.Equal(Failure.Compacted, FailureOf(TopicCommand.StepToSet(new() { Compact = true })));
    }

    [Fact]
    public void Only_the_limits_that_nobody_has_chosen_are_lifted()
    {
        _world.Do(new TopicStep { Kind = Kind.Create, Topic = Topic, Settings = new() { AgeMs = 5_000 } });

        Assert.Equal(Failure.None, FailureOf(TopicCommand.StepToSet(new() { Compact = true })));

        Assert.True(Describe().Settings is { Compact: true, AgeMs: 5_000, Bytes: 0 });
    }

    [Fact]
    public void A_change_that_expects_other_settings_is_refused()
    {
        Create(withinMs: null);
        var change = new TopicStep { Kind = Kind.Set, Settings = new() { AgeMs = 1 }, Expected = TopicState.Defaults };

        Assert.Equal(Failure.Outdated, FailureOf(change));
    }

    [Fact]
    public void A_client_cannot_write_a_step_of_a_pass()
    {
        Create(withinMs: null);
        Publish(("a", "1"));
        var keep = new TopicStep { Kind = Kind.Keep, Topic = Topic, Keep = new() { Horizon = 1, Until = 1 } };

        Assert.Equal(Code.BadRequest, _world.Cluster.Ask(MessageWorld.Write(keep)).Code);
        Assert.Equal(["0 a=1"], ReadAll());
    }

    [Fact]
    public void The_largest_message_is_a_block_of_its_own()
    {
        byte[] value = new byte[TopicLimits.LargeMessageBytesMax - 16];
        new Random(1).NextBytes(value);
        var message = new TopicMessage { Key = ByteString.CopyFromUtf8("a"), Value = ByteString.CopyFrom(value) };
        var builder = new BlockBuilder();
        builder.Add(offset: 0, timeMicros: 7, message.ToByteArray());
        (BlockInfo block, ByteString stored) = builder.Finish();
        var keep = new KeepStep { Horizon = 1, Until = 1, Block = block };
        var store = new KvStateMachine();
        TopicStep[] steps =
        [
            new() { Kind = Kind.CreateCompacted, Topic = Topic, Settings = new() { Compact = true } }, StepOf(message),
            new() { Kind = Kind.Keep, Topic = Topic, Messages = stored, Keep = keep },
        ];

        Assert.All(steps.Index(), step => Assert.Equal(Code.Ok, store.Apply(
            new((ulong)step.Index + 1), 7, TopicCommand.Write(step.Item), new ArrayBufferWriter<byte>())));

        Assert.Equal(
            new TopicBatch { TimeMicros = 7, Messages = StepOf(message).Messages },
            Assert.Single(BlockBuilder.Decode(block, stored)));
    }

    private static TopicStep StepOf(params TopicMessage[] messages) => new()
    {
        Kind = Kind.Publish,
        Topic = Topic,
        Messages = new TopicMessages { Messages = { messages } }.ToByteString(),
    };

    private static TopicMessage MessageOf(string key, string? value) =>
        new PublishOptions { Key = key }.ToMessage(value is null ? null : Encoding.UTF8.GetBytes(value));

    // Blocks are compressed, which saves little of this.
    private string RandomText(int length) =>
        string.Concat(Enumerable.Range(0, length).Select(_ => (char)_random.Next(' ', '~')));

    private void Use(CompactionOptions options)
    {
        // The records of this world's log are small.
        _world.Compaction = options with { BlockBytes = LargeBytes };
        _world.Restart(Leader);
        _world.RunUntil(() => _world.Cluster.Nodes[0].Status().Role == "leader");
    }

    private void FillWithOneKey()
    {
        Create(withinMs: null);
        Publish(("quiet", "1"));
        for (int i = 0; i < 3 * Limit / 2 / LargeBytes; i++)
            Publish(("busy", new string('x', LargeBytes)));
    }

    private void Create(long? withinMs, long? tombstoneMs = null)
    {
        var settings = new TopicSettings();
        CompactionSettings.Declare(settings, CompactionSettings.MaxLag, withinMs);
        CompactionSettings.Declare(settings, CompactionSettings.TombstoneAge, tombstoneMs);
        Create(settings);
    }

    private void Create(TopicSettings settings)
    {
        settings.Compact = true;
        _world.Do(new TopicStep { Kind = Kind.CreateCompacted, Topic = Topic, Settings = settings });
    }

    private void Publish(params (string Key, string? Value)[] messages) =>
        _world.Do(StepOf([.. messages.Select(one => MessageOf(one.Key, one.Value))]));

    private Failure FailureOf(TopicStep step) => TopicReply.Parser
        .ParseFrom(_world.Cluster.Ask(MessageWorld.Write(new TopicStep(step) { Topic = Topic })).Payload).Failure;

    private ByteString Query(byte[] query) => _world.Cluster.Ask(new() { Read = ByteString.CopyFrom(query) }).Payload;

    private TopicInfo Describe(TimeSearch? search = null) => TopicList.Parser
        .ParseFrom(Query(TopicCommand.Query(Topic, new TopicQuery { Consumers = true, Search = search }))).Topics[0];

    private void AwaitMessages(ulong count) => _world.RunUntil(
        () => Describe().Partitions[0] is var range && range.End - range.First - range.Holes == count);

    private ReadResult Read(ulong offset)
    {
        var fetch = new TopicFetch { Offset = offset };
        return ReadResult.Of(fetch, new FetchedPage(Query(FetchedPage.Query(Topic, fetch)).Memory));
    }

    private List<string> ReadAll(ulong from = 0)
    {
        List<string> lines = [];
        for (ReadResult read = Read(from); read.Outcome != ReadOutcome.AtEnd; read = Read(read.Next))
        {
            Assert.Equal(ReadOutcome.Messages, read.Outcome);
            foreach (StoredMessage stored in read.Messages())
            {
                TopicMessage message = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
                string value = stored.IsTombstone ? " deleted" : $"={message.Value.ToStringUtf8()}";
                lines.Add($"{stored.Offset} {message.Key.ToStringUtf8()}{value}");
            }
        }
        return lines;
    }
}
