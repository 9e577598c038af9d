using Chorus.Common.Backup;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>
/// Keeps the <see cref="CompleteMark"/> of an idle Logger's folder up to date. While records come, the last one says as
/// much. Used by the Logger's loop.
/// </summary>
internal sealed class CompleteMarker(
    IStorage directory, LogView view, FollowingView following, LeaderQuestions leader, IClock clock)
{
    // The pause doubles, so that a log which stays idle puts little load on a thin link.
    private const long PauseMicrosMin = 1_000_000;
    private const long PauseMicrosMax = 8_000_000;

    private LogIndex? _end;
    private long _pauseMicros;
    private long _dueMicros;
    private Task<CompleteMark?>? _confirming;

    /// <summary>Once a round.</summary>
    public void Work()
    {
        if (view.Extent?.Limit.Index is not { } end)
            return;
        if (end != _end)
        {
            _end = end;
            Pause(PauseMicrosMin);
        }
        if (_confirming is { IsCompleted: true })
        {
            // A Logger that is not live may have other records at those indexes.
            if (_confirming.Result is { TimeMicros: > 0 } mark && mark.Index <= end
                && following.Newest is { State: "live" })
                Store(mark);
            _confirming = null;
            Pause(Math.Min(2 * _pauseMicros, PauseMicrosMax));
        }
        if (_confirming is null && clock.MonotonicMicros >= _dueMicros)
            _confirming = leader.ConfirmEndAsync();
    }

    private void Pause(long micros) => (_pauseMicros, _dueMicros) = (micros, clock.MonotonicMicros + micros);

    private void Store(CompleteMark mark)
    {
        try
        {
            mark.Overwrite(directory);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // An older mark only makes a restore refuse more. The log's own writes report a bad disk.
        }
    }
}
