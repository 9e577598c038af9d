using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Common.KeyValue;

/// <summary>The replica or the archive whose messages are indexed. Thread-safe.</summary>
internal interface IIndexedMessages
{
    /// <summary>Describes an extent as it is now; null if it is not here.</summary>
    SearchedExtent? Find(ExtentKey key);

    /// <summary>The offset before which all extents of a partition are gone.</summary>
    ulong FirstKept(ulong files, int partition);
}

/// <summary>
/// Decides when runs are built and deleted. One thread calls <see cref="Work"/>, which posts steps to an executor, one
/// at a time. No failure of a step reaches that thread.
/// </summary>
/// <param name="index">The runs.</param>
/// <param name="messages">What they are about.</param>
/// <param name="executor">Used by nothing that a write or a read waits for.</param>
/// <param name="clock">Time.</param>
internal sealed class IndexKeeper(KeyIndex index, IIndexedMessages messages, IDiskExecutor executor, IClock clock)
    : IDiskJob
{
    // A step begins no further build after this time. The pause after it limits the builder to a third of a core.
    private const long StepMicros = 100_000;
    private const int PauseFactor = 2;
    private const long SweepMicros = 10_000_000;
    private const long RetryMicros = 60_000_000;

    // If no step could be posted for this long, one hangs or the caller has ended, and nobody will delete the runs.
    private const long StallMicros = 15_000_000;

    // A topic at its size limit loses extents all the time, and its oldest run is not written again for each.
    private const long StaleMicrosMax = 5 * TimeSpan.MicrosecondsPerMinute;

    // The fields that are not volatile belong to the executor while this is set, and otherwise to the caller of Work.
    private volatile bool _isRunning;
    private volatile bool _isLoaded;
    private volatile bool _cannotMakeRoom;
    private volatile bool _isSweepWanted;
    private bool _hasFailed;
    private IndexBuilder? _builder;
    private ulong _buildingFiles;
    private long _bytesMax;
    private long _checkedAtMicros;
    private long _buildAtMicros = long.MinValue;
    private long _sweepAtMicros = long.MinValue;

    /// <summary>How far the free space may fall before the owner refuses or drops anything.</summary>
    public required Func<long> SpareBytes { get; init; }

    /// <summary>With less spare space than this, all runs are deleted. Builds need twice as much.</summary>
    public required long MarginBytes { get; init; }

    /// <summary>Hears why a step has failed, unless the one before has failed too.</summary>
    public required Action<Exception> Failed { get; init; }

    /// <summary>The space that is about to be freed if the disk is short of it. Any thread.</summary>
    public long ReclaimableBytes => index.Bytes == 0 || _cannotMakeRoom || IsStalled ? 0 : index.Bytes;

    private bool IsStalled => clock.MonotonicMicros - Volatile.Read(ref _checkedAtMicros) > StallMicros;

    private bool MustMakeRoom => index.Bytes > _bytesMax;

    private bool HasRoomToBuild => index.Bytes + MarginBytes <= _bytesMax;

    private IndexBuilder Builder => _builder ??= new IndexBuilder(index);

    /// <summary>Posts a step if one is due. It does not wait.</summary>
    public void Work()
    {
        if (_isRunning || (_isLoaded && index.Bytes == 0 && index.Wanted.IsEmpty))
            return;
        long now = clock.MonotonicMicros;
        Volatile.Write(ref _checkedAtMicros, now);
        // A disk in memory reports the highest number.
        _bytesMax = index.Bytes + Math.Min(SpareBytes(), long.MaxValue / 2) - MarginBytes;
        if (_isSweepWanted || (MustMakeRoom && ReclaimableBytes > 0))
            _sweepAtMicros = now;
        _isSweepWanted = false;
        if (now < _sweepAtMicros && !MayBuild(now))
            return;
        _isRunning = true;
        executor.Post(this);
    }

    /// <summary>Whether no keys are left of some topics that are gone. If some are, it hurries. Any thread.</summary>
    public bool HasErased(IReadOnlySet<ulong> files)
    {
        // In this order: a build lists its run before it ends.
        bool isErased = _isLoaded && !files.Contains(Volatile.Read(ref _buildingFiles))
            && !index.Partitions.Any(runs => files.Contains(runs[0].Start.Files));
        if (!isErased)
            _isSweepWanted = true;
        return isErased;
    }

    void IDiskJob.Write()
    {
        long start = clock.MonotonicMicros;
        if (!_isLoaded)
        {
            index.Load();
            _bytesMax += index.Bytes;
            _isLoaded = true;
        }
        if (start >= _sweepAtMicros)
            Sweep(start);
        while (MayBuild(start) && clock.MonotonicMicros - start < StepMicros && index.Wanted.Take() is { } key)
            Build(key);
        long end = clock.MonotonicMicros;
        _buildAtMicros = Math.Max(_buildAtMicros, end + Math.Min(PauseFactor * (end - start), RetryMicros));
        // Its buffers take megabytes.
        if (index.Wanted.IsEmpty)
            _builder = null;
    }

    void IDiskJob.Sync()
    {
        _hasFailed = false;
        _cannotMakeRoom = false;
        _isRunning = false;
    }

    void IDiskJob.Fail(Exception error)
    {
        if (!_hasFailed)
            Failed(error);
        _buildAtMicros = clock.MonotonicMicros + RetryMicros;
        _sweepAtMicros = clock.MonotonicMicros + SweepMicros;
        _hasFailed = true;
        // A failed build does not mean that deletions fail too. The disk may just have filled up.
        _cannotMakeRoom = MustMakeRoom;
        _isRunning = false;
    }

    private bool MayBuild(long nowMicros) => nowMicros >= _buildAtMicros && HasRoomToBuild && !index.Wanted.IsEmpty;

    private void Build(ExtentKey key)
    {
        Volatile.Write(ref _buildingFiles, key.Files);
        try
        {
            if (messages.Find(key) is not { } extent)
                return;
            Builder.Build(extent);
            Builder.Merge(key);
        }
        catch (InvalidDataException)
        {
            // A damaged run is marked now, and the next read asks for its extents again.
        }
        finally
        {
            Volatile.Write(ref _buildingFiles, 0);
        }
    }

    // Runs hold keys, which must not outlast their messages for long, even if nobody reads.
    private void Sweep(long nowMicros)
    {
        _sweepAtMicros = nowMicros + SweepMicros;
        bool deletesAll = MustMakeRoom;
        List<(IndexRun Run, ulong KeptFrom)> due = [];
        foreach (IndexRun[] runs in index.Partitions)
        {
            ulong keptFrom = messages.FirstKept(runs[0].Start.Files, runs[0].Start.Partition);
            foreach (IndexRun run in runs)
            {
                if (run.Start.First < keptFrom)
                    run.StaleSinceMicros ??= nowMicros;
                long staleMicros = run.Start.First < keptFrom ? nowMicros - run.StaleSinceMicros!.Value : 0;
                // A run that cannot be written again in time, for whatever reason, is given up.
                if (deletesAll || run.IsDamaged || run.End <= keptFrom || staleMicros >= StaleMicrosMax * 3 / 2)
                    index.Delete(run);
                else if (staleMicros >= StaleMicrosMax)
                    due.Add((run, keptFrom));
            }
        }
        // These come last, because a failure ends the step, and must not hold up the deletions.
        foreach ((IndexRun run, ulong keptFrom) in due)
        {
            if (HasRoomToBuild && clock.MonotonicMicros - nowMicros < SweepMicros / 4)
                Builder.Rewrite([run], keptFrom);
        }
    }
}
