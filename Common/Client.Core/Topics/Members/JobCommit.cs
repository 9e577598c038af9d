using Chorus.Common.Protocol;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using JobAction = Chorus.Common.Protocol.JobReceipt.Types.Action;

namespace Chorus.Common.Client;

/// <summary>
/// The acknowledgement of a job with effects. It is repeated for as long as an outage lasts, which is safe because the
/// first that is applied voids the receipt. Needs the worker's lock.
/// </summary>
internal sealed class JobCommit(
    JobWorker worker, HeldJob job, CommitEffects effects, string deadLetters, Action<CommitResult> done)
{
    private const long PauseMs = 200;

    // Each refusal by a topic takes a record.
    private const long RefusedPauseMs = 1_000;

    private bool _mayBeApplied;
    private int _failures;

    /// <summary>Whether its command can hold another step.</summary>
    public bool HasRoomForTake => 1 + effects.Publishes.Count < TopicLimits.StepsMax;

    /// <summary>About the size of its command.</summary>
    public long Bytes { get; } =
        (effects.Edit?.CalculateSize() ?? 0) + effects.Publishes.Sum(step => (long)step.Messages.Length);

    public void Enqueue()
    {
        job.BeganMs = null;
        if (job.Lost.IsCancellationRequested)
            End(new CommitResult(CommitOutcome.Fenced));
        else
            worker.Commits.Add(this);
    }

    /// <summary>Sends the command once.</summary>
    /// <param name="take">Its last step; null for none.</param>
    /// <param name="answered">Gets the reply, after the place of a finished job is freed.</param>
    public void Send(TopicStep? take, Action<TopicReply?> answered)
    {
        TopicStep ack = worker.SettleStep([job.ReceiptFor(JobAction.Ack, TimeSpan.Zero)]);
        ack.DeadLetters = deadLetters;
        List<TopicStep> steps = [ack, .. effects.Publishes];
        if (take is not null)
            steps.Add(take);
        byte[] command = effects.Edit is { } edit ? TopicCommand.Write(edit, steps) : TopicCommand.Write(steps);
        worker.Requests.Write(command, (reply, error) =>
        {
            OnReply(reply, error);
            answered(reply);
        });
    }

    private void OnReply(TopicReply? reply, ChorusClientException? error)
    {
        if (error is not null)
        {
            OnError(error);
            return;
        }
        switch (reply)
        {
            case { Failure: Failure.None }:
            case { Failure: Failure.StaleReceipt, Results: [{ Outcomes: [JobOutcome.Settled] }] } when _mayBeApplied:
                End(new CommitResult(CommitOutcome.Committed));
                break;
            case null or { Failure: Failure.WrongOffset }:
                End(new CommitResult(CommitOutcome.ConditionFailed));
                break;
            case { Step: 0 }:
                End(new CommitResult(CommitOutcome.Fenced));
                break;
            // An effect moves a consumer that is running. That is no outage, and waiting need not end it.
            case { Failure: Failure.Fenced }:
                End(CommitResult.Of(new ChorusClientException(reply.Message)));
                break;
            default:
                OnError(TopicException.Of(reply));
                break;
        }
    }

    private void OnError(ChorusClientException error)
    {
        _mayBeApplied |= error is WriteOutcomeUnknownException;
        if (!IsWorthWaiting(error))
        {
            End(CommitResult.Of(error));
            return;
        }
        worker.CommitOutage = error;
        long firstMs = error is TopicException ? RefusedPauseMs : PauseMs;
        worker.Requests.After(MemberRequests.PauseMsAfter(++_failures, firstMs), Enqueue);
    }

    // Effects wait for a full topic, so that their handler does not run again. Other jobs do not need what a dead
    // letter or a denied key waits for, and so they get its place.
    private bool IsWorthWaiting(ChorusClientException error) => TopicResponses.IsOutage(error) && error switch
    {
        TopicException => deadLetters.Length == 0 && !worker.IsLeaving,
        _ => !TopicResponses.IsDenial(error),
    };

    private void End(CommitResult result)
    {
        if (_failures > 0)
            worker.CommitOutage = null;
        if (result is { Error: null, Outcome: not CommitOutcome.ConditionFailed })
            worker.Remove(job);
        done(result);
    }
}
