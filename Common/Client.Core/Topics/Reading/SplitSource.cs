using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Answers any fetch from a server that takes only one partition at a time: a Logger, or a replica before 0.7.0. A wait
/// for each partition would keep that server busy, so it polls where the topic ends, and reads one partition with news.
/// Within a Logger it is woken instead.
/// </summary>
/// <param name="read">Gets only fetches of one partition that do not wait.</param>
/// <param name="describe">Finds the topic at that server.</param>
/// <param name="time">The clock.</param>
internal sealed class SplitSource(
    Func<TopicFetch, CancellationToken, ValueTask<ReadResult>> read, Func<ValueTask<TopicInfo?>> describe,
    TimeProvider time) : IPageSource
{
    private const int PauseMs = 50;
    private const int IdleAfterMs = 1_000;

    // Shared by all fetches that wait.
    private Task<TopicInfo?>? _poll;
    private Sighting? _woken;
    private long _newsAtMs = time.NowMs();

    /// <summary>The pause between polls once no fetch has found news for a second.</summary>
    public int IdlePauseMs { get; init; } = PauseMs;

    /// <summary>Gives a task that ends when the server's topics next change; null if they must be polled.</summary>
    public Func<Task>? NextChange { get; init; }

    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        if (fetch is { WaitMs: 0, MorePartitions.Count: 0 })
            return await read(fetch, cancellation).ConfigureAwait(false);
        long untilMs = time.NowMs() + fetch.WaitMs;
        var seen = new Sighting(NextChange?.Invoke(), DescribeAfterAsync(0));
        TopicInfo? topic = await seen.Topic.WaitAsync(cancellation).ConfigureAwait(false);
        while (NewsIn(topic, fetch).Length == 0 && time.NowMs() < untilMs)
        {
            seen = seen.Change is null
                ? new Sighting(null, PollAsync(untilMs))
                : await AwaitChangeAsync(seen.Change, untilMs, cancellation).ConfigureAwait(false);
            topic = await seen.Topic.WaitAsync(cancellation).ConfigureAwait(false);
        }
        var prompt = new TopicFetch(fetch) { WaitMs = 0 };
        if (fetch.TopicId != 0 && topic?.Id > fetch.TopicId)
            return await ReadReplacedAsync(prompt, cancellation).ConfigureAwait(false);
        ReadResult[] news = NewsIn(topic, fetch);
        if (news.Length > 0)
            _newsAtMs = time.NowMs();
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
        return _woken = new Sighting(NextChange!(), DescribeAfterAsync(0));
    }

    private Task<TopicInfo?> PollAsync(long untilMs)
    {
        long nowMs = time.NowMs();
        long pauseMs = nowMs - _newsAtMs < IdleAfterMs ? PauseMs : Math.Clamp(untilMs - nowMs, PauseMs, IdlePauseMs);
        return _poll = _poll is { IsCompleted: false } running ? running : DescribeAfterAsync(pauseMs);
    }

    private async Task<TopicInfo?> DescribeAfterAsync(long pauseMs)
    {
        await Task.Delay(TimeSpan.FromMilliseconds(pauseMs), time, CancellationToken.None).ConfigureAwait(false);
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
    private sealed record Sighting(Task? Change, Task<TopicInfo?> Topic);
}
