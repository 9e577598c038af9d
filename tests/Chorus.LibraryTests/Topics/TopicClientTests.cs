using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Testing;

namespace Chorus.Tests.Topics;

/// <summary>The .NET interface of topics, against replicas in memory.</summary>
public sealed class TopicClientTests : IAsyncLifetime
{
    private static readonly ReadOptions ToEnd = new() { StopAtEnd = true };

    private ChorusTestCluster _cluster = null!;
    private KeyValueStore _store = null!;

    private TopicClient Orders => _store.Topic("orders");

    public async Task InitializeAsync()
    {
        _cluster = await ChorusTestCluster.StartAsync(3, () => new KvStateMachine());
        _store = new KeyValueStore(_cluster.Client);
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Theory]
    [InlineData(false, 0)]
    [InlineData(true, 6)]
    public async Task A_skipped_gap_is_committed_only_after_the_messages_before_it(bool commits, long stored)
    {
        // A page holds one of them, so the reader is at most two ahead when the rest is trimmed. It would take larger
        // pages from a server that seems distant, but it measures the distance in simulated time.
        for (int i = 0; i < 6; i++)
            await Orders.PublishAsync(new byte[600_000]);
        int gaps = 0;

        await foreach (ConsumedMessage<byte[]> message in Orders.ConsumeAsync<byte[]>(
            "c", new ConsumeOptions { StopAtEnd = true, OnGap = _ => gaps++ }))
        {
            await Orders.TrimAsync(TopicPosition.End);
            if (commits)
                await message.CommitAsync();
        }

        Assert.Equal((1, stored), (gaps, (await Orders.DescribeAsync())!.Consumers[0].Offsets[0]));
    }

    [Fact]
    public async Task A_reader_gets_only_the_keys_and_patterns_that_it_names()
    {
        foreach (string? key in (string?[])["eu/de", null, "us/ny", "*"])
            await Orders.PublishAsync($"for {key}", new PublishOptions { Key = key });
        async Task<string[]> ValuesAsync(ReadOptions options) =>
            await Orders.ReadAsync<string>(TopicPosition.Beginning, options).Select(one => one.Value).ToArrayAsync();

        Assert.Equal(["for eu/de", "for *"], await ValuesAsync(ToEnd with { Match = ["eu/*"], Keys = ["*"] }));
        await Assert.ThrowsAnyAsync<ArgumentException>(() => ValuesAsync(ToEnd with { Keys = [] }));
    }

    [Fact]
    public async Task The_first_publish_creates_the_topic_and_a_message_keeps_its_parts()
    {
        var options = new PublishOptions
        {
            Key = "k",
            Headers = new Dictionary<string, string> { ["a"] = "b" },
            Time = DateTimeOffset.FromUnixTimeMilliseconds(1234),
        };

        Assert.Equal(new PublishResult(0, 0), await Orders.PublishAsync(new Order(7), options));
        Assert.Equal(new PublishResult(0, 1), await Orders.PublishAsync<string>(null));
        Assert.Equal(new PublishResult(0, 2), await Orders.PublishAsync(""));

        var messages = await Orders.ReadAsync<Order>(TopicPosition.At(0), ToEnd).ToListAsync();
        Assert.Equal((new Order(7), "k", "b"), (messages[0].Value, messages[0].Key, messages[0].Headers["a"]));
        Assert.Equal(options.Time, messages[0].Time);
        Assert.Null(messages[1].Data);
        Assert.Null(messages[1].Key);
        Assert.Equal(0, messages[2].Data!.Value.Length);
        Assert.Contains("message 2", Assert.Throws<ValueFormatException>(() => messages[2].Value).Message);
    }

    [Theory]
    [InlineData(300, false)]
    [InlineData(599, true)]
    public async Task Pipelined_messages_keep_their_order_over_a_fail_over(int killAt, bool withFullWindow)
    {
        await Orders.PublishAsync("first");
        List<Task<PublishResult>> publishes = [];
        for (int i = 0; i < 600; i++)
        {
            publishes.Add(Orders.PublishAsync($"{i}".PadLeft(2_000)));
            if (i == killAt && withFullWindow)
                await publishes[1];
            if (i == killAt)
                _cluster.Kill(_cluster.WaitForLeader());
        }

        PublishResult[] results = await Task.WhenAll(publishes);

        Assert.Equal(Enumerable.Range(1, 600), results.Select(result => (int)result.Offset));
        Assert.Equal(Enumerable.Range(0, 600), (await ValuesAsync(TopicPosition.At(1))).Select(int.Parse));
    }

    [Fact]
    public async Task A_reader_leaves_a_leader_that_is_cut_off()
    {
        await Orders.PublishAsync("first");
        await using var messages = Orders.ReadAsync<string>(TopicPosition.At(0)).GetAsyncEnumerator();
        await messages.MoveNextAsync();
        string old = _cluster.WaitForLeader();
        _cluster.Partition(old);
        _cluster.Advance(TimeSpan.FromSeconds(3));

        // Another client, so that the reader's own has no write that would redirect it.
        await new KeyValueStore(_cluster.NewClient("writer")).Topic("orders").PublishAsync("second");

        Assert.True(await messages.MoveNextAsync());
        Assert.Equal("second", messages.Current.Value);
    }

