using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Queues;

/// <summary>Hosted consumers of both kinds during outages, hangs and deployments, and what an operator does.</summary>
public sealed class FailingJobTests : ConsumerTestBase
{
    private static readonly HostedConsumerOptions Patient = Quick with { Lease = TimeSpan.FromMinutes(10) };

    private ConsumerAdmin Admin => new(Jobs.Requests, "jobs", "c", default);

    [Fact]
    public Task Jobs_outlast_an_outage_of_six_hours() => OutlastOutageAsync(40);

    [Fact]
    [Trait("Run", "long")]
    public Task Fifty_thousand_jobs_outlast_an_outage_of_six_hours() => OutlastOutageAsync(50_000);

    [Theory]
    [InlineData(0, 1)]
    [InlineData(1, 6 * 3_600)]
    [InlineData(3_600, 30 * 86_400)]
    public void The_delays_of_a_span_add_up_to_it_whatever_the_handler_asks_for(int firstSeconds, int spanSeconds)
    {
        var schedule = new RetrySchedule(5, TimeSpan.FromSeconds(firstSeconds), TimeSpan.FromSeconds(spanSeconds));
        double SumOf(double chance) => Enumerable.Range(1, schedule.Tries - 1)
            .Sum(attempt => schedule.DelayAfter(attempt, TimeSpan.Zero, chance).TotalMilliseconds) / 1_000;

        Assert.InRange(SumOf(0), spanSeconds, spanSeconds * 1.05);
        Assert.Equal(SumOf(0) * 1.25, SumOf(1), 2);
    }

