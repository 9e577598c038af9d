using Chorus.Common.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Queues;

/// <summary>Hosted consumers with the option <see cref="HostedConsumerOptions.Fifo"/>.</summary>
public sealed class FifoWorkerTests : ConsumerTestBase
{
    private static readonly HostedConsumerOptions InOrder = Quick with { Fifo = true };

    [Fact]
    public async Task The_jobs_of_a_key_have_their_effects_in_order_over_retries_and_a_dead_letter()
    {
        await Jobs.CreateAsync(new TopicOptions { Partitions = 4 });
        for (int number = 0; number < 60; number++)
            await Jobs.PublishAsync(number, new() { Key = $"{number % 6}" });

        await StartAsync(HandleAsync, InOrder);
        await UntilAsync(consumer => consumer.Jobs is not null);
        await StartAsync(HandleAsync, Quick);
        await UntilAsync(consumer => consumer.Lag == 0);

        IEnumerable<int> done = (await ReadAsync("done")).Select(message => message.Value);
        Assert.Equal(Enumerable.Range(0, 60).Except([8]).OrderBy(KeyOf), done.OrderBy(KeyOf));
        Assert.Equal(8, Assert.Single(await ReadAsync(Dead)).Value);

        static int KeyOf(int number) => number % 6;

        static Task HandleAsync(ReceivedMessage<int> job, KeyValueTransaction effects, CancellationToken token)
        {
            if (job.Value == 8 || (job.Value % 5 == 0 && job.Attempt == 1))
                throw new InvalidOperationException("not now");
            effects.Publish("done", job.Value);
            return Task.CompletedTask;
        }
    }

    [Fact]
    public async Task A_worker_fails_on_an_idle_queue_that_keeps_no_order()
    {
        await Jobs.CreateAsync(new TopicOptions());
        await new TopicRequests(Cluster.Client).ApplyAsync(Step(Kind.Share), default);

        IHost host = await StartAsync((_, _, _) => Task.CompletedTask, InOrder);

        CancellationToken stopping = host.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        await Waiting.UntilAsync(() => Task.FromResult(stopping.IsCancellationRequested), "the host stops");
        Exception failure = await Assert.ThrowsAnyAsync<ChorusClientException>(() => host.StopAsync());
        Assert.Contains("Client consumer set jobs c -fifo", failure.Message);
    }
}
