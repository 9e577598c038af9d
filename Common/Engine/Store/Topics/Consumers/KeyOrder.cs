using Chorus.Common.Protocol;
using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The rule of a queue with order by key: a key offers only its oldest unfinished job, and only while none of its jobs
/// is leased. This is an index of the open jobs and the waiting messages. It holds nothing that does not follow from
/// them, so the queue may drop it and build it again at any time.
/// </summary>
/// <remarks>
/// A key's open jobs go before its waiting messages. They are the older ones anyway, unless the key has no order: its
/// producers choose partitions for it, or its job was taken before the queue kept order.
/// </remarks>
internal sealed class KeyOrder
{
    private const int HoldersMax = 100;

    private readonly Topic _topic;
    private readonly Comparer<Job> _byAge;

    // Invariant: each has an open job or a waiting message, except between TakeMessage and Enter.
    private readonly Dictionary<ulong, KeyJobs> _keys = new(new SeededComparer());

    // What may be handed out: retries, and by partition the offsets of waiting messages. No key has more than one.
    private readonly SortedSet<Job> _ready = new(Job.ByDeadline);
    private readonly SortedSet<Job> _suspects = new(Job.ByDeadline);
    private readonly Dictionary<uint, SortedSet<ulong>> _offered = [];

    // The jobs that were reopened, or were open when the queue got this order, until the leader has read their keys.
    private readonly SortedSet<Job> _withoutHash;

    // The oldest job of each key if it has failed, and those among them whose key has no label yet.
    private readonly SortedSet<Job> _holders;
    private readonly SortedSet<Job> _withoutLabel;

    public KeyOrder(JobQueue queue)
    {
        _topic = queue.Topic;
        _byAge = Comparer<Job>.Create((one, other) => AgeOf(one).CompareTo(AgeOf(other)));
        _withoutHash = new(_byAge);
        _holders = new(_byAge);
        _withoutLabel = new(_byAge);
        foreach (Job job in queue.Jobs)
            Enter(job);
        for (uint partition = 0; partition < _topic.Partitions.Length; partition++)
        {
            foreach (WaitingMessage message in queue.Waiting.Of(partition))
                Add(partition, message);
        }
    }

    /// <summary>The oldest open job whose key is unknown. It may be any key, so nothing is handed out meanwhile.
    /// </summary>
    public Job? WithoutHash => _withoutHash.Min;

    /// <summary>The oldest job that holds up a key which has no label yet.</summary>
    public Job? WithoutLabel => _withoutLabel.Min;

    /// <summary>The jobs that hold up their keys.</summary>
    public IReadOnlySet<Job> Holders => _holders;

    /// <summary>The retries that may be handed out.</summary>
    public RetryLines Retries => new(_ready, _suspects);

    /// <summary>The waiting messages that may be handed out.</summary>
    public int OfferedCount { get; private set; }

    /// <summary>The waiting messages whose key is held up by a job that has failed.</summary>
    public int HeldCount { get; private set; }

    /// <summary>Whether a waiting message of a partition may be handed out.</summary>
    public bool Offers(uint partition) => _offered.GetValueOrDefault(partition)?.Count > 0;

    /// <summary>Whether the key of an open job has other open jobs.</summary>
    public bool SharesKey(Job job) => _keys.GetValueOrDefault(job.Info.KeyHash)?.Open.Count > 1;

    /// <summary>A message has begun to wait.</summary>
    public void Add(uint partition, WaitingMessage message)
    {
        if (message.KeyHash == MessageKeys.None)
        {
            OfferMessage(partition, message.Offset);
            return;
        }
        KeyJobs key = Withdraw(message.KeyHash);
        Age age = AgeOf(partition, message.Offset);
        key.Waiting.Enqueue(default, age);
        Offer(key);
    }

    /// <summary>Removes the oldest offer of a partition from the look-ahead. Its job must enter next.</summary>
    public WaitingMessage TakeMessage(uint partition, WaitingMessages waiting)
    {
        ulong offset = _offered[partition].Min;
        ulong keyHash = waiting.Remove(partition, offset);
        WithdrawMessage(partition, offset);
        if (keyHash == MessageKeys.None)
            return new(offset, keyHash);
        PriorityQueue<ValueTuple, Age> ofKey = _keys[keyHash].Waiting;
        ofKey.Dequeue();
        if (ofKey.Count < ofKey.Capacity / 4)
            ofKey.TrimExcess();
        return new(offset, keyHash);
    }

    /// <summary>A job has got its present state.</summary>
    public void Enter(Job job)
    {
        if (!job.Info.HasKeyHash)
        {
            _withoutHash.Add(job);
            return;
        }
        if (job.Info.KeyHash == MessageKeys.None)
        {
            OfferJob(job);
            return;
        }
        KeyJobs key = Withdraw(job.Info.KeyHash);
        key.Open.Add(job);
        if (job.Info.State == JobState.Leased)
            key.Running++;
        Offer(key);
    }

