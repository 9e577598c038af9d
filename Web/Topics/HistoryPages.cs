using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Web;

/// <summary>
/// The messages of the store, and those that only its Loggers still have: what a replica serves with <c>-history</c>.
/// Only a request for trimmed messages waits for a Logger, or fails without one.
/// </summary>
internal sealed class HistoryPages(TopicRequests requests, ILogger logger) : ITopicPages
{
    // At the limit all are forgotten, which costs a question to a Logger for each.
    private const int TopicsMax = 16_384;
    private const long WarningMs = 30_000;

    private readonly ClusterPages _cluster = new(requests);
    private readonly LoggerGate _gate = new();
    private readonly ConcurrentDictionary<string, TopicHistory> _topics = [];
    private long _warnsAgainAtMs;

    public bool MayLag => false;

    public async ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation)
    {
        if (await _cluster.FindAsync(topic, cancellation).ConfigureAwait(false) is not { } info)
            return null;
        // Only the Loggers know the first offsets, and producers must not wait for them.
        foreach (PartitionInfo range in info.Partitions)
            range.First = 0;
        return info;
    }

    public async ValueTask<ulong> FirstOffsetAsync(TopicInfo topic, int partition, CancellationToken cancellation)
    {
        var probe = new TopicFetch
        {
            TopicId = topic.Id,
            Partition = (uint)partition,
            Offset = TopicLimits.RangeOffset,
        };
        FetchedPage range = await _cluster.FetchAsync(topic.Name, probe, cancellation).ConfigureAwait(false);
        if (range is not { State: PageState.Ok, TopicId: not 0 })
            throw TopicProblems.Unavailable($"topic {topic.Name} has just changed");
        if (range.First == 0)
            return 0;
        LoggerAnswer answer = await HistoryOf(topic.Name, topic.Id)
            .FindFirstAsync((uint)partition, range.First, cancellation).ConfigureAwait(false);
        return answer.Obstacle is null ? answer.GoneUntil : throw Unavailable(topic.Name, answer.Obstacle);
    }

    public async ValueTask<FetchedPage> FetchAsync(string topic, TopicFetch fetch, CancellationToken cancellation)
    {
        FetchedPage kept = await _cluster.FetchAsync(topic, fetch, cancellation).ConfigureAwait(false);
        return kept.State == PageState.Trimmed
            ? await FetchTrimmedAsync(topic, fetch, kept, cancellation).ConfigureAwait(false)
            : kept;
    }

    /// <summary>
    /// The trimmed messages among which a search for a producer's time must look; null if there are none. The range
    /// begins with the first file that has a message of that time or a later one.
    /// </summary>
    /// <param name="topic">The topic.</param>
    /// <param name="search">The search.</param>
    /// <param name="firstKept">The offset from which the replicas have searched.</param>
    /// <param name="cancellation">The client has gone.</param>
    public async ValueTask<OffsetRange?> SearchAsync(
        string topic, TimeSearch search, ulong firstKept, CancellationToken cancellation)
    {
        var fetch = new TopicFetch
        {
            Partition = search.Partition,
            Offset = search.Offset,
            SearchTimeMs = search.TimeMs,
            BytesMax = 1,
        };
        while (await _cluster.FetchAsync(topic, fetch, cancellation).ConfigureAwait(false) is
            { State: PageState.Trimmed } kept)
        {
            FetchedPage page = await FetchTrimmedAsync(topic, fetch, kept, cancellation).ConfigureAwait(false);
            if (page.HasMessages)
            {
                ulong from = (ulong)page.Messages(fetch).First().Offset;
                ulong until = Math.Max(kept.First, firstKept);
                return from < until ? new OffsetRange { From = from, Until = until } : null;
            }
            fetch.Offset = page.State == PageState.Trimmed ? page.First : page.Next;
        }
        // A replica that has not applied the trim yet would leave the messages before it out of both searches.
        return fetch.Offset >= firstKept ? null : throw Unavailable(topic, "this replica is behind");
    }

    // "kept" is the page in which a replica says that the offset is trimmed.
    private async ValueTask<FetchedPage> FetchTrimmedAsync(
        string topic, TopicFetch fetch, FetchedPage kept, CancellationToken cancellation)
    {
        // A Logger may have several topics of this name.
        var exact = new TopicFetch(fetch) { TopicId = kept.TopicId };
        LoggerAnswer answer =
            await HistoryOf(topic, kept.TopicId).FetchAsync(exact, kept.First, cancellation).ConfigureAwait(false);
        if (answer.Obstacle is not null)
            throw Unavailable(topic, answer.Obstacle);
        // A reader that reached the end of the Logger's copy would take it for the end of the partition.
        if (answer.Page is { } page)
            return page.WithEnd(Math.Max(page.End, kept.End));
        var gap = new TopicPage
        {
            State = PageState.Trimmed,
            TopicId = kept.TopicId,
            First = answer.GoneUntil,
            End = kept.End,
        };
        return new FetchedPage(gap.ToByteArray());
    }

    private TopicHistory HistoryOf(string topic, ulong id)
    {
        if (_topics.TryGetValue(topic, out TopicHistory? known) && known.Id == id)
            return known;
        if (_topics.Count >= TopicsMax)
            _topics.Clear();
        var sources = new TopicSources(requests.Client, topic);
        var loggers = new LoggerReads(sources)
        {
            AwaitsLogger = true,
            Ask = (address, fetch, cancellation) => _gate.FetchAsync(sources, address, fetch, cancellation),
        };
        return _topics[topic] = new TopicHistory(id, loggers);
    }

    // Kafka's clients retry without a word, so the log must name the cause.
    private ProblemException Unavailable(string topic, string obstacle)
    {
        long nowMs = Environment.TickCount64;
        if (nowMs >= Volatile.Read(ref _warnsAgainAtMs))
        {
            Volatile.Write(ref _warnsAgainAtMs, nowMs + WarningMs);
            logger.HistoryUnavailable(topic, obstacle);
        }
        return TopicProblems.Unavailable($"the messages are trimmed, and {obstacle}");
    }
}
