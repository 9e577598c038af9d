using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Google.Protobuf.Collections;
using Action = Chorus.Common.Protocol.JobReceipt.Types.Action;
using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The jobs of a shared consumer. It stores only the open ones: those that were taken and are not finished. In each
/// partition, the consumer's offset is the floor, its oldest open or untaken job.
/// </summary>
internal sealed class JobQueue(TopicState state, Topic topic, Consumer consumer)
{
    // Deadlines are rounded up to a tick, so that many jobs share one WAKE. For the others see DelayMsAfter.
    private static long TickMicros => ScaledLimits.Current.JobTickMicros;
    private static uint PromptLapses => ScaledLimits.Current.PromptLapses;
    private static uint LapseDelayMsMin => ScaledLimits.Current.LapseDelayMsMin;
    private static uint LapseDelayMsMax => ScaledLimits.Current.LapseDelayMsMax;

    private readonly SortedDictionary<uint, SortedDictionary<ulong, Job>> _byPartition = [];

    // Each open job is in one of these.
    private readonly SortedSet<Job> _ready = new(Job.ByDeadline);
    private readonly SortedSet<Job> _suspects = new(Job.ByDeadline);
    private readonly SortedSet<Job> _leased = new(Job.ByDeadline);
    private readonly SortedSet<Job> _delayed = new(Job.ByDeadline);

    private readonly HashSet<Job> _undelivered = [];

    // The leased jobs that were handed out before.
    private int _leasedRetries;

    public Topic Topic => topic;

    /// <summary>The name of the consumer.</summary>
    public string Name => consumer.Info.Name;

    /// <summary>The open jobs, in a fixed order.</summary>
    public IEnumerable<Job> Jobs => _byPartition.Values.SelectMany(jobs => jobs.Values);

    /// <summary>Those whose last download has failed, in no order. They use no attempts, so they never die.</summary>
    public IReadOnlyCollection<Job> Undelivered => _undelivered;

    /// <summary>The jobs that workers hold.</summary>
    public IReadOnlyCollection<Job> RunningJobs => _leased;

    /// <summary>Whether a worker holds a job.</summary>
    public bool HasLeases => _leased.Count > 0;

    /// <summary>The jobs that this node has seen handed out. Not replicated.</summary>
    public long TakenCount { get; private set; }

    /// <summary>The attempts that this node has seen fail. Not replicated.</summary>
    public ulong FailedCount { get; private set; }

    public int OpenCount => _ready.Count + _suspects.Count + _leased.Count + _delayed.Count;

    /// <summary>Whether another job may be opened.</summary>
    public bool HasRoom => Room > 0;

    /// <summary>Whether new jobs wait because too many are open.</summary>
    public bool IsCrowded => Room <= 0 && CountUntaken() > 0;

    /// <summary>The jobs that neither run nor are delayed.</summary>
    public long WaitingCount => _ready.Count + _suspects.Count + CountUntaken();

    public bool IsPaused => consumer.Info.Paused;

    /// <summary>Whether it hands out its jobs by <see cref="FifoOrder"/>.</summary>
    public bool IsFifo => consumer.Info.Shared.Fifo;

    /// <summary>Which partitions have jobs with a lease.</summary>
    public PartitionLeases Leases { get; } = new();

    /// <summary>Whether any open job waits for a worker.</summary>
    public bool HasReadyJobs => _ready.Count + _suspects.Count > 0;

    private FifoOrder Fifo => new(this, Positions);

    private RepeatedField<ConsumerPosition> Positions => consumer.Info.Positions;

    // How many new jobs may be opened.
    private int Room => Math.Min(JobRules.OpenJobsMax - OpenCount, JobRules.AllOpenJobsMax - state.JobCount);

    /// <summary>The oldest job of a partition that is not finished.</summary>
    public ulong FloorOf(Partition partition) => Positions[partition.Number].Offset;

