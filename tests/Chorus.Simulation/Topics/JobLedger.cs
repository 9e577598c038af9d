using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Google.Protobuf;
using JobAction = Chorus.Common.Protocol.JobReceipt.Types.Action;
using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Topics;

/// <summary>Checks the steps of shared consumers against a model that remembers finished jobs, too.</summary>
/// <param name="store">The state after the last command.</param>
/// <param name="seen">Counts situations.</param>
internal sealed class JobLedger(KvStateMachine store, Situations seen)
{
    private const ulong RestoreEvery = 8;

    private readonly FifoLedger _fifo = new(seen);
    private readonly KeyLedger _byKey = new(store, seen);
    private readonly TurnLedger _turns = new(store, seen);

    /// <summary>The jobs that a worker has done without effects.</summary>
    public HashSet<(string Stream, ulong Offset)> Handled { get; } = [];

    /// <summary>The offsets of the dead letters that were reopened or discarded.</summary>
    public HashSet<ulong> UsedLetters { get; } = [];

    /// <summary>How many steps of shared consumers were applied.</summary>
    public long StepCount { get; private set; }

    /// <summary>A step of a shared consumer has succeeded.</summary>
    public void Apply(ModelTopic topic, TopicStep step, TopicResult result, Command command)
    {
        StepCount++;
        if (step.Kind.IsShare())
            Share(topic, step);
        else if (step.Kind is Kind.EndFifo or Kind.EndByKey)
            topic.Queues[step.Consumer].End(step.Kind == Kind.EndFifo ? JobOrder.Partition : JobOrder.Key);
        else if (step.Kind == Kind.NoteKeys)
            _byKey.CheckHashes(topic, step);
        else if (step.Kind == Kind.Unpark)
            _turns.Unpark(topic.Queues[step.Consumer], step);
        else if (step.Kind is Kind.PauseKey or Kind.ResumeKey or Kind.SetJobsPerKey)
            TurnLedger.Configure(topic.Queues[step.Consumer], step);
        else if (step.Kind == Kind.ClaimKey)
            ClaimKey(topic.Queues[step.Consumer], step, result, command);
        else if (step.Kind.IsTake())
            Take(topic.Queues[step.Consumer], step, result, command);
        else if (step.Kind == Kind.Claim)
            Claim(topic.Queues[step.Consumer], step, result.Jobs[0].Receipt, command);
        else if (step.Kind == Kind.Retry)
            Retry(topic.Queues[step.Consumer], step, result);
        else if (step.Kind == Kind.Reopen)
            topic.Queues[step.Consumer].Reopen((int)step.Partition, step.Offset);
        else if (step.Kind is Kind.Pause or Kind.Unpause)
            topic.Queues[step.Consumer].IsPaused = step.Kind == Kind.Pause;
        else if (step.Kind == Kind.Settle)
            Settle(topic, step, result, command);
    }

    /// <summary>After each command: a consumer stands at its oldest unfinished job, and that is still there.</summary>
    public void CheckFloors(ModelTopic topic, Topic actual, ulong index)
    {
        foreach ((string consumer, ModelQueue queue) in topic.Queues)
        {
            JobQueue jobs = actual.Consumers[consumer].Queue!;
            foreach (Partition partition in actual.Partitions)
            {
                ulong floor = queue.FloorOf(partition.Number);
                string where = $"{consumer} in partition {partition.Number} of {topic.Name} at {index}";
                if (partition.First > floor)
                    throw new Violation("retention keeps unfinished jobs", $"job {floor} of {where} is gone");
                ulong stored = jobs.FloorOf(partition);
                // After a trim, only the leader can find out where a parked backlog goes on.
                bool isBound = stored < floor && stored == partition.First
                    && jobs.Parked.IsEstimated((uint)partition.Number);
                if (stored != floor && !isBound)
                    throw new Violation("the floor is the oldest unfinished job", $"{where}: {stored}, not {floor}");
            }
            foreach (Job job in jobs.Jobs)
            {
                CheckError(queue, job.Info, index);
                FifoLedger.CheckReceipt(queue, job.Info, index);
            }
            _turns.CheckState(queue, jobs, index);
        }
    }

