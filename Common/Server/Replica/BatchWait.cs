using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Says when a leader's new entries go to the disk and the followers. Callers that were answered together mostly write
/// again together, and one batch for all of them costs half as much as two that take turns. So the first writes wait
/// for the others, as long as that has lately been worth it.
/// </summary>
/// <param name="microsMax">Longest that an entry waits; 0: none does.</param>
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

    // Who needs longer to come back than the last commit took is better served by a batch of its own.
    private long Deadline => Math.Min(
        _heldMicros + microsMax, _committedMicros + (_committedMicros - _releasedMicros) ?? long.MaxValue);

    private void Judge(long now, bool wasWorthIt)
    {
        _doubt = Math.Clamp(_doubt + (wasWorthIt ? -1 : DoubtOfMiss), 0, DoubtMax);
        if (!wasWorthIt && _doubt > DoubtOfMiss)
            _pausedUntilMicros = now + (microsMax << (_doubt - DoubtOfMiss - 1));
    }
}