    /// <summary>How many jobs takes would get now.</summary>
    public long CountAvailable(bool withSuspects)
    {
        if (IsPaused)
            return 0;
        if (IsFifo)
            return Fifo.CountAvailable(withSuspects, Room);
        return _ready.Count + (withSuspects ? _suspects.Count : 0) + Math.Min(CountUntaken(), Room);
    }

    /// <summary>When a WAKE would first change something; <see cref="long.MaxValue"/>: never.</summary>
    public long DueMicros(bool sparesLeases) => Math.Min(
        FirstDeadline(_delayed),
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
        return isValid ? JobOutcome.Ok : JobOutcome.LeaseLost;
    }

    /// <summary>Whether all receipts of a SETTLE are valid.</summary>
    public bool Accepts(TopicStep step)
    {
        for (int i = 0; i < step.Receipts.Count; i++)
        {
            if (Judge(step.Receipts[i]) != JobOutcome.Ok)
                return false;
        }
        return true;
    }

    /// <summary>Carries out a TAKE.</summary>
    public void Take(TopicStep step, LogIndex index, long timeMicros, TopicResult result)
    {
        result.Fifo = IsFifo;
        if (IsPaused || (step.Kind == TopicStep.Types.Kind.TakeFifo && !IsFifo))
            return;
        long dueMicros = Deadline(timeMicros, step.LeaseMs);
        if (IsFifo)
        {
            TakeInOrder(step, index, dueMicros, result);
            return;
        }
        bool takesSuspect = step.TakesSuspect;

        // Takes stay with a partition for a moment, so that workers need few pages.
        int partition = (int)TopicConditions.AnyPartition(topic, (ulong)(timeMicros / TickMicros));
        long newJobs = Math.Min(CountUntaken(), Room);
        while (result.Jobs.Count < step.Count)
        {
            Job? retry = (takesSuspect ? _suspects.Min : null) ?? _ready.Min;
            if (retry is not null && (newJobs <= 0 || IsTurnOfRetry()))
            {
                takesSuspect &= !retry.IsSuspect;
                result.Jobs.Add(HandOut(retry, isRetry: true, index, dueMicros));
                continue;
            }
            if (newJobs <= 0)
                break;
            while (Positions[partition].Untaken >= topic.Partitions[partition].End)
                partition = (partition + 1) % Positions.Count;
            newJobs--;
            result.Jobs.Add(HandOut(Open(Positions[partition]), isRetry: false, index, dueMicros));
        }
        TakenCount += result.Jobs.Count;
        result.HasMore = CountAvailable(withSuspects: false) > 0;
    }

    /// <summary>Carries out a CLAIM.</summary>
    public TakenJob Claim(TopicStep step, LogIndex index, long timeMicros)
    {
        Job job = Find(step.Partition, step.Offset)!;
        // As a take whose worker stops, so that the job loses nothing if the operator's command ends here.
        if (!job.Info.Excused)
            job.Info.Attempts++;
        job.Info.Excused = true;
        return Lease(job, index, Deadline(timeMicros, step.LeaseMs));
    }

    /// <summary>Carries out a RETRY, and returns the number of its jobs.</summary>
    public uint Retry(TopicStep step, long timeMicros)
    {
        Job[] jobs = step.HasOffset
            ? [Find(step.Partition, step.Offset)!]
            : [.. _delayed.Where(job => !step.HasPartition || job.Info.Partition == step.Partition)];
        // A single job goes before all other retries.
        long dueMicros = step.HasOffset ? Math.Min(timeMicros, FirstDeadline(_ready) - 1) : timeMicros;
        foreach (Job job in jobs)
            Move(job, JobState.Ready, dueMicros);
        return (uint)jobs.Length;
    }

    /// <summary>Carries out a REOPEN. The job has no receipt, so none from before its death can settle it.</summary>
    public void Reopen(TopicStep step, long timeMicros)
    {
        ConsumerPosition position = Positions[(int)step.Partition];
        Job job = Open(position, step.Offset);
        Move(job, JobState.Ready, timeMicros);
        UpdateFloor(position);
    }