    /// <summary>A command that begins with the SKIP of a dead letter has succeeded, or was refused.</summary>
    public void CheckLetter(TopicSteps steps, TopicReply reply, bool isApplied)
    {
        TopicStep skip = steps.Steps[0];
        seen.NoteIf(isApplied && steps.Steps.Count > 1, Situation.JobReopened);
        seen.NoteIf(!isApplied && reply.Step == 1, Situation.ReopeningRefused);
        if (isApplied && !UsedLetters.Add(skip.From))
            throw new Violation("a dead letter is used once", $"{steps} succeeds");
        Topic letters = store.Topics.Find(skip.Topic)!;
        // Otherwise the SKIP itself was refused.
        if (!isApplied && reply.Step == 0)
            return;
        ConsumerPosition position = letters.Consumers[skip.Consumer].Info.Positions[0];
        if (isApplied != (skip.From < position.Offset || position.Skipped.Contains(skip.From)))
            throw new Violation("a dead letter goes exactly when its job returns", $"{steps} gets {reply}");
    }

    // It may be shortened, and the end of a lease replaces it.
    private static void CheckError(ModelQueue queue, TopicRecord.Types.Job job, ulong index)
    {
        ByteString sent = queue.JobOf(new JobReceipt { Partition = job.Partition, Offset = job.Offset }).Error;
        bool Keeps(ByteString error) => job.Error.Equals(JobErrors.Cut(error, JobErrors.BytesMax))
            || job.Error.Equals(JobErrors.Cut(error, JobErrors.ShortBytesMax));
        if (!Keeps(sent) && !(job.Lapses > 0 && Keeps(JobErrors.Lapsed)))
            throw new Violation("a job keeps its last error", $"{job} at {index} should have {sent.ToBase64()}");
    }

    private void Share(ModelTopic topic, TopicStep step)
    {
        bool isNew = topic.Queues.TryAdd(step.Consumer, new ModelQueue(topic));
        if (step.Kind == Kind.Share || !(isNew || step.Converts))
            return;
        ModelQueue queue = topic.Queues[step.Consumer];
        seen.NoteIf(queue.Order != step.Kind.Order() && queue.OpenJobs.Any(), Situation.OrderBegunWithOpenJobs);
        queue.Keep(step.Kind.Order());
    }

    private void Take(ModelQueue queue, TopicStep step, TopicResult result, Command command)
    {
        if (result.HasMore && result.Jobs.Count < step.Count)
            throw new Violation("a queue offers only what it hands out", $"{step} gets {result}");
        if (result.Jobs.Count(job => job.Suspect) > (step.TakesSuspect ? 1 : 0))
            throw new Violation("a worker gets one suspect", $"{step} gets {result}");
        if (queue.IsPaused && result.Jobs.Count > 0)
            throw new Violation("a paused consumer hands out nothing", $"{step} gets {result}");
        seen.NoteIf(queue.IsPaused, Situation.PausedQueueAsked);
        bool hasParked = store.Topics.Find(step.Topic)!.Consumers[step.Consumer].Queue!.Parked.Count > 0;
        _fifo.Take(queue, step, result, command.TimeMicros, hasParked);
        _turns.Take(queue, step, result);
        _byKey.Take(queue, step, result, command.TimeMicros);
        foreach (TakenJob taken in result.Jobs)
        {
            JobReceipt receipt = taken.Receipt;
            CheckTurn(queue, receipt, taken.Attempt, hasParked);
            ModelJob job = queue.JobOf(receipt);
            if (queue.IsFinished(receipt))
                throw new Violation("a finished job never comes again", $"{taken} at {command.Index}");
            if (command.TimeMicros < job.DueMicros)
                throw new Violation("no job comes before its lease or its delay has ended", $"{taken}");
            seen.NoteIf(job.IsExcused, Situation.AttemptExcused);
            job.Attempts += job.IsExcused ? 0u : 1;
            job.IsExcused = false;
            if (taken.Attempt != job.Attempts)
                throw new Violation("each take is an attempt", $"{taken} should be attempt {job.Attempts}");
            if (taken.Crashes > job.LeasesSinceFailure)
                throw new Violation("only crashes in a row count", $"{taken} after {job.LeasesSinceFailure} leases");
            job.LeasesSinceFailure++;
            seen.NoteIf(job.Receipt != 0, Situation.JobRetakenAfterLease);
            seen.NoteIf(taken.Suspect, Situation.SuspectTaken);
            job.Receipt = receipt.Index;
            job.IsInOrder = queue.Order != JobOrder.None && queue.JobsPerKey == 1;
            job.DueMicros = command.TimeMicros + (step.LeaseMs * 1_000L);
        }
        seen.NoteIf(store.Topics.JobCount >= JobRules.OpenJobsMax && !result.HasMore, Situation.ManyJobsOpen);
        if (result.Jobs.Count > 0 && queue.Order == JobOrder.None && !hasParked)
            CheckShares(queue, step, result);
        if (result.Jobs.Count > 0 && command.Index % RestoreEvery == 0)
            CheckRestore(step, result, command);
    }

