using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Common.Store;

namespace Chorus.Web;

/// <summary>
/// Lets the readers at one offset share a fetch, and a wait. Thousands of subscribers at the end of a partition then
/// cost the server's loop about as much as one. Thread-safe.
/// </summary>
/// <param name="pages">Answers the fetches.</param>
/// <param name="stop">The server stops.</param>
/// <param name="localPages">Those of the replica in this process, if there is one.</param>
internal sealed class SharedFetches(ITopicPages pages, CancellationToken stop, Func<LocalPages?>? localPages = null)
{
    // A fetch must be answered well within the timeout of a client.
    private const uint FetchWaitMs = 1_000;

    // How long a server may be cut off or behind before its readers are told.
    private const long WaitMs = 10_000;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    private static readonly TimeSpan LookupPause = TimeSpan.FromMilliseconds(100);

    private static readonly TimeSpan TurnPatience = TimeSpan.FromSeconds(1);

    // One for the process, so that a slow disk blocks only one thread of the pool.
    private static readonly SemaphoreSlim DiskTurn = new(1);

    private readonly Dictionary<(string, TopicFetch), Task<ReadResult>> _fetches = [];
    private readonly Dictionary<(string, TopicFetch), Task<bool>> _waits = [];
    private readonly Dictionary<(string, TopicFetch), Wait> _nexts = [];
    private readonly Dictionary<string, Task<TopicInfo?>> _lookups = [];

    /// <summary>The ends of the partitions of the replica in this process; null if there is none.</summary>
    public TailPages? Tail => localPages?.Invoke()?.Tail;

    /// <summary>Fetches a page without waiting. The fetch must not be changed afterwards.</summary>
    public Task<ReadResult> FetchAsync(string topic, TopicFetch fetch) =>
        Share(_fetches, (topic, fetch), async () =>
        {
            if (await TryReadOldAsync(topic, fetch).ConfigureAwait(false) is not { } old)
                return await pages.Open(topic).ReadAsync(fetch, stop).ConfigureAwait(false);
            var copy = new FetchedPage(old.Payload.ToArray());
            old.Release();
            return ReadResult.Of(fetch, copy);
        });

    /// <summary>The same for a reader that calls <see cref="FetchedPage.Release"/>, and so saves a copy.</summary>
    public async Task<ReadResult> BorrowAsync(string topic, TopicFetch fetch)
    {
        if (await TryReadOldAsync(topic, fetch).ConfigureAwait(false) is { } old)
            return ReadResult.Of(fetch, new FetchedPage(old.Payload) { Release = old.Release });
        return await Share(_fetches, (topic, fetch), () => pages.Open(topic).ReadAsync(fetch, stop).AsTask())
            .ConfigureAwait(false);
    }

    /// <summary>
    /// Waits some seconds until a fetch would not be empty, and returns whether that is so. It keeps no page, so a
    /// reader that has stalled holds nothing for the partitions that it waits for.
    /// </summary>
    /// <exception cref="TopicException">The server was cut off or failed during all that time.</exception>
    public Task<bool> WaitAsync(string topic, TopicFetch fetch) =>
        Share(_waits, (topic, fetch), async () =>
        {
            // A little longer than the limit of trouble, so that a server which is cut off all the time says so.
            long untilMs = Environment.TickCount64 + WaitMs + FetchWaitMs;
            return await PollAsync(topic, fetch, () => untilMs).ConfigureAwait(false) is not null;
        });

    /// <summary>
    /// The same with a page of the next batch, for a reader that takes it at once. The result is null only after the
    /// reader's own wait has ended, so a reader of many partitions need not ask again for each.
    /// </summary>
    public Task<ReadResult?> NextAsync(string topic, TopicFetch fetch, int waitMs)
    {
        long untilMs = Environment.TickCount64 + waitMs + FetchWaitMs;
        lock (_nexts)
        {
            if (_nexts.TryGetValue((topic, fetch), out Wait? running))
            {
                running.UntilMs = Math.Max(running.UntilMs, untilMs);
                return running.Page!;
            }
            var wait = new Wait { UntilMs = untilMs };
            _nexts[(topic, fetch)] = wait;
            return wait.Page = Task.Run(() => RunAsync(topic, fetch, wait));
        }
    }

    /// <summary>Looks a topic up after a pause, for all who poll it. The result must not be changed.</summary>
    public Task<TopicInfo?> FindSoonAsync(string topic) =>
        Share(_lookups, topic, async () =>
        {
            await Task.Delay(LookupPause, stop).ConfigureAwait(false);
            return await pages.FindAsync(topic, stop).ConfigureAwait(false);
        });

    private static Task<T> Share<TKey, T>(Dictionary<TKey, Task<T>> running, TKey key, Func<Task<T>> start)
        where TKey : notnull
    {
        lock (running)
        {
            if (!running.TryGetValue(key, out Task<T>? task))
                running[key] = task = Task.Run(RunAsync);
            return task;
        }

        async Task<T> RunAsync()
        {
            try
            {
                return await start().ConfigureAwait(false);
            }
            finally
            {
                lock (running)
                    running.Remove(key);
            }
        }
    }

    // A reader that gets no turn asks the loop, whose client has a timeout.
    private async Task<LocalPage?> TryReadOldAsync(string topic, TopicFetch fetch)
    {
        if (localPages?.Invoke()?.Find(topic, fetch) is not { } read)
            return null;
        // Yields, because a caller that reads ahead must not wait.
        if (!await DiskTurn.WaitAsync(TurnPatience, stop).ConfigureAwait(ConfigureAwaitOptions.ForceYielding))
            return null;
        try
        {
            return read();
        }
        finally
        {
            DiskTurn.Release();
        }
    }

    private async Task<ReadResult?> RunAsync(string topic, TopicFetch fetch, Wait wait)
    {
        try
        {
            return await PollAsync(topic, fetch, () => wait.UntilMs).ConfigureAwait(false);
        }
        finally
        {
            lock (_nexts)
                _nexts.Remove((topic, fetch));
        }
    }

    private async Task<ReadResult?> PollAsync(string topic, TopicFetch place, Func<long> untilMs)
    {
        var fetch = new TopicFetch(place) { BytesMax = 1, WaitMs = FetchWaitMs };
        string trouble = "this server is cut off from the cluster, or catching up";
        long currentAtMs = Environment.TickCount64;
        do
        {
            var pause = Task.Delay(Pause, stop);
            ReadResult read = await pages.Open(topic).ReadAsync(fetch, stop).ConfigureAwait(false);
            if (read.IsUnreachable)
                trouble = read.Explanation;
            else if (read.Outcome != ReadOutcome.AtEnd)
                return read;
            else if (!read.Page.IsLagging)
                currentAtMs = Environment.TickCount64;
            await pause.ConfigureAwait(false);
            if (Environment.TickCount64 - currentAtMs >= WaitMs)
                throw TopicException.Unavailable(trouble);
        }
        while (Environment.TickCount64 < untilMs());
        return null;
    }

    private sealed class Wait
    {
        public long UntilMs { get; set; }

        public Task<ReadResult?>? Page { get; set; }
    }
}
