using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Topics;

/// <summary>Pages that a port reads from its replica's files while the loop does not turn.</summary>
public sealed class LocalPagesTests : IDisposable
{
    private const int Messages = 200;

    private readonly MessageWorld _world = new(1);
    private readonly ulong _topicId;

    public LocalPagesTests()
    {
        var create = new TopicStep { Kind = Kind.Create, Topic = "t", Settings = new() { Bytes = 1 << 20 } };
        Response created = _world.Cluster.Ask(MessageWorld.Write(create));
        _topicId = TopicReply.Parser.ParseFrom(created.Payload).Results[0].TopicId;
        for (int i = 0; i < Messages; i++)
            _world.Do(MessageWorld.Publish("t", 1_000 + i));
        _world.Cluster.Run(200);
    }

    private TailPages Tail => _world.Cluster.Leader.Replica.Store.Topics!.LocalPages.Tail;

    public void Dispose() => _world.Dispose();

    [Fact]
    public void A_reader_gets_all_messages_before_the_last_file_and_keeps_a_page_until_it_releases_it()
    {
        FetchedPage first = Read(0)!;
        List<int> lengths = [];
        while (Read((ulong)lengths.Count) is { } page)
        {
            lengths.AddRange(LengthsOf(page));
            page.Release!();
        }

        Assert.InRange(lengths.Count, Messages / 2, Messages - 1);
        Assert.Equal(Enumerable.Range(1_000, lengths.Count), lengths);
        Assert.Equal(lengths.Take((int)first.Next), LengthsOf(first));
        Assert.Equal((_topicId, (ulong)Messages), (first.TopicId, first.End));
    }

    [Theory]
    [InlineData("removed")]
    [InlineData("changed")]
    [InlineData("cut")]
    public void A_damaged_file_is_left_to_the_loop(string how)
    {
        MessageDisk disk = _world[_world.Cluster.Leader];
        disk.Damage(disk.Files[0], how);

        Assert.Null(Read(0, bytesMax: 1 << 20));
    }

    [Fact]
    public void Trimmed_messages_and_those_of_another_topic_are_left_to_the_loop()
    {
        _world.Do(new TopicStep { Kind = Kind.Trim, Topic = "t", Partition = 0, Offset = 5 });

        Assert.Null(Read(4));
        Assert.NotNull(Read(5));

        _world.Do(new TopicStep { Kind = Kind.Grow, Topic = "t", Settings = new() { Partitions = 2 } });

        Assert.Null(Read(5));
    }

    [Fact]
    public void A_reader_at_the_end_is_woken_by_an_append_and_waits_until_its_minimum_is_there()
    {
        TailPlace[] places = [PlaceAt(Messages)];
        int wakes = 0;
        Action wake = () => wakes++;
        Assert.True(Tail.TryWatch(places, bytesMin: 1, wake));
        _world.Do(MessageWorld.Publish("t", 1_000));
        Assert.Equal(1, wakes);
        Assert.False(Tail.TryWatch(places, bytesMin: 1, wake));
        Assert.True(Tail.TryWatch(places, bytesMin: 1_800, wake));
        Tail.Unwatch(places, wake);

        _world.Do(MessageWorld.Publish("t", 1_001));

        Assert.Equal(1, wakes);
        Assert.False(Tail.TryWatch(places, bytesMin: 1_800, wake));
        Assert.True(Tail.TryRefresh(places[0].Topic));
        Assert.Equal(Messages + 2ul, places[0].Topic.Partitions[0].End);
        Assert.Equal([1_000, 1_001], LengthsOf(new FetchedPage(Tail.Read(places, 1 << 20)[0])));
    }

