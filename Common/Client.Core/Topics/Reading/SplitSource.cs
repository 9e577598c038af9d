using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Answers any fetch from a server that takes only one partition at a time: a Logger, or a replica before 0.7.0. A wait
/// for each partition would keep that server busy, so it polls where the topic ends, and reads one partition with news.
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
    private long _newsAtMs = time.NowMs();

    /// <summary>The pause between polls once no fetch has found news for a second.</summary>
    public int IdlePauseMs { get; init; } = PauseMs;

    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        if (fetch is { WaitMs: 0, MorePartitions.Count: 0 })
            return await read(fetch, cancellation).ConfigureAwait(false);
        long untilMs = time.NowMs() + fetch.WaitMs;
        TopicInfo? topic = await DescribeAfterAsync(0).WaitAsync(cancellation).ConfigureAwait(false);
        while (NewsIn(topic, fetch).Length == 0 && time.NowMs() < untilMs)
            topic = await PollAsync(untilMs).WaitAsync(cancellation).ConfigureAwait(false);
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
}
