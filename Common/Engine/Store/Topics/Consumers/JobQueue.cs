using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Google.Protobuf.Collections;
using Action = Chorus.Common.Protocol.JobReceipt.Types.Action;
using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The jobs of a shared consumer. It stores the open ones, which were taken and are not finished, and with order by key
/// what it knows of the next ones. In each partition, the consumer's offset is the floor, its oldest unfinished job.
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

    // Null until Keys is asked for, and again after a change that the index does not follow.
    private KeyOrder? _keys;

    public Topic Topic => topic;

    /// <summary>The name of the consumer.</summary>
    public string Name => consumer.Info.Name;

    /// <summary>The open jobs, in a fixed order.</summary>
    public IEnumerable<Job> Jobs => _byPartition.Values.SelectMany(jobs => jobs.Values);

    /// <summary>See <see cref="WaitingMessages"/>.</summary>
    public WaitingMessages Waiting => field ??= new(state, topic, Name, Parked);

    /// <summary>See <see cref="ParkedMessages"/>.</summary>
    public ParkedMessages Parked => field ??= new(state, topic, Name, ShareOf);

    /// <summary>See <see cref="KeyValue.KeyStates"/>.</summary>
    public KeyStates KeyStates { get; } = new(state, topic, consumer.Info.Name);

    /// <summary>What a snapshot has of it beside its consumer, in the order in which it must be loaded.</summary>
    public IEnumerable<TopicEntry> Entries =>
        KeyStates.Entries.Concat(Parked.Runs).Concat(Waiting.Entries).Concat(Jobs);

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

    /// <summary>Whether a REOPEN may add a job. The leader cannot keep those within the memory quota.</summary>
    public bool CanReopen => Turns is null ? HasRoom : OpenCount < JobRules.AllOpenJobsMax;

    /// <summary>Whether new jobs wait because too many are open.</summary>
    public bool IsCrowded => Turns is { } turns
        ? turns.AreKeylessCrowded || (Room <= 0 && turns.CountOffered(withSuspects: false) > 0)
        : Room <= 0 && CountUntaken() > 0;

    /// <summary>The jobs that neither run nor are delayed.</summary>
    public long WaitingCount => _ready.Count + _suspects.Count + CountUntaken();

    /// <summary>Whether jobs wait for a worker, and not only for the end of their key's delay or pause.</summary>
    public bool NeedsWorkers => Turns is { } turns && !HasLeases
        ? turns.CountOffered(withSuspects: true) + UnreadCount > 0
        : WaitingCount > 0;

    public bool IsPaused => consumer.Info.Paused;

    /// <summary>The caller of the setter tells the digest.</summary>
    public JobOrder Order
    {
        get => consumer.Info.Shared.Order();
        set
        {
            if (consumer.Info.Shared.ByKey != (value == JobOrder.Key))
                state.KeyedJobCount += value == JobOrder.Key ? OpenCount : -OpenCount;
            consumer.Info.Shared.Fifo = value == JobOrder.Partition;
            consumer.Info.Shared.ByKey = value == JobOrder.Key;
            if (value == JobOrder.Key)
                return;
            _keys = null;
            consumer.Info.Shared.JobsPerKey = 0;
            KeyStates.Clear();
        }
    }

    /// <summary>With order by key, how many jobs of a key may be open. The caller of the setter tells the digest.
    /// </summary>
    public int JobsPerKey
    {
        get => Math.Max(1, (int)consumer.Info.Shared.JobsPerKey);
        set
        {
            consumer.Info.Shared.JobsPerKey = value == 1 ? 0 : (uint)value;
            _keys = null;
        }
    }

    /// <summary>Whether it hands out its jobs by <see cref="FifoOrder"/>.</summary>
    public bool IsFifo => consumer.Info.Shared.Fifo;

    /// <summary>Null unless it has order by key.</summary>
    public KeyOrder? Keys
    {
        get
        {
            if (!consumer.Info.Shared.ByKey)
                return null;
            return _keys = KeysTakeTurns
                ? _keys as KeyTurns ?? new KeyTurns(this)
                : _keys as OldestFirst ?? new OldestFirst(this);
        }
    }

    /// <summary>Null unless it has order by key, and command version 11 is switched on.</summary>
    public KeyTurns? Turns => consumer.Info.Shared.ByKey && KeysTakeTurns ? (KeyTurns)Keys! : null;

    /// <summary>The messages that it has neither handed out nor looked at.</summary>
    public long UnreadCount
    {
        get
        {
            ulong count = 0;
            for (int i = 0; i < Positions.Count; i++)
                count += topic.Partitions[i].End - Positions[i].Untaken;
            return (long)count;
        }
    }

    /// <summary>The first boundary before which a message is unread; null if there is none.</summary>
    public TopicBoundary? UnreadBoundary =>
        topic.Boundaries.Count == 0 ? null : topic.Boundaries.NextFor([.. Positions.Select(one => one.Untaken)]);

    /// <summary>Whether the leader has yet to read keys that may bring jobs.</summary>
    public bool AwaitsKeys => !IsPaused && Keys switch
    {
        { WithoutHash: not null } => true,
        OldestFirst => HasRoom && Waiting.Count <= JobRules.LookAhead && UnreadCount > 0,
        KeyTurns when UnreadCount > 0 => true,
        _ => Parked.Low.Count > 0,
    };

    /// <summary>Which partitions have jobs with a lease.</summary>
    public PartitionLeases Leases { get; } = new();

    /// <summary>Whether any open job waits for a worker.</summary>
    public bool HasReadyJobs => _ready.Count + _suspects.Count > 0;

    private FifoOrder Fifo => new(this, Positions);

    private RepeatedField<ConsumerPosition> Positions => consumer.Info.Positions;

    private bool KeysTakeTurns => state.Rules.KeysTakeTurns;

    // How many new jobs may be opened. Where keys take turns, how many jobs may be leased: the leader keeps the others
    // within the memory quota, by the keys that it reads.
    private int Room
    {
        get
        {
            if (Turns is not null)
                return Math.Max(0, JobRules.OpenJobsMax - _leased.Count);
            int limitedJobs = state.JobCount - (KeysTakeTurns ? state.KeyedJobCount : 0);
            return Math.Max(0, Math.Min(JobRules.OpenJobsMax - OpenCount, JobRules.AllOpenJobsMax - limitedJobs));
        }
    }

    // What a take may hand out, unless this is a FIFO queue or its keys take turns.
    private RetryLines Retries => (Keys as OldestFirst)?.Retries ?? new RetryLines(_ready, _suspects);

    private long NewJobCount =>
        Math.Min((Keys as OldestFirst)?.OfferedCount ?? Waiting.Count + (MayTakeUnread ? UnreadCount : 0), Room);

    // A run has all messages of its key between two offsets. If the queue took later ones and then got order by key
    // again, the run would grow over those, and they would be handed out twice.
    private bool MayTakeUnread => Parked.Count == 0;

    private bool HandsOutNothing => IsPaused || Keys?.WithoutHash is not null;

    /// <summary>The oldest job of a partition that is not finished.</summary>
    public ulong FloorOf(Partition partition) => Positions[partition.Number].Offset;

    /// <summary>The first message of a partition that counts in <see cref="UnreadCount"/>.</summary>
    public ulong UntakenOf(Partition partition) => Positions[partition.Number].Untaken;

    /// <summary>How many messages of a key may wait in a partition before the next ones are parked.</summary>
    /// <remarks>The keys divide the look-ahead. Each needs enough to go on while the leader finds more.</remarks>
    public int ShareOf(ulong keyHash)
    {
        ScaledLimits limits = ScaledLimits.Current;
        if (keyHash == MessageKeys.None)
            return Math.Max(limits.KeyShareMin, JobRules.KeysPerStep / topic.Partitions.Length);
        int keys = Math.Max(1, Math.Max(KeyStates.Count, Parked.RunCount));
        return Math.Max(2 * JobsPerKey, Math.Clamp(JobRules.LookAhead / keys, limits.KeyShareMin, limits.KeyShareMax));
    }

    /// <summary>Gives out the place at the back of the line of keys.</summary>
    public ulong NextTurn()
    {
        consumer.Info.Shared.LastTurn++;
        state.Digest.Change(consumer);
        return consumer.Info.Shared.LastTurn;
    }

    /// <summary>Whether a message is still to be handed out for the first time, unless it is parked.</summary>
    public bool IsUntaken(uint partition, ulong offset) =>
        offset >= Positions[(int)partition].Untaken || Waiting.Contains(partition, offset);

    /// <summary>How many jobs takes would get now.</summary>
    public long CountAvailable(bool withSuspects)
    {
        if (HandsOutNothing)
            return 0;
        if (Turns is { } turns)
            return Math.Min(turns.CountOffered(withSuspects), Room);
        if (IsFifo)
            return Fifo.CountAvailable(withSuspects, Room);
        return Retries.Count(withSuspects) + NewJobCount;
    }

    /// <summary>When a WAKE would first change something; <see cref="long.MaxValue"/>: never.</summary>
    public long DueMicros(bool sparesLeases) => Math.Min(
        FirstDeadline(_delayed),
        sparesLeases ? long.MaxValue : FirstDeadline(_leased));

    /// <summary>What would come of a receipt.</summary>
    public JobOutcome Judge(JobReceipt receipt)
    {
        if (receipt.Epoch != topic.Epoch || receipt.Partition >= Positions.Count)
            return JobOutcome.LeaseLost;
        if (Find(receipt) is not { } job)
            return IsUntaken(receipt.Partition, receipt.Offset) ? JobOutcome.LeaseLost : JobOutcome.Settled;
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
        result.ByKey = Order == JobOrder.Key;
        if (HandsOutNothing || !step.Kind.Order().Accepts(Order))
            return;
        long dueMicros = Deadline(timeMicros, step.LeaseMs);
        if (IsFifo)
        {
            TakeInOrder(step, index, dueMicros, result);
            return;
        }
        if (Turns is { } turns)
        {
            TakeInTurns(turns, step, index, dueMicros, result);
            return;
        }
        bool takesSuspect = step.TakesSuspect;

        // Takes stay with a partition for a moment, so that workers need few pages.
        int partition = (int)TopicConditions.AnyPartition(topic, (ulong)(timeMicros / TickMicros));
        long newJobs = NewJobCount;
        while (result.Jobs.Count < step.Count)
        {
            Job? retry = Retries.Next(takesSuspect);
            if (retry is not null && (newJobs <= 0 || IsTurnOfRetry()))
            {
                takesSuspect &= !retry.IsSuspect;
                if (Keys?.SharesKey(retry) == true)
                    VoidReceipts(Leases.LapsedWith(retry.Info.KeyHash));
                result.Jobs.Add(HandOut(retry, isRetry: true, index, dueMicros));
                continue;
            }
            if (newJobs <= 0)
                break;
            while (!HasNewJob(Positions[partition]))
                partition = (partition + 1) % Positions.Count;
            newJobs--;
            result.Jobs.Add(HandOut(Open(Positions[partition]), isRetry: false, index, dueMicros));
        }
        TakenCount += result.Jobs.Count;
        result.HasMore = CountAvailable(withSuspects: false) > 0;
    }

    /// <summary>Carries out a NOTE_KEYS. Keys never change, so a late one can only be incomplete or needless.</summary>
    public void NoteKeys(TopicStep step)
    {
        if (Keys is not { } keys)
            return;
        foreach (KeyRange range in step.Keys.Where(range => range.Partition < Positions.Count))
        {
            ConsumerPosition position = Positions[(int)range.Partition];
            ulong until = UntilOfLookAhead(position);
            for (int i = 0; i < range.KeyHashes.Count; i++)
            {
                var message = new WaitingMessage(range.From + (ulong)i, range.KeyHashes[i]);
                if (message.Offset == position.Untaken && message.Offset < until)
                {
                    position.Untaken++;
                    position.OpenJobs++;
                    Admit(keys, range.Partition, message);
                }
                else if (Find(range.Partition, message.Offset) is { } job)
                {
                    NoteKey(job, message.KeyHash, range);
                }
                if (range.HasLabel)
                    Turns?.SetLabel(message.KeyHash, range.Label);
            }
        }
        state.Digest.Change(consumer);
    }

    /// <summary>Carries out an UNPARK. A late one can only be incomplete or needless, as for a NOTE_KEYS.</summary>
    public void Unpark(TopicStep step)
    {
        foreach (UnparkedMessages found in step.Unparked)
        {
            if (Parked.Find(found.Partition, found.KeyHash) is { } run && run.Info.First == found.From)
                Unpark(run, [.. found.Offsets.Where(run.Spans)]);
        }
    }

    /// <summary>Carries out a CLAIM_KEY.</summary>
    public void ClaimKey(TopicStep step, LogIndex index, long timeMicros, TopicResult result)
    {
        KeyTurns turns = Turns!;
        if (turns.Find(MessageKeys.HashOfKey(step.JobKey.Span)) is { } key)
        {
            Job[] open = [.. key.Open.Where(job => IsMeant(job.Info.Partition, job.Info.Offset)).Take((int)step.Count)];
            result.Jobs.Add(open.Select(job => Claim(job, step, index, timeMicros)));
            while (result.Jobs.Count < step.Count && key.OldestLane(IsOfLaneMeant) is { Waiting.Count: > 0 } lane)
                result.Jobs.Add(Claim(Open(key, lane), step, index, timeMicros));
            result.HasMore = result.Jobs.Count > 0 || key.OldestLane(IsOfLaneMeant) is not null;
        }
        // Any message whose key the leader has yet to read may have this one.
        result.HasMore |= turns.WithoutHash is not null || Positions.Any(
            one => one.Untaken < topic.Partitions[one.Partition].End && IsMeant(one.Partition, one.Untaken));
        turns.SetPurging(step.JobKey.Span, result.HasMore);

        bool IsMeant(uint partition, ulong offset) => partition < step.Ends.Count && offset < step.Ends[(int)partition];

        bool IsOfLaneMeant(KeyLane lane) => IsMeant(lane.Partition, lane.Head);
    }

    /// <summary>Carries out a CLAIM.</summary>
    public TakenJob Claim(TopicStep step, LogIndex index, long timeMicros) =>
        Claim(Find(step.Partition, step.Offset)!, step, index, timeMicros);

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
        if (step.HasOffset && jobs[0].Info.HasKeyHash)
            Turns?.MoveToFront(jobs[0].Info.KeyHash);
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

    /// <summary>A page of open jobs for a query, without their errors, which would make it too long.</summary>
    /// <param name="from">See <see cref="TopicQuery.JobsFrom"/>; null: the first page.</param>
    /// <param name="takenBy">See <see cref="TopicQuery.TakenBy"/>; 0: all.</param>
    public OpenJobs List(JobPlace? from = null, ulong takenBy = 0)
    {
        (uint, ulong) first = (from?.Partition ?? 0, from?.Offset ?? 0);
        var page = new OpenJobs();
        foreach (Job job in Jobs.SkipWhile(job => (job.Info.Partition, job.Info.Offset).CompareTo(first) < 0))
        {
            if (page.Jobs.Count == JobRules.ListedMax)
            {
                page.Next = new JobPlace { Partition = job.Info.Partition, Offset = job.Info.Offset };
                break;
            }
            if (takenBy == 0 || job.Info.Receipt == takenBy)
                page.Jobs.Add(Listed(job, ByteString.Empty));
        }
        return page;
    }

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
                if (Order != JobOrder.None && state.Rules.FifoJobsCountCrashes)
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
        KeyStates.Clear();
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
        ByKey = Keys?.Describe(),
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

    // A key's messages must enter the look-ahead in their order, so none enters from behind a boundary while one before
    // it is unread. A key that is held up then holds up no other across the boundary either.
    private ulong UntilOfLookAhead(ConsumerPosition position)
    {
        int waiting = KeysTakeTurns ? 0 : Waiting.Count;
        ulong room = (ulong)Math.Max(0, JobRules.LookAhead + JobRules.KeysPerStep - waiting);
        ulong end = Math.Min(topic.Partitions[position.Partition].End, position.Untaken + room);
        return Math.Min(end, UnreadBoundary.EndOf((int)position.Partition));
    }

    private void Admit(KeyOrder keys, uint partition, WaitingMessage message)
    {
        if (keys is KeyTurns turns)
        {
            turns.Admit(partition, message);
            return;
        }
        Waiting.Add(partition, message);
        keys.Add(partition, message);
    }

    // The last offset remains the first of the run, so that the floor stays exact. Unless it ends the run.
    private void Unpark(ParkedRun run, ReadOnlySpan<ulong> offsets)
    {
        if (offsets.IsEmpty)
            return;
        KeyTurns? turns = Turns;
        ConsumerPosition position = Positions[(int)run.Info.Partition];
        bool isFloor = position.Offset == run.Info.First;
        bool endsRun = offsets[^1] == run.Info.Last;
        position.OpenJobs -= endsRun ? Parked.Remove(run) : Parked.Advance(run, offsets[^1], (uint)offsets.Length - 1);
        foreach (ulong offset in endsRun ? offsets : offsets[..^1])
        {
            // After a reset, a REOPEN that names no key may have opened a parked message.
            if (Find(position.Partition, offset) is not null)
                continue;
            var message = new WaitingMessage(offset, run.Info.KeyHash);
            position.OpenJobs++;
            Waiting.Add(position.Partition, message);
            turns?.Add(position.Partition, message);
        }
        turns?.NoteRun(run);
        if (isFloor)
            UpdateFloor(position);
        state.Digest.Change(consumer);
    }

    private void NoteKey(Job job, ulong keyHash, KeyRange range)
    {
        if (!job.Info.HasKeyHash)
            Turns?.Join(keyHash);
        Exit(job);
        job.Info.KeyHash = keyHash;
        if (range.HasLabel)
            job.Info.KeyLabel = range.Label;
        job.MoveTo(job.Info.State, job.Info.DueMicros);
        Enter(job);
        state.Digest.Change(job);
    }

    private bool HasNewJob(ConsumerPosition position) => (Keys as OldestFirst)?.Offers(position.Partition)
        ?? ((MayTakeUnread && position.Untaken < topic.Partitions[position.Partition].End)
            || Waiting.OldestOf(position.Partition) is not null);

    // While new jobs wait, retries get at most every second job, and half of the workers: they often fail slowly.
    private bool IsTurnOfRetry()
    {
        if (consumer.Info.Shared.TookRetry)
            return false;
        return _leasedRetries <= _leased.Count - _leasedRetries;
    }

    // Retries have a line of their own. In a single line, thousands of keys that fail slowly would occupy all workers.
    private void TakeInTurns(KeyTurns turns, TopicStep step, LogIndex index, long dueMicros, TopicResult result)
    {
        bool takesSuspect = step.TakesSuspect;
        int count = Math.Min((int)step.Count, Room);
        while (result.Jobs.Count < count)
        {
            bool hasSuspect = takesSuspect && turns.FirstIn(TurnLine.Suspects) is not null;
            TurnLine line = hasSuspect ? TurnLine.Suspects : TurnLine.Retries;
            if (turns.FirstIn(line) is null || (turns.FirstIn(TurnLine.Untried) is not null && !IsTurnOfRetry()))
                line = TurnLine.Untried;
            if (turns.FirstIn(line) is not { } key)
                break;
            Job job = key.ReadyIn(line) ?? Open(key, key.NextLane()!);
            takesSuspect &= !job.IsSuspect;
            if (turns.SharesKey(job))
                VoidReceipts(Leases.LapsedWith(key.Hash));
            result.Jobs.Add(HandOut(job, isRetry: line != TurnLine.Untried, index, dueMicros));
            turns.MoveToBack(key);
        }
        TakenCount += result.Jobs.Count;
        result.HasMore = CountAvailable(withSuspects: false) > 0;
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
            if (!order.HasNext(position, out Job? retry) || (FifoOrder.NeedsRoom(position) && !HasRoom))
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

    private TakenJob Claim(Job job, TopicStep step, LogIndex index, long timeMicros)
    {
        // As a take whose worker stops, so that the job loses nothing if the operator's command ends here.
        if (!job.Info.Excused)
            job.Info.Attempts++;
        job.Info.Excused = true;
        return Lease(job, index, Deadline(timeMicros, step.LeaseMs));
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

    private long CountUntaken() => UnreadCount + Waiting.Count + Parked.Count;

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
        _keys?.Enter(job);
        if (JobErrors.IsOfDownload(job.Info.Error))
            _undelivered.Add(job);
        if (job.Info is { State: JobState.Leased, Repeated: true })
            _leasedRetries++;
    }

    private void Exit(Job job)
    {
        if (SetOf(job).Remove(job))
        {
            Leases.Remove(job);
            _keys?.Exit(job);
        }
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
        CountJobs(change: 1);
        return true;
    }

    private void CountJobs(int change)
    {
        state.JobCount += change;
        if (Order == JobOrder.Key)
            state.KeyedJobCount += change;
    }

    // Opens the next new job of a partition.
    private Job Open(ConsumerPosition position)
    {
        WaitingMessage message;
        if (Keys is OldestFirst keys)
            message = keys.TakeMessage(position.Partition, Waiting);
        else if (Waiting.OldestOf(position.Partition) is { } oldest)
            message = new WaitingMessage(oldest, Waiting.Remove(position.Partition, oldest));
        else
            return Open(position, position.Untaken++);
        return Open(position, message);
    }

    // Opens the oldest waiting message of a key's lane.
    private Job Open(KeyWork key, KeyLane lane)
    {
        ulong offset = lane.Head;
        key.RemoveWaiting(lane.Partition, offset);
        return Open(Positions[(int)lane.Partition], new WaitingMessage(offset, Waiting.Remove(lane.Partition, offset)));
    }

    private Job Open(ConsumerPosition position, WaitingMessage message)
    {
        // The position has counted it since it began to wait.
        position.OpenJobs--;
        Job job = Open(position, message.Offset);
        job.Info.KeyHash = message.KeyHash;
        return job;
    }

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
        CountJobs(change: -1);
        state.JobErrorBytes -= job.Info.Error.Length;
        state.Digest.Remove(job);
        if (job.Info.HasKeyHash)
            Turns?.NoteLoss(job.Info.KeyHash);
        state.Digest.Change(consumer);
    }

    private ulong CloseBefore(ConsumerPosition position, ulong offset)
    {
        KeyTurns? turns = Turns;
        Job[] jobs = [.. JobsOf(position).TakeWhile(job => job.Info.Offset < offset)];
        foreach (Job job in jobs)
            Close(job, position);
        WaitingMessage[] waiting = Waiting.RemoveBefore(position.Partition, offset);
        foreach (WaitingMessage message in waiting)
            turns?.Drop(position.Partition, message);
        if (waiting.Length > 0 && turns is null)
            _keys = null;
        uint untaken = (uint)waiting.Length;
        foreach (ParkedRun run in Parked.Before(position.Partition, offset))
        {
            untaken += Parked.Cut(run, offset);
            turns?.NoteRun(run);
        }
        position.OpenJobs -= untaken;
        return (ulong)jobs.Length + untaken;
    }

    private void UpdateFloor(ConsumerPosition position)
    {
        Job? oldest = JobsOf(position).FirstOrDefault();
        position.Offset = Math.Min(
            oldest?.Info.Offset ?? position.Untaken, Waiting.OldestOf(position.Partition) ?? position.Untaken);
        if (Parked.OldestOf(position.Partition) is { } parked)
            position.Offset = Math.Min(position.Offset, parked);
        state.Digest.Change(consumer);
    }
}
