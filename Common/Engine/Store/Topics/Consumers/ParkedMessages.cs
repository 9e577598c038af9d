using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>The parked messages of one key in one partition. Its size does not depend on their number.</summary>
internal sealed class ParkedRun(TopicRecord.Types.Parked info) : TopicEntry
{
    // As for a job: a snapshot takes all records in one round of the loop, and must not encode them again.
    private byte[]? _encoded;

    public TopicRecord.Types.Parked Info => info;

    /// <summary>The waiting messages of its key in its partition, all of which are older. It follows from those.
    /// </summary>
    public int WaitingAhead { get; set; }

    /// <summary>Whether a message belongs to it, if that has its key and its partition.</summary>
    public bool Spans(ulong offset) => offset >= info.First && offset <= info.Last;

    public void ForgetEncoding() => _encoded = null;

    public override TopicRecord ToRecord() => new() { Parked = info };

    public override byte[] Encode() => _encoded ??= base.Encode();
}

/// <summary>
/// The long backlogs of a queue: the messages below <see cref="ConsumerPosition.Untaken"/> for which their key has no
/// room among the waiting ones. The queue only counts them, and the leader finds them again when their key runs low.
/// Only <see cref="KeyTurns"/> adds any. A queue that has lost order by key hands them out before other new jobs.
/// </summary>
/// <param name="state">Has the digest.</param>
/// <param name="topic">The topic of the queue.</param>
/// <param name="consumer">The name of the queue.</param>
/// <param name="shareOf">See <see cref="JobQueue.ShareOf"/>.</param>
internal sealed class ParkedMessages(TopicState state, Topic topic, string consumer, Func<ulong, int> shareOf)
{
    // For the memory quota.
    private const int RunBytes = 448;

    // Invariant: no partition is without runs.
    private readonly Dictionary<uint, PartitionRuns> _byPartition = [];
    private readonly HashSet<ParkedRun> _low = [];

    /// <summary>The messages. It is 0 only if there is no run.</summary>
    public long Count { get; private set; }

    public int RunCount { get; private set; }

    /// <summary>The runs whose key has used half of its waiting messages. <c>Apply</c> must not read this.</summary>
    public IReadOnlySet<ParkedRun> Low => _low;

    /// <summary>In a fixed order.</summary>
    public IEnumerable<ParkedRun> Runs => _byPartition.OrderBy(one => one.Key).SelectMany(one => one.Value.ByFirst);

    public ParkedRun? Find(uint partition, ulong keyHash) =>
        RunCount == 0 ? null : _byPartition.GetValueOrDefault(partition)?.ByHash.GetValueOrDefault(keyHash);

    /// <summary>The offset of the oldest message of a partition; null if it has none.</summary>
    public ulong? OldestOf(uint partition) => _byPartition.GetValueOrDefault(partition)?.ByFirst.Min!.Info.First;

    /// <summary>Whether a message is parked if it has a certain key.</summary>
    public bool MayHave(uint partition, ulong offset) => RunsOf(partition).Any(run => run.Spans(offset));

    /// <summary>Whether the number of messages in a partition is only an estimate.</summary>
    public bool IsEstimated(uint partition) => RunsOf(partition).Any(run => run.Info.IsEstimate);

    /// <summary>Parks the first message of a key that has no run in its partition.</summary>
    public ParkedRun Begin(uint partition, WaitingMessage message, int waitingAhead) => Add(
        new()
        {
            Files = topic.Files,
            Consumer = consumer,
            Partition = partition,
            KeyHash = message.KeyHash,
            First = message.Offset,
            Last = message.Offset,
            Count = 1,
        },
        waitingAhead);

    /// <summary>Parks the next message of a run's key.</summary>
    public void Extend(ParkedRun run, ulong offset)
    {
        run.Info.Last = offset;
        run.Info.Count++;
        Count++;
        EndChange(run);
    }

