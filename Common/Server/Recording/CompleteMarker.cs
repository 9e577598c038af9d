using Chorus.Common.Backup;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;

namespace Chorus.Common.Hosting;

/// <summary>Keeps the <see cref="CompleteMark"/> of a Logger's folder up to date. Used by the Logger's loop.</summary>
internal sealed class CompleteMarker(
    IStorage directory, LogView view, FollowingView following, RecordedPast past, IClock clock)
{
    private const long IntervalMicros = 1_000_000;

    private long _dueMicros = long.MinValue;

    /// <summary>Once a round.</summary>
    public void Work()
    {
        if (clock.MonotonicMicros < _dueMicros)
            return;
        _dueMicros = clock.MonotonicMicros + IntervalMicros;
        // The age comes first: it holds only for an extent that is read after it.
        if (past.Age is not { } age || view.Extent is not { } extent)
            return;
        long ownErrorMicros = Math.Max(0, following.Newest!.ClockAheadMs) * 1_000;
        long timeMicros = clock.UnixMicros - ownErrorMicros - (long)age.TotalMicroseconds;
        // While records come, the last one says as much.
        if (timeMicros <= extent.Limit.TimeMicros)
            return;
        try
        {
            new CompleteMark(extent.Limit.Index, timeMicros).Overwrite(directory);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // An older mark only makes a restore refuse more. The log's own writes report a bad disk.
        }
    }
}