    /// <summary>Finds an open job.</summary>
    public Job? Find(uint partition, ulong offset) =>
        _byPartition.TryGetValue(partition, out var jobs) && jobs.TryGetValue(offset, out Job? job) ? job : null;

    /// <summary>The open jobs of a partition, the oldest first.</summary>
    public IEnumerable<Job> JobsOf(ConsumerPosition position) =>
        _byPartition.GetValueOrDefault(position.Partition)?.Values ?? Enumerable.Empty<Job>();

    /// <summary>The open jobs for a query, without their errors, which would make the response too long.</summary>
    /// <param name="takenBy">See <see cref="TopicQuery.TakenBy"/>; 0: all.</param>
    public IEnumerable<TopicRecord.Types.Job> List(ulong takenBy = 0) =>
        Jobs.Where(job => takenBy == 0 || job.Info.Receipt == takenBy).Select(job => Listed(job, ByteString.Empty));

    /// <summary>Some of them with their errors.</summary>
    public IEnumerable<TopicRecord.Types.Job> ListErrors(IEnumerable<JobReceipt> places) =>
        places.Take(JobErrors.QueriedMax).Select(Find).OfType<Job>().Select(job => Listed(job, job.Info.Error));

    /// <summary>Carries out a SETTLE.</summary>
    public void Settle(TopicStep step, long timeMicros, TopicResult result)
    {
        for (int i = 0; i < step.Receipts.Count; i++)
        {
            JobReceipt receipt = step.Receipts[i];
            JobOutcome outcome = Judge(receipt);
            result.Outcomes.Add(outcome);
            if (outcome == JobOutcome.Ok)
                Settle(Find(receipt)!, receipt, timeMicros);
        }
        for (int i = 0; i < step.Receipts.Count; i++)
        {
            JobReceipt receipt = step.Receipts[i];
            if (receipt.Partition < Positions.Count && Positions[(int)receipt.Partition] is var position
                && position.Offset == receipt.Offset)
                UpdateFloor(position);
        }
        if (step.DeadLetters.Length == 0)
            return;
        FailedCount += (ulong)step.Receipts.Count;
        consumer.Info.Shared.DeadLetters = step.DeadLetters;
        state.Digest.Change(consumer);
    }