    // So the nth new job begins within 2n jobs, however many others keep failing. That count leaves out the first
    // repetition of a job that was given back untried.
    private void CheckTurn(ModelQueue queue, JobReceipt receipt, uint attempt, bool hasParked)
    {
        bool isRetry = queue.Knows(receipt);
        // With order, a new job may have to wait for the retry, and a parked one for the leader.
        bool overtakes = isRetry && queue.HasNewJob && queue.Order == JobOrder.None && !hasParked;
        seen.NoteIf(overtakes, Situation.RetryAheadOfNewJob);
        bool isUntried = isRetry && attempt == 1 && !queue.JobOf(receipt).IsRetry;
        if (!isUntried)
            queue.RetriesInRow = overtakes ? queue.RetriesInRow + 1 : 0;
        queue.NewJobsInRow = isRetry || queue.Order != JobOrder.None ? 0 : queue.NewJobsInRow + 1;
        queue.JobOf(receipt).IsRetry = isRetry;
        if (queue.RetriesInRow > 1)
            throw new Violation("a healthy job begins within a bound", $"{receipt} is the second retry ahead of one");
    }

    private void CheckShares(ModelQueue queue, TopicStep take, TopicResult result)
    {
        Job[] open = [.. store.Topics.Find(take.Topic)!.Consumers[take.Consumer].Queue!.Jobs];
        ModelJob[] running =
        [
            .. from job in open
               where job.Info.State == JobState.Leased
               select queue.JobOf(new JobReceipt { Partition = job.Info.Partition, Offset = job.Info.Offset }),
        ];
        int retries = running.Count(job => job.IsRetry);
        if (queue.HasNewJob && result.Jobs.Any(job => queue.JobOf(job.Receipt).IsRetry)
            && retries > running.Length - retries + 1)
            throw new Violation("retries leave half of the workers", $"{retries} of {running.Length} after {result}");
        if (queue.NewJobsInRow > 1 && retries == 0
            && open.Any(job => job is { Info.State: JobState.Ready, IsSuspect: false }))
            throw new Violation("a retry gets its turn", $"one is due, and {take} gets {result}");
    }

    private void ClaimKey(ModelQueue queue, TopicStep step, TopicResult result, Command command)
    {
        _turns.ClaimKey(queue, step, result);
        foreach (TakenJob job in result.Jobs)
            Claim(queue, step, job.Receipt, command);
    }

