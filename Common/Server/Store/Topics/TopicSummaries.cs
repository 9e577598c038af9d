using Chorus.Common.KeyValue;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;

namespace Chorus.Common.Store;

/// <summary>Sums up the topics of a replica for its status.</summary>
internal static class TopicSummaries
{
    private const int ListedMax = 100;

    /// <summary>Makes the summary; needs the lock of the state.</summary>
    /// <param name="state">The topics.</param>
    /// <param name="store">Their files.</param>
    /// <param name="fetchedFiles">Files that were completed from other nodes.</param>
    /// <param name="claimedBytes">The free space that is not for messages.</param>
    /// <param name="consumers">Those from <see cref="Listed"/>.</param>
    public static TopicSummary Of(
        TopicState state, MessageStore store, long fetchedFiles, long claimedBytes, IEnumerable<ConsumerLag> consumers)
    {
        return new()
        {
            AtReserve = store.IsShortOfSpace,
            RoomBytes = (ulong)Math.Max(
                0, (decimal)store.FreeBytes - claimedBytes + state.Topics.Sum(topic => topic.Bytes)),
            LinkedBytes = (ulong)store.Reclaimer.UsedBytes,
            LinkedWasteBytes = (ulong)store.Reclaimer.WastedBytes,
            LinkRefused = store.IsLinkRefused,
            FetchedFiles = (ulong)fetchedFiles,
            Topics = (uint)state.Topics.Count,
            Bytes = (ulong)state.Topics.Sum(topic => topic.Bytes),
            Published = (ulong)state.Topics.Sum(topic => topic.Partitions.Sum(partition => (long)partition.End)),
            MissingBytes = store.MissingBytes,
            LimitBytes = (ulong)Math.Min(state.Topics.Sum(topic => (decimal)topic.Settings.Bytes), long.MaxValue),
            FreeBytes = (ulong)Math.Max(0, store.FreeBytes),
            Largest =
            {
                // A large topic must not displace one that is losing keys.
                state.Topics.OrderByDescending(topic => IsLosingKeys(topic))
                    .ThenByDescending(topic => topic.Bytes).Take(ListedMax).OrderByDescending(topic => topic.Bytes)
                    .Select(topic => UsageOf(topic)),
            },
            Lags = { consumers },
        };
    }

    /// <summary>Adds for how long repeated publishes are recognized, if that is shorter than usual.</summary>
    public static void AddShortenedWindows(TopicSummary summary, Producers producers, DateTimeOffset logTime)
    {
        long nowMicros = logTime.ToUnixTimeMilliseconds() * 1_000;
        if (producers.ShortenedWindowMicros(isLasting: false, nowMicros) is { } briefMicros)
            summary.IdempotencyWindowMicros = briefMicros;
        if (producers.ShortenedWindowMicros(isLasting: true, nowMicros) is { } lastingMicros)
            summary.ProducerWindowMicros = lastingMicros;
    }

    /// <summary>The consumers for a summary. A busy one must not displace one that an alert is about.</summary>
    public static IEnumerable<ConsumerLag> Listed(IEnumerable<ConsumerLag> all, DateTimeOffset now) => all
        .OrderByDescending(consumer => UrgencyOf(consumer, now)).ThenByDescending(BacklogOf)
        .Take(ListedMax).OrderByDescending(BacklogOf);

    private static TopicUsage UsageOf(Topic topic)
    {
        var usage = new TopicUsage
        {
            Name = topic.Name,
            Bytes = (ulong)topic.Bytes,
            Messages = (ulong)topic.Partitions.Sum(partition => (long)partition.MessageCount),
            Published = (ulong)topic.Partitions.Sum(partition => (long)partition.End),
        };
        if (!topic.Settings.Compact)
            return usage;
        usage.UncompactedBytes = (ulong)topic.Partitions.Sum(partition => partition.Bytes - partition.BlockBytes);
        usage.CompactedMicros = topic.Partitions.Max(partition => partition.Compaction?.EndedMicros ?? 0);
        usage.LiveExceedsLimit = IsLosingKeys(topic);
        return usage;
    }

    private static bool IsLosingKeys(Topic topic) =>
        topic.Settings.Compact && SizeLimit.AllOf(topic).Any(limit => limit.IsExceeded);

    private static int UrgencyOf(ConsumerLag consumer, DateTimeOffset now)
    {
        if (consumer.Progress is { Limits.Count: > 0 })
            return 2;
        return ConsumerFindings.Of(consumer, now).Any() ? 1 : 0;
    }

    private static ulong BacklogOf(ConsumerLag consumer) => consumer.Lag + (consumer.Jobs?.Dead ?? 0);
}