    /// <summary>Carries out a WAKE. A job whose lease ends keeps its receipt until it is taken again.</summary>
    public void Wake(long timeMicros, bool sparesLeases)
    {
        while (FirstDeadline(_delayed) <= timeMicros)
            Move(_delayed.Min!, JobState.Ready, _delayed.Min!.Info.DueMicros);
        while (!sparesLeases && FirstDeadline(_leased) <= timeMicros)
        {
            Job job = _leased.Min!;
            if (!job.Info.Excused)
            {
                job.Info.Lapses++;
                if (IsFifo && state.Rules.FifoJobsCountCrashes)
                    job.Info.Crashes++;
                FailedCount++;
                KeepError(job, JobErrors.Lapsed);
            }
            if (state.Rules.DelaysLapsedJobs && !job.Info.Excused && job.Info.Lapses > PromptLapses)
                Move(job, JobState.Delayed, Deadline(timeMicros, DelayMsAfter(job.Info.Lapses)));
            else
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
        if (position.Offset >= partition.First)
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
        Enter(job);
        state.JobErrorBytes += info.Error.Length;
        state.Digest.Change(job);
        return true;
    }

    /// <summary>Counts the jobs for a query or the status.</summary>
    public JobCounts Describe() => new()
    {
        Waiting = (ulong)WaitingCount,
        Running = (ulong)_leased.Count,
        Delayed = (ulong)_delayed.Count,
        Dead = CountDeadLetters(),
        OldestMicros = topic.Partitions.Min(partition => partition.PublishedMicros(FloorOf(partition))) ?? 0,
        Fifo = IsFifo ? Fifo.Describe() : null,
    };

    private static TopicRecord.Types.Job Listed(Job job, ByteString error) =>
        new(job.Info) { Files = 0, Consumer = "", Receipt = 0, Error = error };

    private static long FirstDeadline(SortedSet<Job> jobs) => jobs.Min?.Info.DueMicros ?? long.MaxValue;

    private static long Deadline(long timeMicros, uint afterMs) =>
        (timeMicros + (afterMs * 1_000L) + TickMicros - 1) / TickMicros * TickMicros;

    // No worker chooses a delay when a lease lapses. Beyond the default tries this one follows the usual doubling, or a
    // worker that hangs or crashes during an outage would use up the tries of a whole day within minutes.
    private static uint DelayMsAfter(uint lapses)
    {
        int doublings = (int)Math.Min(lapses - PromptLapses - 1, 16);
        return Math.Min(LapseDelayMsMin << doublings, LapseDelayMsMax);
    }

    // While new jobs wait, retries get at most every second job, and half of the workers: they often fail slowly.
    private bool IsTurnOfRetry()
    {
        if (consumer.Info.Shared.TookRetry)
            return false;
        return _leasedRetries <= _leased.Count - _leasedRetries;
    }

    // The partitions take turns, whether their next job is a retry or a new one.
    private void TakeInOrder(TopicStep step, LogIndex index, long dueMicros, TopicResult result)
    {
        bool takesSuspect = step.TakesSuspect;
        int first = (int)consumer.Info.Shared.NextPartition;
        FifoOrder order = Fifo;
        for (int i = 0; i < Positions.Count && !result.HasMore; i++)
        {
            ConsumerPosition position = Positions[(first + i) % Positions.Count];
            if (!order.HasNext(position, out Job? retry) || (retry is null && !HasRoom))
                continue;
            bool isSuspect = retry is { IsSuspect: true };
            if (result.Jobs.Count == step.Count)
            {
                result.HasMore = !isSuspect;
                continue;
            }
            if (isSuspect && !takesSuspect)
                continue;
            takesSuspect &= !isSuspect;
            if (position.OpenJobs > 1)
                VoidReceipts(Leases.LapsedOf(position.Partition));
            if (order.Boundary is not null && result.Jobs.Count == 0)
                VoidReceipts(Leases.LapsedBehind(order.Boundary));
            consumer.Info.Shared.NextPartition = (position.Partition + 1) % (uint)Positions.Count;
            result.Jobs.Add(HandOut(retry ?? Open(position), isRetry: retry is not null, index, dueMicros));
            TakenCount++;
        }
    }

    // A job keeps its receipt when its lease lapses. If an older job is handed out next, as after a REOPEN, the worker
    // of the newer one could otherwise extend its lease or commit its effects while the older one runs.
    private void VoidReceipts(Job[] lapsed)
    {
        foreach (Job job in lapsed)
        {
            job.Info.Receipt = 0;
            Move(job, job.Info.State, job.Info.DueMicros);
        }
    }

    private TakenJob HandOut(Job job, bool isRetry, LogIndex index, long dueMicros)
    {
        if (!job.Info.Excused)
            job.Info.Attempts++;
        job.Info.Excused = false;
        if (state.Rules.RetriesTakeTurns)
        {
            // A job that was given back untried has not failed, so it leaves the turn to one that has. That holds only
            // once, or a worker that always gives a job back would keep the new jobs waiting.
            bool keepsTurn = state.Rules.UntriedJobsKeepTurn && isRetry && job.Info is { Attempts: 1, Repeated: false };
            job.Info.Repeated = isRetry;
            if (!keepsTurn)
                consumer.Info.Shared.TookRetry = isRetry;
            state.Digest.Change(consumer);
        }
        return Lease(job, index, dueMicros);
    }

    private TakenJob Lease(Job job, LogIndex index, long dueMicros)
    {
        TopicRecord.Types.Job info = job.Info;
        info.Receipt = index.Value;
        Move(job, JobState.Leased, dueMicros);
        return new TakenJob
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
            Crashes = info.Crashes,
        };
    }

