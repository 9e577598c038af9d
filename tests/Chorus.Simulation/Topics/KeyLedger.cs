using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;

namespace Chorus.Simulation.Topics;

/// <summary>
/// Checks order by key against the keys of the model's messages, before <see cref="JobLedger"/> enters a step.
/// </summary>
/// <param name="store">The state after the last command.</param>
/// <param name="seen">Counts situations.</param>
internal sealed class KeyLedger(KvStateMachine store, Situations seen)
{
    /// <summary>A NOTE_KEYS has succeeded.</summary>
    public void CheckHashes(ModelTopic topic, TopicStep step)
    {
        ModelQueue queue = topic.Queues[step.Consumer];
        foreach (KeyRange range in step.Keys)
        {
            foreach ((int i, ulong hash) in range.KeyHashes.Index())
            {
                var place = new JobReceipt { Partition = range.Partition, Offset = range.From + (ulong)i };
                if (hash != queue.HashOf(place))
                    throw new Violation("the leader reads the right keys", $"{place} gets {hash}");
                seen.NoteIf(i == 0 && !range.HasLabel && queue.Knows(place), Situation.KeyOfOpenJobRead);
            }
        }
        if (ActualOf(step).Keys is not OldestFirst)
            return;
        int waiting = ActualOf(step).Waiting.Count;
        seen.NoteIf(waiting > JobRules.LookAhead, Situation.LookAheadFull);
        if (waiting > JobRules.LookAhead + JobRules.KeysPerStep)
            throw new Violation("the look-ahead is bounded", $"{waiting} messages wait after {step}");
    }

    /// <summary>A take of any queue has succeeded.</summary>
    public void Take(ModelQueue queue, TopicStep step, TopicResult result, long timeMicros)
    {
        if (queue.Order != JobOrder.Key)
            return;
        if (queue.JobsPerKey > 1)
        {
            CheckLimit(queue, result, timeMicros);
            return;
        }
        JobReceipt[] keyed = [.. result.Jobs.Select(job => job.Receipt).Where(job => queue.MessageOf(job).HasKey)];
        if (keyed.DistinctBy(job => queue.MessageOf(job).Key).Count() < keyed.Length)
            throw new Violation("a key runs one job at a time", $"{step} gets {result}");
        foreach (JobReceipt taken in keyed)
        {
            JobReceipt[] others = [.. OthersWithKeyOf(queue, taken)];
            bool hasMoved =
                others.Any(one => queue.PeriodOf(one) != queue.PeriodOf(taken) && one.Partition != taken.Partition);
            seen.NoteIf(hasMoved, Situation.KeyMovedWithUnfinishedJobs);
            if (others.FirstOrDefault(other => MustPrecede(queue, other, taken, queue.Knows(taken))) is { } older)
                throw new Violation("a queue hands out the oldest job of a key", $"{taken} has overtaken {older}");
            Displace(queue, taken, timeMicros);
        }
        if (result.Jobs.Count < step.Count && !queue.IsPaused && step.Kind.Order().Accepts(JobOrder.Key)
            && ActualOf(step).Keys is OldestFirst)
            CheckWaiting(queue, step);
    }

    /// <summary>A valid receipt is used. The effects of a job commit with its acknowledgement.</summary>
    public void Settle(ModelQueue queue, JobReceipt receipt)
    {
        ModelJob job = queue.JobOf(receipt);
        if (queue.Order != JobOrder.Key || receipt.Action != JobReceipt.Types.Action.Ack || !job.IsInOrder)
            return;
        seen.Note(Situation.JobFinishedInOrder);
        if (OthersWithKeyOf(queue, receipt).FirstOrDefault(one => MustPrecede(queue, one, receipt, job.IsRetry))
            is { } older)
            throw new Violation("the effects of a key commit in order", $"{receipt} has overtaken {older}");
    }

    private static bool IsSame(JobReceipt one, JobReceipt other) =>
        one.Partition == other.Partition && one.Offset == other.Offset;

    private static IEnumerable<JobReceipt> OthersWithKeyOf(ModelQueue queue, JobReceipt job)
    {
        if (queue.MessageOf(job) is not { HasKey: true, Key: var key })
            return [];
        return Enumerable.Range(0, queue.Topic.Partitions.Length).SelectMany(queue.UnfinishedIn)
            .Where(other => !IsSame(other, job) && queue.MessageOf(other) is { HasKey: true } one && one.Key == key);
    }

