namespace Chorus.Raft;

/// <summary>
/// Measures a learner's lag in time. A round ends when the learner has what was the log's end at the round's start.
/// </summary>
/// <remarks>Raft dissertation §4.2.1. A count of entries says nothing about their size, or about the link.</remarks>
internal sealed class CatchUpRounds(LogIndex end, ulong startedAt)
{
    private LogIndex _end = end;
    private ulong _startedAt = startedAt;
    private ulong? _lastTicks;

    /// <summary>Whether rounds have stopped getting shorter.</summary>
    public bool IsSteady { get; private set; }

    /// <summary>Whether the last round, and the current one so far, took at most so long.</summary>
    public bool IsWithin(ulong ticks, ulong now) => _lastTicks <= ticks && now - _startedAt <= ticks;

    /// <summary>The learner has acknowledged more.</summary>
    public void Advance(LogIndex match, LogIndex last, ulong now)
    {
        if (match < _end)
            return;
        ulong ticks = now - _startedAt;
        IsSteady = ticks > 0 && ticks >= _lastTicks;
        _lastTicks = ticks;
        _end = last;
        _startedAt = now;
    }
}
