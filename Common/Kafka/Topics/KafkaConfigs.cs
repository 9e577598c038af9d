using System.Globalization;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>Translates between Kafka's settings of a topic and <see cref="TopicSettings"/>.</summary>
internal static class KafkaConfigs
{
    private const string Age = "retention.ms";
    private const string Size = "retention.bytes";
    private const string Cleanup = CleanupPolicy.Name;
    private const string CompressionType = DeclaredSettings.CompressionType;
    private const string MinInSync = "min.insync.replicas";
    private const string RemoteStorage = "remote.storage.enable";
    private const string NoLimit = "-1";

    private static readonly ulong BytesMin = (ulong)new KvStateMachineOptions().TopicBytesMin;

    private static readonly string[] TimeLimits =
        [ProduceRules.TimeDifference, ProduceRules.TimeBefore, ProduceRules.TimeAfter];

    private static readonly string[] CompactionTimes =
        [CompactionSettings.MinLag, CompactionSettings.MaxLag, CompactionSettings.TombstoneAge];

    // They tune Kafka's files and replication, and no client can tell the difference.
    private static readonly HashSet<string> OnlyStored =
    [
        "compression.gzip.level", "compression.lz4.level", "compression.zstd.level",
        "file.delete.delay.ms", "flush.messages", "flush.ms",
        "follower.replication.throttled.replicas", "index.interval.bytes", "leader.replication.throttled.replicas",
        "local.retention.bytes", "local.retention.ms", "message.downconversion.enable",
        "message.format.version",
        MinInSync, "preallocate", "remote.log.copy.disable", "remote.log.delete.on.disable", RemoteStorage,
        "segment.bytes", "segment.index.bytes", "segment.jitter.ms", "segment.ms", "unclean.leader.election.enable",
    ];

    /// <summary>Those of a topic that CreateTopics creates: as in Kafka, seven days and no size.</summary>
    public static TopicSettings Defaults => new(TopicState.Defaults) { AgeMs = TopicLimits.DefaultAgeMs };

    /// <summary>The settings of a topic, by name. Kafka's size limit is that of one partition.</summary>
    /// <param name="settings">All settings of the topic.</param>
    /// <param name="replicas">The number of replicas that clients are told of.</param>
    public static KafkaConfig[] Of(TopicSettings settings, int replicas)
    {
        var configs = new SortedDictionary<string, KafkaConfig>(StringComparer.Ordinal);
        var policy = CleanupPolicy.Of(settings);
        Put(Cleanup, $"{policy}", isDefault: policy == CleanupPolicy.Default);
        if (policy.Compacts)
        {
            Put(CompactionSettings.MinLag, "0");
            Put(CompactionSettings.MaxLag, $"{long.MaxValue}");
            Put(CompactionSettings.TombstoneAge, $"{CompactionSettings.DefaultTombstoneMs}");
        }
        bool hasDefaultCompression = !settings.HasCompression || settings.Compression == Compression.Producer;
        Put(CompressionType, TextOf(settings.Compression), hasDefaultCompression);
        Put(ProduceRules.BatchSize, $"{TopicLimits.BatchBytesMax}");
        Put(ProduceRules.TimeType, "CreateTime");
        Put(MinInSync, MajorityOf(replicas));
        ulong ageMs = policy.Deletes ? settings.AgeMs : TopicLimits.DefaultAgeMs;
        Put(Age, TextOf(ageMs), isDefault: ageMs == TopicLimits.DefaultAgeMs);
        // 1 GiB was the default before command version 10, so it too gives way to a stated age.
        bool hasDefaultSize = settings is { Bytes: 0 or TopicLimits.DefaultBytes, HasPartitionBytes: false };
        Put(Size, TextOf(settings.Bytes / settings.Partitions), isDefault: hasDefaultSize);
        foreach (DeclaredSetting declared in settings.Declared.Where(one => IsInForce(one, settings)))
            Put(declared.Name, declared.Value, isDefault: false);
        return [.. configs.Values];

        void Put(string name, string value, bool isDefault = true) =>
            configs[name] = new(name, value, ReadOnly: false, isDefault ? ConfigSource.Default : ConfigSource.Topic);
    }

