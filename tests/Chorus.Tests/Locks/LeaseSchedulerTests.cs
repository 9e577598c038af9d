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

        await StartOnSchedulerAsync(store).WaitAsync(Waiting.Patience);

        Assert.Null(LeaseScheduler.Current);
        Assert.Equal(3, await store.IncrementAsync("turns", 0));
    }

    [Fact]
    public async Task On_a_test_cluster_they_keep_pace_with_the_simulated_time()
    {
        await using ChorusTestCluster cluster = await ChorusTestCluster.StartAsync(3, () => new KvStateMachine());
        await using var store = new KeyValueStore(cluster.Client);

        Task work = StartOnSchedulerAsync(store);
        cluster.Advance(TimeSpan.FromSeconds(1));

        Assert.True(work.IsCompleted);
        await work;
    }

    [Fact]
    public async Task A_client_of_the_application_renews_locks_and_tickets_off_the_thread_of_leases()
    {
        using var servers = new RunningStore();
        await using var store = new KeyValueStore(servers.Home.ClientAddress);
        var holder = new WrappedClient(store.Client);
        var waiter = new WrappedClient(store.Client);
        using var givingUp = new CancellationTokenSource();
        TimeSpan lease = TimeSpan.FromSeconds(4);

        await using HeldLock other = await store.Lock("other").AcquireAsync();
        await using HeldLock held = await new KeyValueStore(holder).Lock("job", lease).AcquireAsync();
        Task waiting = new KeyValueStore(waiter).Lock("other", lease).AcquireAsync(givingUp.Token);
        await Waiting.UntilAsync(
            () => Task.FromResult(holder.Writes > 1 && waiter.Writes > 1), "both have sent a renewal");
        await givingUp.CancelAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiting);
        Assert.False(holder.RanOnScheduler);
        Assert.False(waiter.RanOnScheduler);
    }

    [Fact]
    public async Task A_holder_whose_client_blocks_is_told_of_its_loss()
    {
        using var servers = new RunningStore();
        await using var store = new KeyValueStore(servers.Home.ClientAddress);
        var client = new WrappedClient(store.Client);
        await using HeldLock held = await new KeyValueStore(client).Lock("job", TimeSpan.FromSeconds(2)).AcquireAsync();

        lock (client.Gate)
            Assert.True(held.Lost.WaitHandle.WaitOne(Waiting.Patience));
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

    private static Task StartOnSchedulerAsync(KeyValueStore store)
    {
        var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        ClientContext.Of(store.Client).Leases.Post(() => _ = StayOnSchedulerAsync(store).ContinueWith(
            ended.SetFromTask, CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default));
        return ended.Task;
    }

    private static async Task StayOnSchedulerAsync(KeyValueStore store)
    {
        for (int turn = 0; turn < 3; turn++)
        {
            await store.IncrementAsync("turns").ConfigureAwait(false);
            Assert.NotNull(LeaseScheduler.Current);
            await LeaseScheduler.DelayAsync(TimeSpan.FromMilliseconds(1), TimeProvider.System, default)
                .ConfigureAwait(false);
            Assert.NotNull(LeaseScheduler.Current);
        }
    }

    private sealed class WrappedClient(ICommandClient client) : ICommandClient
    {
        private int _writes;

        /// <summary>Writes block their thread while the test holds it.</summary>
        public Lock Gate { get; } = new();

        public int Writes => Volatile.Read(ref _writes);

        public bool RanOnScheduler { get; private set; }

        public async ValueTask<ClientResult> WriteAsync(
            ReadOnlyMemory<byte> command, CancellationToken cancellation = default)
        {
            NoteThread();
            ClientResult result = await client.WriteAsync(command, cancellation).ConfigureAwait(false);
            NoteThread();
            Interlocked.Increment(ref _writes);
            return result;
        }

        public ValueTask<ClientResult> ReadAsync(
            ReadOnlyMemory<byte> query, CancellationToken cancellation = default) =>
            client.ReadAsync(query, cancellation);

        private void NoteThread()
        {
            lock (Gate)
                RanOnScheduler |= LeaseScheduler.Current is not null;
        }
    }
}
