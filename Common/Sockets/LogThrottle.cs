namespace Chorus.Common.Messaging;

/// <summary>
/// Lets a sentence into the log at once when its cause comes up, and then once in a while, with how often it was so:
/// what repeats itself neither fills the log nor keeps another cause out of it. For few causes; used by one thread.
/// </summary>
internal sealed class LogThrottle
{
    /// <summary>Pause between two sentences of one cause.</summary>
    internal const long PauseMs = 60_000;

    private readonly Dictionary<int, (long Times, long SilentUntilMs)> _causes = [];

    /// <summary>Counts one more time.</summary>
    /// <param name="cause">Any number.</param>
    /// <param name="nowMs">Milliseconds of a clock that never falls.</param>
    /// <param name="sentence">What has happened.</param>
    /// <returns>What to tell; null while there is a pause.</returns>
    internal string? Tell(int cause, long nowMs, string sentence)
    {
        (long times, long silentUntilMs) = _causes.GetValueOrDefault(cause, (0, long.MinValue));
        times++;
        bool tells = nowMs >= silentUntilMs;
        _causes[cause] = tells ? (0, nowMs + PauseMs) : (times, silentUntilMs);
        if (!tells)
            return null;
        return times == 1 ? sentence : $"{sentence} ({times} times since it was last logged)";
    }
}
