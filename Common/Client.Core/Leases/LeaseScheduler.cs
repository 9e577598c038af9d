namespace Chorus.Common.Client;

/// <summary>
/// Runs the code that renews leases and notices their loss, one piece at a time and without the thread pool, which the
/// application may have used up. It is also the clock of that code. Thread-safe.
/// </summary>
/// <remarks>
/// Its timers fire on it, and a request to the cluster that starts on it also completes on it, routing included. So an
/// async method stays on the scheduler while it awaits only such requests and <see cref="DelayAsync"/>, with
/// <c>ConfigureAwait(false)</c>. Any other await, or a cancellation, leaves it.
/// <para>
/// Code on the scheduler must not block or call the application. It logs through <see cref="CallApplication"/>, cancels
/// the application's tokens through <see cref="Cancel"/>, and completes only tasks that run their continuations
/// asynchronously.
/// </para>
/// </remarks>
internal abstract class LeaseScheduler : TimeProvider
{
    [ThreadStatic]
    private static LeaseScheduler? _current;

    /// <summary>The scheduler that runs the calling code; null if none does.</summary>
    public static LeaseScheduler? Current => _current;

    /// <summary>Waits on the current scheduler if there is one, and otherwise on a timer of the given clock.</summary>
    public static Task DelayAsync(TimeSpan delay, TimeProvider time, CancellationToken cancellation) =>
        Task.Delay(delay, Current ?? time, cancellation);

    /// <summary>Calls code that may block, such as a logger, on the thread pool. Its exceptions are dropped.</summary>
    public static void CallApplication(Action call) => _ = Task.Run(call);

    /// <summary>Queues an action, which must not throw.</summary>
    public abstract void Post(Action action);

    /// <summary>
    /// Cancels a token of the application within moments. Its callbacks run neither on the scheduler nor, as a rule,
    /// on the thread pool, and their exceptions are dropped.
    /// </summary>
    public abstract void Cancel(CancellationTokenSource source);

    /// <summary>
    /// Says that the caller waits for what the timers of this scheduler will do, until it disposes the result.
    /// Simulated time passes only while somebody waits.
    /// </summary>
    public virtual IDisposable? BeginWait() => null;

    /// <summary>Runs a queued action or a timer's callback as the current scheduler.</summary>
    protected void Execute(Action action)
    {
        LeaseScheduler? outer = _current;
        SynchronizationContext? context = SynchronizationContext.Current;
        _current = this;
        // Under a context, such as that of a test framework, continuations would go to the thread pool.
        SynchronizationContext.SetSynchronizationContext(null);
        try
        {
            action();
        }
        finally
        {
            SynchronizationContext.SetSynchronizationContext(context);
            _current = outer;
        }
    }
}
