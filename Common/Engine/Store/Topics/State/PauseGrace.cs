using Chorus.Common.Log;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Keeps a jump of the log's time from ageing the messages of the hour before it. Unknown to <c>Apply</c>.
/// </summary>
/// <remarks>
/// A paused machine may resume with its old time, and be corrected minutes later. Nothing on it can tell whether a
/// message was written just before the pause or just after it, so those messages count as written at the jump.
/// </remarks>
/// <param name="Stored">The jumps that leaders have announced.</param>
/// <param name="Seen">The last jump that this process has seen, which may not have been announced yet.</param>
internal readonly record struct PauseGrace(PauseJumps Stored, TimeJump Seen)
{
    // NTP clients ask for the time at least every 35 minutes by default.
    private const long CorrectionMicrosMax = TimeSpan.MicrosecondsPerHour;

    // Otherwise a topic with queues would never expire on a machine that pauses again before each grace has ended.
    private const long OverdueMicrosMax = 7 * TimeSpan.MicrosecondsPerDay;

    /// <summary>The earlier time by which a topic's age limit must go; null if the log's time is right.</summary>
    public long? TimeFor(Topic topic, long timeMicros)
    {
        if (!topic.HasAgeLimit)
            return null;
        long heldMicros = TimeFor(topic, timeMicros, Seen);
        for (int i = 0; i < Stored.All.Count; i++)
            heldMicros = Math.Min(heldMicros, TimeFor(topic, timeMicros, Stored.All[i]));
        return heldMicros < timeMicros ? heldMicros : null;
    }

    private static long TimeFor(Topic topic, long timeMicros, TimeJump jump)
    {
        long heldMicros = jump.FromMicros - CorrectionMicrosMax + topic.AgeMicros;
        bool holds = jump.ToMicros > 0 && timeMicros > heldMicros
            && timeMicros - jump.ToMicros <= topic.AgeMicros
            && !topic.Partitions.Any(partition => Retention.IsDue(partition, heldMicros - OverdueMicrosMax));
        return holds ? heldMicros : timeMicros;
    }
}
