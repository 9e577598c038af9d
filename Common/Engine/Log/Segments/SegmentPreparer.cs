namespace Chorus.Common.Log;

/// <summary>
/// Keeps one file ready for the next segment: allocated and durable, so that a later write cannot run out of room; and
/// full of zeros where batches are short, so that it changes no metadata either. The zeros are written in small steps,
/// at the pace of the log or while it rests, so that no batch waits for long.
/// </summary>
/// <remarks>Owned by the loop's thread; the steps run on the executor, one at a time.</remarks>
internal sealed class SegmentPreparer(IStorage storage, IDiskExecutor executor, LogOptions options) : IDisposable
{
    // The first file after a start is small, so that the first append need not wait for a large one.
    private const long FirstBytes = 4 << 20;
    private const long RetryMicros = 1_000_000;
    private const double BatchesCounted = 64;
    // The next file is full of zeros when this one is half full. Behind the small first one it gets only some.
    private const int ZerosPerByte = 2;
    private const long RestMicros = 100_000;
    // Each step costs a flush. On a disk as slow as this, that is more than the zeros save.
    private const long SlowFlushMicros = 50_000;

    private readonly PrepareJob _job = new(storage, options.FreeBytesMin);
    private readonly FreeSpaceProbe _freeSpace = new(storage);
    private bool _working;
    private bool _started;
    private long _retryAtMicros;
    // Running average: a single long batch does not decide.
    private double _batchBytes;
    private long _zerosDue;
    // When the log was first seen without a newer batch; null: there is one.
    private long? _quietSinceMicros;
    private bool _rests;
    private bool _isDiskSlow;

    /// <summary>Bytes of the file that is ready; 0 when there is none.</summary>
    public long ReadyBytes { get; private set; }

    /// <summary>Whether the device had no room at the last attempt.</summary>
    public bool IsFull { get; private set; }

    /// <summary>A failure that is not for want of room.</summary>
    public Exception? Error { get; private set; }

    private long FreeBytesMin => options.FreeBytesMin?.Invoke() ?? 0;

    /// <summary>Smallest file that holds the largest record.</summary>
    public static long SmallestBytes(LogOptions options) =>
        SegmentHeader.BlockBytes + BatchMark.SizeBytes + RecordHeader.SizeBytes + (long)options.PayloadBytesMax;

    /// <summary>Takes over what an earlier process left ready.</summary>
    public void Adopt()
    {
        storage.DeleteIfExists(SegmentHeader.SpareTempName);
        if (!storage.Exists(SegmentHeader.SpareName))
            return;
        long length;
        using (IStorageFile spare = storage.Open(SegmentHeader.SpareName, writable: false))
            length = spare.Length;
        if (length >= SmallestBytes(options))
            ReadyBytes = length;
        else
            storage.Delete(SegmentHeader.SpareName);
    }

    /// <summary>A batch of records goes to the disk: the next file is made as suits batches like it.</summary>
    public void Note(long batchBytes)
    {
        _batchBytes += (batchBytes - _batchBytes) / BatchesCounted;
        _zerosDue += ZerosPerByte * batchBytes;
        (_quietSinceMicros, _rests) = (null, false);
    }

    /// <summary>Time passes: a log that gets no batches leaves the disk to the zeros.</summary>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <param name="isWriting">Whether a batch is at the disk.</param>
    /// <param name="flushMicros">How long the last batch took.</param>
    public void Tick(long nowMicros, bool isWriting, long flushMicros)
    {
        if (isWriting || _quietSinceMicros is null)
            _quietSinceMicros = nowMicros;
        _rests = nowMicros - _quietSinceMicros >= RestMicros;
        _isDiskSlow = flushMicros >= SlowFlushMicros;
    }

    /// <summary>Looks for the end of a step and begins the next one. True when something has changed.</summary>
    /// <param name="urgent">Whether a batch waits for the file: then it gets it with the zeros that it has.</param>
    public bool Work(bool urgent)
    {
        bool changed = _working && _job.IsFinished;
        if (changed)
            Finish();
        if (_working || ReadyBytes > 0 || (IsFull && !_job.IsUnderWay) || Error is not null)
            return changed;
        if (!_job.IsUnderWay)
            Begin();
        else if (urgent || IsFull)
            _job.StopFilling();
        else if (_isDiskSlow)
            return changed;
        else if (_zerosDue >= options.FillStepBytes)
            _zerosDue -= options.FillStepBytes;
        else if (!_rests)
            return changed;
        _working = true;
        _job.NextStep();
        executor.Post(_job);
        return changed;
    }

    /// <summary>Takes the file that is ready.</summary>
    public bool TryTake(out long bytes)
    {
        bytes = ReadyBytes;
        ReadyBytes = 0;
        return bytes > 0;
    }

