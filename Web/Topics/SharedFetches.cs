using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Web;

/// <summary>
/// Lets the readers at one offset share a fetch, and a wait. Thousands of subscribers at the end of a partition then
/// cost the server's loop about as much as one. Thread-safe.
/// </summary>
internal sealed class SharedFetches(ITopicPages pages, CancellationToken stop)
{
    // A fetch must be answered well within the timeout of a client.
    private const uint FetchWaitMs = 1_000;

    private static readonly TimeSpan WaitTime = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    private readonly Dictionary<(string, TopicFetch), Task<FetchedPage>> _fetches = [];
    private readonly Dictionary<(string, TopicFetch), Task<bool>> _waits = [];
    private readonly Dictionary<(string, TopicFetch), Task<FetchedPage?>> _nexts = [];

    /// <summary>Fetches a page without waiting. The fetch must not be changed afterwards.</summary>
    public Task<FetchedPage> FetchAsync(string topic, TopicFetch fetch) =>
        Share(_fetches, (topic, fetch), () => pages.FetchAsync(topic, fetch, stop).AsTask());

    /// <summary>
    /// Waits some seconds until a fetch would not be empty, and returns whether that is so. It keeps no page, so a
    /// reader that has stalled holds nothing for the partitions that it waits for.
    /// </summary>
    /// <exception cref="ProblemException">The server was cut off or failed during all that time.</exception>
    public Task<bool> WaitAsync(string topic, TopicFetch fetch) =>
        Share(_waits, (topic, fetch), async () => await PollAsync(topic, fetch).ConfigureAwait(false) is not null);

    /// <summary>The same with a page of the next batch, or null, for a reader that takes it at once.</summary>
    public Task<FetchedPage?> NextAsync(string topic, TopicFetch fetch) =>
        Share(_nexts, (topic, fetch), () => PollAsync(topic, fetch));

    private static Task<T> Share<T>(
        Dictionary<(string, TopicFetch), Task<T>> running, (string, TopicFetch) key, Func<Task<T>> start)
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

    private async Task<FetchedPage?> PollAsync(string topic, TopicFetch place)
    {
        var fetch = new TopicFetch(place) { BytesMax = 1, WaitMs = FetchWaitMs };
        string trouble = "this server is cut off from the cluster, or catching up";
        bool wasCurrent = false;
        for (long start = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(start) < WaitTime;)
        {
            var pause = Task.Delay(Pause, stop);
            try
            {
                FetchedPage page = await pages.FetchAsync(topic, fetch, stop).ConfigureAwait(false);
                if (page.State != PageState.Ok || page.HasMessages)
                    return page;
                wasCurrent |= !page.IsLagging;
            }
            catch (Exception error) when (Problem.Of(error) is { } problem)
            {
                trouble = problem.Detail;
            }
            await pause.ConfigureAwait(false);
        }
        return wasCurrent ? null : throw TopicProblems.Unavailable(trouble);
    }
}
