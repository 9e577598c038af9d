using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>What <see cref="TimerTable"/> knows about the timers of one topic as a whole.</summary>
/// <param name="topic">The topic.</param>
internal sealed class TopicTimers(Topic topic)
{
    /// <summary>The topic.</summary>
    public Topic Topic => topic;

    /// <summary>How many there are.</summary>
    public int Count { get; set; }

    /// <summary>Their share of the digest.</summary>
    public ulong Digest { get; set; }

    /// <summary>The sum of the topic's ends when the leader first found it too full to fire. Not replicated.</summary>
    public long? HeldAtEnd { get; set; }

    /// <summary>The queues that have timers.</summary>
    public Dictionary<TimerClock, TimerQueue> Queues { get; } = [];
}

/// <summary>What a leader needs in order to fire a timer. Where it lacks that, only such timers wait.</summary>
/// <param name="IsDelay">Whether the time of the log is enough, without the wall clocks.</param>
/// <param name="Zone">The time zone; empty if there is none.</param>
internal readonly record struct TimerClock(bool IsDelay, string Zone)
{
    /// <summary>That of a timer.</summary>
    public static TimerClock Of(TimerInfo timer) => new(timer.IsDelay, timer.Zone);
}

/// <summary>The timers of one topic that go by the same clock, in the order of their due times.</summary>
/// <param name="id">Begins their keys in the index. Not replicated.</param>
/// <param name="clock">The clock.</param>
internal sealed class TimerQueue(ulong id, TimerClock clock)
{
    /// <summary>Begins the keys of its timers in the index by due time.</summary>
    public ulong Id => id;

    /// <summary>The clock.</summary>
    public TimerClock Clock => clock;

    /// <summary>How many timers it has.</summary>
    public int Count { get; set; }

    /// <summary>Caches <see cref="TimerTable.FirstDueMicros"/>; null after a change.</summary>
    public long? KnownFirstMicros { get; set; }
}