    /// <summary>The settings of a broker.</summary>
    /// <param name="partitions">Of a topic that is created at its first use; 0: none is.</param>
    /// <param name="replicas">The number of replicas that clients are told of.</param>
    public static KafkaConfig[] OfBroker(int partitions, int replicas) =>
    [
        new("auto.create.topics.enable", partitions > 0 ? "true" : "false"),
        new("default.replication.factor", $"{replicas}"),
        new("log.retention.ms", TextOf(TopicLimits.DefaultAgeMs)),
        new("message.max.bytes", $"{TopicLimits.BatchBytesMax}"),
        new(MinInSync, MajorityOf(replicas)),
        new("num.partitions", $"{Math.Max(partitions, 1)}"),
        new("offsets.topic.replication.factor", $"{replicas}"),
    ];

    /// <summary>
    /// The settings that AlterConfigs resets by not naming them. Resetting retention, or another policy than the
    /// default, could remove messages.
    /// </summary>
    public static IEnumerable<string> Resettable(TopicSettings settings) =>
        from name in settings.Declared.Select(one => one.Name)
        where name is not (Age or Size) && (name != Cleanup || CleanupPolicy.Of(settings) == CleanupPolicy.Default)
        select name;

    /// <summary>Checks values, and translates them.</summary>
    /// <param name="configs">A null value stands for the default.</param>
    /// <param name="present">All settings of the topic before the change.</param>
    /// <param name="change">The change, if the values are accepted.</param>
    public static KafkaOutcome Read(
        IEnumerable<(string Name, string? Value)> configs, TopicSettings present, out TopicSettings change)
    {
        change = new TopicSettings();
        Dictionary<string, string?> values = [];
        foreach ((string name, string? value) in configs)
        {
            values[name] = value?.Trim();
            if (Check(name, values[name]) is { } fault)
                return new KafkaOutcome(KafkaError.InvalidConfig, fault);
        }
        foreach (string unknown in values.Keys.Where(name => !IsKnown(name)).ToArray())
            values.Remove(unknown);
        var before = CleanupPolicy.Of(present);
        CleanupPolicy after = values.TryGetValue(Cleanup, out string? list) ? PolicyOf(list) : before;
        bool hasPolicy = before != CleanupPolicy.Default || after != CleanupPolicy.Default;
        if (hasPolicy)
            CarryLimits(values, present, before, after);
        change = ChangeOf(values, present);
        if (hasPolicy)
            ApplyPolicy(change, values, before, after);
        bool fits = DeclaredSettings.Fit(DeclaredSettings.Merge(present.Declared, change.Declared))
            && DeclaredSettings.Fit(change.Declared);
        return fits ? default : new KafkaOutcome(KafkaError.InvalidConfig, DeclaredSettings.TooLongText);
    }

    private static CleanupPolicy PolicyOf(string? list) =>
        list is null ? CleanupPolicy.Default : CleanupPolicy.Parse(list)!.Value;

    // The limits that a topic shows stay its limits when they begin or cease to apply.
    private static void CarryLimits(
        Dictionary<string, string?> values, TopicSettings present, CleanupPolicy before, CleanupPolicy after)
    {
        foreach (KafkaConfig limit in Of(present, 1).Where(one => one.Name is Age or Size))
        {
            // A size that goes on applying stays as it is: restated, one for all partitions would count for each.
            bool staysApplied = before.Deletes == after.Deletes && limit is { Name: Size, IsDefault: false };
            if (before != after && !staysApplied)
                values.TryAdd(limit.Name, limit.IsDefault ? null : limit.Value);
        }
    }

    private static void ApplyPolicy(
        TopicSettings change, Dictionary<string, string?> values, CleanupPolicy before, CleanupPolicy after)
    {
        if (before.Compacts != after.Compacts)
            change.Compact = after.Compacts;
        // Kafka has no default size limit, and here it would remove the only message of a key.
        if (!after.Deletes || (values.TryGetValue(Size, out string? size) && size is null))
        {
            change.ClearPartitionBytes();
            change.Bytes = 0;
        }
        if (!after.Deletes)
            change.AgeMs = 0;
        // Otherwise a topic that gives up its last limit would lose "delete".
        if (!values.ContainsKey(Cleanup))
            change.Declared.Add(new DeclaredSetting { Name = Cleanup, Value = $"{after}" });
    }

    private static bool IsKnown(string name) =>
        IsNumber(name) || name is Cleanup or CompressionType or ProduceRules.TimeType or CompactionSettings.DirtyRatio
        || OnlyStored.Contains(name);

    private static bool IsNumber(string name) =>
        name is Age or Size or ProduceRules.BatchSize || TimeLimits.Contains(name) || CompactionTimes.Contains(name);

