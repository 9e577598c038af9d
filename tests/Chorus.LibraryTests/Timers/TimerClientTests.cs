using System.Globalization;
using Chorus.Common.Client;
using Chorus.Tests.Queues;

namespace Chorus.Tests.Timers;

/// <summary>Timers through the .NET client, in the simulated time of the test cluster.</summary>
public sealed class TimerClientTests : ConsumerTestBase
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);
    private static readonly TimerSchedule InAnHour = TimerSchedule.After(Hour);

    [Fact]
    public async Task The_sample_of_the_guide_works()
    {
        TopicClient mails = Store.Topic("mails");
        ScheduleResult set = await mails.ScheduleAsync("hello", InAnHour, "welcome/42");
        await mails.ScheduleAsync("digest", TimerSchedule.Cron("0 9 * * *", "Europe/Berlin"), "daily");

        TimerDescription timer = await mails.ListTimersAsync("welcome/").SingleAsync();
        Assert.Equal(new ScheduleResult(timer.Name, timer.Due, Replaced: false), set);
        Assert.True(await mails.CancelTimerAsync("welcome/42"));
        Assert.False(await mails.CancelTimerAsync("welcome/42"));

        await Store.TryCommitAsync(new KeyValueTransaction()
            .Set("order/7", "confirmed")
            .CancelTimer("reminders", "order/7")
            .Schedule("surveys", 7, TimerSchedule.At(Cluster.Now.AddDays(30)), name: "survey/7"));
        Cluster.Advance(TimeSpan.FromDays(30));

        Assert.Equal([7], await ValuesAsync("surveys"));
        Assert.Equal(30, (await mails.DescribeAsync())!.Partitions[0].End);
        Assert.Null(await Store.Topic("reminders").DescribeAsync());
    }

    [Fact]
    public async Task A_timer_fires_once_at_its_time_with_its_key_and_headers_under_another_leader()
    {
        var headers = new Dictionary<string, string> { ["own"] = "1", ["chorus-timer"] = "copied" };
        ScheduleResult set = await Jobs.ScheduleAsync(1, InAnHour, options: new() { Key = "k", Headers = headers });
        Cluster.Kill(Cluster.WaitForLeader());

        Cluster.Advance(Hour * 0.9);
        Assert.Empty(await ValuesAsync());
        Cluster.Advance(Hour);

        ReceivedMessage<int> message = Assert.Single(await ReadAsync("jobs"));
        Assert.Equal(("k", "1", set.Name), (message.Key, message.Headers["own"], message.Headers["chorus-timer"]));
        var due = DateTimeOffset.Parse(message.Headers["chorus-due"], CultureInfo.InvariantCulture);
        Assert.Equal(set.Due.ToUnixTimeMilliseconds(), due.ToUnixTimeMilliseconds());
        Assert.InRange(message.Published, set.Due, set.Due.AddSeconds(5));
    }

    [Fact]
    public async Task Calls_that_are_not_awaited_keep_their_order_and_a_flush_waits_for_them()
    {
        for (int i = 0; i < 2_400; i++)
        {
            _ = Jobs.ScheduleAsync(i, InAnHour, $"t{i}");
            if (i % 2 == 1)
                _ = Jobs.CancelTimerAsync($"t{i}");
        }
        await Store.FlushAsync();

        Assert.Equal(1_200, await Jobs.ListTimersAsync().CountAsync());
        Cluster.Advance(2 * Hour);
        Assert.Equal(Enumerable.Range(0, 1_200).Select(i => 2 * i), await ValuesAsync());
    }

    [Fact]
    public async Task A_refused_timer_does_not_fail_those_that_were_sent_with_it()
    {
        Task first = Jobs.ScheduleAsync(0, InAnHour);
        Task zone = Jobs.ScheduleAsync(1, TimerSchedule.Cron("@daily", "Mars/Olympus"), "zone");
        Task large = Jobs.ScheduleAsync(new byte[70_000], InAnHour);
        await Task.WhenAll(first, Jobs.ScheduleAsync(2, InAnHour));

        Assert.Contains("Mars/Olympus", (await Assert.ThrowsAnyAsync<ChorusClientException>(() => zone)).Message);
        Assert.Contains("65536", (await Assert.ThrowsAnyAsync<ChorusClientException>(() => large)).Message);
        Assert.Equal(2, (await Jobs.DescribeAsync())!.Timers);
    }

    [Fact]
    public async Task A_transaction_that_fails_changes_no_timer()
    {
        await Store.SetAsync("order", 1);
        await Jobs.ScheduleAsync(1, InAnHour, "old");

        await Store.TryCommitAsync(
            new KeyValueTransaction().IfAbsent("order").CancelTimer("jobs", "old").Schedule("jobs", 2, InAnHour));

        Assert.Equal("old", (await Jobs.ListTimersAsync().SingleAsync()).Name);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Only_the_attempt_that_succeeds_sets_and_cancels_timers(bool isShared)
    {
        TopicClient later = Store.Topic("later");
        await later.ScheduleAsync(0, InAnHour, "timeout");
        await PublishAsync(1);

        await StartAsync(
            (message, effects, _) =>
            {
                effects.CancelTimer("later", "timeout").Schedule("later", message.Attempt, InAnHour);
                return message.Attempt == 1 ? throw new InvalidOperationException("not yet") : Task.CompletedTask;
            },
            Quick with { Shared = isShared });
        await Waiting.UntilAsync(async () => !await later.ListTimersAsync("timeout").AnyAsync(), "the effects");
        Cluster.Advance(Hour);

        Assert.Equal([2], await ValuesAsync("later"));
    }

    [Fact]
    public async Task A_timer_goes_to_the_partition_of_its_key_and_needs_one_in_a_compacted_topic()
    {
        await Jobs.CreateAsync(new TopicOptions { Partitions = 8, Compact = true });
        var keyed = new PublishOptions { Key = "order/7" };
        PublishResult published = await Jobs.PublishAsync(0, keyed);

        await Assert.ThrowsAsync<TopicException>(() => Jobs.ScheduleAsync(1, InAnHour));
        await Assert.ThrowsAsync<TopicException>(
            () => Jobs.ScheduleAsync(1, InAnHour, options: keyed with { Partition = 8 }));
        await Jobs.ScheduleAsync(2, InAnHour, options: keyed);
        Cluster.Advance(Hour);

        Assert.Equal(published.Partition, (await ReadAsync("jobs")).Single(message => message.Value == 2).Partition);
    }

    private async Task<IEnumerable<int>> ValuesAsync(string topic = "jobs") =>
        (await ReadAsync(topic)).Select(message => message.Value);
}
