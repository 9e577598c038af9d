using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Backup;

/// <summary>Keeps a restored cluster from removing old messages before its operator can read them.</summary>
internal static class AgeLimits
{
    // Time to start the cluster; an eighth of the limit if that is longer.
    private const long MarginMicrosMin = 15 * 60_000_000L;

    /// <summary>The topics with messages that are past their age limit, or soon will be, and that limit.</summary>
    public static (string Topic, TimeSpan Age)[] Pressing(TopicState state, long unixMicros) =>
    [
        .. from topic in state.Topics
           where topic is { AgeMicros: > 0, Settings.UntilConsumed: false }
           let dueMicros = unixMicros - topic.AgeMicros + Math.Max(MarginMicrosMin, topic.AgeMicros / 8)
           where topic.Partitions.Any(one => one.Extents is [{ } oldest, ..] && oldest.FirstMicros < dueMicros)
           select (topic.Name, TimeSpan.FromMilliseconds((long)topic.Settings.AgeMs)),
    ];

    /// <summary>Removes the limits that <see cref="Pressing"/> finds.</summary>
    public static void Lift(TopicState state, long unixMicros)
    {
        foreach ((string topic, _) in Pressing(state, unixMicros))
            state.Configure(state.Find(topic)!, new TopicSettings { AgeMs = 0 });
    }
}
