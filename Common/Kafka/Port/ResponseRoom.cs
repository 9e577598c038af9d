using Chorus.Common.Storage;

namespace Chorus.Kafka.Port;

/// <summary>
/// The memory of responses. Consumers ask for their next messages long before they read them, so responses have a
/// budget apart from that of requests, and no producer waits for a consumer. Thread-safe.
/// </summary>
internal sealed class ResponseRoom(long bytesMax)
{
    // A response of which nothing was read for this long may be dropped. Its consumer connects and fetches again.
    private const long StalledMs = 3_000;

    // Then even one that is being read may be dropped, because other consumers wait, and Java's has given it up.
    private const long SlowMs = 30_000;

    private const long LookMs = 250;

    private readonly LinkedList<Unsent> _unsent = [];

    /// <summary>Shared by the Kafka ports of this process.</summary>
    public static ResponseRoom Process { get; } = new(MemoryBudget.Process.BytesMax / 2);

    /// <summary>Responses and the pages that they are made of count against it.</summary>
    public MemoryBudget Budget { get; } = new(bytesMax);

    /// <summary>
    /// How many bytes of messages a new response may have; 0 if it must wait. Responses get smaller as the budget
    /// fills. Each needs room for its pages and for a buffer that grows by doubling.
    /// </summary>
    public long ResponseBytesMax => Math.Max(0, Budget.BytesMax - Budget.UsedBytes) / 4;

    /// <summary>Notes a response that its client has not read yet, until <see cref="Remove"/>.</summary>
    /// <param name="drop">Closes its connection.</param>
    /// <param name="measure">Counts the bytes that the client has taken.</param>
    public LinkedListNode<Unsent> Add(Action drop, Func<long> measure)
    {
        lock (_unsent)
            return _unsent.AddLast(new Unsent(drop, measure, Environment.TickCount64));
    }

    public void Remove(LinkedListNode<Unsent> response)
    {
        lock (_unsent)
            response.List?.Remove(response);
    }

    /// <summary>Drops the oldest response that has stalled, if there is one.</summary>
    public bool TryDropStalled(long nowMs)
    {
        Unsent? stalled;
        lock (_unsent)
        {
            stalled = _unsent.FirstOrDefault(response => response.HasStalled(nowMs));
            if (stalled is null)
                return false;
            _unsent.Remove(stalled);
        }
        stalled.Drop();
        return true;
    }

    internal sealed class Unsent(Action drop, Func<long> measure, long sinceMs)
    {
        private readonly long _sinceMs = sinceMs;
        private long _movedAtMs = sinceMs;
        private long _lookAtMs;
        private long _takenBytes;

        public void Drop() => drop();

        public bool HasStalled(long nowMs)
        {
            if (nowMs < _lookAtMs)
                return false;
            _lookAtMs = nowMs + LookMs;
            long takenBytes = measure();
            if (takenBytes != _takenBytes)
                _movedAtMs = nowMs;
            _takenBytes = takenBytes;
            return nowMs - _movedAtMs >= StalledMs || nowMs - _sinceMs >= SlowMs;
        }
    }
}