    private void Claim(ModelQueue queue, TopicStep step, JobReceipt receipt, Command command)
    {
        if ((step.Kind == Kind.Claim && !queue.Knows(receipt)) || queue.IsFinished(receipt))
            throw new Violation("only an open job is claimed", $"{step} gets {receipt}");
        ModelJob job = queue.JobOf(receipt);
        seen.NoteIf(job.Receipt != 0, Situation.RunningJobClaimed);
        job.Attempts += job.IsExcused ? 0u : 1;
        job.LeasesSinceFailure++;
        job.IsExcused = true;
        job.IsInOrder = false;
        job.Receipt = command.Index;
        job.DueMicros = command.TimeMicros + (step.LeaseMs * 1_000L);
    }

    // It must end no lease.
    private void Retry(ModelQueue queue, TopicStep step, TopicResult result)
    {
        seen.NoteIf(result.RetriedJobs > 0, Situation.DelayEndedByOperator);
        // The job goes to the front of its line.
        if (step.HasOffset)
            queue.Overtakers.Clear();
        IEnumerable<JobReceipt> named = queue.OpenJobs
            .Where(one => !step.HasOffset || (one.Partition, one.Offset) == (step.Partition, step.Offset));
        foreach (ModelJob job in named.Select(queue.JobOf).Where(job => job.Receipt == 0))
            job.DueMicros = 0;
    }

    // A restored cluster uses the same indexes again.
    private void CheckRestore(TopicStep take, TopicResult result, Command command)
    {
        var restored = new KvStateMachine();
        foreach (byte[] record in store.Topics.Encode())
            restored.Topics.TryLoad(record);
        restored.Topics.Renumber(command.TimeMicros);
        byte[] again = TopicCommand.Write(new TopicStep(take) { Count = JobRules.CountMax });
        restored.Apply(new LogIndex(command.Index), command.TimeMicros, again, new ArrayBufferWriter<byte>());
        JobQueue queue = restored.Topics.Find(take.Topic)!.Consumers[take.Consumer].Queue!;
        if (result.Jobs.FirstOrDefault(job => queue.Judge(job.Receipt) == JobOutcome.Ok) is { } valid)
            throw new Violation("a restore voids receipts", $"{valid} outlives one");
    }

    private void Settle(ModelTopic topic, TopicStep step, TopicResult result, Command command)
    {
        ModelQueue queue = topic.Queues[step.Consumer];
        foreach ((JobReceipt receipt, JobOutcome outcome) in step.Receipts.Zip(result.Outcomes))
        {
            bool isValid = queue.Knows(receipt) && !queue.IsFinished(receipt)
                && queue.JobOf(receipt).Receipt == receipt.Index;
            if (isValid != (outcome == JobOutcome.Ok))
                throw new Violation("only the last receipt settles a job", $"{receipt} gets {outcome}");
            if (!isValid && command.HasEffects)
                throw new Violation("effects need their acknowledgement", $"{receipt} gets {outcome}");
            if (!isValid)
                continue;
            ModelJob job = queue.JobOf(receipt);
            seen.NoteIf(command.TimeMicros > job.DueMicros, Situation.JobSettledAfterLease);
            seen.NoteIf(step.DeadLetters.Length > 0, Situation.DeadLetterWritten);
            string stream = TopicMember.EffectsOf(topic, step.Consumer, (int)receipt.Partition);
            if (receipt.Action == JobAction.Ack && !command.HasEffects && !Handled.Contains((stream, receipt.Offset)))
                throw new Violation("a job is done or a dead letter", $"{receipt} of {stream} is neither");
            _fifo.Settle(queue, receipt);
            _byKey.Settle(queue, receipt);
            job.DueMicros = command.TimeMicros + (receipt.AfterMs * 1_000L);
            job.IsExcused = receipt is { Action: JobAction.Extend, Stopping: true };
            job.IsDone = receipt.Action == JobAction.Ack;
            if (receipt.Action is JobAction.Release or JobAction.Refund)
                job.Receipt = 0;
            bool isPostponed = receipt is { Action: JobAction.Refund, AfterMs: > 0, Error.IsEmpty: true };
            seen.NoteIf(isPostponed, Situation.JobPostponed);
            if (receipt.Action == JobAction.Refund)
                job.Attempts--;
            bool hasFailed = receipt.Action == JobAction.Release
                || (receipt.Action == JobAction.Refund && !receipt.Error.IsEmpty);
            if (hasFailed)
                job.Error = receipt.Error;
            // A worker can extend a lease that has lapsed, so that the same take lapses again.
            if (receipt.Action == JobAction.Extend)
                job.LeasesSinceFailure++;
            if (hasFailed)
                job.LeasesSinceFailure = 0;
            seen.NoteIf(!job.Error.IsEmpty, Situation.JobErrorKept);
        }
    }

