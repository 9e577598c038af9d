using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Chorus.Tests.Queues;

/// <summary>Shared hosted consumers with careless handlers, against replicas in memory.</summary>
public sealed class SharedConsumerTests : ConsumerTestBase
{
    [Theory]
    [InlineData(TopicCompression.None)]
    [InlineData(TopicCompression.Zstd)]
    public async Task Workers_share_one_partition_and_a_slow_job_holds_up_no_other(TopicCompression compression)
    {
        await Jobs.CreateAsync(new TopicOptions { Compression = compression });
        Script script = async (message, effects, _) =>
        {
            if (message.Value == 0)
                await Gate.Task;
            effects.Publish("done", message.Value);
        };
        await StartAsync(script);
        await StartAsync(script);

        await PublishAsync(100);

        await UntilAsync(consumer => consumer is { Lag: 1, Offsets: [0] });
        Gate.SetResult();
        await UntilAsync(consumer => consumer is { Lag: 0, Offsets: [100] });
        Assert.Equal(Enumerable.Range(0, 100), (await ReadAsync("done")).Select(one => one.Value).Order());
        Assert.Equal(100, Calls.Count);
    }

    [Fact]
    public async Task Jobs_with_effects_wait_for_the_page_that_is_being_fetched()
    {
        // A page has about 60 of these.
        await Task.WhenAll(Enumerable.Range(0, 200).Select(number => Jobs.PublishAsync($"{number}".PadLeft(4_000))));
        var client = new SlowPages(Cluster.Client);

        await StartAsync(
            (message, effects, _) => Task.FromResult(effects.Set($"{message.Value}", "done")),
            Quick with { Concurrency = 32, Lease = TimeSpan.FromMinutes(10) }, client);

        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.Equal(200, Calls.Count);
        Assert.False(client.HasOverlapped);
    }

    [Fact]
    public async Task Jobs_that_cannot_be_read_come_ever_more_rarely_and_keep_their_attempts()
    {
        await PublishAsync(1);
        var client = new LostPages(Cluster.Client);
        await StartAsync((_, _, _) => Task.CompletedTask, Quick with { Concurrency = 1 }, client);

        DateTimeOffset start = Cluster.Now;
        for (int i = 0; i < 16; i++)
        {
            Cluster.Advance(TimeSpan.FromSeconds(1.5));
            await UntilAsync(consumer => consumer.Jobs!.Delayed == 1);
        }
        int takes = client.Fetches / 3;
        Assert.InRange(takes, 2, Math.Log2((Cluster.Now - start).TotalSeconds) + 2);
        client.IsLost = false;
        Cluster.Advance(TimeSpan.FromSeconds(64));

        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.Equal([(0, 1)], Calls);
    }

