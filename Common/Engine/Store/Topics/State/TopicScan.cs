namespace Chorus.Common.KeyValue;

/// <summary>
/// Paces periodic work that goes through all topics, so that idle topics cost next to nothing. After a change that work
/// is due at once. Otherwise it pauses in proportion to the number of topics.
/// </summary>
/// <param name="pauseMicrosMax">The pause with a thousand topics or more. With under a hundred there is none.</param>
internal sealed class TopicScan(long pauseMicrosMax)
{
    private const int TopicsPerStep = 100;
    private const int StepsMax = 10;

    private ulong _changes;
    private long _untilMicros = long.MinValue;

    /// <summary>Whether to do the work now. If so, the next pause begins.</summary>
    /// <param name="changes">Any number that differs after the topics have changed.</param>
    /// <param name="topics">How many there are.</param>
    /// <param name="nowMicros">The time, by any one clock.</param>
    public bool TryBegin(ulong changes, int topics, long nowMicros)
    {
        long pauseMicros = Math.Min(topics / TopicsPerStep, StepsMax) * pauseMicrosMax / StepsMax;
        if (changes == _changes && nowMicros < _untilMicros && pauseMicros > 0)
            return false;
        _changes = changes;
        _untilMicros = nowMicros + pauseMicros;
        return true;
    }

    /// <summary>Ends the present pause at a time, unless it ends sooner.</summary>
    public void EndPauseAt(long micros) => _untilMicros = Math.Min(_untilMicros, micros);
}
