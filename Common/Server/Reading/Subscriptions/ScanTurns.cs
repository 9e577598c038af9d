namespace Chorus.Common.Reading;

/// <summary>
/// Lets a few subscribers at a time scan one page each, in the order of their arrival. Thousands that resume at once
/// would otherwise take all threads. Each subscriber waits here at most once, which bounds the queue. Thread-safe.
/// </summary>
internal sealed class ScanTurns(DispatchOptions options)
{
    private readonly Queue<TaskCompletionSource> _waiting = [];
    private int _taken;

    /// <summary>Waits for a turn, which the caller must <see cref="Release"/>.</summary>
    public Task TakeAsync()
    {
        var turn = new TaskCompletionSource();
        lock (_waiting)
        {
            if (_taken == options.Turns)
            {
                _waiting.Enqueue(turn);
                return turn.Task;
            }
            _taken++;
        }
        // Even a free turn begins after the work that waits for a thread, so that a long scan does not keep one.
        options.Post(turn.SetResult);
        return turn.Task;
    }

    public void Release()
    {
        lock (_waiting)
        {
            if (_waiting.TryDequeue(out TaskCompletionSource? next))
                options.Post(next.SetResult);
            else
                _taken--;
        }
    }
}
