using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Common.Store;
using Chorus.Tests.Kafka;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Node = Chorus.Tests.Replica.ResourceWorld.Node;

namespace Chorus.Tests.Topics;

/// <summary>A replica answers a fetch alike by socket and by call.</summary>
public sealed class FetchTests : IDisposable
{
    // In partition 0. The cache holds only the last ones.
    private const int Messages = 200;
    private const uint LongWaitMs = 20_000;

    private readonly MessageWorld _world = new(1);
    private readonly ManualTime _time = new();
    private readonly SemaphoreSlim _diskTurn = new(1);
    private readonly ulong _topicId;

    public FetchTests()
    {
        var settings = new TopicSettings { Bytes = 4 << 20, Partitions = 4 };
        var create = new TopicStep { Kind = Kind.Create, Topic = "t", Settings = settings };
        _topicId = TopicReply.Parser.ParseFrom(_world.Cluster.Ask(MessageWorld.Write(create)).Payload)
            .Results[0].TopicId;
        for (int i = 0; i < Messages; i++)
            Publish(0, 1_000 + i);
        _world.Cluster.Run(200);
    }

    public static TheoryData<bool> Entrances => [false, true];

    private Node Leader => _world.Cluster.Leader;

    private TopicReads Reads => Leader.Replica.Store.Topics!.Reads;

    public void Dispose() => _world.Dispose();

    [Theory]
    [MemberData(nameof(Entrances))]
    public void A_page_continues_in_the_next_file_but_not_past_damage(bool isCall)
    {
        while (_world[Leader].Files.Length < 4)
            Publish(0, 2_000);
        string[] files = _world[Leader].Files;
        Assert.True(ExtentKey.TryParse(files[1], out ExtentKey second));
        var fetch = new TopicFetch { TopicId = _topicId };

        Assert.True(Await(Begin(fetch, isCall)).Next > second.First);
        _world[Leader].Damage(files[0], "cut");
        Assert.True(Await(Begin(fetch, isCall)).Next < second.First);
    }

    [Theory]
    [InlineData("file", 0, "Messages to 1")]
    [InlineData("cache", Messages - 1, "Messages to 200")]
    [InlineData("end", Messages, "AtEnd to 200")]
    [InlineData("ahead", Messages + 5, "AtEnd to 205")]
    [InlineData("trimmed", 4, "Gap to 5")]
    [InlineData("grown", 0, "TopicGone to 0")]
    [InlineData("deleted", 0, "TopicGone to 0")]
    [InlineData("removed", 0, "Wait to 0")]
    [InlineData("emptied", 0, "Wait to 0")]
    public void Both_entrances_give_the_same_result_in_each_state(string state, ulong offset, string expected)
    {
        if (state == "trimmed")
            _world.Do(new TopicStep { Kind = Kind.Trim, Topic = "t", Partition = 0, Offset = 5 });
        if (state == "grown")
            _world.Do(new TopicStep { Kind = Kind.Grow, Topic = "t", Settings = new() { Partitions = 5 } });
        if (state == "deleted")
            _world.Do(new TopicStep { Kind = Kind.Delete, Topic = "t" });
        if (state is "removed" or "emptied")
            Array.ForEach(_world[Leader].Files, file => _world[Leader].Damage(file, state));
        var fetch = new TopicFetch { TopicId = _topicId, Offset = offset, BytesMax = 1 };

        Func<ReadResult?>[] reads = [Begin(fetch, isCall: true), Begin(fetch, isCall: false)];

        Assert.All(reads.Select(Await), read => Assert.Equal(expected, $"{read.Outcome} to {read.Next}"));
    }

    [Fact]
    public void A_call_reads_all_files_without_the_loop_and_keeps_a_page_until_it_is_released()
    {
        ReadResult ReadAt(int offset) =>
            Begin(new TopicFetch { TopicId = _topicId, Offset = (ulong)offset, BytesMax = 10_000 }, isCall: true)()!;
        ReadResult first = ReadAt(0);
        List<int> lengths = [];
        while (ReadAt(lengths.Count) is { Outcome: ReadOutcome.Messages } read)
        {
            lengths.AddRange(LengthsOf(read));
            read.Page.Release?.Invoke();
        }

        Assert.Equal(Enumerable.Range(1_000, Messages), lengths);
        Assert.Equal(lengths.Take((int)first.Next), LengthsOf(first));
    }

