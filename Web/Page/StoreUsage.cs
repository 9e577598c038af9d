using Chorus.Common.Overview;
using Chorus.Common.Protocol;

namespace Chorus.Web;

/// <summary>How busy and how full a store is, over all its groups: the event <c>usage</c>.</summary>
internal sealed record StoreUsage
{
    /// <summary>How many topics and consumers it names.</summary>
    public const int ListedMax = 5;

    private const string WrittenBytes = "chorus_log_written_bytes_total";

    // A replica renews its summary of topics only now and then, so a rate over one second would jump up and down.
    private static readonly TimeSpan MessageSpan = TimeSpan.FromSeconds(4.5);

    /// <summary>The rate of publishes in the last few seconds; null if that is not known.</summary>
    public double? MessagesPerSecond { get; init; }

    /// <summary>The rate at which the log has grown since the previous look; null if that is not known.</summary>
    public double? BytesPerSecond { get; init; }

    public long TopicCount { get; init; }

    /// <summary>What the topics take on one replica of each group.</summary>
    public long TopicBytes { get; init; }

    public required IReadOnlyList<ReplicaUsage> Replicas { get; init; }

    public required IReadOnlyList<Backup> Backups { get; init; }

    /// <summary>The largest topics.</summary>
    public required IReadOnlyList<LargeTopic> Topics { get; init; }

    /// <summary>The consumers with most dead letters and lag.</summary>
    public required IReadOnlyList<Backlog> Consumers { get; init; }

    // The recent ones, the oldest first.
    private Look[] Looks { get; init; } = [];

    /// <summary>Sums up what the groups say.</summary>
    /// <param name="groups">All that were asked.</param>
    /// <param name="before">The previous result; null if there is none.</param>
    /// <param name="at">Now.</param>
    public static StoreUsage Of(WatchedGroup[] groups, StoreUsage? before, DateTimeOffset at)
    {
        Dictionary<string, Totals> counted = [];
        foreach (WatchedGroup group in groups)
        {
            if (group.Source is { } source)
                counted[source.Id] = new(group.Topics.Published, source.Counters.GetValueOrDefault(WrittenBytes));
        }
        var look = new Look(at, counted);
        Look[] earlier = before?.Looks ?? [];
        earlier = earlier[Math.Max(0, Array.FindLastIndex(earlier, one => (at - one.At).Duration() >= MessageSpan))..];
        return new StoreUsage
        {
            Looks = [.. earlier, look],
            MessagesPerSecond = earlier.FirstOrDefault()?.RateUntil(look, totals => totals.Messages),
            BytesPerSecond = earlier.LastOrDefault()?.RateUntil(look, totals => totals.Bytes),
            TopicCount = groups.Sum(group => group.Topics.Topics),
            TopicBytes = groups.Sum(group => (long)group.Topics.Bytes),
            Replicas = [.. groups.SelectMany(ReplicasOf)],
            Backups = [.. groups.SelectMany(BackupsOf)],
            Topics =
            [
                .. groups.SelectMany(group => group.Topics.Largest).OrderByDescending(topic => topic.Bytes)
                    .Take(ListedMax).Select(topic => new LargeTopic(topic.Name, topic.Messages, topic.Bytes)),
            ],
            Consumers =
            [
                .. groups.SelectMany(group => group.Consumers).OrderByDescending(one => one.Progress?.Dead > 0)
                    .ThenByDescending(one => one.Lag).Take(ListedMax).Select(BacklogOf),
            ],
        };
    }

    /// <summary>The same for a caller with a prefix limit.</summary>
    public StoreUsage WithoutTopics() => this with { Topics = [], Consumers = [] };

    private static IEnumerable<ReplicaUsage> ReplicasOf(WatchedGroup group) =>
        group.Status.Nodes.OrderBy(node => node.Id, StringComparer.Ordinal).Select(node => new ReplicaUsage(
            group.Name, node.Id ?? node.Address, node.Status?.Role.ToLowerInvariant(), node.Status?.StateBytes,
            node.Status?.ClusterQuotaBytes, TopicStatus.Of(node.Status)?.FreeBytes));

    private static IEnumerable<Backup> BackupsOf(WatchedGroup group)
    {
        foreach (PictureNode node in ClusterPicture.Of(group.Status, null, DateTimeOffset.UtcNow).Nodes)
        {
            if (node.Kind != "observer")
                continue;
            Following? following = group.Status.Loggers.FirstOrDefault(logger => logger.Id == node.Id)?.Following;
            ulong? bucketSeconds = null;
            if (following is not null && following.Counters.TryGetValue(LoggerStatus.BucketLagSeconds, out ulong lag))
                bucketSeconds = lag;
            yield return new Backup(group.Name, node.Id, node.Answers, node.LagSeconds, bucketSeconds);
        }
    }

    private static Backlog BacklogOf(ConsumerLag one) => new(
        one.Topic, one.Consumer, KafkaGroupNames.IdOf(one.Consumer), one.Jobs is not null, one.Lag,
        one.Progress?.Dead ?? 0);

    /// <summary>A replica. Its figures are null if it is silent, and that of its disk also without topics.</summary>
    internal sealed record ReplicaUsage(
        string Group, string Id, string? Role, ulong? MemoryBytes, ulong? QuotaBytes, ulong? DiskFreeBytes);

    /// <summary>A Logger, with the age of the oldest write that it or its bucket lacks.</summary>
    internal sealed record Backup(string Group, string Id, bool Answers, double? LagSeconds, ulong? BucketLagSeconds);

    internal sealed record LargeTopic(string Topic, ulong Messages, ulong Bytes);

    /// <summary>A consumer. Its label differs from its name if that stands for the id of a Kafka group.</summary>
    internal sealed record Backlog(string Topic, string Consumer, string Label, bool Shared, ulong Lag, ulong Dead);

    private sealed record Totals(ulong Messages, ulong Bytes);

    // The totals are by the name of the replica, because only the counters of one process can be compared.
    private sealed record Look(DateTimeOffset At, Dictionary<string, Totals> Counted)
    {
        // A counter falls when its process restarts, or a topic is deleted.
        public double? RateUntil(Look later, Func<Totals, ulong> counter)
        {
            string[] sources = [.. later.Counted.Keys.Where(Counted.ContainsKey)];
            if (sources.Length == 0 || later.At <= At)
                return null;
            double growth = sources.Sum(id => Math.Max(0, (double)counter(later.Counted[id]) - counter(Counted[id])));
            return growth / (later.At - At).TotalSeconds;
        }
    }
}