    [Fact]
    public async Task Delayed_jobs_show_their_exceptions_and_one_that_is_given_up_keeps_its_own()
    {
        const int Count = JobErrors.QueriedMax + 1;
        await PublishAsync(Count);
        await StartAsync(
            (message, _, _) => throw new IOException($"no route to {message.Value}"),
            Patient with { RetryDelay = TimeSpan.FromHours(1) });
        await UntilAsync(consumer => consumer.Jobs?.Delayed == Count);

        await Admin.GiveUpAsync(partition: null, offset: 0, Dead);

        List<JobDescription> jobs = await Jobs.ListJobsAsync("c").ToListAsync();
        Assert.Equal(
            Enumerable.Range(1, Count - 1).Select(job => $"Delayed {job} 1 IOException: no route to {job}"),
            jobs[..^1].Select(job => $"{job.Status} {job.Offset} {job.Attempt} {job.Error}".Split('\n')[0]));
        Assert.Equal(JobStatus.Dead, jobs[^1].Status);
        Assert.Contains("its last error: IOException: no route to 0", jobs[^1].Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_job_that_hangs_is_called_once_and_dies_while_the_others_go_on()
    {
        await PublishAsync(1);
        await StartAsync(
            (message, _, _) => message.Value == 0 ? Gate.Task : Task.CompletedTask,
            Quick with { Concurrency = 1, Lease = TimeSpan.FromSeconds(1), Timeout = TimeSpan.FromMilliseconds(100) });

        await UntilAsync(consumer => consumer is { Lag: 0, Jobs.Dead: 1 });
        await Jobs.PublishAsync(1);

        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.Single(Calls, call => call.Job == 0);
        Assert.Contains(Calls, call => call.Job == 1);
    }

    [Fact]
    public async Task An_ordered_handler_that_blocks_is_called_once_and_its_late_effects_are_dropped()
    {
        await PublishAsync(2);
        IHost host = await StartAsync(
            (message, effects, _) =>
            {
                effects.Publish("done", message.Value);
                return Task.FromResult(message.Value == 0 && Gate.Task.Wait(Waiting.Patience, CancellationToken.None));
            },
            Quick with { Shared = false, Lease = TimeSpan.FromSeconds(2), Timeout = TimeSpan.FromMilliseconds(200) });

        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.True(HasProblem(host, "hangs"));
        Gate.SetResult();
        Waiting.Until(() => !HasProblem(host, "hangs"), "the call has ended");

        Assert.Single(Calls, call => call.Job == 0);
        Assert.Contains("hangs", Assert.Single(await ListAsync(ListedJob.Dead)).Error);
        Assert.Equal(1, Assert.Single(await ReadAsync("done")).Value);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task A_job_keeps_its_retries_while_an_older_one_fills_the_topic(int partitions)
    {
        await Jobs.CreateAsync(new TopicOptions { Bytes = 1 << 20, UntilConsumed = true, Partitions = partitions });
        await Jobs.PublishAsync("0".PadLeft(600_000), new() { Partition = 0 });
        await Jobs.PublishAsync("1".PadLeft(600_000), new() { Partition = partitions - 1 });

        await StartAsync(
            (message, _, token) => message.Value == 0 ? Gate.Task : Jobs.PublishAsync(2, null, token),
            Patient with { Tries = 1, RetryFor = TimeSpan.FromDays(1) });

        await UntilAsync(_ => Calls.Contains((1, 2)));
        Assert.Empty(await ListAsync(ListedJob.Dead));
    }

    [Fact]
    public async Task The_default_retention_of_a_dead_letter_topic_is_replaced_only_once()
    {
        async Task<bool> KeepsAfterLetterOfAsync(string consumer)
        {
            await new DeadLetterTopic(Jobs.Requests, Dead, "jobs", consumer).CreateAsync(default);
            return (await Jobs.Requests.FindAsync(Dead, false, default))!.Settings.UntilConsumed;
        }
        await Store.Topic(Dead).CreateAsync(new TopicOptions { Age = TimeSpan.FromDays(7), Bytes = 0 });
        Assert.True(await KeepsAfterLetterOfAsync("c"));

        await Store.Topic(Dead).ConfigureAsync(new TopicOptions { Age = TimeSpan.FromDays(7), UntilConsumed = false });

        Assert.False(await KeepsAfterLetterOfAsync("c"));
        Assert.False(await KeepsAfterLetterOfAsync("other"));
    }

    [Fact]
    public void Refunds_without_a_delay_back_off_after_the_third()
    {
        var refunds = new RefundDelays();

        double[] seconds = [.. Enumerable.Range(0, 6).Select(_ => refunds.Next(default, TimeSpan.Zero).TotalSeconds)];

        Assert.Equal([0d, 0, 0, 1, 2, 4], seconds);
    }

    [Fact]
    public async Task A_failure_that_uses_no_attempt_comes_ever_more_rarely()
    {
        await PublishAsync(1);
        await StartAsync((_, _, _) => throw new TopicException(TopicError.Full, TopicRules.FullText("audit")), Patient);

        await Waiting.UntilAsync(
            async () =>
            {
                Cluster.Advance(TimeSpan.FromSeconds(1));
                return !Calls.IsEmpty && await ListAsync(ListedJob.Delayed) is [var job]
                    && job.Due - Cluster.Now > TimeSpan.FromSeconds(9);
            },
            "the delay has grown");

        Assert.All(Calls, call => Assert.Equal(1, call.Attempt));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_handler_that_publishes_to_its_own_full_topic_does_not_wait_for_itself(bool isShared)
    {
        await Jobs.CreateAsync(new TopicOptions { Bytes = 1 << 20, UntilConsumed = true });
        await Jobs.PublishAsync("0".PadLeft(600_000));
        await Jobs.PublishAsync("1".PadLeft(600_000));

        await StartAsync(
            (message, _, token) => message.Value < 2 ? Jobs.PublishAsync(2, null, token) : Task.CompletedTask,
            Patient with { Shared = isShared, Tries = 2, RetryFor = TimeSpan.FromDays(1) });

        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.Contains("effects.Publish", (await ListAsync(ListedJob.Dead))[0].Error);
    }

    [Fact]
    public async Task The_small_jobs_of_the_oldest_file_make_room_without_waiting_for_each_other()
    {
        await Jobs.CreateAsync(new TopicOptions { Bytes = 1 << 20, UntilConsumed = true });
        for (int job = 0; job < 105; job++)
            await Jobs.PublishAsync($"{job}".PadLeft(10_000));

        // The first job is still running when the others of its file have had their try.
        await StartAsync(
            (message, _, token) => message.Value == 0 ? Gate.Task : Jobs.PublishAsync(-1, null, token),
            Patient with { Tries = 1, RetryDelay = TimeSpan.FromHours(1), RetryFor = TimeSpan.FromDays(1) });

        await UntilAsync(consumer => consumer.Jobs is { Waiting: 0, Running: 1 });
        ulong[] dead = [.. (await ListAsync(ListedJob.Dead)).Select(job => job.Offset).Order()];
        Assert.Equal([1ul, 2, 3, 4, 5, 6], dead);
    }

    [Fact]
    public async Task A_dead_letter_topic_with_other_messages_keeps_its_retention()
    {
        await Store.Topic("errors").CreateAsync(new TopicOptions { Age = TimeSpan.FromDays(7) });
        await Store.Topic("errors").PublishAsync("an event of the application");
        var letters = new DeadLetterTopic(Jobs.Requests, "errors", "jobs", "c");

        await letters.CheckAsync("DeadLetterTopic", default);
        Assert.Empty((await Jobs.Requests.FindAsync("errors", true, default))!.Consumers);
        await letters.CreateAsync(default);

        Assert.False((await Jobs.Requests.FindAsync("errors", false, default))!.Settings.UntilConsumed);
    }

    [Fact]
    public async Task A_host_gives_its_jobs_back_before_its_time_to_stop_is_over()
    {
        ShutdownTimeout = TimeSpan.FromMilliseconds(120);
        await PublishAsync(1);
        IHost host = await StartAsync((_, _, token) => Gate.Task.WaitAsync(token), Patient);
        Waiting.Until(() => Calls.Count == 1, "the job runs");

        host.Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();

        await UntilAsync(consumer => consumer.Jobs!.Waiting == 1);
        Assert.Equal(0, Assert.Single(await ListAsync(null)).Attempt);
        Assert.Equal(TimeSpan.FromMilliseconds(100), HostShutdown.FinishTimeOf(host.Services));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_failure_while_the_host_stops_makes_no_dead_letter(bool isShared)
    {
        await PublishAsync(1);
        IHost host = await StartAsync((_, _, _) => Gate.Task, Patient with { Shared = isShared, Tries = 1 });
        Waiting.Until(() => Calls.Count == 1, "the job runs");

        host.Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();
        Gate.SetException(new ObjectDisposedException("database"));
        await host.StopAsync();

        Assert.NotEqual(ListedJob.Dead, Assert.Single(await ListAsync(null)).State);
    }

    [Theory]
    [InlineData(true, false)]
    [InlineData(false, true)]
    public async Task Dead_letters_outlast_another_reader_and_a_month(bool isShared, bool exists)
    {
        TopicClient letters = Store.Topic("letters");
        if (exists)
            await letters.CreateAsync(new TopicOptions());
        for (int i = 0; i < 6; i++)
            await Jobs.PublishAsync("0".PadLeft(900_000));
        IHost host = await StartAsync(
            (_, _, _) => throw new RejectMessageException("no"),
            Patient with { Shared = isShared, DeadLetterTopic = letters.Name });
        await UntilAsync(consumer => consumer.Lag == 0);
        await host.StopAsync();

        await letters.ResetConsumerAsync("alerts", TopicPosition.End);
        Cluster.Advance(TimeSpan.FromDays(30));

        Assert.Equal(6, await Admin.ListAsync(ListedJob.Dead, letters.Name).CountAsync());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task An_operator_resumes_retries_gives_up_and_replays(bool isShared)
    {
        await PublishAsync(2);
        await Jobs.Requests.ApplyAsync(Step(isShared ? Kind.Share : Kind.Reset), default);
        await Admin.PauseAsync(true);
        IHost host = await StartAsync(
            (message, _, _) => message.Offset == 0 ? throw new IOException("down") : Task.CompletedTask,
            Patient with { Shared = isShared, RetryDelay = TimeSpan.FromHours(1) });
        await UntilAsync(_ => HasProblem(host, "paused"));
        Assert.Empty(Calls);

        await Admin.PauseAsync(false);
        await UntilAsync(consumer => isShared ? consumer.Jobs!.Delayed == 1 : Calls.Count == 1);
        Assert.Equal(1u, await Admin.RetryAsync(null, 0));
        Waiting.Until(() => Calls.Count(call => call.Job == 0) == 2, "the retry");
        await Admin.GiveUpAsync(null, 0, Dead);
        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.Contains("operator", Assert.Single(await ListAsync(null)).Error);
        await ReplayFirstJobAsync("jobs");

        await UntilAsync(consumer => consumer.Offsets is [3]);
        Assert.Empty(await ListAsync(null));
        await Assert.ThrowsAsync<TopicException>(() => ReplayFirstJobAsync("jobs"));
    }

    [Fact]
    public async Task A_letter_that_was_too_large_for_its_headers_is_listed_and_replayed_as_one()
    {
        string value = "0".PadLeft(TopicLimits.BatchBytesMax - 40);
        await Jobs.PublishAsync(value);
        await StartAsync((_, _, _) => throw new RejectMessageException("large"), Patient);
        await UntilAsync(consumer => consumer.Lag == 0);
        ListedJob letter = Assert.Single(await ListAsync(null));
        Assert.True(letter is { Letter: 0, Attempt: 1 }, $"letter {letter.Letter}, attempt {letter.Attempt}");

        await ReplayFirstJobAsync("again");

        Assert.Equal(value.Length, Assert.Single(await ReadAsync("again")).Data!.Value.Length);
        await UntilAsync(consumer => consumer.Jobs!.Dead == 0);
    }

    [Fact]
    public async Task A_message_that_has_crashed_an_ordered_consumer_for_its_tries_is_not_handled_again()
    {
        await PublishAsync(3);
        for (int life = 0; life < 2 + Quick.Tries; life++)
        {
            var join = new TopicStep(Step(Kind.Join)) { Member = $"m{life}", LeaseMs = 1_000 };
            if ((await Jobs.Requests.ApplyAsync(join, default)).Assigned[0].Watch.Suspects(0))
                await Jobs.Requests.ApplyAsync(new TopicStep(join) { Kind = Kind.Mark }, default);
            Cluster.Advance(TimeSpan.FromSeconds(2));
        }

        await StartAsync((_, _, _) => Task.CompletedTask, Patient with { Shared = false });

        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.Equal([(1, 1), (2, 1)], Calls);
        Assert.Contains("crashed 3 times", Assert.Single(await ListAsync(null)).Error);
    }

    private static bool HasProblem(IHost host, string text) =>
        host.Services.GetRequiredService<ConsumerHealth>().Problems.Any(problem => problem.Text.Contains(text));

    private Task<List<ListedJob>> ListAsync(string? state) => Admin.ListAsync(state, Dead).ToListAsync().AsTask();

    private async Task OutlastOutageAsync(int count)
    {
        foreach (int[] batch in Enumerable.Range(0, count).Chunk(500))
            await Task.WhenAll(batch.Select(number => Jobs.PublishAsync(number)));
        DateTimeOffset end = Cluster.Now.AddHours(6);
        IHost host = await StartAsync(
            (message, effects, _) =>
            {
                effects.Publish("done", message.Value);
                return Gate.Task.IsCompleted ? Task.CompletedTask : throw new IOException("the mail server is down");
            },
            new() { Shared = true, Concurrency = 256, RetryFor = TimeSpan.FromHours(24) });

        // Short steps at first, so that the jobs use their early tries as soon as they would in real time.
        for (TimeSpan step = TimeSpan.FromSeconds(1); Cluster.Now < end; step *= 2)
        {
            await SettleAsync(consumer => (int)consumer.Jobs!.Delayed == Math.Min(count, JobRules.OpenJobsMax));
            step = RetrySchedule.Min(step, TimeSpan.FromMinutes(30));
            Cluster.Advance(step);
        }
        Assert.True(HasProblem(host, "have all failed"));
        Gate.SetResult();
        await SettleAsync(consumer => consumer.Jobs!.Running == 0);
        Cluster.Advance(TimeSpan.FromMinutes(76));

        await SettleAsync(consumer => consumer.Lag == 0);
        Assert.Null(await Store.Topic(Dead).DescribeAsync());
        Assert.Equal(Enumerable.Range(0, count), (await ReadAsync("done")).Select(one => one.Value).Order());
        Assert.InRange(Calls.Max(call => call.Attempt), 12, 20);
        Assert.False(HasProblem(host, "have all failed"));
    }

    // Waits for as long as handlers are called.
    private async Task SettleAsync(Func<ConsumerDescription, bool> holds)
    {
        for (bool isSettled = false; !isSettled;)
        {
            int calls = Calls.Count;
            await UntilAsync(consumer =>
            {
                isSettled = holds(consumer);
                return isSettled || Calls.Count > calls + 1_000;
            });
        }
    }

    private async Task ReplayFirstJobAsync(string target)
    {
        DeadJobs dead = await Admin.OpenDeadJobsAsync(Dead);
        await dead.PublishAsync(await dead.FindAsync(null, 0), target);
    }
}