    [Fact]
    public void A_large_message_after_small_ones_meets_the_minimum_and_only_then_is_the_reader_woken()
    {
        TailPlace[] places = [PlaceAt(Messages)];
        int wakes = 0;
        Assert.True(Tail.TryWatch(places, bytesMin: 5_000, () => wakes++));
        for (int i = 0; i < 10; i++)
            _world.Do(MessageWorld.Publish("t", 10));
        Assert.Equal(0, wakes);

        _world.Do(MessageWorld.Publish("t", 5_000));

        Assert.Equal(1, wakes);
        Assert.False(Tail.TryWatch([PlaceAt(Messages + 10)], bytesMin: 5_000, () => { }));
        Assert.True(Tail.TryWatch([PlaceAt(Messages + 10)], bytesMin: 5_200, () => { }));
    }

    [Fact]
    public void A_reader_is_woken_by_its_partitions_of_each_topic_and_by_no_others()
    {
        var create = new TopicStep { Kind = Kind.Create, Topic = "u", Settings = new() { Partitions = 3 } };
        ulong id = TopicReply.Parser.ParseFrom(_world.Cluster.Ask(MessageWorld.Write(create)).Payload)
            .Results[0].TopicId;
        var other = new TopicInfo { Name = "u", Id = id, Files = id };
        TailPlace[] places = [new(other, 0, 0, 1_000), PlaceAt(Messages), new(other, 2, 0, 1_000)];
        int wakes = 0;
        Action wake = () => wakes++;
        Assert.True(Tail.TryWatch(places, bytesMin: 1, wake));

        _world.Do(MessageWorld.Publish("u", 10, partition: 1));
        Assert.Equal(0, wakes);
        _world.Do(MessageWorld.Publish("u", 10, partition: 0));
        _world.Do(MessageWorld.Publish("u", 10, partition: 2));
        _world.Do(MessageWorld.Publish("t", 10));
        Assert.Equal(3, wakes);

        Tail.Unwatch(places, wake);
        _world.Do(MessageWorld.Publish("u", 10, partition: 2));
        Assert.Equal(3, wakes);
    }

    [Fact]
    public void All_readers_together_copy_a_limited_amount_in_each_round_of_the_loop()
    {
        TailPlace[] places = [PlaceAt(Messages - 1)];

        int bytes = Enumerable.Range(0, 5_000).Sum(_ => Tail.Read(places, 1 << 20)[0]?.Length ?? 0);

        Assert.InRange(bytes, 4 << 20, (4 << 20) + 2_000);
        _world.Cluster.Run(200);
        Assert.NotNull(Tail.Read(places, 1 << 20)[0]);
    }

    [Fact]
    public void The_tail_serves_no_backlog_no_trimmed_offset_and_no_changed_topic()
    {
        bool Serves(ulong offset) => Tail.Read([PlaceAt(offset)], 1 << 20)[0] is not null;
        Assert.False(Serves(0));

        _world.Do(new TopicStep { Kind = Kind.Trim, Topic = "t", Partition = 0, Offset = Messages - 1 });
        Assert.False(Serves(Messages - 2));
        Assert.True(Serves(Messages - 1));

        _world.Do(new TopicStep { Kind = Kind.Grow, Topic = "t", Settings = new() { Partitions = 2 } });
        Assert.False(Serves(Messages - 1));
        Assert.False(Tail.TryWatch([PlaceAt(Messages)], bytesMin: 1, () => { }));
    }

    private TailPlace PlaceAt(ulong offset) => new(
        new TopicInfo { Name = "t", Id = _topicId, Files = _topicId, Partitions = { new PartitionInfo() } },
        Partition: 0, offset, BytesMax: 10_000);

    private static int[] LengthsOf(FetchedPage page) =>
        [.. page.Batches.Select(one => TopicMessages.Parser.ParseFrom(one.Messages.Span).Messages[0].Value.Length)];

    private FetchedPage? Read(ulong offset, uint bytesMax = 10_000)
    {
        var fetch = new TopicFetch { TopicId = _topicId, Offset = offset, BytesMax = bytesMax };
        LocalPage? page = _world.Cluster.Leader.Replica.Store.Topics!.LocalPages.Find("t", fetch)?.Invoke();
        return page is null ? null : new FetchedPage(page.Payload) { Release = page.Release };
    }
}
