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
    public static TopicSummary Of(TopicState state, MessageStore store, long fetchedFiles, long claimedBytes) => new()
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
        Lags = { LagsOf(state).OrderByDescending(lag => lag.Lag + (lag.Jobs?.Dead ?? 0)).Take(ListedMax) },
    };

    private static TopicUsage UsageOf(Topic topic) => new()
    {
        Name = topic.Name,
        Bytes = (ulong)topic.Bytes,
        Messages = (ulong)topic.Partitions.Sum(partition => (long)(partition.End - partition.First)),
        Published = (ulong)topic.Partitions.Sum(partition => (long)partition.End),
    };

    private static IEnumerable<ConsumerLag> LagsOf(TopicState state) =>
        from topic in state.Topics
        from consumer in topic.Consumers.Values
        select new ConsumerLag
        {
            Topic = topic.Name,
            Consumer = consumer.Info.Name,
            Lag = consumer.LagOf(state.IsArchived),
            Trimmed = consumer.Info.Kafka is null ? 0 : consumer.LagOf(true) - consumer.LagOf(false),
            Members = (uint)(consumer.Info.Members.Count + KafkaOffsets.MembersOf(state, consumer.Info)),
            Jobs = consumer.Queue?.Describe(),
        };
}