    [Fact]
    public void Damage_that_a_call_meets_is_known_to_the_replica_after_its_next_round()
    {
        Array.ForEach(_world[Leader].Files, file => _world[Leader].Damage(file, "removed"));

        Assert.Equal(WaitCause.Damaged, Begin(new TopicFetch { TopicId = _topicId }, isCall: true)()!.Cause);
        _world.Cluster.Run(1);

        Assert.NotEqual(0ul, Leader.Replica.Store.Topics!.MissingBytes);
    }

    // The first page was chosen without a proof of freshness, so it could hold values that a pass has removed.
    [Fact]
    public void A_page_is_chosen_again_if_its_topic_becomes_compacted_while_its_file_is_read()
    {
        _world[Leader].IsHung = true;
        Func<ReadResult?> read = Begin(new TopicFetch { TopicId = _topicId, BytesMax = 1 }, isCall: false);
        _world.Cluster.Run(10);

        _world.Do(new TopicStep(TopicCommand.StepToSet(new() { Compact = true })) { Topic = "t" });
        Assert.Null(read());
        _world[Leader].IsHung = false;

        Assert.True(Await(read).Page.Head.Compacted);
    }

    [Fact]
    public void A_call_ends_although_the_loop_has_stopped()
    {
        Func<ReadResult?> read = Begin(WaitAt((0, Messages)), isCall: true);

        _time.Advance(TimeSpan.FromMinutes(1));

        Waiting.Until(() => read() is not null, "the call ends");
        Assert.Equal(WaitCause.Silent, read()!.Cause);
    }

    [Fact]
    public void A_call_gives_up_on_a_file_that_hangs()
    {
        _world[Leader].BeforeOpen = () => _time.Advance(TimeSpan.FromMinutes(1));

        Func<ReadResult?> read = Begin(new TopicFetch { TopicId = _topicId }, isCall: true);

        Waiting.Until(() => read() is not null, "the call ends");
        Assert.Equal("the disk of this server does not respond", read()!.Obstacle);
    }

    [Theory]
    [MemberData(nameof(Entrances))]
    public void An_append_ends_the_waits_for_its_partition_and_no_others(bool isCall)
    {
        Func<ReadResult?> wide = Begin(WaitAt((0, Messages), (1, 0), (3, 0)), isCall);
        Func<ReadResult?> other = Begin(WaitAt((1, 0), (0, Messages)), isCall);
        Publish(2, 10);
        Assert.Null(wide());

        Publish(3, 30);

        Assert.Equal(["3: Messages 30"], Describe(Await(wide)));
        Assert.Null(other());
        Assert.Single(Reads.Waits.Waiting);
    }

    [Theory]
    [MemberData(nameof(Entrances))]
    public void A_fetch_waits_until_its_partitions_together_have_its_minimum(bool isCall)
    {
        TopicFetch fetch = WaitAt((1, 0), (2, 0));
        fetch.BytesMin = 5_000;
        Publish(1, 3_000);
        Func<ReadResult?> read = Begin(fetch, isCall);
        Publish(2, 10);
        Assert.Null(read());

        Publish(2, 2_000);

        Assert.Equal(["1: Messages 3000", "2: Messages 10 2000"], Describe(Await(read)));
    }

    [Theory]
    [MemberData(nameof(Entrances))]
    public void At_the_end_of_its_time_a_fetch_gets_less_than_its_minimum(bool isCall)
    {
        var fetch = new TopicFetch(WaitAt((1, 0), (2, 0))) { BytesMin = 5_000, WaitMs = 500 };
        Func<ReadResult?> read = Begin(fetch, isCall);
        Publish(2, 10);
        _world.Cluster.Run(400);
        Assert.Null(read());

        Assert.Equal(["2: Messages 10"], Describe(Await(read)));
    }

    [Theory]
    [MemberData(nameof(Entrances))]
    public void The_limit_of_bytes_is_that_of_the_whole_response(bool isCall)
    {
        foreach (uint partition in (uint[])[1, 2, 3])
            Publish(partition, 1_000);
        var fetch = new TopicFetch(WaitAt((3, 0), (2, 0), (1, 0))) { BytesMax = 2_500, BytesMin = 100_000 };

        ReadResult read = Await(Begin(fetch, isCall));

        Assert.Equal(["3: Messages 1000", "2: Messages 1000", "1: Deferred"], Describe(read));
        Assert.Equal(1ul, read.Further[^1].End);
    }

