using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Queues;

/// <summary>A topic gets more partitions while the library publishes, reads and consumes it.</summary>
public sealed class GrowthTests : ConsumerTestBase
{
    private const int Keys = 12;
    private const int Messages = 360;

    private static IEnumerable<int> All => Enumerable.Range(0, Messages);

    [Fact]
    public async Task A_running_publisher_and_a_running_reader_keep_each_key_in_order()
    {
        await Jobs.CreateAsync(new() { Partitions = 2 });
        Task<int[]> reading = ValuesAsync(Jobs.ReadAsync<int>(TopicPosition.At(0)).Take(Messages));

        await PublishWhileGrowingAsync();

        AssertInOrder(await reading.WaitAsync(TimeSpan.FromMinutes(1)));
        AssertInOrder([.. (await ReadAsync("jobs")).Select(message => message.Value)]);
    }

    [Fact]
    public async Task A_stored_position_begins_the_new_partitions_at_their_start()
    {
        await Jobs.CreateAsync(new() { Partitions = 2 });
        await PublishAsync(-1);
        TopicDescription before = (await Jobs.DescribeAsync())!;
        await PublishWhileGrowingAsync();

        var stored = TopicPosition.At(before.Id, [.. before.Partitions.Select(partition => partition.End)]);

        AssertInOrder(await ValuesAsync(Jobs.ReadAsync<int>(stored, new() { StopAtEnd = true })));
        await Assert.ThrowsAsync<TopicException>(
            () => ValuesAsync(Jobs.ReadAsync<int>(TopicPosition.At(before.Id + 1, [0, 0]))));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_named_producer_that_begins_again_adds_only_what_is_missing(bool hasKeys)
    {
        await Jobs.CreateAsync(new() { Partitions = 2 });
        foreach ((int count, int partitions) in ((int, int)[])[(100, 3), (200, 7), (Messages, 8), (Messages, 9)])
        {
            TopicClient restarted = new KeyValueStore(Cluster.Client).Topic("jobs");
            await Task.WhenAll(All.Take(count).Select(number => restarted.PublishAsync(
                number, new() { Producer = "import", Sequence = number + 1, Key = hasKeys ? KeyOf(number) : null })));
            await Jobs.ConfigureAsync(new() { Partitions = partitions });
        }

        Assert.Equal(All, (await ReadAsync("jobs")).Select(message => message.Value).Order());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_hosted_consumer_finishes_the_older_messages_of_a_key_first(bool isQueue)
    {
        await Jobs.CreateAsync(new() { Partitions = 2 });
        ConcurrentQueue<int> handled = [];
        HostedConsumerOptions options = isQueue ? Quick with { Fifo = true } : new();
        await StartAsync(HandleAsync, options);
        await StartAsync(HandleAsync, options);

        await PublishWhileGrowingAsync();
        Gate.SetResult();

        await UntilAsync(consumer => consumer.Lag == 0);
        AssertInOrder([.. handled.Distinct()]);

        async Task HandleAsync(ReceivedMessage<int> job, KeyValueTransaction effects, CancellationToken token)
        {
            if (job.Value == 1)
                await Gate.Task;
            handled.Enqueue(job.Value);
        }
    }

    [Fact]
    public async Task A_loop_that_never_commits_passes_the_boundaries()
    {
        await Jobs.CreateAsync(new() { Partitions = 2 });
        var options = new ConsumeOptions { Lease = TimeSpan.FromMinutes(1) };
        Task<int[]> reading = ValuesAsync(Jobs.ConsumeAsync<int>("c", options).Take(Messages));
        await UntilAsync(consumer => consumer.Members == 1);

        await PublishWhileGrowingAsync();

        AssertInOrder(await reading.WaitAsync(TimeSpan.FromMinutes(1)));
    }

    [Fact]
    public async Task Compaction_and_more_partitions_exclude_each_other_while_older_messages_are_kept()
    {
        await PublishAsync(0);
        await Jobs.ConfigureAsync(new() { Partitions = 2 });
        await AssertRefusedAsync(new() { Compact = true }, "trim those");

        await Jobs.TrimAsync(TopicPosition.End);
        await Jobs.ConfigureAsync(new() { Compact = true });
        await Jobs.ConfigureAsync(new() { Partitions = 3 });

        await PublishAsync(1);
        await AssertRefusedAsync(new() { Partitions = 4 }, "copy the messages to a new topic");

        async Task AssertRefusedAsync(TopicOptions options, string cure) => Assert.Contains(
            cure, (await Assert.ThrowsAsync<TopicException>(() => Jobs.ConfigureAsync(options).AsTask())).Message);
    }

    [Fact]
    public async Task A_search_for_the_last_messages_begins_again_if_the_topic_grows()
    {
        await PublishAsync(0);
        var reading = new TopicReading(Jobs.Requests, Jobs.Name, new ReadOptions { StopAtEnd = true });
        TopicInfo before = await reading.FindAsync(mayWait: false, default);
        await Jobs.ConfigureAsync(new() { Partitions = 3 });

        LastMatches found = await reading.AcrossGrowthAsync(
            before,
            topic => reading.SearchAsync(
                topic, reading.RangesOf(topic, null, TopicPosition.End), 5, 1 << 20, hasFixedEnds: false, default),
            default);

        Assert.Single(found.Messages);
    }

    [Fact]
    public void Of_two_messages_with_the_same_time_the_one_behind_a_boundary_is_newer()
    {
        var newest = new NewestMatches(countMax: 1, bytesMax: null, [new TopicBoundary { Ends = { 0, 1 } }]);

        newest.Add(new StoredMessage(1, Partition: 0, Offset: 0, TimeMicros: 7, default));
        newest.Add(new StoredMessage(1, Partition: 1, Offset: 0, TimeMicros: 7, default));

        Assert.Equal(0, Assert.Single(newest.Messages).Partition);
    }

    private static string KeyOf(int number) => $"key{number % Keys}";

    private static void AssertInOrder(int[] values) => Assert.Equal(All.OrderBy(KeyOf), values.OrderBy(KeyOf));

    private static Task<int[]> ValuesAsync(IAsyncEnumerable<ReceivedMessage<int>> messages) =>
        messages.Select(message => message.Value).ToArrayAsync().AsTask();

    private new Task<PublishResult> PublishAsync(int number) =>
        Jobs.PublishAsync(number, new() { Key = KeyOf(number) });

    // No publish is awaited, so some are under way at each change.
    private async Task PublishWhileGrowingAsync()
    {
        List<Task> publishes = [];
        foreach (int number in All)
        {
            publishes.Add(PublishAsync(number));
            if (number % 100 == 99)
                await Jobs.ConfigureAsync(new() { Partitions = 3 + (2 * (number / 100)) });
        }
        await Task.WhenAll(publishes);
    }
}
