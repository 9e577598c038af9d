using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>How a topic stores new messages. Readers get the same messages either way.</summary>
public enum TopicCompression
{
    /// <summary>Uncompressed.</summary>
    None = 0,

    /// <summary>As Kafka's producers have compressed them; those of other publishers uncompressed.</summary>
    Producer = 1,

    /// <summary>Compressed with zstd, whoever publishes them.</summary>
    Zstd = 2,
}

/// <summary>Settings of a topic. What is null gets its default, or stays as it is.</summary>
public sealed record TopicOptions
{
    /// <summary>The number of partitions, 1 to 256; it can be raised later. Default 1.</summary>
    public int? Partitions { get; init; }

    /// <summary>How long messages are kept; <see cref="TimeSpan.Zero"/>, the default, for no limit.</summary>
    public TimeSpan? Age { get; init; }

    /// <summary>
    /// How many bytes are kept, at least 1 MiB; 0 for no limit. Default 0, and 1 GiB for a topic that is created with
    /// <see cref="UntilConsumed"/>.
    /// </summary>
    public long? Bytes { get; init; }

    /// <summary>
    /// Whether messages are removed when all consumers have committed them, and not before. A full topic then refuses
    /// publishes. Default false.
    /// </summary>
    public bool? UntilConsumed { get; init; }

    /// <summary>
    /// How new messages are stored. The default is <see cref="TopicCompression.Producer"/>.
    /// </summary>
    public TopicCompression? Compression { get; init; }

    /// <summary>
    /// Whether the topic keeps only the newest message of each key; every message then needs a key. It lifts an
    /// age of seven days and a size of 1 GiB. Default false.
    /// </summary>
    public bool? Compact { get; init; }

    /// <summary>
    /// How soon compaction removes a message that a newer one has replaced, even if that frees little space.
    /// <see cref="TimeSpan.Zero"/>, the default, waits until half of a partition would go.
    /// </summary>
    public TimeSpan? CompactWithin { get; init; }

    /// <summary>
    /// How long compaction keeps a tombstone for readers that are under way; <see cref="TimeSpan.Zero"/> for no limit.
    /// Default one day.
    /// </summary>
    public TimeSpan? TombstoneAge { get; init; }

    internal static TopicOptions Of(TopicSettings settings) => new()
    {
        Partitions = (int)settings.Partitions,
        Age = TimeSpan.FromMilliseconds((long)settings.AgeMs),
        Bytes = (long)settings.Bytes,
        UntilConsumed = settings.UntilConsumed,
        // Programs compare and copy these options, so the default must not show.
        Compression = settings is { HasCompression: true, Compression: not Protocol.Compression.Producer }
            ? (TopicCompression)settings.Compression
            : null,
        Compact = settings.Compact ? true : null,
        CompactWithin = TimeOf(settings, CompactionSettings.Find(settings, CompactionSettings.MaxLag)),
        TombstoneAge = TimeOf(settings, CompactionSettings.ShownTombstoneMs(settings)),
    };

    internal TopicSettings ToSettings()
    {
        var settings = new TopicSettings();
        if (Partitions is { } partitions)
            settings.Partitions = (uint)partitions;
        if (Age is { } age)
            settings.AgeMs = age < TimeSpan.Zero ? ulong.MaxValue : (ulong)Math.Ceiling(age.TotalMilliseconds);
        if (Bytes is { } bytes)
            settings.Bytes = (ulong)bytes;
        if (UntilConsumed is { } untilConsumed)
            settings.UntilConsumed = untilConsumed;
        if (Compression is { } compression)
            settings.Compression = (Compression)compression;
        if (Compact is { } compact)
            settings.Compact = compact;
        if (CompactWithin is { } within)
            CompactionSettings.Declare(settings, CompactionSettings.MaxLag, within.Ticks == 0 ? null : MsOf(within));
        if (TombstoneAge is { } tombstoneAge)
            CompactionSettings.DeclareShownTombstoneMs(settings, MsOf(tombstoneAge));
        return settings;
    }

    private static TimeSpan? TimeOf(TopicSettings settings, long? ms) =>
        settings.Compact && ms is not null ? TimeSpan.FromMilliseconds(ms.Value) : null;

    // A negative time, such as Timeout.InfiniteTimeSpan, means no end.
    private static long MsOf(TimeSpan time) =>
        time < TimeSpan.Zero ? (long)TopicLimits.AgeMsMax : (long)Math.Ceiling(time.TotalMilliseconds);
}

