using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// What the rules of a queue with order by key have in common: <see cref="KeyTurns"/>, and <see cref="OldestFirst"/>
/// before command version 11. Each is an index of the queue's state. It holds nothing that does not follow from that,
/// so the queue may drop it and build it again between two steps.
/// </summary>
/// <remarks>
/// A key's open jobs go before its waiting messages. They are the older ones anyway, unless the key has no order: its
/// producers choose partitions for it, or its job was taken before the queue kept order.
/// </remarks>
internal abstract class KeyOrder
{
    private const int HoldersMax = 100;

    // The jobs that were reopened, or were open when the queue got this order, until the leader has read their keys.
    private readonly SortedSet<Job> _withoutHash;

    // The jobs that hold up their keys because they have failed, and those among them that have no label yet.
    private readonly SortedSet<Job> _holders;
    private readonly SortedSet<Job> _withoutLabel;

    protected KeyOrder(Topic topic)
    {
        Topic = topic;
        ByAge = Comparer<Job>.Create((one, other) => AgeOf(one).CompareTo(AgeOf(other)));
        _withoutHash = new(ByAge);
        _holders = new(ByAge);
        _withoutLabel = new(ByAge);
    }

    /// <summary>The oldest open job whose key is unknown. It may be any key, so nothing is handed out meanwhile.
    /// </summary>
    public Job? WithoutHash => _withoutHash.Min;

    /// <summary>The oldest job that holds up a key which has no label yet.</summary>
    public Job? WithoutLabel => _withoutLabel.Min;

    /// <summary>The jobs that hold up their keys.</summary>
    public IReadOnlySet<Job> Holders => _holders;

    protected Topic Topic { get; }

    protected Comparer<Job> ByAge { get; }

    /// <summary>Whether the key of an open job has more open jobs than may run at once.</summary>
    public abstract bool SharesKey(Job job);

    /// <summary>A message has begun to wait.</summary>
    public abstract void Add(uint partition, WaitingMessage message);

    /// <summary>A job has got its present state.</summary>
    public void Enter(Job job)
    {
        if (job.Info.HasKeyHash)
            EnterKey(job);
        else
            _withoutHash.Add(job);
    }

    /// <summary>A job that has entered is about to change its state or its key, or is finished.</summary>
    public void Exit(Job job)
    {
        if (job.Info.HasKeyHash)
            ExitKey(job);
        else
            _withoutHash.Remove(job);
    }

    /// <summary>Names the keys that are held up, for a query or the status.</summary>
    public virtual KeyCounts Describe() => new()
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

    protected abstract void EnterKey(Job job);

    protected abstract void ExitKey(Job job);

    protected abstract long CountBehind(Job holder);

    /// <summary>Enters the open jobs and the waiting messages of a queue.</summary>
    protected void Load(JobQueue queue)
    {
        foreach (Job job in queue.Jobs)
            Enter(job);
        for (uint partition = 0; partition < Topic.Partitions.Length; partition++)
        {
            foreach (WaitingMessage message in queue.Waiting.Of(partition))
                Add(partition, message);
        }
    }

    protected void AddHolder(Job job)
    {
        _holders.Add(job);
        if (!job.Info.HasKeyLabel)
            _withoutLabel.Add(job);
    }

    /// <summary>Returns whether the job was one.</summary>
    protected bool RemoveHolder(Job job)
    {
        _withoutLabel.Remove(job);
        return _holders.Remove(job);
    }

    private MessageAge AgeOf(Job job) => MessageAge.Of(Topic, job.Info.Partition, job.Info.Offset);
}

/// <summary>Orders the messages of a key, which is in another partition behind each boundary.</summary>
/// <param name="Offset">Of the message.</param>
/// <param name="Period">How many boundaries lie before it.</param>
/// <param name="Partition">Of the message.</param>
internal readonly record struct MessageAge(ulong Offset, ushort Period, ushort Partition) : IComparable<MessageAge>
{
    public static MessageAge Of(Topic topic, uint partition, ulong offset) =>
        new(offset, (ushort)topic.Boundaries.CountBefore((int)partition, offset), (ushort)partition);

    public int CompareTo(MessageAge other) =>
        (Period, Offset, Partition).CompareTo((other.Period, other.Offset, other.Partition));
}
