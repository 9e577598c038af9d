using System.Globalization;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>One of Kafka's settings with its value.</summary>
internal sealed record KafkaConfig(string Name, string Value, bool IsReadOnly = true, bool IsDefault = true)
{
    /// <summary>Kafka's ConfigSource: the default, or set for the topic.</summary>
    public int Source => IsDefault ? 5 : 1;
}

/// <summary>Translates between Kafka's settings of a topic and <see cref="TopicSettings"/>.</summary>
internal static class KafkaConfigs
{
    private const string Age = "retention.ms", Size = "retention.bytes", Cleanup = "cleanup.policy";
    private const string TimeType = "message.timestamp.type", MessageSize = "max.message.bytes";

    // Kafka's default, which counts some bytes of the batch.
    private const long MessageSizeMax = 1_048_588;

    private static readonly ulong BytesMin = (ulong)new KvStateMachineOptions().TopicBytesMin;

    // They tune Kafka's files and replication, and no client can tell the difference.
    private static readonly HashSet<string> Ignored =
    [
        "compression.gzip.level", "compression.lz4.level", "compression.type", "compression.zstd.level",
        "delete.retention.ms", "file.delete.delay.ms", "flush.messages", "flush.ms",
        "follower.replication.throttled.replicas", "index.interval.bytes", "leader.replication.throttled.replicas",
        "local.retention.bytes", "local.retention.ms", "max.compaction.lag.ms", "message.downconversion.enable",
        "message.format.version", "min.cleanable.dirty.ratio", "min.compaction.lag.ms",
        "min.insync.replicas", "preallocate", "segment.bytes", "segment.index.bytes", "segment.jitter.ms",
        "segment.ms", "unclean.leader.election.enable",
    ];

    /// <summary>The settings of a topic. Kafka's size limit is that of one partition.</summary>
    public static KafkaConfig[] Of(TopicSettings settings) =>
    [
        new(Cleanup, "delete", IsReadOnly: false),
        new("compression.type", "uncompressed"),
        new(MessageSize, $"{TopicLimits.BatchBytesMax}"),
        new(TimeType, "CreateTime"),
        new(Size, TextOf(settings.Bytes / settings.Partitions), false, settings.Bytes == TopicLimits.DefaultBytes),
        new(Age, TextOf(settings.AgeMs), false, settings.AgeMs == TopicLimits.DefaultAgeMs),
    ];

    /// <summary>The settings of a broker.</summary>
    /// <param name="partitions">Of a topic that is created at its first use; 0: none is.</param>
    public static KafkaConfig[] OfBroker(int partitions) =>
    [
        new("auto.create.topics.enable", partitions > 0 ? "true" : "false"),
        new("log.retention.ms", TextOf(TopicLimits.DefaultAgeMs)),
        new("message.max.bytes", $"{TopicLimits.BatchBytesMax}"),
        new("num.partitions", $"{Math.Max(partitions, 1)}"),
    ];

    /// <summary>Puts values into settings; a null value stands for the default.</summary>
    public static KafkaOutcome Apply(
        IEnumerable<(string Name, string? Value)> configs, uint partitions, TopicSettings settings)
    {
        foreach ((string name, string? value) in configs)
        {
            if (Apply(name, value?.Trim(), partitions, settings) is { } fault)
                return new KafkaOutcome(KafkaError.InvalidConfig, fault);
        }
        return default;
    }

    private static string TextOf(ulong limit) => limit == 0 ? "-1" : $"{limit}";

    // Null if it is accepted.
    private static string? Apply(string name, string? value, uint partitions, TopicSettings settings)
    {
        long number = 0;
        if (name is Age or Size or MessageSize && value is not null
            && !(long.TryParse(value, CultureInfo.InvariantCulture, out number) && number >= -1))
            return $"{name} must be a number, or -1 for no limit";
        switch (name)
        {
            case Age:
                settings.AgeMs = value is null ? TopicLimits.DefaultAgeMs
                    : (ulong)number > TopicLimits.AgeMsMax ? 0 : Math.Max((ulong)number, 1);
                return null;
            case Size:
                settings.Bytes = value is null ? TopicLimits.DefaultBytes
                    : (ulong)number > TopicLimits.BytesMax / partitions ? 0
                    : Math.Max((ulong)number * partitions, BytesMin);
                return null;
            case Cleanup:
                return value is null or "delete" ? null : $"Chorus does not compact topics, so {name} must be delete";
            case TimeType:
                return value is null or "CreateTime" ? null : $"{name} must be CreateTime";
            case MessageSize:
                return number <= MessageSizeMax ? null : $"a message can have up to {TopicLimits.BatchBytesMax} bytes";
            default:
                return Ignored.Contains(name) ? null
                    : $"Unknown topic config name: {name[..Math.Min(name.Length, TopicLimits.NameLengthMax)]}";
        }
    }
}