/// <summary>What a topic holds, at one index of the log.</summary>
/// <param name="Name">Its name.</param>
/// <param name="Id">Never used again, and different after a restore.</param>
/// <param name="Options">Its settings. The compression and those of compaction are null at their defaults.</param>
/// <param name="Partitions">Its partitions, by number.</param>
/// <param name="Consumers">Its consumers, by name.</param>
public sealed record TopicDescription(
    string Name, ulong Id, TopicOptions Options, IReadOnlyList<PartitionDescription> Partitions,
    IReadOnlyList<ConsumerDescription> Consumers)
{
    /// <summary>How it stores new messages.</summary>
    public TopicCompression Compression { get; init; }

    /// <summary>
    /// Whether the newest values of a compacted topic exceed its size limit, which therefore removes the keys that were
    /// written longest ago.
    /// </summary>
    public bool LiveDataExceedsLimit { get; init; }

    /// <summary>The number of its timers.</summary>
    public long Timers { get; init; }

    /// <summary>What Kafka's clients have set.</summary>
    internal IReadOnlyList<DeclaredSetting> Declared { get; init; } = [];

    internal static TopicDescription Of(TopicInfo info) => new(
        info.Name, info.Id, TopicOptions.Of(info.Settings),
        [.. info.Partitions.Select(PartitionDescription.Of)],
        [.. info.Consumers.Select(consumer => Of(consumer, info))])
    {
        Compression = (TopicCompression)info.Settings.Compression,
        LiveDataExceedsLimit = info.LiveExceedsLimit,
        Timers = (long)info.Timers,
        Declared = info.Settings.Declared,
    };

    /// <summary>The messages that a consumer can still read in a partition.</summary>
    internal static long LagOf(TopicInfo topic, ConsumerPosition position)
    {
        PartitionInfo range = topic.Partitions[(int)position.Partition];
        return (long)KafkaGroupRules.LagOf(topic.Settings, position, topic.Archived ? 0 : range.First, range.End);
    }

    /// <summary>The processes of a consumer, with those of the Kafka group whose offsets it holds.</summary>
    internal static int MembersOf(ConsumerInfo consumer) =>
        consumer.Members.Count + (int)(consumer.Kafka?.Members ?? 0);

    private static ConsumerDescription Of(ConsumerInfo consumer, TopicInfo topic) => new(
        consumer.Name, [.. consumer.Positions.Select(position => (long)position.Offset)],
        [.. consumer.Positions.Select(position => position.Owner.Length > 0 ? position.Owner : null)],
        MembersOf(consumer), consumer.Positions.Sum(position => LagOf(topic, position)))
    {
        Jobs = consumer.Shared?.Jobs,
        IsPaused = consumer.Paused,
        DeadLetters = consumer.Shared is { DeadLetters.Length: > 0 } shared ? shared.DeadLetters : null,
        Lags = [.. consumer.Positions.Select(position => LagOf(topic, position))],
        Uncommitted = [.. consumer.Positions.Select(position => position.Kafka is { Uncommitted: true })],
    };
}

/// <summary>The messages that the replicas keep of a partition.</summary>
/// <param name="First">The offset of the oldest.</param>
/// <param name="End">The offset that the next message will get.</param>
/// <param name="Bytes">The space that they take on each replica.</param>
public sealed record PartitionDescription(long First, long End, long Bytes)
{
    /// <summary>About how many offsets between the two have lost their messages to compaction.</summary>
    internal long Holes { get; init; }

    internal static PartitionDescription Of(PartitionInfo info) =>
        new((long)info.First, (long)info.End, (long)info.Bytes) { Holes = (long)info.Holes };
}

/// <summary>How far a consumer is.</summary>
/// <param name="Name">Its name.</param>
/// <param name="Offsets">For each partition, the next message to consume.</param>
/// <param name="Owners">For each partition, the member that consumes it; null while there is none.</param>
/// <param name="Members">The number of its processes.</param>
/// <param name="Lag">Messages that are not committed; trimmed ones count only if the cluster has a Logger.</param>
public sealed record ConsumerDescription(
    string Name, IReadOnlyList<long> Offsets, IReadOnlyList<string?> Owners, int Members, long Lag)
{
    /// <summary>Of a work queue, the dead letters that were not replayed. They do not count in the lag.</summary>
    public long DeadJobs => (long)(Jobs?.Dead ?? 0);

    /// <summary>Its jobs; null unless it is a shared consumer.</summary>
    internal JobCounts? Jobs { get; init; }

    /// <summary>The topic of a shared consumer's last dead letter; null if there is none.</summary>
    internal string? DeadLetters { get; init; }

    /// <summary>Whether it hands out nothing until an operator resumes it.</summary>
    internal bool IsPaused { get; init; }

    /// <summary>The lag in each partition.</summary>
    internal IReadOnlyList<long> Lags { get; init; } = [];

    /// <summary>For each partition, whether the consumer is a Kafka group that has no offset there.</summary>
    internal IReadOnlyList<bool> Uncommitted { get; init; } = [];
}
