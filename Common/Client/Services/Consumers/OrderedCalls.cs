namespace Chorus.Common.Client;

/// <summary>
/// Runs the calls of an ordered consumer's handler, and abandons those that hang. Nothing receives the result of such a
/// call, so its effects are never committed. Thread-safe.
/// </summary>
internal sealed class OrderedCalls(ConsumerContext context)
{
    private readonly RunningCalls _calls = new();

    /// <summary>Makes a call once no earlier one for its message runs in this process.</summary>
    /// <exception cref="TimeoutException">This call or the earlier one hangs.</exception>
    public async Task<T> RunAsync<T>(StoredMessage message, Func<Task<T>> call, CancellationToken released)
    {
        var id = new JobId(context.Name, message.TopicId, (uint)message.Partition, (ulong)message.Offset);
        TimeSpan timeout = context.Options.Timeout;
        if (!await _calls.TryBeginAsync(id, timeout, released).ConfigureAwait(false))
        {
            released.ThrowIfCancellationRequested();
            throw new TimeoutException(RunningCalls.EarlierHangsText);
        }

        // A handler may block its thread before it returns a task.
        Task<T> running = Task.Run(call, CancellationToken.None);
        await WaitAsync(running, timeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await WaitAsync(running, JobRenewals.GraceOf(context.Options.Lease))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!running.IsCompleted && _calls.TryAbandon(id))
        {
            _ = WatchAbandonedAsync(id, running);
            // The handler may wait for the cluster. Then this throws the outage, which uses up no try.
            await context.Requests.FindAsync(context.Topic.Name, false, released).ConfigureAwait(false);
            throw new TimeoutException(RunningCalls.HangsText(timeout));
        }
        try
        {
            return await running.ConfigureAwait(false);
        }
        finally
        {
            _calls.End(id);
        }
    }

    // Also after the partition is lost, because its message in hand may still be committed.
    private static Task WaitAsync(Task running, TimeSpan time) =>
        running.WaitAsync(time, RunningCalls.HandlerTime, CancellationToken.None);

    private async Task WatchAbandonedAsync(JobId id, Task running)
    {
        context.Health.Set(
            running, $"the handler of message {id.Offset} of partition {id.Partition} is past its timeout, and hangs");
        await running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        context.Health.Clear(running);
        _calls.End(id);
    }
}
