using System.Runtime.CompilerServices;
using Chorus.Common.Client;

namespace Chorus.Tests.Queues;

public sealed class HandlerTraceTests : ConsumerTestBase
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_dead_job_says_where_its_handler_has_failed_even_after_a_long_message(bool isShared)
    {
        await PublishAsync(1);
        await StartAsync((_, _, _) => PrintLabel(), new HostedConsumerOptions { Shared = isShared, Tries = 1 });
        await UntilAsync(consumer => consumer.Lag == 0);

        string? error = (await Jobs.ListJobsAsync("c").SingleAsync()).Error;

        Assert.Matches(@"^IOException: x+\n  at \S+\.PrintLabel\b", error);
        Assert.DoesNotContain("Delivery", error);
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static Task PrintLabel() => throw new IOException(new string('x', 5_000));
}
