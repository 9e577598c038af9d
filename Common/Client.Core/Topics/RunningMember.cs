using System.Diagnostics;
using System.Runtime.ExceptionServices;

namespace Chorus.Common.Client;

/// <summary>A <see cref="ConsumerMembership"/> in a real process, with tasks in place of its callbacks.</summary>
/// <remarks>The tasks continue on the thread pool, so no code of the application runs on the lease thread.</remarks>
internal sealed class RunningMember
{
    private readonly ConsumerMembership _membership;
    private volatile TaskCompletionSource _changed = NewSignal();

    /// <summary>Starts a member.</summary>
    public RunningMember(ICommandClient client, MemberOptions options)
    {
        string id = $"{Environment.ProcessId}-{Guid.NewGuid():N}"[..18];
        _membership = new ConsumerMembership(new MemberHost(client), options, id, () => _changed.TrySetResult());
        _membership.Start();
    }

    /// <summary>Stores an offset, together with effects.</summary>
    /// <param name="partition">The partition.</param>
    /// <param name="offset">The next message to consume.</param>
    /// <param name="effects">Applied in the same record.</param>
    /// <param name="cancellation">Ends the wait, and gives the partition up.</param>
    public static async ValueTask<CommitOutcome> CommitAsync(
        OwnedPartition partition, ulong offset, CommitEffects effects, CancellationToken cancellation)
    {
        using Activity? span = TracedRequests.Start("commit");
        var done = new TaskCompletionSource<CommitResult>(TaskCreationOptions.RunContinuationsAsynchronously);
        CommitResult result;
        try
        {
            cancellation.ThrowIfCancellationRequested();
            partition.Commit(offset, effects, done.SetResult);
            result = await done.Task.WaitAsync(cancellation).ConfigureAwait(false);
        }
        catch (OperationCanceledException error)
        {
            partition.GiveUp();
            result = CommitResult.Of(error);
        }
        return OutcomeOf(result, span);
    }

    /// <summary>Notes the result of a commit in its span, and throws its error.</summary>
    public static CommitOutcome OutcomeOf(CommitResult result, Activity? span)
    {
        if (result.Error is { } failure)
        {
            TracedRequests.Fail(span, failure.GetType().FullName);
            ExceptionDispatchInfo.Throw(failure);
        }
        span?.SetTag(TracedRequests.StatusTag, result.Outcome == CommitOutcome.Committed ? "Ok" : "ConditionFailed");
        return result.Outcome;
    }

    /// <summary>The status, and a task that ends when it may have changed. For one caller at a time.</summary>
    public (MembershipStatus Status, Task Changed) Observe()
    {
        TaskCompletionSource changed = NewSignal();
        _changed = changed;
        return (_membership.Status, changed.Task);
    }

    /// <inheritdoc cref="ConsumerMembership.Leave"/>
    public Task LeaveAsync()
    {
        TaskCompletionSource left = NewSignal();
        _membership.Leave(left.SetResult);
        return left.Task;
    }

    /// <inheritdoc cref="ConsumerMembership.Abort"/>
    public void Abort() => _membership.Abort();

    private static TaskCompletionSource NewSignal() => new(TaskCreationOptions.RunContinuationsAsynchronously);
}