    /// <summary>A job that has entered is about to change its state or its key, or is finished.</summary>
    public void Exit(Job job)
    {
        if (!job.Info.HasKeyHash)
        {
            _withoutHash.Remove(job);
            return;
        }
        if (job.Info.KeyHash == MessageKeys.None)
        {
            WithdrawJob(job);
            return;
        }
        KeyJobs key = Withdraw(job.Info.KeyHash);
        key.Open.Remove(job);
        if (job.Info.State == JobState.Leased)
            key.Running--;
        if (key.Open.Count + key.Waiting.Count == 0)
            _keys.Remove(job.Info.KeyHash);
        else
            Offer(key);
    }

    /// <summary>Names the keys that are held up, for a query or the status.</summary>
    public KeyCounts Describe() => new()
    {
        HeldKeys = (uint)_holders.Count,
        Holders =
        {
            _holders.OrderByDescending(CountBehind).Take(HoldersMax).Select(job => new HoldingJob
            {
                Partition = job.Info.Partition,
                Offset = job.Info.Offset,
                Attempts = job.Info.Attempts,
                Behind = (ulong)CountBehind(job),
                Key = job.Info.KeyLabel,
            }),
        },
    };

    private int CountBehind(Job holder)
    {
        KeyJobs key = _keys[holder.Info.KeyHash];
        return key.Open.Count - 1 + key.Waiting.Count;
    }

    private Age AgeOf(Job job) => AgeOf(job.Info.Partition, job.Info.Offset);

    private Age AgeOf(uint partition, ulong offset) =>
        new(offset, (ushort)_topic.Boundaries.CountBefore((int)partition, offset), (ushort)partition);

    // Each change of a key lies between Withdraw and Offer, so that this finds the key as Offer has left it.
    private KeyJobs Withdraw(ulong keyHash)
    {
        if (!_keys.TryGetValue(keyHash, out KeyJobs? key))
            return _keys[keyHash] = new KeyJobs(_byAge);
        if (key.Open.Min is { } oldest)
        {
            WithdrawJob(oldest);
            _withoutLabel.Remove(oldest);
            if (_holders.Remove(oldest))
                HeldCount -= key.Waiting.Count;
        }
        else if (key.Waiting.TryPeek(out _, out Age next))
        {
            WithdrawMessage(next.Partition, next.Offset);
        }
        return key;
    }

    private void Offer(KeyJobs key)
    {
        if (key.Open.Min is not { } oldest)
        {
            key.Waiting.TryPeek(out _, out Age next);
            OfferMessage(next.Partition, next.Offset);
            return;
        }
        // A newer job may be running after a REOPEN, or if it was taken before the queue kept order.
        if (key.Running == 0)
            OfferJob(oldest);
        if (!FifoOrder.HoldsUp(oldest.Info))
            return;
        _holders.Add(oldest);
        HeldCount += key.Waiting.Count;
        if (!oldest.Info.HasKeyLabel)
            _withoutLabel.Add(oldest);
    }

    private void OfferJob(Job job)
    {
        if (job.Info.State == JobState.Ready)
            (job.IsSuspect ? _suspects : _ready).Add(job);
    }

    private void WithdrawJob(Job job)
    {
        if (job.Info.State == JobState.Ready)
            (job.IsSuspect ? _suspects : _ready).Remove(job);
    }

    private void OfferMessage(uint partition, ulong offset)
    {
        if (!_offered.TryGetValue(partition, out SortedSet<ulong>? offsets))
            _offered[partition] = offsets = [];
        offsets.Add(offset);
        OfferedCount++;
    }

    private void WithdrawMessage(uint partition, ulong offset)
    {
        if (_offered.GetValueOrDefault(partition)?.Remove(offset) == true)
            OfferedCount--;
    }

    // Orders the messages of a key, which is in another partition behind each boundary. The period counts those.
    private readonly record struct Age(ulong Offset, ushort Period, ushort Partition) : IComparable<Age>
    {
        public int CompareTo(Age other) =>
            (Period, Offset, Partition).CompareTo((other.Period, other.Offset, other.Partition));
    }

    private sealed class KeyJobs(Comparer<Job> byAge)
    {
        public SortedSet<Job> Open { get; } = new(byAge);

        // The priority is all that a message needs.
        public PriorityQueue<ValueTuple, Age> Waiting { get; } = new();

        public int Running { get; set; }
    }

    // Producers choose the keys, and must not be able to fill one bucket.
    private sealed class SeededComparer : IEqualityComparer<ulong>
    {
        public bool Equals(ulong x, ulong y) => x == y;

        public int GetHashCode(ulong obj) => HashCode.Combine((uint)obj, (uint)(obj >> 32));
    }
}

/// <summary>Open jobs that wait for a worker, each line by their deadlines.</summary>
internal readonly record struct RetryLines(SortedSet<Job> Ready, SortedSet<Job> Suspects)
{
    public int Count(bool withSuspects) => Ready.Count + (withSuspects ? Suspects.Count : 0);

    public Job? Next(bool withSuspects) => (withSuspects ? Suspects.Min : null) ?? Ready.Min;
}
