using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>
/// Lets the readers of a port share equal fetches. Thousands of subscribers at the end of a topic then cost the replica
/// about as much as one, and a reader that has given up a wait can return to it. Thread-safe.
/// </summary>
internal sealed class SharedReads(ITopicPages pages, TimeProvider time, CancellationToken stop)
{
    /// <summary>The longest wait, which must end well within the timeout of a client.</summary>
    public const uint WaitMs = 1_000;

    /// <summary>How long a source may be cut off or behind before the readers at its end are told.</summary>
    public const int PatienceMs = 10_000;

    private const uint PauseMs = 50;

    private static readonly TimeSpan CreationPause = TimeSpan.FromMilliseconds(500);

    private readonly ConcurrentDictionary<(string, TopicFetch), Lazy<Task<ReadResult>>> _running = [];
    private readonly ConcurrentDictionary<string, Lazy<Task<bool>>> _awaited = [];

    public TimeProvider Time => time;

    /// <summary>The fetch must not be changed afterwards, and its pages must not be released.</summary>
    /// <remarks>One that waits asks no Logger, which could hold up its other partitions.</remarks>
    public Task<ReadResult> ReadAsync(string topic, TopicFetch fetch) =>
        _running.GetOrAdd((topic, fetch), _ => new(() => RunAsync(topic, fetch, fetch))).Value;

    /// <summary>The same with hints that the source follows only where it has an index.</summary>
    /// <remarks>
    /// Elsewhere it sends an ordinary page, which suits every reader. So readers with different hints wait for the
    /// first one's fetch, and send their own only if its page is narrowed. Otherwise a slow disk would read the same
    /// page for each of them.
    /// </remarks>
    public async Task<ReadResult> ReadIndexedAsync(string topic, TopicFetch fetch, FetchHints hints)
    {
        var own = new TopicFetch(fetch) { Hints = new FetchHints(hints) { OnlyIndexed = true } };
        var key = new TopicFetch(fetch) { Hints = new FetchHints { OnlyIndexed = true } };
        var offered = new Lazy<Task<ReadResult>>(() => RunAsync(topic, own, key));
        Lazy<Task<ReadResult>> first = _running.GetOrAdd((topic, key), offered);
        // Of several that await one task directly, all but the first would be queued to the thread pool.
        ReadResult read = await first.Value.WaitAsync(stop).ConfigureAwait(false);
        if (first == offered || !read.Page.Head.Narrowed)
            return read;
        return await ReadAsync(topic, own).WaitAsync(stop).ConfigureAwait(false);
    }

    /// <summary>Waits for up to half a second, and then says whether a topic exists.</summary>
    public Task<bool> AwaitCreationAsync(string topic) =>
        _awaited.GetOrAdd(topic, _ => new(() => FindLaterAsync(topic))).Value;

    private async Task<bool> FindLaterAsync(string topic)
    {
        try
        {
            await Task.Delay(CreationPause, time, stop).ConfigureAwait(false);
            return await pages.FindAsync(topic, stop).ConfigureAwait(false) is not null;
        }
        finally
        {
            _awaited.TryRemove(topic, out _);
        }
    }

    private async Task<ReadResult> RunAsync(string topic, TopicFetch fetch, TopicFetch key)
    {
        try
        {
            if (fetch.WaitMs == 0)
                return await pages.Open(topic).ReadAsync(fetch, stop).ConfigureAwait(false);
            long start = time.GetTimestamp();
            ReadResult read = await pages.Open(topic).Nearest.ReadAsync(fetch, stop).ConfigureAwait(false);
            // Its readers would ask again at once.
            bool isInVain = read.Outcome == ReadOutcome.AtEnd || read.IsUnreachable || !read.Satisfies(fetch);
            var pause = TimeSpan.FromMilliseconds(Math.Min(PauseMs, fetch.WaitMs));
            if (isInVain && time.GetElapsedTime(start) < pause)
                await Task.Delay(pause, time, stop).ConfigureAwait(false);
            return read;
        }
        finally
        {
            _running.TryRemove((topic, key), out _);
        }
    }
}
