namespace Chorus.Raft;

/// <summary>Tracks saves of the hard state, and spaces those that only move the commit index.</summary>
/// <remarks>A save takes two flushes, during which the log waits. On a slow disk it must be rare.</remarks>
internal sealed class SaveSchedule(SplitMix random)
{
    /// <summary>The shortest interval between saves of the commit index.</summary>
    public const ulong IntervalTicksMin = 100;

    // A disk that hung once must not put the next save off for hours.
    private const ulong CountedTicksMax = 300;
    private const int IntervalInSaves = 10;

    private ulong _beganAt;
    private ulong _endedAt;
    private bool _isSaving;

    /// <summary>Whether a new term, vote or loss flag is not durable yet.</summary>
    public bool IsSavingVote { get; private set; }

    /// <summary>The current interval between saves of the commit index.</summary>
    public ulong IntervalTicks { get; private set; } = IntervalTicksMin;

    /// <summary>Whether a commit index that has moved is to be saved now.</summary>
    public bool IsCommitDue(ulong now) => !_isSaving && now - _endedAt >= IntervalTicks;

    /// <summary>A hard state goes to the disk.</summary>
    public void Begin(bool isCommitOnly, ulong now)
    {
        if (!_isSaving)
            _beganAt = now;
        _isSaving = true;
        IsSavingVote |= !isCommitOnly;
    }

    /// <summary>All hard states are durable. Returns how long that took.</summary>
    public ulong End(ulong now)
    {
        if (!_isSaving)
            return 0;
        ulong ticks = now - _beganAt;
        // The random part keeps the voters from saving together, so that a majority goes on committing.
        ulong saves = (ulong)(IntervalInSaves + random.Below(IntervalInSaves));
        IntervalTicks = Math.Max(IntervalTicksMin, saves * Math.Min(ticks, CountedTicksMax));
        _endedAt = now;
        _isSaving = false;
        IsSavingVote = false;
        return ticks;
    }
}