    /// <summary>Lets a run begin later, and returns by how much its count has fallen.</summary>
    /// <param name="run">It keeps its last message.</param>
    /// <param name="first">Where it begins now.</param>
    /// <param name="passed">Its messages before that.</param>
    public uint Advance(ParkedRun run, ulong first, uint passed)
    {
        // An estimate may be too low.
        uint fallen = Math.Min(passed, run.Info.Count - 1);
        SortedSet<ParkedRun> byFirst = _byPartition[run.Info.Partition].ByFirst;
        byFirst.Remove(run);
        run.Info.First = first;
        byFirst.Add(run);
        run.Info.Count -= fallen;
        Count -= fallen;
        EndChange(run);
        return fallen;
    }

    /// <summary>Removes a run, and returns its count.</summary>
    public uint Remove(ParkedRun run)
    {
        PartitionRuns runs = _byPartition[run.Info.Partition];
        runs.ByHash.Remove(run.Info.KeyHash);
        runs.ByFirst.Remove(run);
        if (runs.ByHash.Count == 0)
            _byPartition.Remove(run.Info.Partition);
        _low.Remove(run);
        RunCount--;
        Count -= run.Info.Count;
        state.LookAheadBytes -= RunBytes;
        state.Digest.Remove(run);
        return run.Info.Count;
    }

    /// <summary>The runs of a partition that begin before an offset.</summary>
    public ParkedRun[] Before(uint partition, ulong offset) =>
        [.. RunsOf(partition).TakeWhile(run => run.Info.First < offset)];

    /// <summary>Removes the messages of such a run before that offset, and returns by how much its count has fallen.
    /// </summary>
    /// <remarks>
    /// <c>Apply</c> cannot know how many of them have the run's key, and assumes that they are spread evenly. That only
    /// affects the lag, because a run ends at its last message and not by its count.
    /// </remarks>
    public uint Cut(ParkedRun run, ulong offset)
    {
        TopicRecord.Types.Parked info = run.Info;
        if (info.Last < offset)
            return Remove(run);
        ulong length = info.Last - info.First + 1;
        info.IsEstimate |= info.Count != length;
        return Advance(run, offset, passed: (uint)((UInt128)info.Count * (offset - info.First) / length));
    }

    /// <summary>A message has begun to wait, or has ceased to.</summary>
    public void CountWaiting(uint partition, ulong keyHash, int change)
    {
        if (Find(partition, keyHash) is not { } run)
            return;
        run.WaitingAhead += change;
        NoteLevel(run);
    }

    /// <summary>Takes a record of a snapshot, before the waiting messages; false if it does not fit.</summary>
    public bool TryLoad(TopicRecord.Types.Parked info)
    {
        if (info.Partition >= topic.Partitions.Length || info.Count == 0 || info.First > info.Last
            || Find(info.Partition, info.KeyHash) is not null)
            return false;
        Add(info, waitingAhead: 0);
        return true;
    }

    private IEnumerable<ParkedRun> RunsOf(uint partition) =>
        _byPartition.GetValueOrDefault(partition)?.ByFirst ?? Enumerable.Empty<ParkedRun>();

    private ParkedRun Add(TopicRecord.Types.Parked info, int waitingAhead)
    {
        if (!_byPartition.TryGetValue(info.Partition, out PartitionRuns? runs))
            _byPartition[info.Partition] = runs = new PartitionRuns();
        var run = new ParkedRun(info) { WaitingAhead = waitingAhead };
        runs.ByHash.Add(info.KeyHash, run);
        runs.ByFirst.Add(run);
        RunCount++;
        Count += info.Count;
        state.LookAheadBytes += RunBytes;
        NoteLevel(run);
        EndChange(run);
        return run;
    }

    private void NoteLevel(ParkedRun run)
    {
        if (run.WaitingAhead <= shareOf(run.Info.KeyHash) / 2)
            _low.Add(run);
        else
            _low.Remove(run);
    }

    private void EndChange(ParkedRun run)
    {
        run.ForgetEncoding();
        state.Digest.Change(run);
    }

    private sealed class PartitionRuns
    {
        // After a trim, several runs may begin at one offset.
        private static readonly Comparer<ParkedRun> Order = Comparer<ParkedRun>.Create(static (one, other) =>
            (one.Info.First, one.Info.KeyHash).CompareTo((other.Info.First, other.Info.KeyHash)));

        public Dictionary<ulong, ParkedRun> ByHash { get; } = new(MessageKeys.Comparer);

        public SortedSet<ParkedRun> ByFirst { get; } = new(Order);
    }
}
