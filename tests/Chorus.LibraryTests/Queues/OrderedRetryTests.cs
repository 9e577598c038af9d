using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Queues;

/// <summary>Whatever promises order retries a message without end, unless the user has set a limit.</summary>
public sealed class OrderedRetryTests : ConsumerTestBase
{
    private const int ManyAttempts = 3 * WorkerOptions.DefaultTries;

    private static readonly HostedConsumerOptions Defaults =
        new() { RetryDelay = default, Lease = TimeSpan.FromMinutes(10) };

    private ConsumerAdmin Admin => new(Jobs.Requests, "jobs", "c", default);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_message_outlasts_an_outage_and_none_overtakes_it(bool isQueue)
    {
        await BeginAsync(isQueue);

        // The worker does not ask for order: that of the queue binds it.
        await StartAsync(
            (message, effects, _) =>
            {
                effects.Publish("done", message.Value);
                bool isDown = message is { Value: 0, Attempt: < ManyAttempts };
                return isDown ? throw new IOException("the bank is down") : Task.CompletedTask;
            },
            Defaults with { Shared = isQueue });

        await UntilAsync(consumer => consumer.Lag == 0);
        Assert.Equal([0, 1], (await ReadAsync("done")).Select(message => message.Value));
        Assert.Null(await Store.Topic(Dead).DescribeAsync());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Only_a_rejection_an_operator_or_a_malformed_value_ends_the_retries(bool isQueue)
    {
        await BeginAsync(isQueue);
        await Jobs.PublishAsync(Encoding.UTF8.GetBytes("no number"));
        await StartAsync(
            (message, _, _) => throw (message is { Value: 0, Attempt: ManyAttempts }
                ? new RejectMessageException("never")
                : new IOException("not now")),
            Defaults with { Shared = isQueue });

        await UntilAsync(_ => Calls.Contains((1, ManyAttempts)));
        await Admin.GiveUpAsync(partition: null, offset: 1, Dead);

        await UntilAsync(consumer => consumer.Lag == 0);
        List<ListedJob> dead = await Admin.ListAsync(ListedJob.Dead, Dead).ToListAsync();
        Assert.Equal(
            ["RejectMessageException", "an operator has given it up", "ValueFormatException"],
            dead.Select(job => job.Error!.Split(':', ';')[0]));
    }

    [Fact]
    public async Task A_queue_without_order_keeps_its_five_tries()
    {
        await PublishAsync(1);

        await StartAsync((_, _, _) => throw new IOException("not now"), Defaults with { Shared = true });

        await UntilAsync(consumer => consumer is { Lag: 0, Jobs.Dead: 1 });
        Assert.Equal(WorkerOptions.DefaultTries, Calls.Count);
    }

    [Theory]
    [InlineData(false, true)]
    [InlineData(true, false)]
    public async Task A_FIFO_job_dies_of_five_crashes_in_a_row(bool failsBetween, bool dies)
    {
        await BeginAsync(isQueue: true);
        for (int crash = 0; crash < WorkerOptions.DefaultTries; crash++)
        {
            if (failsBetween && crash == 2)
            {
                TopicStep release = Step(Kind.Settle);
                release.Receipts.Add(new JobReceipt(await TakeAsync()) { Action = JobReceipt.Types.Action.Release });
                await Jobs.Requests.ApplyAsync(release, default);
            }
            await TakeAsync();
            Cluster.Advance(TimeSpan.FromSeconds(6));
        }

        await StartAsync((_, _, _) => Task.CompletedTask, Defaults with { Shared = true });

        await UntilAsync(consumer => consumer.Lag == 0);
        List<ListedJob> dead = await Admin.ListAsync(ListedJob.Dead, Dead).ToListAsync();
        Assert.Equal(dies ? [1] : [0, 1], Calls.Select(call => call.Job));
        Assert.Equal(
            dies ? ["5: its worker has crashed, hung or lost its lease 5 times in a row"] : [],
            dead.Select(job => $"{job.Attempt}: {job.Error}"));
    }

    private async Task BeginAsync(bool isQueue)
    {
        await Jobs.PublishAsync(0);
        await Jobs.PublishAsync(1);
        if (isQueue)
            await Jobs.Requests.ApplyAsync(Step(Kind.ShareFifo), default);
    }

    private async Task<JobReceipt> TakeAsync() =>
        Assert.Single((await Jobs.Requests.ApplyAsync(Step(Kind.Take), default)).Jobs).Receipt;
}