    private void Settle(Job job, JobReceipt receipt, long timeMicros)
    {
        switch (receipt.Action)
        {
            case Action.Ack:
                Close(job, Positions[(int)receipt.Partition]);
                break;
            case Action.Extend:
                job.Info.Excused = receipt.Stopping && state.Rules.ExcusesStoppingWorkers;
                Move(job, JobState.Leased, Deadline(timeMicros, receipt.AfterMs));
                break;
            default:
                job.Info.Receipt = 0;
                job.Info.Excused = false;
                if (receipt.Action == Action.Refund)
                    job.Info.Attempts--;
                else
                    FailedCount++;
                if (receipt.Action == Action.Release || !receipt.Error.IsEmpty)
                {
                    KeepError(job, receipt.Error);
                    job.Info.Crashes = 0;
                }
                if (receipt.AfterMs == 0)
                    Move(job, JobState.Ready, timeMicros);
                else
                    Move(job, JobState.Delayed, Deadline(timeMicros, receipt.AfterMs));
                break;
        }
    }

    // The job must be moved afterwards, which tells the digest.
    private void KeepError(Job job, ByteString error)
    {
        if (!state.Rules.JobsKeepErrors)
            return;
        int otherBytes = state.JobErrorBytes - job.Info.Error.Length;
        int bytesMax = otherBytes < JobErrors.AllBytesMax ? JobErrors.BytesMax : JobErrors.ShortBytesMax;
        job.Info.Error = JobErrors.Cut(error, bytesMax);
        state.JobErrorBytes = otherBytes + job.Info.Error.Length;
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
        return letters.Consumers.TryGetValue(consumer.ReplayerName, out Consumer? replayer)
            ? replayer.LagOf(isArchived: false)
            : (ulong)letters.Partitions.Sum(partition => (long)(partition.End - partition.First));
    }

    private Job? Find(JobReceipt receipt) => Find(receipt.Partition, receipt.Offset);

    private SortedSet<Job> SetOf(Job job) => job.Info.State switch
    {
        JobState.Leased => _leased,
        JobState.Delayed => _delayed,
        _ => job.IsSuspect ? _suspects : _ready,
    };

    private void Enter(Job job)
    {
        SetOf(job).Add(job);
        Leases.Add(job);
        if (JobErrors.IsOfDownload(job.Info.Error))
            _undelivered.Add(job);
        if (job.Info is { State: JobState.Leased, Repeated: true })
            _leasedRetries++;
    }

    private void Exit(Job job)
    {
        if (SetOf(job).Remove(job))
            Leases.Remove(job);
        _undelivered.Remove(job);
        if (job.Info is { State: JobState.Leased, Repeated: true })
            _leasedRetries--;
    }

    private bool TryAdd(Job job)
    {
        if (!_byPartition.TryGetValue(job.Info.Partition, out SortedDictionary<ulong, Job>? jobs))
            _byPartition[job.Info.Partition] = jobs = [];
        if (!jobs.TryAdd(job.Info.Offset, job))
            return false;
        state.JobCount++;
        return true;
    }

    private Job Open(ConsumerPosition position) => Open(position, position.Untaken++);

    // The job is in no set until it is moved.
    private Job Open(ConsumerPosition position, ulong offset)
    {
        var job = new Job(new()
        {
            Files = topic.Files,
            Consumer = Name,
            Partition = position.Partition,
            Offset = offset,
        });
        TryAdd(job);
        position.OpenJobs++;
        state.Digest.Change(consumer);
        return job;
    }

    private void Move(Job job, JobState next, long dueMicros)
    {
        Exit(job);
        job.MoveTo(next, dueMicros);
        Enter(job);
        state.Digest.Change(job);
    }

    private void Close(Job job, ConsumerPosition position)
    {
        Exit(job);
        _byPartition[position.Partition].Remove(job.Info.Offset);
        position.OpenJobs--;
        state.JobCount--;
        state.JobErrorBytes -= job.Info.Error.Length;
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
        Job? oldest = JobsOf(position).FirstOrDefault();
        position.Offset = oldest?.Info.Offset ?? position.Untaken;
        state.Digest.Change(consumer);
    }
}
