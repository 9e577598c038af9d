using Chorus.Common.Protocol;
using Chorus.Raft;
using Action = Chorus.Common.Protocol.JobReceipt.Types.Action;
using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The jobs of a shared consumer. It stores only the open ones: those that were taken and are not finished. In each
/// partition, the consumer's offset is the floor, its oldest open or untaken job.
/// </summary>
internal sealed class JobQueue(TopicState state, Topic topic, Consumer consumer)
{
    // Deadlines are rounded up to this, so that many jobs share one WAKE.
#if CHORUS_SIMULATION
    private const long TickMicros = 20_000;
#else
    private const long TickMicros = 100_000;
#endif

    private readonly SortedDictionary<uint, SortedDictionary<ulong, Job>> _byPartition = [];

    // Each open job is in one of these.
    private readonly SortedSet<Job> _ready = new(Job.ByDeadline);
    private readonly SortedSet<Job> _suspects = new(Job.ByDeadline);
    private readonly SortedSet<Job> _leased = new(Job.ByDeadline);
    private readonly SortedSet<Job> _delayed = new(Job.ByDeadline);

    public Topic Topic => topic;

    /// <summary>The name of the consumer.</summary>
    public string Name => consumer.Info.Name;

    /// <summary>The open jobs, in a fixed order.</summary>
    public IEnumerable<Job> Jobs => _byPartition.Values.SelectMany(jobs => jobs.Values);

    /// <summary>Whether a worker holds a job.</summary>
    public bool HasLeases => _leased.Count > 0;

    /// <summary>The jobs that this node has seen handed out. Not replicated.</summary>
    public long TakenCount { get; private set; }

    private IList<ConsumerPosition> Positions => consumer.Info.Positions;

    // How many new jobs may be opened.
    private int Room => Math.Min(
        JobRules.OpenJobsMax - _ready.Count - _suspects.Count - _leased.Count - _delayed.Count,
        JobRules.AllOpenJobsMax - state.JobCount);

    /// <summary>The oldest job of a partition that is not finished.</summary>
    public ulong FloorOf(Partition partition) => Positions[partition.Number].Offset;

    /// <summary>How many jobs takes would get now.</summary>
    public long CountAvailable(bool withSuspects)
    {
        long room = TopicMutants.FullQueuesOffer ? long.MaxValue : Room;
        return _ready.Count + (withSuspects ? _suspects.Count : 0) + Math.Min(CountUntaken(), room);
    }

    /// <summary>When a WAKE would first change something; <see cref="long.MaxValue"/>: never.</summary>
    public long DueMicros(bool sparesLeases) => Math.Min(
        TopicMutants.RetriesNeverCome ? long.MaxValue : FirstDeadline(_delayed),
        sparesLeases ? long.MaxValue : FirstDeadline(_leased));

    /// <summary>What would come of a receipt.</summary>
    public JobOutcome Judge(JobReceipt receipt)
    {
        if (receipt.Epoch != topic.Epoch || receipt.Partition >= Positions.Count
            || receipt.Offset >= Positions[(int)receipt.Partition].Untaken)
            return JobOutcome.LeaseLost;
        if (Find(receipt) is not { } job)
            return JobOutcome.Settled;
        bool isValid = job.Info.Receipt != 0 && job.Info.Receipt == receipt.Index;
        return isValid || TopicMutants.StaleReceiptsSettle ? JobOutcome.Ok : JobOutcome.LeaseLost;
    }

    /// <summary>Carries out a TAKE.</summary>
    public void Take(TopicStep step, LogIndex index, long timeMicros, TopicResult result)
    {
        long dueMicros = Deadline(timeMicros, step.LeaseMs);
        if (step.TakesSuspect && _suspects.Min is { } suspect)
            Lease(suspect);
        while (result.Jobs.Count < step.Count && _ready.Min is { } retry)
            Lease(retry);

        // Takes stay with a partition for a moment, so that workers need few pages.
        int first = (int)TopicConditions.AnyPartition(topic, (ulong)(timeMicros / TickMicros));
        for (int i = 0; i < Positions.Count && result.Jobs.Count < step.Count; i++)
        {
            ConsumerPosition position = Positions[(first + i) % Positions.Count];
            ulong end = topic.Partitions[position.Partition].End;
            while (result.Jobs.Count < step.Count && position.Untaken < end && Room > 0)
                Lease(Open(position));
        }
        TakenCount += result.Jobs.Count;
        result.HasMore = CountAvailable(withSuspects: false) > 0;

        void Lease(Job job)
        {
            TopicRecord.Types.Job info = job.Info;
            info.Attempts++;
            info.Receipt = index.Value;
            Move(job, JobState.Leased, dueMicros);
            result.Jobs.Add(new TakenJob
            {
                Receipt = new()
                {
                    Partition = info.Partition,
                    Offset = info.Offset,
                    Epoch = topic.Epoch,
                    Index = index.Value,
                },
                Attempt = info.Attempts,
                Suspect = job.IsSuspect,
            });
        }
    }

