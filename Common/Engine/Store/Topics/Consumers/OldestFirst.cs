using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Order by key at command version 10: a key offers only its oldest unfinished job, and only while none of its jobs is
/// leased. Of those offers, a take gets the oldest. Stored logs are replayed by this rule, so it must not change.
/// </summary>
internal sealed class OldestFirst : KeyOrder
{
    // Invariant: each has an open job or a waiting message, except between TakeMessage and Enter.
    private readonly Dictionary<ulong, KeyJobs> _keys = new(MessageKeys.Comparer);

    // What may be handed out: retries, and by partition the offsets of waiting messages. No key has more than one.
    private readonly SortedSet<Job> _ready = new(Job.ByDeadline);
    private readonly SortedSet<Job> _suspects = new(Job.ByDeadline);
    private readonly Dictionary<uint, SortedSet<ulong>> _offered = [];

    public OldestFirst(JobQueue queue)
        : base(queue.Topic) => Load(queue);

    /// <summary>The retries that may be handed out.</summary>
    public RetryLines Retries => new(_ready, _suspects);

    /// <summary>The waiting messages that may be handed out.</summary>
    public int OfferedCount { get; private set; }

    /// <summary>The waiting messages whose key is held up by a job that has failed.</summary>
    public int HeldCount { get; private set; }

    /// <summary>Whether a waiting message of a partition may be handed out.</summary>
    public bool Offers(uint partition) => _offered.GetValueOrDefault(partition)?.Count > 0;

    public override bool SharesKey(Job job) => _keys.GetValueOrDefault(job.Info.KeyHash)?.Open.Count > 1;

    public override void Add(uint partition, WaitingMessage message)
    {
        if (message.KeyHash == MessageKeys.None)
        {
            OfferMessage(partition, message.Offset);
            return;
        }
        KeyJobs key = Withdraw(message.KeyHash);
        key.Waiting.Enqueue(default, MessageAge.Of(Topic, partition, message.Offset));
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
        PriorityQueue<ValueTuple, MessageAge> ofKey = _keys[keyHash].Waiting;
        ofKey.Dequeue();
        if (ofKey.Count < ofKey.Capacity / 4)
            ofKey.TrimExcess();
        return new(offset, keyHash);
    }

    protected override void EnterKey(Job job)
    {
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

    protected override void ExitKey(Job job)
    {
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

    protected override long CountBehind(Job holder)
    {
        KeyJobs key = _keys[holder.Info.KeyHash];
        return key.Open.Count - 1 + key.Waiting.Count;
    }

    // Each change of a key lies between Withdraw and Offer, so that this finds the key as Offer has left it.
    private KeyJobs Withdraw(ulong keyHash)
    {
        if (!_keys.TryGetValue(keyHash, out KeyJobs? key))
            return _keys[keyHash] = new KeyJobs(ByAge);
        if (key.Open.Min is { } oldest)
        {
            WithdrawJob(oldest);
            if (RemoveHolder(oldest))
                HeldCount -= key.Waiting.Count;
        }
        else if (key.Waiting.TryPeek(out _, out MessageAge next))
        {
            WithdrawMessage(next.Partition, next.Offset);
        }
        return key;
    }

    private void Offer(KeyJobs key)
    {
        if (key.Open.Min is not { } oldest)
        {
            key.Waiting.TryPeek(out _, out MessageAge next);
            OfferMessage(next.Partition, next.Offset);
            return;
        }
        // A newer job may be running after a REOPEN, or if it was taken before the queue kept order.
        if (key.Running == 0)
            OfferJob(oldest);
        if (!FifoOrder.HoldsUp(oldest.Info))
            return;
        AddHolder(oldest);
        HeldCount += key.Waiting.Count;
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

    private sealed class KeyJobs(Comparer<Job> byAge)
    {
        public SortedSet<Job> Open { get; } = new(byAge);

        // The priority is all that a message needs.
        public PriorityQueue<ValueTuple, MessageAge> Waiting { get; } = new();

        public int Running { get; set; }
    }
}

/// <summary>Open jobs that wait for a worker, each line by their deadlines.</summary>
internal readonly record struct RetryLines(SortedSet<Job> Ready, SortedSet<Job> Suspects)
{
    public int Count(bool withSuspects) => Ready.Count + (withSuspects ? Suspects.Count : 0);

    public Job? Next(bool withSuspects) => (withSuspects ? Suspects.Min : null) ?? Ready.Min;
}