    /// <summary>The command of a step.</summary>
    internal readonly record struct Command(ulong Index, long TimeMicros, bool HasEffects);
}

/// <summary>A shared consumer of a <see cref="ModelTopic"/>, from the messages that the topic has now.</summary>
internal sealed class ModelQueue(ModelTopic topic)
{
    private readonly Dictionary<(int Partition, ulong Offset), ModelJob> _jobs = [];

    private readonly Dictionary<int, ulong> _floors =
        topic.Partitions.Index().ToDictionary(one => one.Index, one => one.Item.First);

    public bool IsPaused { get; set; }

    public JobOrder Order { get; private set; }

    public int JobsPerKey { get; private set; } = 1;

    /// <summary>The hashes of the keys that an operator has paused.</summary>
    public HashSet<ulong> PausedKeys { get; } = [];

    /// <summary>Those whose purge has not ended.</summary>
    public HashSet<ulong> PurgingKeys { get; } = [];

    /// <summary>How many messages were waiting when its keys first took turns.</summary>
    public int? WaitingAtSwitch { get; set; }

    /// <summary>For each key that offers a job in a line, the keys that were served from that line since.</summary>
    public Dictionary<(ulong KeyHash, TurnLine Line), HashSet<ulong>> Overtakers { get; } = [];

    public bool IsFifo => Order == JobOrder.Partition;

    public ModelTopic Topic => topic;

    /// <summary>The partitions that have a message which is not finished.</summary>
    public IEnumerable<int> BusyPartitions =>
        topic.Partitions.Index().Where(one => FloorOf(one.Index) < one.Item.End).Select(one => one.Index);

    /// <summary>How many of the last jobs were retries that went ahead of a new job.</summary>
    public int RetriesInRow { get; set; }

    public int NewJobsInRow { get; set; }

    /// <summary>The places of the jobs that were taken and are not finished.</summary>
    public IEnumerable<JobReceipt> OpenJobs =>
        from job in _jobs
        where !job.Value.IsDone && job.Key.Offset >= FloorOf(job.Key.Partition)
        select new JobReceipt { Partition = (uint)job.Key.Partition, Offset = job.Key.Offset };

    /// <summary>Whether a job waits for its first attempt, and may be opened.</summary>
    public bool HasNewJob => OpenJobs.Count() < JobRules.OpenJobsMax && topic.Partitions.Index()
        .Any(one => UnfinishedIn(one.Index).Any(job => !Knows(job)));

    /// <summary>Whether it has no unfinished job.</summary>
    public bool IsEmpty => topic.Partitions.Index().All(one => FloorOf(one.Index) == one.Item.End);

    /// <summary>The oldest job that is neither acknowledged, nor trimmed by the operator.</summary>
    public ulong FloorOf(int partition)
    {
        ulong floor = Math.Max(_floors.GetValueOrDefault(partition), topic.Partitions[partition].Released);
        while (_jobs.GetValueOrDefault((partition, floor)) is { IsDone: true })
            floor++;
        return _floors[partition] = floor;
    }

    /// <summary>The places of a partition's messages that are open jobs, or were never taken.</summary>
    public IEnumerable<JobReceipt> UnfinishedIn(int partition)
    {
        for (ulong offset = FloorOf(partition); offset < topic.Partitions[partition].End; offset++)
        {
            if (_jobs.GetValueOrDefault((partition, offset)) is not { IsDone: true })
                yield return new JobReceipt { Partition = (uint)partition, Offset = offset };
        }
    }

