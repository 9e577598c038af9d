namespace Chorus.Common.Hosting;

/// <summary>Wakes the readers that wait at the ports of a Logger when an archive has changed. Thread-safe.</summary>
internal sealed class ArchiveSignal
{
    // Longer than a fetch waits, after which its reader asks again.
    private const long InterestMs = 3_000;

    private TaskCompletionSource _next = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _awaitedUntilMs;

    /// <summary>Whether a reader has waited lately.</summary>
    public bool IsAwaited => Environment.TickCount64 < Volatile.Read(ref _awaitedUntilMs);

    /// <summary>Ends at the next change. A reader takes it before it looks at the archives.</summary>
    public Task NextChange()
    {
        Volatile.Write(ref _awaitedUntilMs, Environment.TickCount64 + InterestMs);
        return Volatile.Read(ref _next).Task;
    }

    public void NoteChange() =>
        Interlocked.Exchange(ref _next, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();
}
