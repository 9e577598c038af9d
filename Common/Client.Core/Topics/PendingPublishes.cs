namespace Chorus.Common.Client;

/// <summary>The messages that were queued between two flushes. Guarded by the lock of their publisher.</summary>
internal sealed class PendingPublishes
{
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Exception? _failure;

    // One more than there are messages, until it is closed.
    private long _count = 1;

    /// <summary>Counts a message.</summary>
    public void Add() => _count++;

    /// <summary>Counts a message that has its result.</summary>
    public void Remove(Exception? failure)
    {
        _failure ??= failure;
        if (--_count > 0)
            return;
        if (_failure is null)
            _ended.SetResult();
        else
            _ended.SetException(_failure);
    }

    /// <summary>Takes no more messages.</summary>
    /// <returns>Ends when all have their results, and throws the first failure.</returns>
    public Task Close()
    {
        Remove(null);
        return _ended.Task;
    }
}