    /// <summary>Whether the job of a receipt was taken. It may be of an earlier topic with this name.</summary>
    public bool Knows(JobReceipt receipt) => _jobs.ContainsKey(((int)receipt.Partition, receipt.Offset));

    /// <summary>A dead job begins anew.</summary>
    public void Reopen(int partition, ulong offset)
    {
        if (_jobs.GetValueOrDefault((partition, offset)) is not { IsDone: true })
            throw new Violation("only a finished job is reopened", $"job {offset} of partition {partition} is not");
        _floors[partition] = Math.Min(FloorOf(partition), offset);
        _jobs[(partition, offset)] = new ModelJob();
        // A later job that is under way may still finish first.
        foreach (JobReceipt open in OpenJobs.ToArray())
        {
            if (open.Partition == partition || PeriodOf(open) > topic.PeriodOf(partition, offset))
                JobOf(open).IsInOrder = false;
        }
    }

    public int PeriodOf(JobReceipt job) => topic.PeriodOf((int)job.Partition, job.Offset);

    /// <summary>Whether a job lies behind a boundary before which another one is not finished.</summary>
    public bool IsHeldBack(int partition, ulong offset) => topic.IsHeldBack(partition, offset, FloorOf);

    /// <summary>It loses an order, if it has that one.</summary>
    public void End(JobOrder order) => Keep(order == Order ? JobOrder.None : Order);

    /// <summary>It has an order from now on. The jobs that are running are not bound by a new one.</summary>
    public void Keep(JobOrder order)
    {
        if (order == Order)
            return;
        Order = order;
        SetJobsPerKey(1);
    }

    /// <summary>The jobs that are running are not bound by the new limit.</summary>
    public void SetJobsPerKey(int count)
    {
        JobsPerKey = count;
        foreach (ModelJob job in _jobs.Values)
            job.IsInOrder = false;
    }

    public bool IsKeyPaused(ulong keyHash) => PausedKeys.Contains(keyHash) || PurgingKeys.Contains(keyHash);

    public TopicMessage MessageOf(JobReceipt job) => topic.Partitions[job.Partition].Messages[(int)job.Offset].Message;

    public ulong HashOf(JobReceipt job) =>
        MessageOf(job) is { HasKey: true } message ? MessageKeys.HashOfKey(message.Key.Span) : MessageKeys.None;

    public bool IsFinished(JobReceipt receipt) =>
        receipt.Offset < FloorOf((int)receipt.Partition) || JobOf(receipt).IsDone;

    public ModelJob JobOf(JobReceipt receipt)
    {
        (int, ulong) place = ((int)receipt.Partition, receipt.Offset);
        return _jobs.TryGetValue(place, out ModelJob? job) ? job : _jobs[place] = new ModelJob();
    }
}

/// <summary>A job of a <see cref="ModelQueue"/> that was taken.</summary>
internal sealed class ModelJob
{
    public uint Attempts { get; set; }

    /// <summary>The leases that it has got since a worker last reported a failure, each of which may lapse.</summary>
    public uint LeasesSinceFailure { get; set; }

    /// <summary>The index in its valid receipt; 0: it has none.</summary>
    public ulong Receipt { get; set; }

    /// <summary>It must not be handed out before this time.</summary>
    public long DueMicros { get; set; }

    public bool IsDone { get; set; }

    /// <summary>What the last worker that has released it has said.</summary>
    public ByteString Error { get; set; } = ByteString.Empty;

    /// <summary>Whether it was last handed out as a retry.</summary>
    public bool IsRetry { get; set; }

    /// <summary>Whether it must be the next job of its partition or its key to finish.</summary>
    public bool IsInOrder { get; set; }

    /// <summary>Whether its next take is no attempt.</summary>
    public bool IsExcused { get; set; }
}
