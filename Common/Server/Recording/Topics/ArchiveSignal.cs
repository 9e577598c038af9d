namespace Chorus.Common.Hosting;

/// <summary>Wakes the readers that wait at the ports of a Logger when an archive has changed. Thread-safe.</summary>
internal sealed class ArchiveSignal
{
    // Longer than a fetch waits, after which its reader asks again.
    private const long InterestMs = 3_000;

    // By the hash of a topic's name, since readers may wait for any number of topics that do not exist.
    private readonly TaskCompletionSource?[] _next = new TaskCompletionSource?[1_024];
    private long _awaitedUntilMs;

    /// <summary>Whether a reader has waited lately.</summary>
    public bool IsAwaited => Environment.TickCount64 < Volatile.Read(ref _awaitedUntilMs);

    /// <summary>Ends at the next change of a topic, or earlier. A reader takes it before it looks at the archives.
    /// </summary>
    public Task NextChange(string topic)
    {
        Volatile.Write(ref _awaitedUntilMs, Environment.TickCount64 + InterestMs);
        lock (_next)
            return (_next[SlotOf(topic)] ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
    }

    /// <summary>One topic has changed.</summary>
    public void NoteChange(string topic) => Wake(SlotOf(topic));

    /// <summary>Any topic may have changed.</summary>
    public void NoteChange()
    {
        for (int slot = 0; slot < _next.Length; slot++)
            Wake(slot);
    }

    private int SlotOf(string topic) => (int)((uint)topic.GetHashCode(StringComparison.Ordinal) % _next.Length);

    private void Wake(int slot)
    {
        TaskCompletionSource? waiting;
        lock (_next)
        {
            waiting = _next[slot];
            _next[slot] = null;
        }
        waiting?.SetResult();
    }
}
