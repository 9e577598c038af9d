using Chorus.Common.Protocol;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>What a commit applies in its record.</summary>
/// <param name="Edit">The conditions and writes of keys; null if there are none.</param>
/// <param name="Publishes">The messages.</param>
internal sealed record CommitEffects(KvCommand? Edit, IReadOnlyList<TopicStep> Publishes)
{
    /// <summary>For a commit that only stores an offset.</summary>
    public static CommitEffects None { get; } = new(null, []);

    /// <summary>Whether there are none.</summary>
    public bool IsEmpty => Edit is null && Publishes.Count == 0;
}

/// <summary>How a commit has ended.</summary>
/// <param name="Outcome">Counts only without an error.</param>
/// <param name="Error">Why it was refused, or why its outcome is unknown.</param>
internal readonly record struct CommitResult(CommitOutcome Outcome, Exception? Error = null)
{
    /// <summary>The result of a commit that has failed.</summary>
    public static CommitResult Of(Exception error) => new(CommitOutcome.Fenced, error);
}

/// <summary>Sends one commit of a partition at a time, and judges the responses. Needs the member's lock.</summary>
/// <remarks>
/// A commit names the offset that it replaces. So it can be sent again, even in another generation, and of two members
/// that have handled a message only one applies its effects.
/// </remarks>
internal sealed class CommitSender(
    ConsumerMembership member, OwnedPartition partition, ulong topicId, ConsumerPosition position)
{
    private const long PauseMs = 200;

    // How long a commit waits for the slot of a topic that it would create.
    private const long MoveMsMax = 5_000;

    private ulong _generation = position.Generation;

    /// <summary>The offset that the cluster has stored, as far as this member knows.</summary>
    public ulong StoredOffset { get; private set; } = position.Offset;

    /// <summary>Why the commit is being repeated; null if it is not.</summary>
    public ChorusClientException? Outage { get; private set; }

    /// <summary>Sends a commit. The next one must wait for its result.</summary>
    public void Send(ulong offset, CommitEffects effects, Action<CommitResult> done) =>
        Send(new Attempt(offset, effects, done, member.Requests.NowMs));

    private void Send(Attempt attempt)
    {
        if (partition.IsFenced)
        {
            End(attempt, Outage is null ? new CommitResult(CommitOutcome.Fenced) : CommitResult.Of(Outage));
            return;
        }
        TopicStep commit = member.Requests.StepOf(Kind.Commit, topicId);
        commit.Partition = position.Partition;
        commit.Generation = _generation;
        commit.From = StoredOffset;
        commit.Offset = attempt.Offset;
        TopicStep[] steps = [commit, .. attempt.Effects.Publishes];
        member.Requests.Write(
            attempt.Effects.Edit is { } edit ? TopicCommand.Write(edit, steps) : TopicCommand.Write(steps),
            (reply, error) => OnReply(attempt, reply, error));
    }

    private void OnReply(Attempt attempt, TopicReply? reply, ChorusClientException? error)
    {
        if (error is not null)
        {
            OnError(error is WriteOutcomeUnknownException ? attempt with { MayBeApplied = true } : attempt, error);
            return;
        }
        switch (reply)
        {
            case { Failure: Failure.None }:
            case { Failure: Failure.WrongOffset, Step: 0, Results: [var stored] }
                when attempt.MayBeApplied && stored.Offset == attempt.Offset:
                StoredOffset = attempt.Offset;
                End(attempt, new CommitResult(CommitOutcome.Committed));
                break;
            case null or { Failure: Failure.WrongOffset, Step: > 0 }:
                End(attempt, new CommitResult(CommitOutcome.ConditionFailed));
                break;
            case { Failure: Failure.Fenced, Step: 0 }:
                partition.Lose();
                member.Requests.Describe((topic, failure) => OnDescribed(attempt, topic, failure));
                break;
            case { Failure: Failure.WrongOffset or Failure.NoConsumer, Step: 0 }:
            case { Failure: Failure.NoTopic or Failure.NoPartition, Step: 0 } when member.Options.TopicId == 0:
                End(attempt, new CommitResult(CommitOutcome.Fenced));
                break;
            case { Failure: Failure.Moving } when member.Requests.NowMs - attempt.BeganMs < MoveMsMax:
                member.Requests.After(PauseMs, () => Send(attempt));
                break;
            default:
                OnError(attempt, TopicException.Of(reply));
                break;
        }
    }

    // A new owner waits for the last commits of a running member (see Handover), but not of one whose lease has ended.
    private void OnDescribed(Attempt attempt, TopicInfo? topic, ChorusClientException? error)
    {
        if (error is not null)
        {
            OnError(attempt, error);
            return;
        }
        ConsumerInfo? consumer = member.Requests.ConsumerIn(topic);
        ConsumerPosition? current = consumer?.Positions.ElementAtOrDefault((int)position.Partition);
        // The effects may be those of a message that a SKIP has committed since.
        if (current is null || current.Generation == _generation || current.Skipped.Except(position.Skipped).Any()
            || (current.Owner.Length > 0 && !consumer!.Members.Any(other => other.Name == member.Name)))
        {
            End(attempt, new CommitResult(CommitOutcome.Fenced));
            return;
        }
        _generation = current.Generation;
        Send(attempt);
    }

    private void OnError(Attempt attempt, ChorusClientException error)
    {
        if (!member.Options.RetriesMessages || !TopicResponses.IsOutage(error))
        {
            End(attempt, CommitResult.Of(error));
            return;
        }
        NoteOutage(error);
        Attempt next = attempt with { Failures = attempt.Failures + 1 };
        member.Requests.After(MemberRequests.PauseMsAfter(next.Failures, PauseMs), () => Send(next));
    }

    private void End(Attempt attempt, CommitResult result)
    {
        NoteOutage(null);
        attempt.Done(result);
    }

    private void NoteOutage(ChorusClientException? error)
    {
        if (Outage == error)
            return;
        Outage = error;
        member.NoteChange();
    }

    private sealed record Attempt(ulong Offset, CommitEffects Effects, Action<CommitResult> Done, long BeganMs)
    {
        /// <summary>Whether it was sent before without a response.</summary>
        public bool MayBeApplied { get; init; }

        public int Failures { get; init; }
    }
}
