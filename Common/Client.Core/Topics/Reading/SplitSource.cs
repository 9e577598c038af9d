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
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    // Shared by all fetches that wait.
    private Task<TopicInfo?>? _poll;

    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        if (fetch is { WaitMs: 0, MorePartitions.Count: 0 })
            return await read(fetch, cancellation).ConfigureAwait(false);
        long untilMs = time.NowMs() + fetch.WaitMs;
        Task<TopicInfo?> poll = DescribeAfterAsync(TimeSpan.Zero);
        ReadResult[] news = NewsIn(await poll.WaitAsync(cancellation).ConfigureAwait(false), fetch);
        while (news.Length == 0 && time.NowMs() < untilMs)
        {
            poll = _poll = _poll is { IsCompleted: false } running ? running : DescribeAfterAsync(Pause);
            news = NewsIn(await poll.WaitAsync(cancellation).ConfigureAwait(false), fetch);
        }
        // Even without news it reads a page, because only that says whether the server lags.
        TopicFetch first = fetch.At(news is [{ } one, ..] ? (one.Partition, one.Offset) : fetch.Positions().First());
        first.WaitMs = 0;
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

    private async Task<TopicInfo?> DescribeAfterAsync(TimeSpan pause)
    {
        await Task.Delay(pause, time, CancellationToken.None).ConfigureAwait(false);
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