    private static string MajorityOf(int replicas) => $"{(replicas / 2) + 1}";

    private static string TextOf(ulong limit) => limit == 0 ? NoLimit : $"{limit}";

    private static string TextOf(Compression compression) => compression switch
    {
        Compression.None => "uncompressed",
        Compression.Zstd => "zstd",
        _ => "producer",
    };

    // The declared value tells the other codecs apart; see StepCompression.CodecOf.
    // Null if the value is unknown. Kafka refuses "none" and capitals, but 0.4.0 did not.
    private static Compression? CompressionOf(string? value) => value?.ToLowerInvariant() switch
    {
        "uncompressed" or "none" => Compression.None,
        "zstd" => Compression.Zstd,
        null or "producer" or "gzip" or "snappy" or "lz4" => Compression.Producer,
        _ => null,
    };

    // Null if the value is not a number, or is less than -1.
    private static long? NumberOf(string? value) =>
        long.TryParse(value, CultureInfo.InvariantCulture, out long number) && number >= -1 ? number : null;

    private static ulong AgeOf(string? value) => NumberOf(value) switch
    {
        null => TopicLimits.DefaultAgeMs,
        -1 or > (long)TopicLimits.AgeMsMax => 0,
        long ms => Math.Max((ulong)ms, 1),
    };

    // Null: no limit.
    private static ulong? PartitionBytesOf(string? value) =>
        NumberOf(value) is >= 0 and <= (long)TopicLimits.PartitionBytesMax and long bytes ? (ulong)bytes : null;

    // Chorus' own tools may have changed the setting since.
    private static bool IsInForce(DeclaredSetting declared, TopicSettings settings) => declared.Name switch
    {
        Cleanup => CleanupPolicy.Parse(declared.Value) == CleanupPolicy.Of(settings),
        Age or Size when !CleanupPolicy.Of(settings).Deletes => true,
        Age => AgeOf(declared.Value) == settings.AgeMs,
        Size when PartitionBytesOf(declared.Value) is { } bytes => Math.Max(bytes, BytesMin) == settings.PartitionBytes,
        Size => settings.Bytes == 0,
        CompressionType => CompressionOf(declared.Value) == settings.Compression,
        _ => true,
    };

    private static TopicSettings ChangeOf(Dictionary<string, string?> values, TopicSettings present)
    {
        var change = new TopicSettings();
        if (values.TryGetValue(Age, out string? age))
            change.AgeMs = AgeOf(age);
        bool namesSize = values.TryGetValue(Size, out string? size);
        // Kafka has no default size limit, so a client that states an age means to keep everything until then.
        bool liftsDefaultSize = age is not null && Of(present, 1).Any(one => one is { Name: Size, IsDefault: true });
        if (PartitionBytesOf(size) is { } bytes)
            change.PartitionBytes = Math.Max(bytes, BytesMin);
        else if (namesSize || liftsDefaultSize)
            change.Bytes = 0;
        foreach ((string name, string? value) in values)
        {
            change.Declared.Add(new DeclaredSetting { Name = name });
            if (value is not null)
                change.Declared[^1].Value = value;
        }
        // A topic from before command version 5 is at its default already.
        if (values.TryGetValue(CompressionType, out string? compression)
            && (compression is not null || present.HasCompression))
            change.Compression = CompressionOf(compression) ?? Compression.Producer;
        return change;
    }

    // Null if it is accepted.
    private static string? Check(string name, string? value)
    {
        return name switch
        {
            // MirrorMaker resets the defaults of the cluster that it copies, which may be newer.
            _ when value is null => null,
            _ when !IsKnown(name) =>
                $"Unknown topic config name: {name[..Math.Min(name.Length, TopicLimits.NameLengthMax)]}",
            _ when IsNumber(name) && NumberOf(value) is null => $"{name} must be a number, or -1 for no limit",
            Cleanup when CleanupPolicy.Parse(value) is null => $"{name} must be compact, delete or both",
            RemoteStorage when !value.Equals("false", StringComparison.OrdinalIgnoreCase) =>
                $"{name} must be false; a Logger keeps old messages, and replicas with -history serve them",
            CompressionType when CompressionOf(value) is null =>
                $"{name} must be uncompressed, producer, gzip, snappy, lz4 or zstd",
            ProduceRules.TimeType when value is not ("CreateTime" or ProduceRules.LogAppendTime) =>
                $"{name} must be CreateTime or LogAppendTime",
            _ => null,
        };
    }
}
