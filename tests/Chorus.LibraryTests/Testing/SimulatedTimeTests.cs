using System.Collections.Concurrent;
using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Tests.Queues;

namespace Chorus.Tests.Testing;

/// <summary>On a test cluster, the client library goes by the simulated time.</summary>
public sealed class SimulatedTimeTests : ConsumerTestBase
{
    [Fact]
    public async Task Advancing_ends_the_retry_delay_of_an_ordered_consumer()
    {
        await PublishAsync(1);
        await StartAsync(
            (message, _, _) => message.Attempt == 1 ? throw new IOException("down") : Task.CompletedTask,
            new HostedConsumerOptions { RetryDelay = TimeSpan.FromHours(1), Lease = TimeSpan.FromHours(1) });

        // Short steps keep the lease, so it is the same member that tries again.
        Waiting.Poll(
            () =>
            {
                Cluster.Advance(TimeSpan.FromMinutes(10));
                return Calls.Count > 1;
            },
            "the retry");

        Assert.Equal([(0, 1), (0, 2)], Calls);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task In_a_month_a_daily_timer_is_handled_and_retried_on_each_day(bool isShared)
    {
        ConcurrentQueue<DateTimeOffset> successes = [];
        await Jobs.ScheduleAsync(0, TimerSchedule.Cron("0 9 * * *"), "daily");
        await StartAsync(
            (message, _, _) =>
            {
                if (message.Attempt == 1)
                    throw new IOException("down");
                successes.Enqueue(Cluster.Now);
                return Task.CompletedTask;
            },
            new HostedConsumerOptions { Shared = isShared });

        Cluster.Advance(TimeSpan.FromDays(30));

        Assert.Equal(60, Calls.Count);
        Assert.Equal(30, successes.Where(time => time.Hour == 9).DistinctBy(time => time.Date).Count());
    }

    [Fact]
    public async Task A_handler_that_the_test_holds_does_not_keep_time_from_passing()
    {
        await Jobs.ScheduleAsync(0, TimerSchedule.Cron("0 9 * * *"), "daily");
        await StartAsync((_, _, _) => Gate.Task, new HostedConsumerOptions());

        Cluster.Advance(TimeSpan.FromDays(3));

        Assert.Equal(3, (await ReadAsync("jobs")).Count);
    }

    [Fact]
    public async Task A_member_renews_its_lease_while_time_is_advanced()
    {
        await PublishAsync(1);
        var options = new ConsumeOptions { StopAtEnd = true, Lease = TimeSpan.FromSeconds(2) };
        await using var messages = Jobs.ConsumeAsync<int>("c", options).GetAsyncEnumerator();
        await messages.MoveNextAsync();

        Cluster.Advance(TimeSpan.FromSeconds(9));

        Assert.Equal(1, (await Jobs.DescribeAsync())!.Consumers[0].Members);
    }

    [Fact]
    public async Task A_reader_measures_an_outage_in_simulated_time()
    {
        await PublishAsync(1);
        var options = new ReadOptions { Patience = Waiting.Patience * 1.5 };
        await using var messages = Jobs.ReadAsync<int>(TopicPosition.At(0), options).GetAsyncEnumerator();
        await messages.MoveNextAsync();

        foreach (string node in Cluster.Nodes)
            Cluster.Kill(node);

        var error = await Assert.ThrowsAsync<TopicException>(
            () => messages.MoveNextAsync().AsTask().WaitAsync(Waiting.Patience));
        Assert.Equal(TopicError.Unavailable, error.Error);
    }

    [Fact]
    public async Task A_fetch_that_waits_for_messages_does_not_make_time_race()
    {
        await PublishAsync(1);
        var fetch = new TopicFetch { Offset = 1, WaitMs = 300 };
        var real = Stopwatch.StartNew();
        DateTimeOffset start = Cluster.Now;

        await Cluster.Client.ReadAsync(TopicCommand.Fetch("jobs", fetch));

        // The pacer's first step may have begun before the stopwatch.
        Assert.InRange((Cluster.Now - start).TotalMilliseconds, fetch.WaitMs, real.ElapsedMilliseconds + 20);
    }
}
