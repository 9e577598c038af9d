using Chorus.Common.KeyValue;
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
    /// <param name="consumers">All consumers.</param>
    public static TopicSummary Of(
        TopicState state, MessageStore store, long fetchedFiles, long claimedBytes, IEnumerable<ConsumerLag> consumers)
    {
        return new()
        {
            AtReserve = store.IsShortOfSpace,
            RoomBytes = (ulong)Math.Max(
                0, (decimal)store.FreeBytes - claimedBytes + state.Topics.Sum(topic => topic.Bytes)),
            FetchedFiles = (ulong)fetchedFiles,
            Topics = (uint)state.Topics.Count,
            Bytes = (ulong)state.Topics.Sum(topic => topic.Bytes),
            MissingBytes = store.MissingBytes,
            LimitBytes = (ulong)Math.Min(state.Topics.Sum(topic => (decimal)topic.Settings.Bytes), long.MaxValue),
            FreeBytes = (ulong)Math.Max(0, store.FreeBytes),
            Largest = { state.Topics.OrderByDescending(topic => topic.Bytes).Take(ListedMax).Select(UsageOf) },
            Lags = { Listed(consumers) },
        };
    }

    private static TopicUsage UsageOf(Topic topic) => new()
    {
        Name = topic.Name,
        Bytes = (ulong)topic.Bytes,
        Messages = (ulong)topic.Partitions.Sum(partition => (long)(partition.End - partition.First)),
        Published = (ulong)topic.Partitions.Sum(partition => (long)partition.End),
    };

    // A busy consumer must not displace one that an alert is about.
    private static IEnumerable<ConsumerLag> Listed(IEnumerable<ConsumerLag> consumers) => consumers
        .OrderByDescending(UrgencyOf).ThenByDescending(BacklogOf).Take(ListedMax).OrderByDescending(BacklogOf);

    private static int UrgencyOf(ConsumerLag consumer) => consumer switch
    {
        { Progress: { Limits.Count: > 0 } or { Dead: > 0 } } or { Jobs.OldestMicros: > 0 } => 2,
        { Progress.StalledSeconds: > 0 } => 1,
        _ => 0,
    };

    private static ulong BacklogOf(ConsumerLag consumer) => consumer.Lag + (consumer.Jobs?.Dead ?? 0);
}
