using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Testing;
using Chorus.Tests.Shards;

namespace Chorus.Tests.Locks;

/// <summary>The code of leases stays off the thread pool, and the application's code stays off its scheduler.</summary>
public sealed class LeaseSchedulerTests
{
    [Fact]
    public async Task Requests_and_delays_continue_on_the_thread_of_leases()
    {
        using var servers = new RunningStore();
        await using var store = new KeyValueStore(servers.Home.ClientAddress);

        await LeaseScheduler.Of(store.Client).RunAsync(() => StayOnSchedulerAsync(store)).WaitAsync(Waiting.Patience);

        Assert.Null(LeaseScheduler.Current);
        Assert.Equal(3, await store.IncrementAsync("turns", 0));
    }

    [Fact]
    public async Task On_a_test_cluster_they_keep_pace_with_the_simulated_time()
    {
        await using ChorusTestCluster cluster = await ChorusTestCluster.StartAsync(3, () => new KvStateMachine());
        await using var store = new KeyValueStore(cluster.Client);

        Task work = LeaseScheduler.Of(store.Client).RunAsync(() => StayOnSchedulerAsync(store));
        cluster.Advance(TimeSpan.FromSeconds(1));

        Assert.True(work.IsCompleted);
        await work;
    }

    [Fact]
    public void Callbacks_that_block_keep_no_other_token_from_being_cancelled()
    {
        using var release = new ManualResetEventSlim();
        CancellationTokenSource[] sources = [.. Enumerable.Range(0, 9).Select(_ => new CancellationTokenSource())];
        var threads = new CancellationThreads(LeaseThread.Shared);
        int offThePool = 0;
        foreach (CancellationTokenSource source in sources[..^1])
        {
            source.Token.Register(() =>
            {
                if (!Thread.CurrentThread.IsThreadPoolThread && LeaseScheduler.Current is null)
                    Interlocked.Increment(ref offThePool);
                release.Wait(Waiting.Patience);
            });
        }

        Array.ForEach(sources, threads.Cancel);

        Waiting.Until(() => sources[^1].IsCancellationRequested && offThePool == 8, "all tokens are cancelled");
        release.Set();
    }

    private static async Task StayOnSchedulerAsync(KeyValueStore store)
    {
        for (int turn = 0; turn < 3; turn++)
        {
            await store.IncrementAsync("turns").ConfigureAwait(false);
            Assert.NotNull(LeaseScheduler.Current);
            await LeaseScheduler.DelayAsync(TimeSpan.FromMilliseconds(1), default).ConfigureAwait(false);
            Assert.NotNull(LeaseScheduler.Current);
        }
    }
}
