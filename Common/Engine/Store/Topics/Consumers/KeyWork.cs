using Chorus.Common.Protocol;
using Chorus.Raft;
using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;

namespace Chorus.Common.KeyValue;

/// <summary>The lines in which keys wait for their turn. A key stands in those for which it offers a job.</summary>
internal enum TurnLine
{
    /// <summary>New jobs, and open ones that have not failed: they were postponed, or given back untried.</summary>
    Untried,

    Retries,

    /// <summary>See <see cref="TakenJob.Suspect"/>.</summary>
    Suspects,
}

/// <summary>The unfinished jobs of one key, and which of them it offers. A part of <see cref="KeyTurns"/>.</summary>
/// <param name="hash">Of the key. The messages without a key count as one key.</param>
/// <param name="limit">How many of its jobs may be open, and may run. With 1 they keep their order.</param>
/// <param name="topic">The topic of the queue.</param>
/// <param name="byAge">Orders its jobs.</param>
internal sealed class KeyWork(ulong hash, int limit, Topic topic, Comparer<Job> byAge)
{
    private const int LineCount = 3;

    // By partition. Most keys have one. Invariant: each has a waiting message or a parked run.
    private readonly List<KeyLane> _lanes = new(capacity: 1);

    // By line, the open jobs that wait for a worker. Null with a limit of 1, where only the oldest job counts.
    private readonly SortedSet<Job>?[]? _ready = limit > 1 ? new SortedSet<Job>?[LineCount] : null;
    private int _running;

    public ulong Hash => hash;

    /// <summary>Its record; null if it has none.</summary>
    public KeyState? State { get; set; }

    /// <summary>Must not change while it stands in a line.</summary>
    public ulong Turn { get; set; }

    /// <summary>What <see cref="KeyTurns"/> has last entered for it.</summary>
    public KeyOffer Entered { get; set; }

    public SortedSet<Job> Open { get; } = new(byAge);

    public int WaitingCount { get; private set; }

    public bool HasJobs => Open.Count > 0 || _lanes.Count > 0;

    public bool HasParked => _lanes.Exists(static lane => lane.Parked is not null);

    /// <summary>Its jobs, also the parked ones.</summary>
    public long JobCount => Open.Count + WaitingCount + _lanes.Sum(static lane => (long?)lane.Parked?.Info.Count ?? 0);

    /// <summary>Whether it has as many open jobs as it may, so that its messages wait for those.</summary>
    public bool IsAtLimit => Open.Count >= limit;

    /// <summary>Whether it has more, as after a REOPEN.</summary>
    public bool IsOverLimit => Open.Count > limit;

    /// <summary>The place of one of its messages. It must have jobs.</summary>
    public JobPlace AnyPlace => Open.Min is { Info: var job }
        ? new JobPlace { Partition = job.Partition, Offset = job.Offset }
        : new JobPlace { Partition = _lanes[0].Partition, Offset = _lanes[0].Parked?.Info.Last ?? _lanes[0].Head };

    public int WaitingIn(uint partition) => FindLane(partition)?.Waiting.Count ?? 0;

    public void AddJob(Job job)
    {
        Open.Add(job);
        if (job.Info.State == JobState.Leased)
            _running++;
        if (job.Info.State == JobState.Ready && _ready is not null)
            (_ready[(int)LineOf(job)] ??= new(Job.ByDeadline)).Add(job);
    }

    public void RemoveJob(Job job)
    {
        Open.Remove(job);
        if (job.Info.State == JobState.Leased)
            _running--;
        // Its attempts may have changed already, and with them its line.
        foreach (SortedSet<Job>? ready in _ready ?? [])
            ready?.Remove(job);
    }

    /// <summary>Adds a message that is newer than its other waiting ones in that partition.</summary>
    public void AddWaiting(uint partition, ulong offset)
    {
        FindOrAddLane(partition).Waiting.Enqueue(offset);
        WaitingCount++;
    }

    /// <summary>Removes its oldest waiting message in a partition.</summary>
    public void RemoveWaiting(uint partition, ulong offset)
    {
        KeyLane lane = FindLane(partition)!;
        Check.That(lane.Waiting.Dequeue() == offset, "a key loses the oldest waiting message of a partition first");
        WaitingCount--;
        if (lane.Waiting.Count < lane.Waiting.Capacity / 4)
            lane.Waiting.TrimExcess(2 * lane.Waiting.Count);
        RemoveIfEmpty(lane);
    }

    /// <summary>Sets or removes its run in a partition.</summary>
    public void SetParked(uint partition, ParkedRun? run)
    {
        KeyLane lane = FindOrAddLane(partition);
        lane.Parked = run;
        RemoveIfEmpty(lane);
    }

