using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// The one rule for which server serves an offset, for every kind of reader. The nearest source serves the end,
/// followers a backlog, and Loggers what the replicas have trimmed. For one reader of one partition at a time.
/// </summary>
/// <param name="nearest">Asked first: the leader for a client, and its own server for a port.</param>
internal sealed class TieredPartition(IPageSource nearest)
{
    private const string Behind = "this replica is behind";

    private bool _hasBacklog;

    // The Logger of the last page, and the replicas' gap that it fills.
    private (string Address, ReadResult Trimmed)? _logger;

    /// <summary>It alone serves a fetch of several partitions.</summary>
    public IPageSource Nearest => nearest;

    /// <summary>Null: what the nearest source has trimmed is a gap.</summary>
    public LoggerTier? Loggers { get; init; }

    /// <summary>
    /// The servers that take over a backlog, and stand in when the nearest fails. Null at a port, whose clients choose
    /// another server themselves.
    /// </summary>
    public ITopicServers? Others { get; init; }

    /// <summary>Whether all that it reads is part of a backlog, also its first and its last page.</summary>
    public bool IsForBacklog { get; init; }

    /// <summary>Reads one page.</summary>
    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        if (_logger is (var logger, var trimmed) && fetch.Offset < trimmed.Next)
        {
            ReadResult archived = await Loggers!.ReadAtAsync(logger, fetch, cancellation).ConfigureAwait(false);
            if (archived.Outcome == ReadOutcome.Messages)
                return archived with { End = Math.Max(archived.End, trimmed.End) };
        }
        _logger = null;
        ReadResult kept = await ReadKeptAsync(fetch, cancellation).ConfigureAwait(false);
        // At least another page of this size follows.
        _hasBacklog = kept.Page.CoversMessages && kept.End >= kept.Next + (kept.Next - kept.Offset);
        return kept.Outcome == ReadOutcome.Gap
            ? await ReadTrimmedAsync(fetch, kept, cancellation).ConfigureAwait(false)
            : kept;
    }

    /// <summary>Finds where the partition begins at any source, without reading messages.</summary>
    /// <returns>The gap from 0 to that offset, which may be empty. Any other result says why it is not known.</returns>
    public async ValueTask<ReadResult> FindFirstAsync(ulong topicId, int partition, CancellationToken cancellation)
    {
        var probe = new TopicFetch { TopicId = topicId, Partition = (uint)partition, Offset = TopicLimits.RangeOffset };
        ReadResult range = await nearest.ReadAsync(probe, cancellation).ConfigureAwait(false);
        if (range.Outcome != ReadOutcome.AtEnd)
            return range;
        if (range.Page.Head.TopicId == 0)
            return range.WaitFor(WaitCause.Behind, Behind);
        ReadResult trimmed = range with { Outcome = ReadOutcome.Gap, Offset = 0, Next = range.Page.Head.First };
        return trimmed.Next == 0 ? trimmed : await ReadTrimmedAsync(probe, trimmed, cancellation).ConfigureAwait(false);
    }

    /// <summary>Finds the first message at or after the offset and the time of a fetch. It passes gaps.</summary>
    /// <param name="from">The fetch.</param>
    /// <param name="end">The partition is known to reach this far.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <returns>Never a gap. With messages, or at the end, its offset is the place that was found.</returns>
    public async ValueTask<ReadResult> SeekAsync(TopicFetch from, ulong end, CancellationToken cancellation)
    {
        var fetch = new TopicFetch(from) { BytesMax = 1, WaitMs = 0, Hints = null };
        while (fetch.Offset < end)
        {
            ReadResult read = await ReadAsync(fetch, cancellation).ConfigureAwait(false);
            if (read.Outcome is ReadOutcome.Wait or ReadOutcome.TopicGone)
                return read;
            if (read.Outcome == ReadOutcome.AtEnd)
                return read.WaitFor(WaitCause.Behind, Behind);
            if (read.Page.HasMessages)
                return read with { Offset = FirstOffsetIn(read) };
            fetch.Offset = read.Next;
        }
        return new ReadResult(ReadOutcome.AtEnd, fetch.Partition, fetch.Offset);
    }

    /// <summary>
    /// The trimmed messages among which a search for a producer's time must look; null if there are none. The range
    /// begins with the first file that has a message of that time or a later one.
    /// </summary>
    /// <param name="search">The search.</param>
    /// <param name="firstKept">The offset from which the replicas have searched.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <exception cref="ChorusClientException">A server that may have such messages cannot tell now.</exception>
    public async ValueTask<OffsetRange?> SearchTrimmedAsync(
        TimeSearch search, ulong firstKept, CancellationToken cancellation)
    {
        var fetch = new TopicFetch
        {
            Partition = search.Partition,
            Offset = search.Offset,
            SearchTimeMs = search.TimeMs,
            BytesMax = 1,
        };
        while (await nearest.ReadAsync(fetch, cancellation).ConfigureAwait(false) is { Outcome: ReadOutcome.Gap } kept)
        {
            ReadResult read = await ReadTrimmedAsync(fetch, kept, cancellation).ConfigureAwait(false);
            if (read.Outcome == ReadOutcome.Wait)
                throw read.ToException();
            if (read.Page.HasMessages)
            {
                var range = new OffsetRange { From = FirstOffsetIn(read), Until = Math.Max(kept.Next, firstKept) };
                return range.From < range.Until ? range : null;
            }
            fetch.Offset = read.Next;
        }
        // A replica that has not applied the trim yet would leave the messages before it out of both searches.
        return fetch.Offset >= firstKept ? null : throw TopicException.Unavailable(Behind);
    }

    private static ulong FirstOffsetIn(ReadResult read) =>
        read.Messages().Select(message => (ulong)message.Offset).FirstOrDefault(read.Next);

    private async ValueTask<ReadResult> ReadKeptAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        if (Others is null)
            return await nearest.ReadAsync(fetch, cancellation).ConfigureAwait(false);
        if ((_hasBacklog || IsForBacklog)
            && await Others.FollowersAsync(cancellation).ConfigureAwait(false) is [var follower, ..]
            && await TryReadAtAsync([follower], fetch, cancellation).ConfigureAwait(false) is { } backlog)
            return backlog;

        ReadResult read = await nearest.ReadAsync(fetch, cancellation).ConfigureAwait(false);
        if (read is { Outcome: ReadOutcome.AtEnd, Page.Head.Lagging: true })
            read = read.WaitFor(WaitCause.Behind, "the server is cut off from the cluster");
        if (read.Outcome != ReadOutcome.Wait || read.IsRefused)
            return read;
        if (read.Page.Head is { Lagging: true, Damaged: false })
            await Others.FindLeaderAsync(cancellation).ConfigureAwait(false);
        string[] addresses = await Others.FollowersAsync(cancellation).ConfigureAwait(false);
        if (!read.IsUnreachable)
        {
            if (read.AllowsLoggers)
                addresses = [.. addresses, .. await Others.LoggersAsync(cancellation).ConfigureAwait(false) ?? []];
            read = read.WaitFor(
                WaitCause.Damaged,
                $"offset {fetch.Offset} of partition {fetch.Partition} is damaged or missing at every server");
        }
        return await TryReadAtAsync(addresses, fetch, cancellation).ConfigureAwait(false) ?? read;
    }

    private async ValueTask<ReadResult?> TryReadAtAsync(
        string[] addresses, TopicFetch fetch, CancellationToken cancellation)
    {
        foreach (string address in addresses)
        {
            ReadResult read = await Others!.ReadAtAsync(address, fetch, cancellation).ConfigureAwait(false);
            if (read.Outcome == ReadOutcome.Messages)
                return read;
        }
        return null;
    }

    private async ValueTask<ReadResult> ReadTrimmedAsync(
        TopicFetch fetch, ReadResult trimmed, CancellationToken cancellation)
    {
        if (Loggers is null || !trimmed.AllowsLoggers
            || await IsAllOlderAsync(fetch, trimmed.Next, cancellation).ConfigureAwait(false))
            return trimmed;
        var exact = new TopicFetch(fetch) { TopicId = trimmed.Page.Head.TopicId };
        ReadResult read = await Loggers.ReadAsync(exact, trimmed, cancellation).ConfigureAwait(false);
        // The nearest server may be a former leader that is cut off.
        if (read.Cause == WaitCause.Renumbered && Others is not null)
            await Others.FindLeaderAsync(cancellation).ConfigureAwait(false);
        if (read.Logger is { } logger && fetch.TopicId != 0)
            _logger = (logger, trimmed);
        return read;
    }

    // Whether all trimmed messages are older than the time in a fetch, so that no Logger is needed.
    private async ValueTask<bool> IsAllOlderAsync(TopicFetch fetch, ulong firstKept, CancellationToken cancellation)
    {
        if (fetch.NotBeforeMicros <= 0)
            return false;
        // With hints, a message that the source has left out would pass for an old one.
        var probe = new TopicFetch(fetch) { Offset = firstKept, BytesMax = 1, WaitMs = 0, Hints = null };
        ReadResult read = await nearest.ReadAsync(probe, cancellation).ConfigureAwait(false);
        return read.Outcome == ReadOutcome.Messages && FirstOffsetIn(read) > firstKept;
    }
}