    /// <summary>Carries out a SETTLE.</summary>
    public void Settle(TopicStep step, long timeMicros, TopicResult result)
    {
        foreach (JobReceipt receipt in step.Receipts)
        {
            JobOutcome outcome = Judge(receipt);
            result.Outcomes.Add(outcome);
            if (outcome == JobOutcome.Ok)
                Settle(Find(receipt)!, receipt, timeMicros);
        }
        foreach (JobReceipt receipt in step.Receipts)
        {
            if (receipt.Partition < Positions.Count && Positions[(int)receipt.Partition] is var position
                && position.Offset == receipt.Offset)
                UpdateFloor(position);
        }
        if (step.DeadLetters.Length == 0)
            return;
        consumer.Info.Shared.DeadLetters = step.DeadLetters;
        state.Digest.Change(consumer);
    }

    /// <summary>Carries out a WAKE. A job whose lease ends keeps its receipt until it is taken again.</summary>
    public void Wake(long timeMicros, bool sparesLeases)
    {
        while (FirstDeadline(_delayed) <= timeMicros || (TopicMutants.RetriesComeEarly && _delayed.Count > 0))
            Move(_delayed.Min!, JobState.Ready, _delayed.Min!.Info.DueMicros);
        while (!sparesLeases && FirstDeadline(_leased) <= timeMicros)
        {
            Job job = _leased.Min!;
            job.Info.Lapses++;
            if (TopicMutants.CrashesUseNoAttempt)
                job.Info.Attempts--;
            Move(job, JobState.Ready, job.Info.DueMicros);
        }
    }

    /// <summary>Forgets the open jobs of a partition, and begins again at an offset, as far as that is kept.</summary>
    public void Reset(Partition partition, ulong offset)
    {
        ConsumerPosition position = Positions[partition.Number];
        CloseBefore(position, ulong.MaxValue);
        position.Untaken = Math.Clamp(offset, partition.First, partition.End);
        UpdateFloor(position);
    }

    /// <summary>Gives up the jobs whose messages an operator has trimmed, and returns their number.</summary>
    public ulong DropTrimmed(Partition partition)
    {
        ConsumerPosition position = Positions[partition.Number];
        if (position.Offset >= partition.First || TopicMutants.JobsOutliveTrim)
            return 0;
        ulong untaken = Math.Max(position.Untaken, partition.First);
        ulong dropped = CloseBefore(position, partition.First) + (untaken - position.Untaken);
        position.Untaken = untaken;
        UpdateFloor(position);
        return dropped;
    }

    /// <summary>Forgets all open jobs, because the consumer is deleted.</summary>
    public void Clear()
    {
        foreach (ConsumerPosition position in Positions)
            CloseBefore(position, ulong.MaxValue);
    }

    /// <summary>Ends all leases, which workers of the cluster before a restore have held.</summary>
    public void EndLeases()
    {
        while (_leased.Min is { } job)
            Move(job, JobState.Ready, dueMicros: 0);
    }

    /// <summary>Takes a job of a snapshot; false if it does not fit.</summary>
    public bool TryLoad(TopicRecord.Types.Job info)
    {
        var job = new Job(info);
        if (info.Partition >= Positions.Count || !TryAdd(job))
            return false;
        SetOf(job).Add(job);
        state.Digest.Change(job);
        return true;
    }

    /// <summary>Counts the jobs for a query or the status.</summary>
    public JobCounts Describe() => new()
    {
        Waiting = (ulong)(_ready.Count + _suspects.Count + CountUntaken()),
        Running = (ulong)_leased.Count,
        Delayed = (ulong)_delayed.Count,
        Dead = CountDeadLetters(),
        OldestMicros = topic.Partitions.Min(partition => partition.PublishedMicros(FloorOf(partition))) ?? 0,
    };

