using Chorus.Common.Protocol;
using Chorus.Common.Topics;

namespace Chorus.Common.Replica;

/// <summary>Sums up the topics of a replica for its status.</summary>
internal static class TopicSummaries
{
    private const int ListedMax = 100;

    /// <summary>Makes the summary; needs the lock of the state.</summary>
    public static TopicSummary Of(TopicState state, MessageStore store, long fetchedFiles) => new()
    {
        FetchedFiles = (ulong)fetchedFiles,
        Topics = (uint)state.Topics.Count,
        Bytes = (ulong)state.Topics.Sum(topic => topic.Bytes),
        MissingBytes = !store.MayLack ? 0
            : (ulong)state.Extents.Sum(extent => Math.Max(0L, extent.Bytes - store.HeldOf(extent.Key))),
        LimitBytes = (ulong)Math.Min(state.Topics.Sum(topic => (decimal)topic.Settings.Bytes), long.MaxValue),
        FreeBytes = (ulong)Math.Max(0, store.FreeBytes),
        Largest = { state.Topics.OrderByDescending(topic => topic.Bytes).Take(ListedMax).Select(UsageOf) },
        Lags = { state.Topics.SelectMany(LagsOf).OrderByDescending(lag => lag.Lag).Take(ListedMax) },
    };

    private static TopicUsage UsageOf(Topic topic) => new()
    {
        Name = topic.Name,
        Bytes = (ulong)topic.Bytes,
        Messages = (ulong)topic.Partitions.Sum(partition => (long)(partition.End - partition.First)),
        Published = (ulong)topic.Partitions.Sum(partition => (long)partition.End),
    };

    private static IEnumerable<ConsumerLag> LagsOf(Topic topic) => topic.Consumers.Values.Select(one => new ConsumerLag
    {
        Topic = topic.Name,
        Consumer = one.Info.Name,
        Lag = one.Lag,
        Members = (uint)one.Info.Members.Count,
    });
}
