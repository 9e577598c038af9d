namespace Chorus.Common.Client;

/// <summary>
/// The calls of handlers in one worker. A call can outlast its lease, and its job must then not run beside it.
/// Thread-safe.
/// </summary>
internal sealed class RunningCalls
{
    public const string EarlierHangsText = "the handler of an earlier attempt still hangs; let it obey its token";

    // Each may hold a thread for ever. Beyond this, a call that hangs keeps its place in the worker.
    private const int AbandonedMax = 128;

    private readonly Lock _lock = new();

    // With a signal once another attempt waits for the call.
    private readonly Dictionary<JobId, TaskCompletionSource?> _calls = [];
    private readonly HashSet<JobId> _abandoned = [];

    /// <summary>
    /// The clock of a handler's timeout. The application's code runs in real time also on a test cluster, whose time
    /// jumps by half a minute with each request that fails.
    /// </summary>
    public static TimeProvider HandlerTime => TimeProvider.System;

    public static string HangsText(TimeSpan timeout) =>
        $"the handler hangs past its timeout of {timeout}; let it obey its token";

    /// <summary>Begins a call; false if an earlier one for the job outlasts the wait.</summary>
    public async ValueTask<bool> TryBeginAsync(JobId job, TimeSpan patience, CancellationToken cancellation)
    {
        while (TryBegin(job) is { } earlier)
        {
            await earlier.WaitAsync(patience, HandlerTime, cancellation)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!earlier.IsCompleted)
                return false;
        }
        return true;
    }

    /// <summary>Whether the worker may go on without waiting for a call. Its result then no longer counts.</summary>
    public bool TryAbandon(JobId job)
    {
        lock (_lock)
            return _calls.ContainsKey(job) && _abandoned.Count < AbandonedMax && _abandoned.Add(job);
    }

    /// <summary>Ends a call; false if it was abandoned.</summary>
    public bool End(JobId job)
    {
        lock (_lock)
        {
            _calls.Remove(job, out TaskCompletionSource? ended);
            ended?.SetResult();
            return !_abandoned.Remove(job);
        }
    }

    // Null if it has begun; otherwise the end of the earlier call.
    private Task? TryBegin(JobId job)
    {
        lock (_lock)
        {
            if (_calls.TryAdd(job, null))
                return null;
            TaskCompletionSource ended = _calls[job] ?? new(TaskCreationOptions.RunContinuationsAsynchronously);
            _calls[job] = ended;
            return ended.Task;
        }
    }
}
