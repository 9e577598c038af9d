namespace Chorus.Common.Reading;

/// <summary>
/// Lets a few subscribers at a time scan one page each, in the order of their arrival. Thousands that resume at once
/// would otherwise take all threads. Thread-safe.
/// </summary>
internal sealed class ScanTurns(DispatchOptions options)
{
    private readonly Queue<TaskCompletionSource> _waiting = [];
    private int _taken;

    /// <summary>How many wait for a turn.</summary>
    public int Waiting
    {
        get
        {
            lock (_waiting)
                return _waiting.Count;
        }
    }

    /// <summary>Waits for a turn, which the caller must <see cref="Release"/> unless the wait is cancelled.</summary>
    public async Task TakeAsync(CancellationToken cancellation)
    {
        var turn = new TaskCompletionSource();
        lock (_waiting)
        {
            if (_taken == options.Turns)
            {
                _waiting.Enqueue(turn);
            }
            else
            {
                _taken++;
                Grant(turn);
            }
        }
        using (cancellation.UnsafeRegister(_ => turn.TrySetCanceled(cancellation), null))
            await turn.Task.ConfigureAwait(false);
    }

    public void Release()
    {
        lock (_waiting)
        {
            if (_waiting.TryDequeue(out TaskCompletionSource? next))
                Grant(next);
            else
                _taken--;
        }
    }

    // Even a free turn begins after the work that waits for a thread, so that a long scan does not keep one.
    private void Grant(TaskCompletionSource turn) => options.Post(() =>
    {
        if (!turn.TrySetResult())
            Release();
    });
}
