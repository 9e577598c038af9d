using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>A fetch that is not answered yet.</summary>
internal sealed class PendingFetch(string topic, TopicFetch fetch, long takenMicros)
{
    public string Topic => topic;

    /// <summary>It loses its hints if they cannot be followed.</summary>
    public TopicFetch Fetch { get; set; } = fetch;

    public long TakenMicros => takenMicros;

    /// <summary>The end of its wait; 0 once that is over.</summary>
    public long EndMicros { get; set; } = takenMicros + (Math.Min(fetch.WaitMs, TopicLimits.WaitMsMax) * 1_000L);

    public long MissingBytes { get; set; }

    /// <summary>The client that has sent it; null for a caller in this process.</summary>
    public ReplyTarget? Target { get; init; }

    /// <summary>Gives such a caller its page, or null if it must read a file.</summary>
    public Action<byte[]?>? Answer { get; init; }

    /// <summary>The sets of <see cref="FetchWaits"/> that it is in.</summary>
    public List<HashSet<PendingFetch>> Sets { get; } = [];
}

/// <summary>
/// The fetches that wait, by partition, so that an append touches only its own readers. Needs the lock of the state.
/// </summary>
internal sealed class FetchWaits
{
    private const long ExpireMicros = 20_000;

    // Readers come back to the same partitions, so empty sets are kept for a while.
    private const long TidyMicros = 10_000_000;

    private readonly Dictionary<(ulong Files, uint Partition), HashSet<PendingFetch>> _byPartition = [];
    private long _expiredAtMicros;
    private long _tidiedAtMicros;

    public HashSet<PendingFetch> Waiting { get; } = [];

    /// <summary>Those that have a reason to look for messages.</summary>
    public Queue<PendingFetch> Ready { get; } = new();

    /// <summary>Holds a fetch until its missing bytes are appended to its partitions, or its time is over.</summary>
    public void Add(PendingFetch pending, Topic topic)
    {
        Waiting.Add(pending);
        foreach ((uint partition, _) in pending.Fetch.Positions())
        {
            if (!_byPartition.TryGetValue((topic.Files, partition), out HashSet<PendingFetch>? readers))
                _byPartition[(topic.Files, partition)] = readers = [];
            readers.Add(pending);
            pending.Sets.Add(readers);
        }
    }

    public void NoteAppend(ExtentKey key, int bytes)
    {
        if (!_byPartition.TryGetValue((key.Files, (uint)key.Partition), out HashSet<PendingFetch>? readers))
            return;
        foreach (PendingFetch pending in readers)
        {
            pending.MissingBytes -= bytes;
            if (pending.MissingBytes <= 0)
                Wake(pending);
        }
    }

    public void WakeAll()
    {
        foreach (PendingFetch pending in Waiting)
            Wake(pending);
    }

    /// <summary>Ends the waits whose time is over, or whose client has gone.</summary>
    public void Expire(long nowMicros)
    {
        if (nowMicros < _expiredAtMicros + ExpireMicros)
            return;
        _expiredAtMicros = nowMicros;
        foreach (PendingFetch pending in Waiting)
        {
            if (nowMicros < pending.EndMicros && pending.Target?.Connection.Traffic is not { IsEnded: true })
                continue;
            pending.EndMicros = 0;
            Wake(pending);
        }
        if (nowMicros < _tidiedAtMicros + TidyMicros)
            return;
        _tidiedAtMicros = nowMicros;
        foreach (((ulong, uint) partition, _) in _byPartition.Where(entry => entry.Value.Count == 0))
            _byPartition.Remove(partition);
    }

    private void Wake(PendingFetch pending)
    {
        Waiting.Remove(pending);
        pending.Sets.ForEach(readers => readers.Remove(pending));
        pending.Sets.Clear();
        Ready.Enqueue(pending);
    }
}
