using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Answers any fetch from a Logger's archive, which takes only one partition at a time. It waits until the topic
/// changes, and then reads one partition with news.
/// </summary>
/// <param name="read">Gets only fetches of one partition that do not wait.</param>
/// <param name="describe">Finds the topic in the archive.</param>
/// <param name="nextChange">Gives a task that ends when the topic next changes.</param>
/// <param name="time">The clock.</param>
internal sealed class SplitSource(
    Func<TopicFetch, CancellationToken, ValueTask<ReadResult>> read, Func<ValueTask<TopicInfo?>> describe,
    Func<Task> nextChange, TimeProvider time) : IPageSource
{
    // Shared by all fetches that wait.
    private Sighting? _woken;

    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        if (fetch is { WaitMs: 0, MorePartitions.Count: 0 })
            return await read(fetch, cancellation).ConfigureAwait(false);
        long untilMs = time.NowMs() + fetch.WaitMs;
        var seen = new Sighting(nextChange(), DescribeAsync());
        TopicInfo? topic = await seen.Topic.WaitAsync(cancellation).ConfigureAwait(false);
        while (NewsIn(topic, fetch).Length == 0 && time.NowMs() < untilMs)
        {
            seen = await AwaitChangeAsync(seen.Change, untilMs, cancellation).ConfigureAwait(false);
            topic = await seen.Topic.WaitAsync(cancellation).ConfigureAwait(false);
        }
        var prompt = new TopicFetch(fetch) { WaitMs = 0 };
        if (fetch.TopicId != 0 && topic?.Id > fetch.TopicId)
            return await ReadReplacedAsync(prompt, cancellation).ConfigureAwait(false);
        ReadResult[] news = NewsIn(topic, fetch);
        // Even without news it reads a page, because only that says whether the server lags.
        TopicFetch first = prompt.At(news is [{ } one, ..] ? (one.Partition, one.Offset) : fetch.Positions().First());
        return await read(first, cancellation).ConfigureAwait(false) with { Further = [.. news.Skip(1)] };
    }

    // Without a description of that very topic, any partition may have news.
    private static ReadResult[] NewsIn(TopicInfo? topic, TopicFetch fetch) =>
    [
        .. from position in fetch.Positions()
           let range = topic?.Id == fetch.TopicId ? topic.Partitions.ElementAtOrDefault((int)position.Partition) : null
           where range is null || position.Offset < range.End
           select new ReadResult(ReadOutcome.Deferred, position.Partition, position.Offset) { End = range?.End ?? 0 },
    ];

    // A Logger still serves a topic whose name a newer one has taken, but a reader at its end would wait for ever.
    private async ValueTask<ReadResult> ReadReplacedAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        foreach ((uint, ulong) position in fetch.Positions())
        {
            ReadResult rest = await read(fetch.At(position), cancellation).ConfigureAwait(false);
            if (rest.Outcome != ReadOutcome.AtEnd || rest.IsStalled)
                return rest;
        }
        return new ReadResult(ReadOutcome.TopicGone, fetch.Partition, fetch.Offset);
    }

    private async ValueTask<Sighting> AwaitChangeAsync(Task change, long untilMs, CancellationToken cancellation)
    {
        var left = TimeSpan.FromMilliseconds(Math.Max(1, untilMs - time.NowMs()));
        await change.WaitAsync(left, time, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellation.ThrowIfCancellationRequested();
        if (change.IsCompleted && _woken is { Change.IsCompleted: false } current)
            return current;
        return _woken = new Sighting(nextChange(), DescribeAsync());
    }

    private async Task<TopicInfo?> DescribeAsync()
    {
        try
        {
            return await describe().ConfigureAwait(false);
        }
        catch (ChorusClientException)
        {
            return null;
        }
    }

    // A description, and the change that outdates it. The change is taken first, so that none falls between the two.
    private sealed record Sighting(Task Change, Task<TopicInfo?> Topic);
}
