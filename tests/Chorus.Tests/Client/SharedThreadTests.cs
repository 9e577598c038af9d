using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Microsoft.Extensions.Logging;

namespace Chorus.Tests.Client;

public sealed class SharedThreadTests : IAsyncLifetime
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);
    private static readonly byte[] Command = [1, 2, 3];

    private readonly FakeServer _server = new FakeServer(FakeServer.Echo).Leading();
    private readonly List<ChorusClient> _clients = [];

    public Task InitializeAsync() => Task.CompletedTask;

    public async Task DisposeAsync()
    {
        await Task.WhenAll(_clients.Select(client => client.DisposeAsync().AsTask())).WaitAsync(Patience);
        _server.Dispose();
    }

    [Fact]
    public async Task Clients_share_threads_and_each_gets_its_own_responses()
    {
        int count = Environment.ProcessorCount + 40;
        int[] threads = await Task.WhenAll(Enumerable.Range(0, count).Select(async number =>
        {
            (ChorusClient client, ThreadLogger logger) = Open();
            byte[] command = BitConverter.GetBytes(number);
            for (int i = 0; i < 20; i++)
                Assert.Equal(command, (await client.WriteAsync(command)).Payload.ToArray());
            return logger.ThreadId;
        }));

        Assert.True(threads.Distinct().Count() < count, "every client has a thread of its own");
    }

    [Fact]
    public async Task A_blocked_continuation_does_not_stop_another_client()
    {
        (ChorusClient blocked, _, ChorusClient other) = await OpenNeighborsAsync();

        ClientResult result = await OnThreadOf(blocked, () => other.WriteAsync(Command).AsTask().Result);

        Assert.Equal(Code.Ok, result.Code);
        Assert.Equal(Code.Ok, (await blocked.WriteAsync(Command)).Code);
        Assert.Equal(Code.Ok, (await other.WriteAsync(Command)).Code);
    }

    [Fact]
    public async Task A_continuation_can_dispose_another_client_synchronously()
    {
        (ChorusClient first, _, ChorusClient other) = await OpenNeighborsAsync();

        await OnThreadOf(first, () =>
        {
            other.Dispose();
            return true;
        });

        Assert.Throws<ObjectDisposedException>(() => { _ = other.WriteAsync(Command).AsTask(); });
        Assert.Equal(Code.Ok, (await first.WriteAsync(Command)).Code);
    }

    [Fact]
    public async Task A_client_with_slow_continuations_is_left_alone_on_its_thread()
    {
        (ChorusClient slow, _, ChorusClient other) = await OpenNeighborsAsync();

        int slowThread = 0;
        for (int i = 0; i < 100 && (i == 0 || slowThread == await ThreadIdOf(other)); i++)
        {
            slowThread = await OnThreadOf(slow, () =>
            {
                // Work that is slow, but ends before the watchdog sees it twice.
                long untilMs = Environment.TickCount64 + 60;
                SpinWait.SpinUntil(() => Environment.TickCount64 >= untilMs);
                return Environment.CurrentManagedThreadId;
            });
        }

        Assert.NotEqual(slowThread, await ThreadIdOf(other));
    }

    [Fact]
    public async Task An_exception_stops_only_its_client_and_leaves_a_sent_write_unknown()
    {
        (ChorusClient failing, ThreadLogger logger, ChorusClient other) = await OpenNeighborsAsync();
        int seen = _server.Seen;
        _server.Answer = request => request.Write.Length == 0 ? null : FakeServer.Echo(request);
        Task<ClientResult> unanswered = failing.WriteAsync(default).AsTask();
        Assert.Equal(Code.Ok, (await failing.WriteAsync(Command)).Code);
        Assert.Equal(seen + 2, _server.Seen);

        // The client logs its new connection.
        logger.Throws = true;
        using FakeServer second = new(FakeServer.Echo);
        await failing.AskStatusAsync(second.Address);

        Assert.Equal(Code.OutcomeUnknown, (await unanswered.WaitAsync(Patience)).Code);
        var error = Assert.Throws<InvalidOperationException>(() => { _ = failing.WriteAsync(Command).AsTask(); });
        Assert.IsType<IOException>(error.InnerException);
        Assert.Equal(Code.Ok, (await other.WriteAsync(Command)).Code);
    }

    private (ChorusClient Client, ThreadLogger Logger) Open()
    {
        ThreadLogger logger = new();
        ChorusClient client = new(_server.Options() with { CompleteInline = true, Timeout = Patience }, logger);
        _clients.Add(client);
        return (client, logger);
    }

    private async Task<(ChorusClient First, ThreadLogger Logger, ChorusClient Second)> OpenNeighborsAsync()
    {
        Dictionary<int, (ChorusClient Client, ThreadLogger Logger)> byThread = [];
        while (true)
        {
            (ChorusClient client, ThreadLogger logger) = Open();
            int thread = await ThreadIdOf(client);
            if (!byThread.TryAdd(thread, (client, logger)))
                return (byThread[thread].Client, byThread[thread].Logger, client);
        }
    }

    private static Task<int> ThreadIdOf(ChorusClient client) =>
        OnThreadOf(client, () => Environment.CurrentManagedThreadId);

    // Runs an action as the inline continuation of a write.
    private static async Task<T> OnThreadOf<T>(ChorusClient client, Func<T> action)
    {
        while (true)
        {
            TaskCompletionSource<(bool IsInline, T Value)> done =
                new(TaskCreationOptions.RunContinuationsAsynchronously);
            // A write that has completed by now runs its continuation on the thread pool.
            client.WriteAsync(Command).ConfigureAwait(false).GetAwaiter().UnsafeOnCompleted(
                () => done.SetResult(Thread.CurrentThread.IsThreadPoolThread ? default : (true, action())));
            if (await done.Task.WaitAsync(Patience) is (true, var value))
                return value;
        }
    }

    private sealed class ThreadLogger : ILogger
    {
        public volatile bool Throws;
        public volatile int ThreadId;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            ThreadId = Environment.CurrentManagedThreadId;
            if (Throws)
                throw new IOException("the log is full");
        }
    }
}