    private static long FirstDeadline(SortedSet<Job> jobs) => jobs.Min?.Info.DueMicros ?? long.MaxValue;

    private static long Deadline(long timeMicros, uint afterMs) =>
        (timeMicros + (afterMs * 1_000L) + TickMicros - 1) / TickMicros * TickMicros;

    private void Settle(Job job, JobReceipt receipt, long timeMicros)
    {
        switch (receipt.Action)
        {
            case Action.Ack:
                Close(job, Positions[(int)receipt.Partition]);
                break;
            case Action.Extend when TopicMutants.ExtendedLeasesEnd:
                break;
            case Action.Extend:
                Move(job, JobState.Leased, Deadline(timeMicros, receipt.AfterMs));
                break;
            default:
                job.Info.Receipt = 0;
                if (receipt.Action == Action.Refund)
                    job.Info.Attempts--;
                if (receipt.AfterMs == 0)
                    Move(job, JobState.Ready, timeMicros);
                else
                    Move(job, JobState.Delayed, Deadline(timeMicros, receipt.AfterMs));
                break;
        }
    }

    private long CountUntaken()
    {
        ulong count = 0;
        for (int i = 0; i < Positions.Count; i++)
            count += topic.Partitions[i].End - Positions[i].Untaken;
        return (long)count;
    }

    private ulong CountDeadLetters()
    {
        if (state.Find(consumer.Info.Shared.DeadLetters) is not { } letters)
            return 0;
        return letters.Consumers.TryGetValue(JobRules.ReplayerOf(topic.Name, Name), out Consumer? replayer)
            ? replayer.LagOf(isArchived: false)
            : (ulong)letters.Partitions.Sum(partition => (long)(partition.End - partition.First));
    }

    private Job? Find(JobReceipt receipt) =>
        _byPartition.GetValueOrDefault(receipt.Partition)?.GetValueOrDefault(receipt.Offset);

    private IEnumerable<Job> JobsOf(ConsumerPosition position) =>
        _byPartition.GetValueOrDefault(position.Partition)?.Values ?? Enumerable.Empty<Job>();

    private SortedSet<Job> SetOf(Job job) => job.Info.State switch
    {
        JobState.Leased => _leased,
        JobState.Delayed => _delayed,
        _ => job.IsSuspect ? _suspects : _ready,
    };

    private bool TryAdd(Job job)
    {
        if (!_byPartition.TryGetValue(job.Info.Partition, out SortedDictionary<ulong, Job>? jobs))
            _byPartition[job.Info.Partition] = jobs = [];
        if (!jobs.TryAdd(job.Info.Offset, job))
            return false;
        state.JobCount++;
        return true;
    }

    // The job is in no set until it is moved.
    private Job Open(ConsumerPosition position)
    {
        var job = new Job(new()
        {
            Files = topic.Files,
            Consumer = Name,
            Partition = position.Partition,
            Offset = position.Untaken++,
        });
        TryAdd(job);
        position.OpenJobs++;
        state.Digest.Change(consumer);
        return job;
    }

    private void Move(Job job, JobState next, long dueMicros)
    {
        SetOf(job).Remove(job);
        job.MoveTo(next, dueMicros);
        SetOf(job).Add(job);
        state.Digest.Change(job);
    }

    private void Close(Job job, ConsumerPosition position)
    {
        SetOf(job).Remove(job);
        _byPartition[position.Partition].Remove(job.Info.Offset);
        position.OpenJobs--;
        state.JobCount--;
        state.Digest.Remove(job);
        state.Digest.Change(consumer);
    }

    private ulong CloseBefore(ConsumerPosition position, ulong offset)
    {
        Job[] jobs = [.. JobsOf(position).TakeWhile(job => job.Info.Offset < offset)];
        foreach (Job job in jobs)
            Close(job, position);
        return (ulong)jobs.Length;
    }

    private void UpdateFloor(ConsumerPosition position)
    {
        Job? oldest = JobsOf(position)
            .FirstOrDefault(job => !TopicMutants.FloorPassesRetries || job.Info.State == JobState.Leased);
        position.Offset = oldest?.Info.Offset ?? position.Untaken;
        state.Digest.Change(consumer);
    }
}