    [Fact]
    public async Task A_named_producer_adds_nothing_twice_after_its_restart()
    {
        Task<PublishResult[]> PublishAsync(KeyValueStore store, int count) => Task.WhenAll(Enumerable.Range(1, count)
            .Select(i => store.Topic("orders").PublishAsync($"{i}", new() { Producer = "import", Sequence = i })));
        await PublishAsync(_store, 6);

        PublishResult[] again = await PublishAsync(new KeyValueStore(_cluster.Client), 9);

        Assert.Equal(6, again.Count(result => result.IsDuplicate));
        Assert.Equal("123456789", string.Concat(await ValuesAsync(TopicPosition.Beginning)));
    }

    [Fact]
    public async Task A_named_producer_cannot_go_on_past_a_message_that_failed()
    {
        PublishOptions Numbered(int sequence) => new() { Producer = "import", Sequence = sequence };
        await Assert.ThrowsAsync<TopicException>(
            () => Orders.PublishAsync("1", Numbered(1) with { ExpectedOffset = 5 }));

        var error = await Assert.ThrowsAsync<TopicException>(() => Orders.PublishAsync("2", Numbered(2)));

        Assert.Equal(TopicError.OutOfOrder, error.Error);
        await Orders.PublishAsync("1", Numbered(1));
        Assert.Equal(1, (await Orders.PublishAsync("2", Numbered(2))).Offset);
    }

    [Fact]
    public async Task A_key_stays_in_one_partition()
    {
        Assert.True(await Orders.CreateAsync(new TopicOptions { Partitions = 4 }));
        Assert.False(await Orders.CreateAsync());

        await Task.WhenAll(Enumerable.Range(0, 60).Select(i => Orders.PublishAsync(i, new() { Key = $"k{i % 20}" })));
        await _store.TryCommitAsync(new KeyValueTransaction().Publish("orders", 60, new() { Key = "k0" }));

        var messages = await Orders.ReadAsync<int>(TopicPosition.Beginning, ToEnd).ToListAsync();
        Assert.Equal(61, messages.Count);
        Assert.Equal(4, messages.DistinctBy(message => message.Partition).Count());
        Assert.All(messages.GroupBy(message => message.Key), alike =>
        {
            Assert.Single(alike.DistinctBy(message => message.Partition));
            Assert.Equal(alike.Select(message => message.Value).Order(), alike.Select(message => message.Value));
        });
    }

    [Fact]
    public async Task Reading_begins_at_a_time()
    {
        await Orders.PublishAsync("old");
        _cluster.Advance(TimeSpan.FromSeconds(4));
        DateTimeOffset between = _cluster.Now - TimeSpan.FromSeconds(1);
        await Orders.PublishAsync("new");

        Assert.Equal(["new"], await ValuesAsync(TopicPosition.At(between)));
        await Orders.ResetConsumerAsync("billing", TopicPosition.At(between));
        Assert.Equal([1L], (await Orders.DescribeAsync())!.Consumers[0].Offsets);
    }

    [Fact]
    public async Task Old_messages_are_a_gap_and_the_offsets_go_on()
    {
        await Orders.CreateAsync(new TopicOptions { Age = TimeSpan.FromSeconds(2) });
        await Orders.PublishAsync("old");
        _cluster.Advance(TimeSpan.FromSeconds(4));
        await Orders.ConfigureAsync(new TopicOptions { Age = TimeSpan.Zero });
        Assert.Equal(1, (await Orders.PublishAsync("new")).Offset);

        var gap = await Assert.ThrowsAsync<TopicGapException>(() => ValuesAsync(TopicPosition.At(0)));

        Assert.Equal((0, 1), (gap.From, gap.Until));
        Assert.Equal(["new"], await ValuesAsync(TopicPosition.Beginning));
        var beyond = await Assert.ThrowsAsync<TopicException>(() => ValuesAsync(TopicPosition.At(3)));
        Assert.Equal(TopicError.WrongOffset, beyond.Error);
    }

    [Fact]
    public async Task A_topic_that_keeps_unconsumed_messages_refuses_publishes_when_it_is_full()
    {
        await Orders.CreateAsync(new TopicOptions { Bytes = 1 << 20, UntilConsumed = true });
        byte[] value = new byte[300 << 10];
        for (int i = 0; i < 4; i++)
            await Orders.PublishAsync(value);

        Assert.Equal(
            TopicError.Full, (await Assert.ThrowsAsync<TopicException>(() => Orders.PublishAsync(value))).Error);
        await foreach (var message in Orders.ConsumeAsync<byte[]>("billing", new() { StopAtEnd = true }))
            await message.CommitAsync();

        Assert.Equal(4, (await Orders.PublishAsync(value)).Offset);
    }