    [Theory]
    [MemberData(nameof(Entrances))]
    public void Only_the_first_partition_with_news_is_read_from_its_file(bool isCall)
    {
        Publish(1, 10);

        ReadResult cachedFirst = Await(Begin(WaitAt((2, 0), (1, 0), (0, 0)), isCall));
        ReadResult fileFirst = Await(Begin(new TopicFetch(WaitAt((2, 0), (0, 0), (1, 0))) { BytesMax = 1 }, isCall));

        Assert.Equal(["1: Messages 10", "0: Deferred"], Describe(cachedFirst));
        Assert.Equal(["0: Messages 1000", "1: Deferred"], Describe(fileFirst));
    }

    [Theory]
    [MemberData(nameof(Entrances))]
    public void A_gap_ends_the_wait(bool isCall)
    {
        _world.Do(new TopicStep { Kind = Kind.Trim, Topic = "t", Partition = 0, Offset = Messages });

        Assert.Equal(["0: Gap"], Describe(Await(Begin(WaitAt((1, 0), (0, 7)), isCall))));
    }

    [Theory]
    [InlineData(2, 1)]
    [InlineData(TopicLimits.PartitionsMax, TopicLimits.PartitionsMax)]
    public void Positions_that_do_not_match_or_are_too_many_are_refused(int partitions, int offsets)
    {
        var fetch = new TopicFetch { MorePartitions = { new uint[partitions] }, MoreOffsets = { new ulong[offsets] } };

        Assert.Equal(Code.BadRequest, Leader.Ask(RequestOf(fetch)).Code);
    }

    [Fact]
    public void All_calls_together_copy_a_limited_amount_in_each_round_of_the_loop()
    {
        var fetch = new TopicFetch { TopicId = _topicId, Offset = Messages - 1 };

        Func<ReadResult?>[] reads = [.. Enumerable.Range(0, 5_000).Select(_ => Begin(fetch, isCall: true))];

        Assert.InRange(reads.Sum(read => read()?.Page.Bytes ?? 0), 3 << 20, 4 << 20);
        Assert.All(reads.Select(Await), read => Assert.Equal(ReadOutcome.Messages, read.Outcome));
    }

    [Fact]
    public void A_backlog_is_read_although_other_readers_use_up_every_round()
    {
        var newest = new TopicFetch { TopicId = _topicId, Offset = Messages - 1 };
        void ReadAgain(byte[]? _) => Reads.Waits.Ready.Enqueue(new PendingFetch("t", newest, 0) { Answer = ReadAgain });
        ReadAgain(null);

        ReadResult read = Await(Begin(new TopicFetch { TopicId = _topicId }, isCall: false));

        Assert.Equal(ReadOutcome.Messages, read.Outcome);
    }

    private static Request RequestOf(TopicFetch fetch) =>
        new() { Read = ByteString.CopyFrom(FetchedPage.Query("t", fetch)) };

    private static IEnumerable<int> LengthsOf(ReadResult read) => read.Page.Batches
        .Select(batch => TopicMessages.Parser.ParseFrom(batch.Messages.Span).Messages[0].Value.Length);

    private static IEnumerable<string> Describe(ReadResult read) =>
        read.All.Select(one => $"{one.Partition}: {one.Outcome} {string.Join(' ', LengthsOf(one))}".Trim());

    private void Publish(uint partition, int bytes) => _world.Do(MessageWorld.Publish("t", bytes, partition));

    private TopicFetch WaitAt(params (int Partition, int Offset)[] positions) =>
        new TopicFetch { TopicId = _topicId, WaitMs = LongWaitMs }
            .At([.. positions.Select(at => ((uint)at.Partition, (ulong)at.Offset))]);

    // Returns a function that gives the result, once there is one.
    private Func<ReadResult?> Begin(TopicFetch fetch, bool isCall)
    {
        if (!isCall)
        {
            ulong id = Leader.Send(RequestOf(fetch));
            return () => Leader.Answers.GetValueOrDefault(id) is { } response
                ? ReadResult.Of(fetch, new FetchedPage(response.Payload.Memory))
                : null;
        }
        Queue<Action> posted = [];
        Task<ReadResult> read = new LocalSource(Reads, "t", _diskTurn, _time) { Post = posted.Enqueue }
            .ReadAsync(fetch, default).AsTask();
        return () =>
        {
            // Without a context, the read goes on within this call.
            SynchronizationContext? context = SynchronizationContext.Current;
            SynchronizationContext.SetSynchronizationContext(null);
            while (posted.TryDequeue(out Action? work))
                work();
            SynchronizationContext.SetSynchronizationContext(context);
            return read.IsCompleted ? read.Result : null;
        };
    }

    private ReadResult Await(Func<ReadResult?> read)
    {
        _world.RunUntil(() => read() is not null, millisecondsMax: 1_000);
        return read()!;
    }
}