    [Fact]
    public async Task A_worker_waits_for_its_topic_and_writes_nothing_while_it_is_idle()
    {
        await StartAsync((_, _, _) => Task.CompletedTask);
        await PublishAsync(1);
        await UntilAsync(consumer => consumer.Lag == 0);
        ulong before = await Store.SetAsync("k", 1);

        DateTimeOffset start = Cluster.Now;
        Waiting.Poll(() => Cluster.Now - start > TimeSpan.FromMilliseconds(150), "the worker has asked for jobs");

        Assert.Equal(before + 1, await Store.SetAsync("k", 2));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Failures_are_retried_or_rejected_and_end_as_dead_letters_without_effects(bool isShared)
    {
        await PublishAsync(3);
        await Jobs.PublishAsync("no number");

        await StartAsync(
            (message, effects, _) =>
            {
                effects.Publish("done", message.Value);
                return (message.Value, message.Attempt) switch
                {
                    (0, _) => throw new IOException("no tea"),
                    (1, _) => throw new RejectMessageException("no such dish"),
                    (2, 1) => throw new RetryAfterException(TimeSpan.FromMilliseconds(1)),
                    _ => Task.CompletedTask,
                };
            },
            Quick with { Shared = isShared });

        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.Equal([(0, 1), (0, 2), (0, 3), (1, 1), (2, 1), (2, 2)], Calls.Order());
        Assert.Equal(2, Assert.Single(await ReadAsync("done")).Value);
        Assert.Equal(
            ["IOException", "RejectMessageException", "ValueFormatException"],
            (await ReadAsync(Dead)).Select(letter => letter.Headers["chorus-error"].Split(':')[0]).Order());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_job_that_is_denied_a_key_uses_up_its_tries(bool blocks)
    {
        await PublishAsync(1);
        var denial = new ClientResult(Code.Refused, RefusalReason.Denied.ToArray(), 0, "outside the prefixes", "");
        var error = new ClientException(denial);

        await StartAsync((_, _, _) => throw (blocks ? new AggregateException(error) : error));

        await UntilAsync(consumer => consumer is { Lag: 0, Jobs.Dead: 1 });
        Assert.Equal([(0, 1), (0, 2), (0, 3)], Calls);
    }

    [Fact]
    public async Task A_job_waits_for_the_delay_that_its_handler_has_asked_for()
    {
        await PublishAsync(1);
        await StartAsync((message, _, _) =>
            message.Attempt == 1 ? throw new RetryAfterException(TimeSpan.FromHours(1)) : Task.CompletedTask);
        await UntilAsync(consumer => consumer.Jobs!.Delayed == 1);

        Cluster.Advance(TimeSpan.FromMinutes(59));
        await UntilAsync(consumer => consumer.Jobs!.Delayed == 1);
        Cluster.Advance(TimeSpan.FromMinutes(1));

        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.Equal([(0, 1), (0, 2)], Calls);
    }

    [Fact]
    public async Task A_job_that_crashes_its_workers_becomes_a_dead_letter_without_another_call()
    {
        await PublishAsync(1);
        await Jobs.Requests.ApplyAsync(Step(TopicStep.Types.Kind.Share), default);
        for (int crash = 0; crash < Quick.Tries; crash++)
        {
            Assert.Single((await Jobs.Requests.ApplyAsync(Step(TopicStep.Types.Kind.Take), default)).Jobs);
            Cluster.Advance(TimeSpan.FromSeconds(crash == 0 ? 6 : 1));
        }

        await StartAsync((_, _, _) => Task.CompletedTask);

        await UntilAsync(consumer => consumer is { Lag: 0, Jobs.Dead: 1 });
        Assert.Contains("3 attempts", Assert.Single(await ReadAsync(Dead)).Headers["chorus-error"]);
        Assert.Empty(Calls);
    }

    [Fact]
    public async Task A_job_keeps_its_lease_and_its_attempt_over_a_change_of_leader()
    {
        await PublishAsync(1);
        await StartAsync(
            async (_, effects, _) =>
            {
                await Gate.Task;
                effects.Set("done", 1);
            },
            Quick with { Lease = TimeSpan.FromMinutes(1) });
        await UntilAsync(consumer => consumer.Jobs!.Running == 1);

        Cluster.Kill(Cluster.Leader!);
        Cluster.Advance(TimeSpan.FromSeconds(8));
        Gate.SetResult();

        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.Equal([(0, 1)], Calls);
        Assert.Equal(1, await Store.GetAsync<int?>("done"));
    }

    [Fact]
    public async Task A_handler_that_ignores_its_timeout_loses_the_job_and_its_effects()
    {
        await PublishAsync(1);
        HostedConsumerOptions options =
            Quick with { Lease = TimeSpan.FromMilliseconds(300), Timeout = TimeSpan.FromMilliseconds(50) };
        Script script = async (message, effects, _) =>
        {
            if (message.Attempt == 1)
                await Gate.Task;
            effects.Publish("done", message.Attempt);
        };
        IHost host = await StartAsync(script, options with { Tries = 1_000 });
        await StartAsync(script, options with { Tries = 1_000 });

        await UntilAsync(consumer => consumer.Lag == 0);
        Gate.SetResult();
        await host.StopAsync();

        Assert.NotEqual(1, Assert.Single(await ReadAsync("done")).Value);
    }

    [Fact]
    public async Task A_host_that_runs_out_of_time_to_stop_gives_its_jobs_back_with_their_attempts()
    {
        await PublishAsync(2);
        IHost host = await StartAsync((_, _, token) => Gate.Task.WaitAsync(token));
        Waiting.Until(() => Calls.Count == 2, "both jobs run");

        await host.StopAsync(new CancellationToken(canceled: true));

        await UntilAsync(consumer => consumer.Jobs is { Waiting: 2, Running: 0 });
        await StartAsync((_, _, _) => Task.CompletedTask);
        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.All(Calls, call => Assert.Equal(1, call.Attempt));
    }

    [Theory]
    [InlineData(Dead)]
    [InlineData("done")]
    public async Task A_full_topic_holds_up_only_the_jobs_that_need_it_and_uses_no_tries(string full)
    {
        await Store.Topic(full).CreateAsync(new TopicOptions { Bytes = 1 << 20, UntilConsumed = true });
        await Store.PublishAsync(full, new byte[600_000]);
        await Store.PublishAsync(full, new byte[600_000]);
        await PublishAsync(5);

        await StartAsync(
            (message, effects, _) =>
            {
                if (message.Value == 0)
                    effects.Publish("done", 0);
                return message.Value == 0 && full == Dead ? throw new IOException() : Task.CompletedTask;
            },
            Quick with { Tries = 1, Concurrency = full == Dead ? 1 : 2 });

        await UntilAsync(consumer => consumer.Lag == 1);
        await Store.Topic(full).TrimAsync(TopicPosition.End);
        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.Equal(5, Calls.Count);
        Assert.Equal(3, (await Store.Topic(full).DescribeAsync())!.Partitions[0].End);
    }

    [Theory]
    [InlineData(true, "consumer set jobs c -shared")]
    [InlineData(false, "is a shared one")]
    public async Task A_consumer_of_the_other_kind_ends_the_host(bool isShared, string cure)
    {
        await PublishAsync(1);
        await Jobs.Requests.ApplyAsync(
            Step(isShared ? TopicStep.Types.Kind.Reset : TopicStep.Types.Kind.Share), default);

        IHost host = await StartAsync((_, _, _) => Task.CompletedTask, Quick with { Shared = isShared });

        Assert.Contains(cure, await FailureOfAsync(host));
        Assert.Throws<ArgumentException>(() => new ServiceCollection()
            .AddChorusConsumer<int, Handler>("jobs", "c", new() { Concurrency = 4 }));
    }

    [Fact]
    public async Task A_worker_whose_consumer_is_deleted_ends_instead_of_running_all_jobs_again()
    {
        await PublishAsync(2);
        IHost host = await StartAsync((_, _, _) => Task.CompletedTask);
        await UntilAsync(consumer => consumer.Lag == 0);

        await Jobs.DeleteConsumerAsync("c");

        Assert.Contains("was deleted", await FailureOfAsync(host));
        Assert.Equal(2, Calls.Count);
    }

    [Fact]
    public async Task A_worker_goes_on_when_its_topic_grows_or_is_replaced()
    {
        await PublishAsync(1);
        await StartAsync((_, _, _) => Gate.Task);
        await UntilAsync(consumer => consumer.Jobs!.Running == 1);

        await Jobs.ConfigureAsync(new TopicOptions { Partitions = 3 });
        Gate.SetResult();
        await using var other = new KeyValueStore(Cluster.Client);
        await other.Topic("jobs").PublishAsync(1, new() { Partition = 2 });
        await UntilAsync(consumer => consumer.Lag == 0);
        await Jobs.DeleteAsync();
        await new KeyValueStore(Cluster.Client).PublishAsync("jobs", 2);
        await UntilAsync(consumer => consumer.Lag == 0);

        Assert.Equal([(0, 1), (1, 1), (2, 1)], Calls.Order());
    }

    private static async Task<string> FailureOfAsync(IHost host)
    {
        var failure = await Assert.ThrowsAsync<ChorusClientException>(
            () => host.WaitForShutdownAsync().WaitAsync(Waiting.Patience));
        Environment.ExitCode = 0;
        return failure.Message;
    }

    private static bool AsksForJobs(in StoreCommand fetch) =>
        TopicFetch.Parser.ParseFrom(fetch.TopicBody).Consumer.Length > 0;

    private sealed class SlowPages(ICommandClient client) : ICommandClient
    {
        private int _fetches;

        public bool HasOverlapped { get; private set; }

        public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation) =>
            client.WriteAsync(command, cancellation);

        public async ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation)
        {
            if (new StoreCommand(query.Span) is { Operation: KvCommand.Types.Operation.TopicFetch } fetch
                && !AsksForJobs(fetch))
            {
                if (Interlocked.Increment(ref _fetches) > 1)
                    HasOverlapped = true;
                // Other requests end meanwhile.
                for (int i = 0; i < 20; i++)
                    await client.ReadAsync(query, cancellation);
                Interlocked.Decrement(ref _fetches);
            }
            return await client.ReadAsync(query, cancellation);
        }
    }

    private sealed class LostPages(ICommandClient client) : ICommandClient
    {
        public bool IsLost { get; set; } = true;

        public int Fetches { get; private set; }

        public ValueTask<ClientResult> WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation) =>
            client.WriteAsync(command, cancellation);

        public ValueTask<ClientResult> ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation)
        {
            var fetch = new StoreCommand(query.Span);
            if (!IsLost || fetch.Operation != KvCommand.Types.Operation.TopicFetch || AsksForJobs(fetch))
                return client.ReadAsync(query, cancellation);
            Fetches++;
            byte[] page = new TopicPage { State = TopicPage.Types.State.Unavailable }.ToByteArray();
            return new(new ClientResult(Code.Ok, page, 0, "", ""));
        }
    }
}