    /// <summary>
    /// Tries again where the device was full, once a second. Where a file that is ready is no room, looks each time
    /// whether there is still enough.
    /// </summary>
    public void Retry(long nowMicros, IDiskExecutor reader)
    {
        if (!IsFull)
        {
            if (!storage.KeepsRoom && _freeSpace.TryMeasure(reader, out long leftBytes))
                IsFull = leftBytes - FreeBytesMin < options.SegmentSizeBytes;
            return;
        }
        if (_retryAtMicros == 0)
            _retryAtMicros = nowMicros + RetryMicros;
        if (nowMicros < _retryAtMicros || !_freeSpace.TryMeasure(reader, out long freeBytes))
            return;
        _retryAtMicros = 0;
        if (freeBytes - FreeBytesMin >= options.SegmentSizeBytes)
            IsFull = false;
    }

    public void Dispose() => _job.Dispose();

    private void Begin()
    {
        long bytes = _started
            ? options.SegmentSizeBytes
            : Math.Min(options.SegmentSizeBytes, Math.Max(FirstBytes, SmallestBytes(options)));
        _job.Begin(bytes, _started ? options.FillStepBytes : bytes);
        if (_batchBytes >= options.FilledBatchBytesMax)
            _job.StopFilling();
        (_started, _zerosDue) = (true, 0);
    }

    private void Finish()
    {
        _working = false;
        if (_job.Error is DiskFullException)
        {
            IsFull = true;
            _freeSpace.Invalidate();
        }
        else if (_job.Error is not null)
            Error = _job.Error;
        else if (!_job.IsUnderWay)
            ReadyBytes = _job.Bytes;
    }
}

/// <summary>A step in making a file for the next segment. Reused for all steps and files.</summary>
internal sealed class PrepareJob(IStorage storage, Func<long>? freeBytesMin) : IDiskJob, IDisposable
{
    private const int WriteBytes = 256 << 10;
    private static readonly byte[] Zeros = UncachedFile.Allocate(WriteBytes, out ZerosStart);
    private static readonly int ZerosStart;

    private IStorageFile? _file;
    private long _stepBytes;
    private long _written;
    private long _fillEnd;
    private volatile bool _finished;

    /// <summary>Length of the file.</summary>
    public long Bytes { get; private set; }

    /// <summary>Whether a file has been begun and is not ready yet.</summary>
    public bool IsUnderWay { get; private set; }

    /// <summary>Whether the step that was posted has ended. The loop's side; all else is visible with it.</summary>
    public bool IsFinished => _finished;

    /// <summary>Why the step failed.</summary>
    public Exception? Error { get; private set; }

    /// <summary>Begins another file.</summary>
    /// <param name="bytes">Its length.</param>
    /// <param name="stepBytes">Zeros that one step writes.</param>
    public void Begin(long bytes, long stepBytes)
    {
        Bytes = _fillEnd = bytes;
        _stepBytes = stepBytes;
        _written = 0;
        Error = null;
        IsUnderWay = true;
    }

    /// <summary>The next step is the last one, and leaves the rest of the file only reserved.</summary>
    public void StopFilling() => _fillEnd = _written;

    /// <summary>A step is about to be posted.</summary>
    public void NextStep() => _finished = false;

    /// <inheritdoc/>
    public void Write()
    {
        if (_written == 0)
        {
            if (storage.FreeBytes - (freeBytesMin?.Invoke() ?? 0) < Bytes)
                throw new DiskFullException($"{storage.Location} has no room for another segment of {Bytes} bytes");
            storage.DeleteIfExists(SegmentHeader.SpareTempName);
            _file = Create();
        }
        long stepEnd = Math.Min(_fillEnd, _written + _stepBytes);
        while (_written < stepEnd)
        {
            int bytes = (int)Math.Min(WriteBytes, stepEnd - _written);
            _file!.Write(_written, Zeros.AsSpan(ZerosStart, bytes));
            _written += bytes;
        }
    }

    /// <inheritdoc/>
    public void Sync()
    {
        _file!.SyncDraft();
        if (_written == _fillEnd)
        {
            _file!.Dispose();
            _file = null;
            storage.Rename(SegmentHeader.SpareTempName, SegmentHeader.SpareName);
            storage.SyncDirectory();
            IsUnderWay = false;
        }
        _finished = true;
    }

    /// <inheritdoc/>
    public void Fail(Exception error)
    {
        Error = error;
        IsUnderWay = false;
        Dispose();
        try
        {
            if (error is DiskFullException && storage.Exists(SegmentHeader.SpareTempName))
                storage.Delete(SegmentHeader.SpareTempName);
        }
        catch (IOException alsoFailed)
        {
            Error = alsoFailed;
        }
        _finished = true;
    }

    public void Dispose()
    {
        _file?.Dispose();
        _file = null;
    }

    // Zeros that go through the cache are copied there, page by page, only to be overwritten: as much work as the
    // records themselves.
    private IStorageFile Create()
    {
        const string Name = SegmentHeader.SpareTempName;
        bool isUncached = Bytes % IStorage.UncachedBlockBytes == 0;
        if (_fillEnd == 0)
            return storage.CreateReserved(Name, Bytes);
        if (_stepBytes >= Bytes)
            return isUncached ? storage.CreateUncached(Name) : storage.Create(Name);
        // All room is taken now: a full disk must show while the present segment still has some.
        storage.CreateReserved(Name, Bytes).Dispose();
        return isUncached ? storage.OpenUncached(Name) : storage.Open(Name, writable: true);
    }
}
