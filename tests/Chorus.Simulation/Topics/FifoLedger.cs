using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;

namespace Chorus.Simulation.Topics;

/// <summary>Checks the order of a FIFO queue, before <see cref="JobLedger"/> enters a step into the model.</summary>
/// <param name="seen">Counts situations.</param>
internal sealed class FifoLedger(Situations seen)
{
    /// <summary>After each command. Few workers use a displaced receipt, so its outcome alone would seldom tell.
    /// </summary>
    public static void CheckReceipt(ModelQueue queue, TopicRecord.Types.Job job, ulong index)
    {
        var place = new JobReceipt { Partition = job.Partition, Offset = job.Offset };
        if (queue.Order != JobOrder.None && job.Receipt != 0 && queue.JobOf(place).Receipt == 0)
            throw new Violation("a take voids the other receipts of its partition", $"{job} has one at {index}");
    }

    /// <summary>A take of any queue has succeeded.</summary>
    /// <param name="queue">The model.</param>
    /// <param name="step">The take.</param>
    /// <param name="result">Its result.</param>
    /// <param name="timeMicros">Its time.</param>
    /// <param name="hasParked">Whether order by key has left messages that the leader must find first.</param>
    public void Take(ModelQueue queue, TopicStep step, TopicResult result, long timeMicros, bool hasParked)
    {
        if (result.Order() != queue.Order)
            throw new Violation("only an operator changes whether a queue keeps order", $"{step} gets {result}");
        if (!step.Kind.Order().Accepts(queue.Order) && result.Jobs.Count > 0)
            throw new Violation("a worker that asks for order gets no other jobs", $"{step} gets {result}");
        if (!queue.IsFifo || !step.Kind.Order().Accepts(queue.Order))
            return;
        JobReceipt[] open = [.. queue.OpenJobs];
        foreach (JobReceipt taken in result.Jobs.Select(job => job.Receipt))
        {
            if (taken.Offset != queue.FloorOf((int)taken.Partition))
                throw new Violation("a FIFO queue hands out the oldest job of a partition", $"{step} gets {taken}");
            if (queue.IsHeldBack((int)taken.Partition, taken.Offset))
                throw new Violation("a FIFO queue waits at a boundary", $"{step} gets {taken}");
            bool MayShareKey(JobReceipt other) => other.Partition == taken.Partition
                ? other.Offset != taken.Offset
                : queue.PeriodOf(other) != queue.PeriodOf(taken);
            foreach (JobReceipt other in open.Where(MayShareKey))
                Displace(queue.JobOf(other), taken, timeMicros);
        }
        if (queue.IsPaused || hasParked || result.Jobs.Count == step.Count)
            return;
        int[] left = [.. queue.BusyPartitions.Except(result.Jobs.Select(job => (int)job.Receipt.Partition))];
        seen.NoteIf(result.Jobs.Count > 0 && left.Length > 0, Situation.PartitionHeldUp);
        bool hasRoom = open.Length + result.Jobs.Count < JobRules.OpenJobsMax;
        int[] free = [.. left.Where(partition => !queue.IsHeldBack(partition, queue.FloorOf(partition)))];
        seen.NoteIf(free.Length < left.Length, Situation.JobHeldAtBoundary);
        // One that is running behind a boundary holds up all before it.
        bool hasLaterJob = open.Any(job => queue.IsHeldBack((int)job.Partition, job.Offset));
        if (hasRoom && !hasLaterJob && free.Except(open.Select(job => (int)job.Partition)).Any())
            throw new Violation("a job holds up only its own partition", $"{step} gets {result}");
    }

    /// <summary>A valid receipt is used. The effects of a job commit with its acknowledgement.</summary>
    public void Settle(ModelQueue queue, JobReceipt receipt)
    {
        if (!queue.IsFifo || receipt.Action != JobReceipt.Types.Action.Ack || !queue.JobOf(receipt).IsInOrder)
            return;
        seen.Note(Situation.JobFinishedInOrder);
        ulong oldest = queue.FloorOf((int)receipt.Partition);
        if (receipt.Offset != oldest)
            throw new Violation("the effects of a partition commit in order", $"{receipt} has overtaken job {oldest}");
        if (queue.IsHeldBack((int)receipt.Partition, receipt.Offset))
            throw new Violation("effects commit in order across a boundary", $"{receipt} has overtaken a job");
    }

    // The other open jobs of the partition must not be running, and their receipts are void from here on.
    private static void Displace(ModelJob other, JobReceipt taken, long timeMicros)
    {
        if (other.Receipt != 0 && timeMicros < other.DueMicros)
            throw new Violation("a partition runs one job at a time", $"{taken} begins beside another");
        other.Receipt = 0;
    }
}
