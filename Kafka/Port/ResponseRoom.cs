using Chorus.Common.Storage;

namespace Chorus.Kafka.Port;

/// <summary>
/// The memory of responses. Consumers ask for their next messages long before they read them, so responses have a
/// budget apart from that of requests, and no producer waits for a consumer. Thread-safe.
/// </summary>
internal sealed class ResponseRoom(long bytesMax)
{
    // A response that has waited this long for its reader may be dropped. Its consumer connects and fetches again.
    private const long StalledMs = 2_000;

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
    public LinkedListNode<Unsent> Add(Action drop)
    {
        lock (_unsent)
            return _unsent.AddLast(new Unsent(drop, Environment.TickCount64));
    }

    public void Remove(LinkedListNode<Unsent> response)
    {
        lock (_unsent)
            response.List?.Remove(response);
    }

    /// <summary>Drops the response that has been unread for longest, if that has stalled.</summary>
    public bool TryDropStalled()
    {
        Unsent? oldest;
        lock (_unsent)
        {
            oldest = _unsent.First?.Value;
            if (oldest is null || Environment.TickCount64 - oldest.SinceMs < StalledMs)
                return false;
            _unsent.RemoveFirst();
        }
        oldest.Drop();
        return true;
    }

    internal sealed record Unsent(Action Drop, long SinceMs);
}
