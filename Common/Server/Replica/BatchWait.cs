using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Says when a leader's new entries go to the disk and the followers. Callers that were answered together mostly write
/// again together, and one batch for all of them costs half as much as two that take turns. So the first writes wait
/// for the others, as long as that has lately been worth it.
/// </summary>
/// <param name="microsMax">Longest that an entry waits, unless flushes take longer; 0: none does.</param>
internal sealed class BatchWait(long microsMax)
{
    /// <summary>Fewer writes under way than this are not waited for: they meet by chance.</summary>
    public const ulong EntriesMin = 4;

    /// <summary>A batch of so many entries is full: the next one is better filled while the disks work.</summary>
    public const ulong EntriesMax = 128;

    /// <summary>A batch of so many bytes is full.</summary>
    public const long BytesMax = 256 << 10;

    // A wait in vain outweighs two good ones. Each step of doubt beyond one such wait doubles the pause.
    private const int DoubtOfMiss = 2;
    private const int DoubtMax = 10;

    private long _releasedMicros;
    private long? _committedMicros;
    private long _heldMicros;
    private long _pausedUntilMicros;
    private ulong _underWayMost;
    private int _doubt;

    /// <summary>The last entry that may leave while <see cref="IsHolding"/>.</summary>
    public LogIndex Released { get; private set; }

    /// <summary>When the entries that wait leave at the latest; never while there are none.</summary>
    public long NextWorkMicros { get; private set; } = long.MaxValue;

    /// <summary>How long the disk took for its last batch.</summary>
    public long FlushMicros { get; set; }

    /// <summary>Whether entries wait.</summary>
    public bool IsHolding => NextWorkMicros != long.MaxValue;

    /// <summary>The node does not lead: nothing waits, and nobody is expected.</summary>
    public void Follow(LogIndex last) => (Released, NextWorkMicros, _underWayMost) = (last, long.MaxValue, 0);

    /// <summary>A leader has taken the writes of a round.</summary>
    /// <param name="now">Monotonic time in microseconds.</param>
    /// <param name="last">Its last entry.</param>
    /// <param name="commit">Its commit index.</param>
    /// <param name="bytes">Size of the entries behind <see cref="Released"/>.</param>
    public void Lead(long now, LogIndex last, LogIndex commit, long bytes)
    {
        if (commit >= Released)
            _committedMicros ??= now;
        if (last == Released)
            return;
        ulong underWay = last.Value - commit.Value;
        _underWayMost = Math.Max(_underWayMost, underWay);
        ulong expected = Math.Min(_underWayMost, EntriesMax);
        ulong arrived = last.Value - Released.Value;
        bool isFull = arrived >= expected || bytes >= BytesMax;
        if (!IsHolding)
            _heldMicros = now;
        if (!isFull && expected >= EntriesMin && now >= _pausedUntilMicros && now < Deadline)
        {
            NextWorkMicros = Deadline;
            return;
        }
        if (IsHolding)
            Judge(now, wasWorthIt: isFull || arrived * 4 > expected * 3);
        (Released, NextWorkMicros, _underWayMost) = (last, long.MaxValue, underWay);
        (_releasedMicros, _committedMicros) = (now, null);
    }

    // A slow disk is busy with the last batch for most of this time. Without the wait, callers form two groups that
    // take turns, and each write takes two flushes.
    private long LongestMicros => microsMax == 0 ? 0 : Math.Max(microsMax, FlushMicros + (FlushMicros / 4));

    private long Deadline
    {
        get
        {
            long latest = _heldMicros + LongestMicros;
            if (_committedMicros is not { } committed)
                return latest;
            // The disks are idle now, so this part of the wait must be short.
            latest = Math.Min(latest, Math.Max(_heldMicros + microsMax, committed + (FlushMicros / 4)));
            // A caller that needs longer to come back than the last commit took is better served by its own batch.
            return Math.Min(latest, committed + (committed - _releasedMicros));
        }
    }

    private void Judge(long now, bool wasWorthIt)
    {
        _doubt = Math.Clamp(_doubt + (wasWorthIt ? -1 : DoubtOfMiss), 0, DoubtMax);
        if (!wasWorthIt && _doubt > DoubtOfMiss)
            _pausedUntilMicros = now + (LongestMicros << (_doubt - DoubtOfMiss - 1));
    }
}
