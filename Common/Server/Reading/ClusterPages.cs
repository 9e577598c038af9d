using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Reading;

/// <summary>
/// The messages of this replica; in a sharded store, also those of the other groups. A reader at a trimmed offset gets
/// the copy of a Logger, and only such a reader waits for one. With <c>-history</c>, the start of a topic and a search
/// by time also reach back to the Loggers.
/// </summary>
internal sealed class ClusterPages(TopicRequests requests, ILogger logger) : ITopicPages
{
    // At the limit all are forgotten, which costs a question for the members for each.
    private const int TopicsMax = 16_384;
    private const long WarningMs = 30_000;

    private readonly ConcurrentDictionary<string, long> _silentUntilMs = [];
    private readonly ConcurrentDictionary<string, Tiers> _topics = [];
    private readonly SemaphoreSlim _diskTurn = new(1);
    private long _warnsAgainAtMs;

    public bool ServesHistory { get; set; }

    public ITopicPages ForTickets => ServesHistory ? this : new KeptPages(this);

    /// <summary>Gives the replica in this process; null while that starts, when only a client waits for it.</summary>
    public Func<TopicReads?>? OwnReplica { get; set; }

    public async ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation)
    {
        TopicInfo? info = await requests.FindAsync(topic, false, cancellation).ConfigureAwait(false);
        return info is null || !ServesHistory || info.Compacted ? info : FromOffsetZero(info);
    }

    public ValueTask<MessageCut> FindCutAsync(
        string topic, Moment moment, bool isEnd, CancellationToken cancellation) =>
        requests.Past.FindCutAsync(topic, moment, cancellation);

    public TopicInfo WithTrimmedOffsets(TopicInfo topic) => topic.Archived ? FromOffsetZero(topic.Clone()) : topic;

    public async ValueTask<ulong> FirstOffsetAsync(TopicInfo topic, int partition, CancellationToken cancellation)
    {
        if (!ServesHistory || topic.Compacted)
            return topic.Partitions[partition].First;
        ReadResult gap = await Open(topic.Name).FindFirstAsync(topic.Id, partition, cancellation).ConfigureAwait(false);
        return gap.GapEnd ?? throw gap.ToException();
    }

    public TieredPartition Open(string topic)
    {
        Tiers tiers = _topics.GetValueOrDefault(topic) ?? Add(topic);
        IPageSource nearest = OwnReplica?.Invoke() is { } own && tiers.Sources.IsIn(own.ClusterId)
            ? new LocalSource(own, topic, _diskTurn, requests.Time)
            : tiers.Sources;
        return new TieredPartition(nearest) { Loggers = tiers.Loggers };
    }

    // Only the Loggers know the first offsets, and neither producers nor readers at the end may wait for them.
    private static TopicInfo FromOffsetZero(TopicInfo topic)
    {
        foreach (PartitionInfo range in topic.Partitions)
            range.First = 0;
        return topic;
    }

    private Tiers Add(string topic)
    {
        if (_topics.Count >= TopicsMax)
            _topics.Clear();
        var sources = new TopicSources(requests.Client, topic) { AwaitsLogger = ServesHistory };
        var loggers = new LoggerTier(sources)
        {
            SilentUntilMs = _silentUntilMs,
            OnObstacle = obstacle => Warn(topic, obstacle),
        };
        return _topics.GetOrAdd(topic, new Tiers(sources, loggers));
    }

    // Kafka's clients retry without a word, so the log must name the cause.
    private void Warn(string topic, string obstacle)
    {
        long nowMs = Environment.TickCount64;
        if (nowMs < Volatile.Read(ref _warnsAgainAtMs))
            return;
        Volatile.Write(ref _warnsAgainAtMs, nowMs + WarningMs);
        logger.HistoryUnavailable(topic, obstacle);
    }

    private sealed record Tiers(TopicSources Sources, LoggerTier Loggers);

    // Only what the replicas keep.
    private sealed class KeptPages(ClusterPages all) : ITopicPages
    {
        public ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation) =>
            all.FindAsync(topic, cancellation);

        public ValueTask<MessageCut> FindCutAsync(
            string topic, Moment moment, bool isEnd, CancellationToken cancellation) =>
            all.FindCutAsync(topic, moment, isEnd, cancellation);

        public TieredPartition Open(string topic) => new(all.Open(topic).Nearest);
    }
}
