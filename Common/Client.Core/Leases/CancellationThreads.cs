namespace Chorus.Common.Client;

/// <summary>
/// Cancels the application's tokens on a few short-lived threads. <c>CancelAsync</c> would leave the callbacks to the
/// thread pool, and linked tokens and <c>Parallel.For</c> learn of a cancellation only through a callback. Thread-safe.
/// </summary>
internal sealed class CancellationThreads(TimeProvider time)
{
    // If callbacks block all of them, a token is still cancelled after QueuedMax, and its callbacks use the pool.
    private const int ThreadsMax = 8;

    private static readonly TimeSpan QueuedMax = TimeSpan.FromMilliseconds(50);

    private readonly Lock _gate = new();
    private readonly Queue<(CancellationTokenSource Source, ITimer Fallback)> _queued = new();
    private int _threads;

    public void Cancel(CancellationTokenSource source)
    {
        lock (_gate)
        {
            if (_threads < ThreadsMax && TryStartThread(source))
                return;
            ITimer fallback = time.CreateTimer(_ => CancelOnPool(source), null, QueuedMax, Timeout.InfiniteTimeSpan);
            _queued.Enqueue((source, fallback));
        }
    }

    private static void CancelOnPool(CancellationTokenSource source) => _ = source.CancelAsync();

    private static void CancelHere(CancellationTokenSource source)
    {
        try
        {
            source.Cancel();
        }
        catch (Exception error) when (error is AggregateException or ObjectDisposedException)
        {
            // All callbacks have run, or the source is no longer in use.
        }
    }

    // Under _gate.
    private bool TryStartThread(CancellationTokenSource first)
    {
        try
        {
            new Thread(() => Run(first)) { IsBackground = true, Name = "chorus-cancel" }.UnsafeStart();
        }
        catch (OutOfMemoryException)
        {
            // The process is at its limit of threads.
            return false;
        }
        _threads++;
        return true;
    }

    private void Run(CancellationTokenSource first)
    {
        for (CancellationTokenSource? source = first; source is not null; source = TakeOrEnd())
            CancelHere(source);
    }

    private CancellationTokenSource? TakeOrEnd()
    {
        lock (_gate)
        {
            if (_queued.TryDequeue(out (CancellationTokenSource Source, ITimer Fallback) next))
            {
                next.Fallback.Dispose();
                return next.Source;
            }
            _threads--;
            return null;
        }
    }
}
