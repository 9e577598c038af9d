using System.Runtime.ExceptionServices;

namespace Chorus.Common.Log;

/// <summary>Measures the free space of a disk on another thread, because that call can hang like any other.</summary>
/// <param name="storage">A directory on the disk.</param>
internal sealed class FreeSpaceProbe(IStorage storage)
{
    private Job? _job;
    private bool _isOutdated;

    /// <summary>Whether a measurement has begun, and its result has not been taken.</summary>
    public bool IsUnderWay => _job is not null;

    /// <summary>Begins a measurement unless one is under way, and takes its result if it has ended.</summary>
    /// <param name="executor">Measures, and wakes the caller afterwards.</param>
    /// <param name="freeBytes">The result.</param>
    /// <exception cref="IOException">The disk failed.</exception>
    public bool TryMeasure(IDiskExecutor executor, out long freeBytes)
    {
        freeBytes = 0;
        if (_job is null || (_isOutdated && _job.IsFinished))
        {
            (_job, _isOutdated) = (new Job(storage), false);
            executor.Post(_job);
        }
        if (_isOutdated || !_job.IsFinished)
            return false;
        _job.Error?.Throw();
        freeBytes = _job.FreeBytes;
        _job = null;
        return true;
    }

    /// <summary>The free space has changed, which a measurement that has already begun may not show.</summary>
    public void Invalidate() => _isOutdated = true;

    private sealed class Job(IStorage storage) : IDiskJob
    {
        private volatile bool _isFinished;

        public bool IsFinished => _isFinished;

        public long FreeBytes { get; private set; }

        public ExceptionDispatchInfo? Error { get; private set; }

        public void Write() => FreeBytes = storage.FreeBytes;

        public void Sync() => _isFinished = true;

        public void Fail(Exception error)
        {
            Error = ExceptionDispatchInfo.Capture(error);
            _isFinished = true;
        }
    }
}
