using Chorus.Common.Log;

namespace Chorus.Testing;

/// <summary>One thread of a node: its loop runs when something may be there to do, or its time has come.</summary>
/// <param name="world">Time.</param>
/// <param name="work">One round of the loop.</param>
internal sealed class TestThread(TestWorld world, Action work)
{
    private const int LagMicros = 20;

    private bool _hasEnded;
    private long _wakeAt = long.MaxValue;

    /// <summary>Something may be there to do.</summary>
    public void Wake() => WakeAt(world.Events.Now + LagMicros);

    /// <summary>Something will be there to do at a true time, if not before.</summary>
    public void WakeAt(long at)
    {
        at = Math.Max(at, world.Events.Now + 1);
        if (_hasEnded || at >= _wakeAt)
            return;
        _wakeAt = at;
        world.Events.At(at, () => Run(at));
    }

    /// <summary>The thread is gone.</summary>
    public void End() => _hasEnded = true;

    private void Run(long at)
    {
        // A wake-up that an earlier one has overtaken.
        if (_hasEnded || at != _wakeAt)
            return;
        _wakeAt = long.MaxValue;
        work();
    }
}

/// <summary>A disk thread that takes a moment for each job and never fails.</summary>
/// <param name="world">Time.</param>
/// <param name="wake">Called when a job is done.</param>
internal sealed class TestDisk(TestWorld world, Action wake) : IDiskExecutor
{
    private const int JobMicros = 200;

    private bool _hasEnded;

    public void Post(IDiskJob job) => world.Events.After(JobMicros, () =>
    {
        if (_hasEnded)
            return;
        DiskWork.Run(job);
        wake();
    });

    /// <summary>The thread is gone.</summary>
    public void End() => _hasEnded = true;
}
