namespace Chorus.Kafka.Port;

/// <summary>
/// Notices that this process has stood still. A request that it reads afterwards may have waited in its socket for
/// all that time. Thread-safe.
/// </summary>
internal sealed class PauseWatch : IDisposable
{
    /// <summary>No client gives a request up for a shorter pause.</summary>
    public const int PauseMs = 1_000;

    private const int TickMs = PauseMs / 2;

    // Long enough to read what has arrived during a pause.
    private const int RememberedMs = 10_000;

    private readonly Timer _timer;
    private long _tickedAtMs = Environment.TickCount64;
    private long _rememberedUntilMs;

    public PauseWatch() => _timer = new Timer(_ => Tick(), state: null, TickMs, TickMs);

    /// <summary>Whether a pause has ended a moment ago. The timer need not have noticed that yet.</summary>
    public bool HasPaused
    {
        get
        {
            long nowMs = Environment.TickCount64;
            return nowMs - Volatile.Read(ref _tickedAtMs) > PauseMs || nowMs < Volatile.Read(ref _rememberedUntilMs);
        }
    }

    public void Dispose() => _timer.Dispose();

    private void Tick()
    {
        long nowMs = Environment.TickCount64;
        if (nowMs - Volatile.Read(ref _tickedAtMs) > PauseMs)
            Volatile.Write(ref _rememberedUntilMs, nowMs + RememberedMs);
        Volatile.Write(ref _tickedAtMs, nowMs);
    }
}