    /// <summary>What it offers now.</summary>
    public KeyOffer Offer()
    {
        if (State is { IsPaused: true })
            return default;
        Job? holder = IsAtLimit && hash != MessageKeys.None && FifoOrder.HoldsUp(Open.Min!.Info) ? Open.Min : null;
        // A newer job may be running after a REOPEN, or if it was taken before the queue kept order.
        if (_running >= limit)
            return new KeyOffer { Holder = holder };
        int untried = CountReady(TurnLine.Untried);
        if (!IsAtLimit && NextLane() is { Waiting.Count: > 0 })
            untried += Math.Min(limit - Open.Count, WaitingCount);
        int retries = CountReady(TurnLine.Retries);
        return new KeyOffer(
            HasUntried: untried > 0, HasRetry: retries > 0, HasSuspect: CountReady(TurnLine.Suspects) > 0,
            Count: Math.Min(limit - _running, untried + retries), holder);
    }

    /// <summary>The open job that is next in a line; null if it has none there.</summary>
    public Job? ReadyIn(TurnLine line)
    {
        if (_ready is not null)
            return _ready[(int)line]?.Min;
        return Open.Min is { Info.State: JobState.Ready } oldest && LineOf(oldest) == line ? oldest : null;
    }

    /// <summary>The lane of its next message, which may be parked; null if it has only open jobs.</summary>
    public KeyLane? NextLane()
    {
        if (_lanes.Count <= 1)
            return _lanes.FirstOrDefault();
        if (hash != MessageKeys.None)
            return OldestLane(static _ => true);
        // Messages without a key have no order, and a busy partition must not keep those of the others waiting.
        int first = (int)TopicConditions.AnyPartition(topic, Turn) % _lanes.Count;
        for (int i = 0; i < _lanes.Count; i++)
        {
            if (_lanes[(first + i) % _lanes.Count] is { Waiting.Count: > 0 } lane)
                return lane;
        }
        return _lanes[first];
    }

    /// <summary>Of some lanes, the one with the oldest message; null if there is none.</summary>
    public KeyLane? OldestLane(Func<KeyLane, bool> isMeant) =>
        _lanes.Where(isMeant).MinBy(lane => MessageAge.Of(topic, lane.Partition, lane.Head));

    private static TurnLine LineOf(Job job) => job switch
    {
        { IsSuspect: true } => TurnLine.Suspects,
        { Info: { Attempts: 0, Error.IsEmpty: true } } => TurnLine.Untried,
        _ => TurnLine.Retries,
    };

    private int CountReady(TurnLine line)
    {
        if (_ready is not null)
            return _ready[(int)line]?.Count ?? 0;
        return ReadyIn(line) is null ? 0 : 1;
    }

    private KeyLane? FindLane(uint partition)
    {
        foreach (KeyLane lane in _lanes)
        {
            if (lane.Partition == partition)
                return lane;
        }
        return null;
    }

    private KeyLane FindOrAddLane(uint partition)
    {
        if (FindLane(partition) is { } found)
            return found;
        int place = 0;
        while (place < _lanes.Count && _lanes[place].Partition < partition)
            place++;
        _lanes.Insert(place, new KeyLane(partition));
        return _lanes[place];
    }

    private void RemoveIfEmpty(KeyLane lane)
    {
        if (lane is { Waiting.Count: 0, Parked: null })
            _lanes.Remove(lane);
    }
}

/// <summary>The messages of one key in one partition that were not handed out yet: first the waiting ones.</summary>
internal sealed class KeyLane(uint partition)
{
    public uint Partition => partition;

    public Queue<ulong> Waiting { get; } = [];

    public ParkedRun? Parked { get; set; }

    /// <summary>The offset of the oldest.</summary>
    public ulong Head => Waiting.TryPeek(out ulong offset) ? offset : Parked!.Info.First;
}

/// <summary>What a key offers to the next take.</summary>
/// <param name="HasUntried">Whether it stands in <see cref="TurnLine.Untried"/>.</param>
/// <param name="HasRetry">The same for <see cref="TurnLine.Retries"/>.</param>
/// <param name="HasSuspect">The same for <see cref="TurnLine.Suspects"/>.</param>
/// <param name="Count">How many of its jobs takes could get, without suspects.</param>
/// <param name="Holder">The job that holds it up because it has failed.</param>
internal readonly record struct KeyOffer(bool HasUntried, bool HasRetry, bool HasSuspect, int Count, Job? Holder);
