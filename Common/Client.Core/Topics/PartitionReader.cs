using Chorus.Common.Protocol;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Common.Client;

/// <summary>
/// Fetches the pages of one partition in order. The leader serves the end, where it knows of a commit first; followers
/// serve a backlog, and Loggers what the replicas have trimmed.
/// </summary>
/// <param name="topic">The name of the topic.</param>
/// <param name="sources">Its servers.</param>
/// <param name="fetch">The first fetch; its offset advances.</param>
/// <param name="options">What to do about gaps and outages.</param>
/// <param name="beginsAnywhere">Whether it begins with the oldest message, wherever that is.</param>
internal sealed class PartitionReader(
    string topic, TopicSources sources, TopicFetch fetch, DeliveryOptions options, bool beginsAnywhere = false)
{
    // A Logger's download usually ends within this time, during which the reader asks more often.
    private const long DownloadMs = 1_000;
    private const long WaitNoticeMs = 2_000;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan DownloadPause = TimeSpan.FromMilliseconds(10);

    private readonly LoggerReads _loggers = new(sources);
    private bool _beginsAnywhere = beginsAnywhere;
    private bool _hasBacklog;
    private bool _isAtEnd;
    private bool _awaitsDownload;
    private (string Address, ulong Until)? _logger;
    private long? _failingSinceMs;
    private long? _noticeAtMs;
    private string _cause = "";

    /// <summary>Whether its position is stored, so that what it skips is never delivered.</summary>
    public bool IsConsumer { get; init; }

    /// <summary>The offset of the next fetch.</summary>
    public ulong Next => fetch.Offset;

    /// <summary>How long a fetch waits at the end of the partition.</summary>
    public uint WaitMs => fetch.WaitMs;

    /// <summary>Why the last read has failed; null if it has not.</summary>
    public string? Failure => _failingSinceMs is null ? null : _cause;

    /// <summary>The offsets that the last read has skipped with the consent of the caller; null if none.</summary>
    public (ulong From, ulong Until)? Gap { get; private set; }

    /// <summary>The memory that the messages of the last read keep in use.</summary>
    public int PageBytes { get; private set; }

    /// <summary>The next messages; none if there were none for a while, or an attempt has failed.</summary>
    /// <exception cref="ChorusClientException">Reading cannot continue.</exception>
    public async Task<List<StoredMessage>> ReadAsync(CancellationToken cancellation)
    {
        Gap = null;
        _awaitsDownload = false;
        if (_failingSinceMs is null)
            _noticeAtMs = Environment.TickCount64 + WaitNoticeMs;
        FetchedPage? page = await FetchAsync(cancellation).ConfigureAwait(false);
        if (!_isAtEnd && WaitMs > 0 && page is { State: PageState.Ok } && !Advances(page))
        {
            _isAtEnd = true;
            page = await FetchAsync(cancellation).ConfigureAwait(false);
        }
        _isAtEnd = page is { State: PageState.Ok } && page.Next >= page.End;
        if (page is { State: PageState.Trimmed })
            page = await FetchTrimmedAsync(page.First, cancellation).ConfigureAwait(false);
        if (page is null)
        {
            await FailAsync(cancellation).ConfigureAwait(false);
            return [];
        }
        List<StoredMessage> messages = [.. page.Messages(fetch)];
        PageBytes = page.Bytes;
        _hasBacklog = page.Next < page.End && messages is [var first, .., var last]
            && page.End - page.Next > (ulong)(last.Offset - first.Offset);
        (_failingSinceMs, fetch.Offset) = (null, Math.Max(fetch.Offset, page.Next));
        _beginsAnywhere &= messages.Count == 0;
        return messages;
    }

    private bool Advances(FetchedPage? page) => page is { State: PageState.Ok } && page.Next > fetch.Offset;

    // Null if no replica has served the offset, or said that it is trimmed.
    private async ValueTask<FetchedPage?> FetchAsync(CancellationToken cancellation)
    {
        if (_logger is (var logger, var until) && fetch.Offset < until
            && await sources.FetchAsync(logger, fetch, cancellation).ConfigureAwait(false) is var archived
            && Advances(archived))
            return archived;
        _logger = null;
        if (_hasBacklog && await sources.FollowersAsync(cancellation).ConfigureAwait(false) is [var follower, ..]
            && await sources.FetchAsync(follower, fetch, cancellation).ConfigureAwait(false) is var near
            && Advances(near))
            return near;
        // Only a fetch that does not wait counts against the connection's window.
        TopicFetch asked = _isAtEnd ? fetch : new TopicFetch(fetch) { WaitMs = 0 };
        ClientResult result = await sources.FetchAsync(asked, cancellation).ConfigureAwait(false);
        cancellation.ThrowIfCancellationRequested();
        if (result.Code is Code.BadRequest or Code.Refused or Code.TooLarge)
            throw new ClientException(result);
        FetchedPage? page = result.IsOk ? new FetchedPage(result.Payload) : null;
        if (page is { State: PageState.NoTopic })
        {
            throw new TopicException(
                TopicError.NoTopic, $"topic {topic} was deleted or restored while it was read, or got more partitions");
        }
        if (Advances(page) || page is { State: PageState.Trimmed } or { State: PageState.Ok, IsLagging: false })
            return page;
        _cause = page is null ? result.Message
            : page.State == PageState.Ok ? "the server is cut off from the cluster"
            : $"offset {fetch.Offset} of partition {fetch.Partition} is damaged or missing at every server";
        if (page is { IsLagging: true })
            await sources.FindLeaderAsync(cancellation).ConfigureAwait(false);
        string[] others = await sources.FollowersAsync(cancellation).ConfigureAwait(false);
        if (page is { State: PageState.Unavailable })
            others = [.. others, .. await sources.LoggersAsync(cancellation).ConfigureAwait(false) ?? []];
        foreach (string other in others)
        {
            if (await sources.FetchAsync(other, fetch, cancellation).ConfigureAwait(false) is var found
                && Advances(found))
                return found;
        }
        return null;
    }

    // Null if a Logger may have the offset, but has not delivered it.
    private async ValueTask<FetchedPage?> FetchTrimmedAsync(ulong first, CancellationToken cancellation)
    {
        if (_beginsAnywhere && await _loggers.BeginsAtReplicasAsync(fetch, first, cancellation).ConfigureAwait(false))
            return SkipTo(first);
        LoggerAnswer answer = await _loggers.FetchAsync(fetch, first, cancellation).ConfigureAwait(false);
        if (answer.Page is { } page)
        {
            _logger = (answer.Logger!, first);
            return page;
        }
        if (answer.Obstacle is { } obstacle && !MayPassObstacle(answer))
        {
            _cause = $"offset {fetch.Offset} of partition {fetch.Partition} is trimmed, and {obstacle}";
            _awaitsDownload = answer.IsDownloading;
            return null;
        }
        if (!_beginsAnywhere || answer.Obstacle is not null)
        {
            string remark = answer.Obstacle is null ? "" : $" by the replicas, and {answer.Obstacle}";
            var gap = new TopicGapException(
                topic, (int)fetch.Partition, (long)fetch.Offset, (long)answer.GoneUntil, remark);
            (options.OnGap ?? throw gap)(gap);
            Gap = (fetch.Offset, answer.GoneUntil);
        }
        return SkipTo(answer.GoneUntil);
    }

    // Programs for 0.4.0 that accept gaps may run where they can never reach a Logger.
    private bool MayPassObstacle(LoggerAnswer answer) =>
        options.OnGap is not null && !IsConsumer && !sources.ExpectsLogger && !answer.IsDownloading
        && Environment.TickCount64 - _failingSinceMs >= options.Patience.TotalMilliseconds / 4;

    private FetchedPage SkipTo(ulong offset)
    {
        fetch.Offset = offset;
        return new FetchedPage(default);
    }

    private Task FailAsync(CancellationToken cancellation)
    {
        long now = Environment.TickCount64;
        _failingSinceMs ??= now;
        if (now >= _noticeAtMs)
        {
            _noticeAtMs = null;
            options.OnWait?.Invoke(_cause);
        }
        if (now - _failingSinceMs >= options.Patience.TotalMilliseconds)
        {
            _failingSinceMs = now;
            var error = new TopicException(TopicError.Unavailable, $"topic {topic} cannot be read: {_cause}");
            (options.OnUnavailable ?? throw error)(error);
        }
        return Task.Delay(_awaitsDownload && now - _failingSinceMs < DownloadMs ? DownloadPause : Pause, cancellation);
    }
}