    [Fact]
    public async Task A_commit_and_its_effects_take_place_together_or_not_at_all()
    {
        await Orders.PublishAsync("7");
        await _store.SetAsync("taken", "yes");

        await foreach (var message in Orders.ConsumeAsync<string>("billing"))
        {
            KeyValueTransaction Effects() => new KeyValueTransaction().Set("paid/7", "yes").Publish("mails", "7");
            Assert.Equal(CommitOutcome.ConditionFailed, await message.CommitAsync(Effects().IfAbsent("taken")));
            Assert.Null(await _store.Topic("mails").DescribeAsync());
            Assert.Equal(1, (await Orders.DescribeAsync())!.Consumers[0].Lag);
            Assert.Equal(CommitOutcome.Committed, await message.CommitAsync(Effects()));
            break;
        }

        Assert.Equal("yes", await _store.GetAsync<string>("paid/7"));
        IReadOnlyList<TopicDescription> topics = await _store.ListTopicsAsync();
        Assert.Equal([("mails", 1L), ("orders", 1L)], topics.Select(topic => (topic.Name, topic.Partitions[0].End)));
        Assert.Equal((0, 0), (topics[1].Consumers[0].Lag, topics[1].Consumers[0].Members));
    }

    [Fact]
    public async Task A_member_that_was_paused_cannot_commit_after_its_successor()
    {
        await Orders.PublishAsync("7");
        await using var paused = Orders.ConsumeAsync<string>("billing").GetAsyncEnumerator();
        await paused.MoveNextAsync();
        _cluster.Advance(TimeSpan.FromMinutes(1));
        KeyValueTransaction effects = new KeyValueTransaction().Publish("mails", "7");

        // Whichever of the two has the partition now, the message takes effect once.
        List<CommitOutcome> outcomes = [];
        await foreach (var message in Orders.ConsumeAsync<string>("billing", new() { StopAtEnd = true }))
            outcomes.Add(await message.CommitAsync(effects));

        outcomes.Add(await paused.Current.CommitAsync(effects));

        Assert.Single(outcomes, CommitOutcome.Committed);
        Assert.Equal(1, (await _store.Topic("mails").DescribeAsync())!.Partitions[0].End);
    }

    [Fact]
    public async Task A_position_does_not_fit_a_topic_that_was_created_again()
    {
        await Orders.PublishAsync("old");
        TopicPosition stored = TopicPosition.At((await Orders.DescribeAsync())!.Id, [1]);
        Assert.True(await Orders.DeleteAsync());
        await Orders.CreateAsync();

        Assert.Equal(TopicError.NoTopic, (await Assert.ThrowsAsync<TopicException>(() => ValuesAsync(stored))).Error);
        await Assert.ThrowsAsync<TopicException>(() => Orders.PublishAsync("for the old one"));
        Assert.Equal(0, (await Orders.PublishAsync("new")).Offset);
    }

    [Fact]
    public async Task A_replica_that_installs_a_snapshot_has_all_messages()
    {
        string leader = _cluster.WaitForLeader();
        string[] followers = [.. _cluster.Nodes.Where(node => node != leader)];
        _cluster.Kill(followers[0]);
        for (int i = 0; i < 40; i++)
        {
            await Orders.PublishAsync($"{i}".PadLeft(400_000));
            _cluster.Advance(TimeSpan.FromMilliseconds(300));
        }
        _cluster.Restart(followers[0]);
        _cluster.Settle();

        // Only the one that was down can be elected: the other lacks the last entry.
        _cluster.Kill(followers[1]);
        await _store.SetAsync("later", "yes");
        _cluster.Kill(leader);
        _cluster.Restart(followers[1]);

        Assert.Equal(followers[0], _cluster.WaitForLeader());
        Assert.Equal(Enumerable.Range(0, 40), (await ValuesAsync(TopicPosition.At(0))).Select(int.Parse));
    }

    [Theory]
    [InlineData("")]
    [InlineData("two words")]
    [InlineData("-from")]
    [InlineData("../up")]
    [InlineData("grün")]
    public void An_invalid_name_is_refused(string name) => Assert.Throws<ArgumentException>(() => _store.Topic(name));

    [Fact]
    public async Task A_message_above_the_limit_is_refused()
    {
        byte[] value = new byte[TopicLimits.LargeMessageBytesMax];

        var error = await Assert.ThrowsAsync<ClientException>(() => Orders.PublishAsync(value));

        Assert.Contains($"the limit is {TopicLimits.LargeMessageBytesMax}", error.Message);
    }

    private async Task<List<string>> ValuesAsync(TopicPosition from) =>
        await Orders.ReadAsync<string>(from, ToEnd).Select(message => message.Value).ToListAsync();

    private sealed record Order(int Number);
}
