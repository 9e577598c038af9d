using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>Decides whether a Logger asks for references, and how long it waits for their records.</summary>
/// <remarks>
/// It waits for as long as the log advances, however far behind that is. A log mostly lags because the link is full,
/// and asking for the bytes then would double the traffic, so that the lag would never end. Used by the archive's
/// thread, except for <see cref="Observe"/>. See "References" in docs/design/copying.md.
/// </remarks>
internal sealed class ReferencePolicy(IClock clock)
{
    // Longer than a change of the log's source takes, or a pause of TCP on a link that loses packets.
    private const long StandstillMicrosMax = 10_000_000;

    private const long PauseMicrosMin = 1_000_000;
    private const long PauseMicrosMax = 600_000_000;

    // Failures that are further apart cost next to nothing, so they do not lengthen the pause.
    private const long ForgivenMicros = 60_000_000;

    private readonly SourceHealth _health = new(PauseMicrosMin, PauseMicrosMax);
    private volatile bool _isAtGap;
    private volatile bool _expectsRecords;
    private LogIndex _first;
    private LogIndex _last;
    private long? _waitsSinceMicros;
    private bool _standsStill;

    /// <summary>Whether it is no use to wait for a record.</summary>
    public bool IsLogStopped => _isAtGap || _standsStill;

    /// <summary>See <see cref="MessageFollow.ReferencesFrom"/>.</summary>
    public ulong FirstIndex => IsLogStopped || !_health.IsReady(clock.MonotonicMicros) ? 0 : _first.Value;

    /// <summary>The length of the batches that were taken from the log since the start. Any thread.</summary>
    public long ReferencedBytesTotal { get; private set; }

    /// <summary>How often references have failed since the start. Any thread.</summary>
    public long FailuresTotal { get; private set; }

    /// <summary>Whether the log lacks a record, and is expected to get it.</summary>
    public bool IsAwaited(ulong index) => index > _last.Value && !IsLogStopped;

    /// <summary>Takes the state of the recorder. Called by the recorder's thread.</summary>
    public void Observe(Recorder recorder, bool isDiskFull)
    {
        LogFollower follower = recorder.Follower;
        _isAtGap = follower.State == FollowerState.Gap;
        bool isDiskBehind = isDiskFull || follower.Position.Index > recorder.DurableIndex;
        // A long record may take minutes to cross a thin link.
        _expectsRecords = follower.IsReceiving() && !isDiskBehind;
    }

    /// <summary>Takes the newest extent of the log, and whether messages wait for more.</summary>
    public void Watch(LogExtent log, bool isAwaited)
    {
        long now = clock.MonotonicMicros;
        bool isMoving = log.Limit.Index != _last || _expectsRecords;
        _first = log.First;
        _last = log.Limit.Index;
        _waitsSinceMicros = isAwaited && !isMoving ? _waitsSinceMicros ?? now : null;
        if (isMoving)
            _standsStill = false;
        else if (now - _waitsSinceMicros > StandstillMicrosMax)
            _standsStill = true;
    }

    /// <summary>The archive has taken the batches of a piece with references, or has refused one.</summary>
    public void NoteOutcome(MessagePiece piece, bool isTaken)
    {
        if (isTaken)
        {
            ReferencedBytesTotal += piece.Bytes;
            return;
        }
        // The references that were under way with a failed one count as the same failure.
        long now = clock.MonotonicMicros;
        if (!_health.IsReady(now))
            return;
        if (now - _health.RetryAtMicros > ForgivenMicros)
            _health.Succeed();
        _health.Fail(now);
        FailuresTotal++;
    }
}
