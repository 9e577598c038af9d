namespace Chorus.Common.Log;

/// <summary>
/// Verifies the segments that a start has skipped (<see cref="LogOpening.Covered"/>), one at a time on another thread,
/// the newest first. Owned by the loop's thread.
/// </summary>
internal sealed class SegmentCheck(SegmentCatalog catalog)
{
    // The reads share the device with the flushes of the log.
    private const long BytesPerSecond = 256 << 20;

    private Job? _job;
    private long _restUntil;

    /// <summary>Whether all segments are verified.</summary>
    public bool IsComplete { get; private set; } = !catalog.Segments.Any(segment => segment.IsSkipped);

    /// <summary>Verifies a skipped segment on the calling thread, for a reader that cannot wait.</summary>
    /// <exception cref="SkippedSegmentException">It is damaged.</exception>
    public static void Run(SegmentCatalog catalog, Segment segment)
    {
        var job = new Job(catalog, segment);
        DiskWork.Run(job);
        job.Complete();
    }

    /// <summary>Takes the result of a check, and begins the next one if it is time.</summary>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <param name="executor">Reads the files; not the one that writes the log.</param>
    /// <param name="isUrgent">Whether to go on without a pause.</param>
    /// <exception cref="SkippedSegmentException">A segment is damaged.</exception>
    public void Work(long nowMicros, IDiskExecutor executor, bool isUrgent)
    {
        if (IsComplete || _job is { IsFinished: false })
            return;
        _job?.Complete();
        _job = null;
        if (nowMicros < _restUntil && !isUrgent)
            return;
        if (catalog.Segments.LastOrDefault(segment => segment.IsSkipped) is not { } next)
        {
            IsComplete = true;
            return;
        }
        _restUntil = nowMicros + (next.Capacity * 1_000_000 / BytesPerSecond);
        executor.Post(_job = new Job(catalog, next));
    }

    /// <summary>Verifies one segment. Works on copies, because the loop goes on using the catalog.</summary>
    internal sealed class Job(SegmentCatalog catalog, Segment segment) : IDiskJob
    {
        private readonly SegmentCatalog _scratch = new(catalog.Storage, catalog.ClusterId);
        private readonly Segment _read = CopyOf(segment);
        private readonly Segment _next = CopyOf(catalog.Find(segment.Until));
        private Exception? _error;
        private volatile bool _isFinished;

        public bool IsFinished => _isFinished;

        public void Write() => LogRecovery.Verify(_scratch, _read, _next);

        public void Sync() => _isFinished = true;

        public void Fail(Exception error)
        {
            _error = error;
            _isFinished = true;
        }

        public void Complete()
        {
            if (_error is not null)
                throw new SkippedSegmentException(segment.Header.Name, _error);
            segment.Adopt(_read);
        }

        private static Segment CopyOf(Segment segment) => new(segment.Header, segment.Salt, segment.Capacity);
    }
}

/// <summary>
/// A segment that the start has skipped cannot be read. The replica must begin again, and skip none: that start repairs
/// the log, or says why it cannot.
/// </summary>
internal sealed class SkippedSegmentException(string name, Exception error) : Exception($"{name} is damaged", error);
