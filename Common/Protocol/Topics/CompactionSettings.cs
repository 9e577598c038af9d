using System.Globalization;

namespace Chorus.Common.Protocol;

/// <summary>
/// When a topic is compacted. This is declared under Kafka's names, and only the leader's cleaner uses it.
/// </summary>
/// <param name="LagMsMin">How long every message stays.</param>
/// <param name="LagMsMax">How soon a pass should cover a message, even if little would go; null: no limit.</param>
/// <param name="TombstoneMs">How long a tombstone stays after the messages that it deletes are gone.</param>
internal sealed record CompactionSettings(long LagMsMin, long? LagMsMax, long TombstoneMs)
{
    public const string MinLag = "min.compaction.lag.ms";
    public const string MaxLag = "max.compaction.lag.ms";
    public const string TombstoneAge = "delete.retention.ms";
    public const string SegmentAge = "segment.ms";
    public const string DirtyRatio = "min.cleanable.dirty.ratio";
    public const long DefaultTombstoneMs = 86_400_000;

    private const double DefaultShare = 0.5;

    // At 0 a partition would be copied all the time, and at 1 never.
    private const double ShareLeast = 0.01;
    private const double ShareMost = 0.99;

    private const long Forever = (long)TopicLimits.AgeMsMax;

    // Kafka compacts only closed segments, so its users shorten them to see compaction at work.
    private const long ShortSegmentMs = 600_000;

    /// <summary>The share of a partition's bytes that a pass must remove to be worthwhile.</summary>
    public double GoingShareMin { get; init; } = DefaultShare;

    /// <summary>Those of a topic.</summary>
    public static CompactionSettings Of(TopicSettings settings)
    {
        long? segmentMs = Find(settings, SegmentAge);
        long?[] limits = [Find(settings, MaxLag), segmentMs < ShortSegmentMs ? segmentMs : null];
        return new(
            Find(settings, MinLag) ?? 0, limits.Min() is < Forever and var lagMsMax ? lagMsMax : null,
            FindTombstoneMs(settings) ?? DefaultTombstoneMs)
        {
            GoingShareMin = ShareOf(settings),
        };
    }

    /// <summary>Says that the newest values of a topic exceed its size limit.</summary>
    public static string ExceededText(string topic) =>
        $"the live data of compacted topic {topic} has exceeded its size limit, which removes the oldest keys";

    /// <summary>What to do about that.</summary>
    public static string CureOf(string topic) =>
        $"Raise the limit with Client topic set {topic} -size SIZE, or lift it with -size none";

    /// <summary>The declared age of tombstones as Chorus' own tools show it, where 0 means no limit.</summary>
    public static long? ShownTombstoneMs(TopicSettings settings) => FindTombstoneMs(settings) switch
    {
        Forever => 0,
        0 => 1,
        var other => other,
    };

    /// <summary>Adds such an age to the settings of a step.</summary>
    public static void DeclareShownTombstoneMs(TopicSettings settings, long ms) =>
        Declare(settings, TombstoneAge, ms == 0 ? Forever : ms);

    /// <summary>A declared time, up to 100 years; null if there is none, or it is no such number.</summary>
    public static long? Find(TopicSettings settings, string name)
    {
        return long.TryParse(ValueOf(settings, name), NumberStyles.None, CultureInfo.InvariantCulture, out long ms)
            ? Math.Min(ms, Forever)
            : null;
    }

    /// <summary>Adds a time to the settings of a step; null removes it from the topic.</summary>
    public static void Declare(TopicSettings settings, string name, long? ms)
    {
        var declared = new DeclaredSetting { Name = name };
        if (ms is { } value)
            declared.Value = value.ToString(CultureInfo.InvariantCulture);
        settings.Declared.Add(declared);
    }

    private static double ShareOf(TopicSettings settings)
    {
        bool isNumber = double.TryParse(
            ValueOf(settings, DirtyRatio), NumberStyles.Float, CultureInfo.InvariantCulture, out double ratio);
        return isNumber && ratio is >= 0 and <= 1 ? Math.Clamp(ratio, ShareLeast, ShareMost) : DefaultShare;
    }

    private static long? FindTombstoneMs(TopicSettings settings) =>
        ValueOf(settings, TombstoneAge) == "-1" ? Forever : Find(settings, TombstoneAge);

    private static string? ValueOf(TopicSettings settings, string name) =>
        settings.Declared.FirstOrDefault(setting => setting.Name == name)?.Value;
}
