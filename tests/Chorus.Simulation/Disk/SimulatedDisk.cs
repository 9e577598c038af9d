using Chorus.Common.Log;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Disk;

/// <summary>
/// The disk thread of one process: jobs run one after the other, writing and syncing as separate events at random
/// delays, so that a crash can fall before, between and after them.
/// </summary>
internal sealed class SimulatedDisk(EventQueue world, SeededRandom random, DiskPace pace, Action wake)
    : IDiskExecutor
{
    private const long HangPollMicros = 20_000;

    private readonly Queue<IDiskJob> _jobs = new();
    private bool _isBusy;
    private bool _isStopped;
    private long _pausedUntil;
    private DiskMonitor.Call? _hungCall;

    /// <summary>Called with whatever a job let escape: a simulated crash.</summary>
    public required Action<CrashException> Crashed { get; init; }

    /// <summary>
    /// Another thread of the same process that works on the same device: stops and hangs with this one.
    /// </summary>
    public SimulatedDisk? Companion { get; init; }

    /// <summary>The directory whose flushes take time; null: each job takes the time of one.</summary>
    public SimulatedStorage? Storage { get; init; }

    /// <summary>The directory whose reads take time; null: reads take none.</summary>
    public SimulatedStorage? ReadStorage { get; init; }

    /// <summary>Whether its jobs write nothing, and so wait for no flush.</summary>
    public bool OnlyReads { get; init; }

    /// <summary>How the thread hangs while the log goes on; null: it never does.</summary>
    public HangingFile? File { get; init; }

    private long Flushes => Storage?.Flushes ?? 0;

    private long Reads => ReadStorage?.Reads ?? 0;

    public void Post(IDiskJob job)
    {
        _jobs.Enqueue(job);
        if (!_isBusy)
            Begin();
    }

    /// <summary>The process is gone: nothing of this disk thread happens any more.</summary>
    public void Stop()
    {
        _isStopped = true;
        Companion?.Stop();
    }

    /// <summary>Nothing proceeds before a time: the thread is stopped or the device hangs.</summary>
    public void Pause(long until)
    {
        _pausedUntil = Math.Max(_pausedUntil, until);
        Companion?.Pause(until);
    }

    private void Begin()
    {
        if (!_jobs.TryDequeue(out IDiskJob? job))
            return;
        _isBusy = true;
        Later(random.Exponential(pace.WriteMicros), () => Write(job));
    }

    // A job is complete as soon as its second step has run, so the flush of that step is charged in advance.
    private void Write(IDiskJob job)
    {
        (long before, long readsBefore) = (Flushes, Reads);
        Step(job, job.Write, () =>
        {
            long charged = Math.Max(1, Flushes - before + (Storage is { IsDirty: true } ? 1 : 0));
            ChargeReads(Reads - readsBefore, () => Later(OnlyReads ? 0 : charged * FlushMicros(), () => Sync(job)));
        });
    }

    // One at a time, so that a job of many reads becomes fast as soon as its disk does.
    private void ChargeReads(long count, Action next)
    {
        if (count == 0 || pace.ReadMicros == 0)
            next();
        else
            Later(pace.ReadMicros, () => ChargeReads(count - 1, next));
    }

    private void Sync(IDiskJob job)
    {
        long before = Flushes;
        Step(job, job.Sync, () =>
        {
            long uncharged = Flushes - before - 1;
            if (uncharged > 0)
                Later(uncharged * FlushMicros(), Finish);
            else
                Finish();
        });
    }

    private long FlushMicros() => random.Exponential(pace.SyncMicros) + (Storage is null ? 0 : pace.SteadyFlushMicros);

    private void Finish()
    {
        _isBusy = false;
        wake();
        Begin();
    }

    private void Step(IDiskJob job, Action step, Action next)
    {
        try
        {
            step();
        }
        catch (CrashException crash)
        {
            _isStopped = true;
            Crashed(crash);
            return;
        }
        catch (Exception error) when (error is not Violation)
        {
            job.Fail(error);
            next = Finish;
        }
        next();
    }

    private void Later(long delay, Action action) => world.After(1 + delay, () => RunUnlessPaused(action));

    private void RunUnlessPaused(Action action)
    {
        if (_isStopped)
            return;
        if (_pausedUntil > world.Now)
        {
            world.At(_pausedUntil, () => RunUnlessPaused(action));
            return;
        }
        if (File is { } file && file.Hangs())
        {
            _hungCall ??= file.Caller.Begin(FileCallKind.Access, file.Path);
            world.After(HangPollMicros, () => RunUnlessPaused(action));
            return;
        }
        _hungCall?.Dispose();
        _hungCall = null;
        action();
    }
}

/// <summary>A file of a thread that may stop responding.</summary>
/// <param name="Path">Its name, for the status.</param>
/// <param name="Caller">Announces the thread's calls to the monitor of its process.</param>
/// <param name="Hangs">Whether calls to it wait now.</param>
internal sealed record HangingFile(string Path, DiskMonitor.Caller Caller, Func<bool> Hangs);

/// <summary>The files that can hang while the log is written as usual.</summary>
[Flags]
internal enum HungFiles
{
    None = 0,
    Messages = 1,
    Snapshots = 2,

    /// <summary>Those of the state machine: slots, or a log of applied commands.</summary>
    State = 4,

    /// <summary>Reads of old segments.</summary>
    OldLog = 8,
    All = Messages | Snapshots | State | OldLog,
}

/// <summary>How fast a disk is; faults change it while it runs.</summary>
internal sealed class DiskPace
{
    /// <summary>Mean time until a batch is written, in microseconds.</summary>
    public double WriteMicros { get; set; } = 50;

    /// <summary>Mean time of a sync, in microseconds.</summary>
    public double SyncMicros { get; set; } = 500;

    /// <summary>What each flush takes in addition, on a disk that is slow for good.</summary>
    public long SteadyFlushMicros { get; set; }

    /// <summary>What each read takes.</summary>
    public long ReadMicros { get; set; }
}
