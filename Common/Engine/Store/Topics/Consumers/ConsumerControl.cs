using Chorus.Common.Protocol;
using Chorus.Raft;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.KeyValue;

/// <summary>Checks and carries out a step of <see cref="StepFamily.Control"/>, whose partition exists.</summary>
internal readonly struct ConsumerControl(TopicState state, Consumer consumer, TopicStep step)
{
    private ConsumerPosition Position => consumer.Info.Positions[(int)step.Partition];

    private Partition Partition => consumer.Topic.Partitions[step.Partition];

    private string Name => $"consumer {step.Consumer} of topic {step.Topic}";

    /// <summary>The refusal; null if the step may take place.</summary>
    public TopicReply? Check() => (step.Kind, consumer.Queue) switch
    {
        (not Kind.Unpause, _) when consumer.Info.Kafka is not null =>
            Fail(Failure.WrongKind, $"{Name} is a Kafka group, whose clients decide what they read; stop them instead"),
        (Kind.Claim or Kind.Reopen or Kind.EndFifo or Kind.EndByKey, null) =>
            Fail(Failure.WrongKind, $"{Name} is an ordered one"),
        (Kind.PauseKey or Kind.ResumeKey or Kind.ClaimKey or Kind.SetJobsPerKey, not { Order: JobOrder.Key }) =>
            Fail(Failure.WrongKind, JobOrder.Key.RefusalText(step.Topic, step.Consumer)),
        (Kind.Skip or Kind.Mark, not null) => Fail(Failure.WrongKind, $"{Name} is a shared one"),
        (Kind.Retry, _) when !step.HasOffset => null,
        (Kind.Retry or Kind.Claim, { } queue) => CheckJob(queue),
        (Kind.Retry, null) when step.Offset != Position.Offset =>
            Fail(Failure.NoJob, $"{Name} stands at offset {Position.Offset}, not at {step.Offset}"),
        (Kind.Skip, _) => CheckSkip(),
        (Kind.Reopen, { } queue) => CheckReopen(queue),
        (Kind.Unshare, { } queue) => CheckEndOfOrder(queue) ?? CheckUnshare(queue),
        (Kind.EndByKey, { } queue) => CheckEndOfOrder(queue),
        (Kind.PauseKey or Kind.ClaimKey, { } queue) => CheckPause(queue),
        _ => null,
    };

    /// <summary>Refuses to take order by key from a queue that would then run the jobs of paused keys.</summary>
    public static TopicReply? CheckEndOfOrder(JobQueue queue) => queue.KeyStates.Paused.Count == 0 ? null : Fail(
        Failure.Fenced, $"consumer {queue.Name} of topic {queue.Topic.Name} has paused keys, which need order by key; "
            + $"resume them first. Client consumer list {queue.Topic.Name} {queue.Name} names them");

    public void Apply(LogIndex index, long timeMicros, TopicResult result)
    {
        switch (step.Kind)
        {
            case Kind.Pause or Kind.Unpause:
                consumer.Info.Paused = step.Kind == Kind.Pause;
                break;
            case Kind.Retry:
                result.RetriedJobs = consumer.Queue?.Retry(step, timeMicros) ?? RestartOwners(index);
                break;
            case Kind.Claim:
                result.Jobs.Add(consumer.Queue!.Claim(step, index, timeMicros));
                break;
            case Kind.PauseKey or Kind.ResumeKey:
                consumer.Queue!.Turns!.Pause(step.JobKey.Span, pauses: step.Kind == Kind.PauseKey);
                break;
            case Kind.ClaimKey:
                consumer.Queue!.ClaimKey(step, index, timeMicros, result);
                break;
            case Kind.SetJobsPerKey:
                consumer.Queue!.JobsPerKey = (int)step.Count;
                break;
            case Kind.Skip:
                Skip();
                break;
            case Kind.Reopen:
                consumer.Queue!.Reopen(step, timeMicros);
                break;
            case Kind.Unshare:
                if (consumer.Queue is not null)
                    state.Unshare(consumer.Topic, consumer);
                break;
            case Kind.EndFifo or Kind.EndByKey:
                if (consumer.Queue!.Order == (step.Kind == Kind.EndFifo ? JobOrder.Partition : JobOrder.Key))
                    consumer.Queue.Order = JobOrder.None;
                break;
            case Kind.Mark:
                CrashWatches.Mark(Position, step);
                break;
            default:
                throw TopicChanges.HasNoCase(step.Kind);
        }
        state.Digest.Change(consumer);
    }

    private static TopicReply Fail(Failure failure, string message) => new() { Failure = failure, Message = message };

    private TopicReply? CheckJob(JobQueue queue)
    {
        string? obstacle = queue.Find(step.Partition, step.Offset) switch
        {
            null when step.Offset >= Partition.End => "does not exist",
            null when queue.IsUntaken(step.Partition, step.Offset) => "has not been handed out yet",
            null when queue.Parked.MayHave(step.Partition, step.Offset) =>
                "has not been handed out yet, is finished, or is a dead letter",
            null => "is finished, or a dead letter",
            { Info.State: JobState.Leased } when step.Kind == Kind.Retry => "is running",
            _ => null,
        };
        return obstacle is null
            ? null
            : Fail(Failure.NoJob, $"job {step.Offset} of partition {step.Partition} of {Name} {obstacle}");
    }

    private TopicReply? CheckPause(JobQueue queue)
    {
        if (state.PausedKeyCount < JobRules.PausedKeysMax
            || queue.KeyStates.Find(MessageKeys.HashOfKey(step.JobKey.Span)) is { IsPaused: true })
            return null;
        return Fail(
            Failure.Limit, $"a cluster can have {Plural.Grouped(JobRules.PausedKeysMax, "paused key")}, and a purge "
                + "pauses its key too; resume some");
    }

    private TopicReply? CheckSkip()
    {
        if (consumer.Info.Members.Count > 0)
            return Fail(Failure.Fenced, $"{Name} is running, or was killed a moment ago; try again later");
        ulong next = Math.Max(Position.Offset, Partition.First);
        if (step.From < next || step.Offset > Partition.End
            || Position.Skipped.Contains(step.From) || Position.Skipped.Contains(step.Offset - 1))
            return Fail(Failure.NoJob, $"message {step.From} of topic {step.Topic} is replayed already, or trimmed");
        if (step.From > next && Position.Skipped.Count(offset => offset > next) >= JobRules.SkippedMax)
        {
            return Fail(Failure.Limit, $"{JobRules.SkippedMax} letters of topic {step.Topic} were replayed before "
                + "older ones; replay or trim those first");
        }
        return null;
    }

    private TopicReply? CheckReopen(JobQueue queue)
    {
        string job = $"job {step.Offset} of partition {step.Partition}";
        if (step.Offset < Partition.First || step.Offset >= Partition.End)
            return Fail(Failure.WrongOffset, $"topic {step.Topic} no longer has the message of {job}");
        if (queue.IsUntaken(step.Partition, step.Offset) || queue.Find(step.Partition, step.Offset) is not null
            || IsParked(queue))
            return Fail(Failure.NoJob, $"{job} is already back in the queue; discard its dead letter");
        if (!queue.CanReopen)
        {
            return Fail(Failure.Limit, $"{Name} has no room for more jobs that run or wait for a retry; let its "
                + "workers finish some, and try again");
        }
        return null;
    }

    // Only the key of a message tells whether it is parked. If the step does not name that, Unpark notices the job.
    private bool IsParked(JobQueue queue)
    {
        if (!step.HasJobKey && !step.HasKeyless)
            return false;
        ulong keyHash = step.HasJobKey ? MessageKeys.HashOfKey(step.JobKey.Span) : MessageKeys.None;
        return queue.Parked.Find(step.Partition, keyHash)?.Spans(step.Offset) == true;
    }

    private TopicReply? CheckUnshare(JobQueue queue)
    {
        if (queue.HasLeases)
        {
            return Fail(Failure.Fenced, $"{Name} has running jobs; stop its workers, and wait for the lease of any "
                + "that has crashed");
        }
        ConsumerPosition? mixed = consumer.Info.Positions.FirstOrDefault(
            one => one.Untaken - one.Offset > one.OpenJobs || queue.Parked.IsEstimated(one.Partition));
        return mixed is null ? null : Fail(
            Failure.WrongOffset, $"{Name} would repeat the jobs that it has finished after job {mixed.Offset} of "
                + $"partition {mixed.Partition}; let that job finish, give it up, or accept the repeats with: Client "
                + $"consumer reset {step.Topic} {step.Consumer} -to {mixed.Offset} -partition {mixed.Partition}");
    }

    private uint RestartOwners(LogIndex index)
    {
        uint count = 0;
        foreach (ConsumerPosition position in consumer.Info.Positions)
        {
            if (position.Owner.Length == 0 || (step.HasPartition && position != Position))
                continue;
            position.Generation = index.Value;
            if (position.Offset < consumer.Topic.Partitions[position.Partition].End)
                count++;
        }
        return count;
    }

    private void Skip()
    {
        for (ulong offset = step.From; offset < step.Offset; offset++)
            Position.Skipped.Add(offset);
        ulong next = Math.Max(Position.Offset, Partition.First);
        while (Position.Skipped.Contains(next))
            next++;
        consumer.Commit(step.Partition, next);
    }
}