    // A retry may have crossed a boundary while the queue had no order, and does not go back behind untaken messages.
    private static bool MustPrecede(ModelQueue queue, JobReceipt other, JobReceipt job, bool isRetry) =>
        other.Partition == job.Partition
            ? other.Offset < job.Offset
            : queue.PeriodOf(other) < queue.PeriodOf(job) && (!isRetry || queue.Knows(other));

    // The other open jobs with the hash must not be running, and their receipts are void from here on.
    private static void Displace(ModelQueue queue, JobReceipt taken, long timeMicros)
    {
        ulong hash = queue.HashOf(taken);
        JobReceipt[] others = [.. queue.OpenJobs.Where(one => !IsSame(one, taken) && queue.HashOf(one) == hash)];
        foreach (JobReceipt open in others)
        {
            ModelJob other = queue.JobOf(open);
            if (other.Receipt != 0 && timeMicros < other.DueMicros)
                throw new Violation("a key runs one job at a time", $"{taken} begins beside {open}");
            other.Receipt = 0;
        }
    }

    private void CheckLimit(ModelQueue queue, TopicResult result, long timeMicros)
    {
        ILookup<ulong, JobReceipt> taken = result.Jobs.Select(job => job.Receipt).ToLookup(queue.HashOf);
        foreach (IGrouping<ulong, JobReceipt> ofKey in taken.Where(one => one.Key != MessageKeys.None))
        {
            JobReceipt[] others =
                [.. queue.OpenJobs.Where(one => queue.HashOf(one) == ofKey.Key && !ofKey.Any(job => IsSame(job, one)))];
            int running = ofKey.Count()
                + others.Select(queue.JobOf).Count(job => job.Receipt != 0 && timeMicros < job.DueMicros);
            seen.NoteIf(running > 1, Situation.JobsOfKeyRanAtOnce);
            if (running > queue.JobsPerKey)
                throw new Violation("a key keeps to its limit of jobs", $"{running} run after {result}");
            if (others.Length + ofKey.Count() <= queue.JobsPerKey)
                continue;
            if (!ofKey.All(queue.Knows))
                throw new Violation("a delayed job keeps its place in the limit", $"{result} opens another");
            // A worker could otherwise extend a lapsed lease beyond the limit.
            foreach (JobReceipt other in others.Where(one => !IsLeased(queue, one)))
                queue.JobOf(other).Receipt = 0;
        }
    }

    private bool IsLeased(ModelQueue queue, JobReceipt job) =>
        store.Topics.Find(queue.Topic.Name)!.Consumers[WorkerProgram.Consumer].Queue!.Find(job.Partition, job.Offset)
            is { Info.State: TopicRecord.Types.Job.Types.State.Leased };

    private JobQueue ActualOf(TopicStep step) => store.Topics.Find(step.Topic)!.Consumers[step.Consumer].Queue!;

    // The take would have had room for more, so each message of the look-ahead must wait for a job with its hash.
    private void CheckWaiting(ModelQueue queue, TopicStep step)
    {
        JobQueue actual = ActualOf(step);
        if (!actual.HasRoom || actual.Jobs.Any(job => !job.Info.HasKeyHash))
            return;
        ILookup<ulong, JobReceipt> open = actual.Jobs
            .Select(job => new JobReceipt { Partition = job.Info.Partition, Offset = job.Info.Offset })
            .ToLookup(job => queue.HashOf(job));
        for (uint partition = 0; partition < queue.Topic.Partitions.Length; partition++)
        {
            foreach (WaitingMessage message in actual.Waiting.Of(partition))
            {
                var place = new JobReceipt { Partition = partition, Offset = message.Offset };
                ulong hash = queue.HashOf(place);
                if (hash == MessageKeys.None || !open.Contains(hash))
                    throw new Violation("a job holds up only its own key", $"{step} has left {place}");
                bool isOwnKey = open[hash].Any(job => queue.MessageOf(job).Key == queue.MessageOf(place).Key);
                seen.Note(isOwnKey ? Situation.KeyHeldUp : Situation.KeyHashesCollided);
            }
        }
    }
}
