using System.Collections.Concurrent;

namespace Chorus.Common.Messaging;

/// <summary>
/// What happens on the connections of one <see cref="DirectSocket"/>, for the PAIR socket that a
/// <see cref="SocketMonitor"/> connects to its address. Thread-safe.
/// </summary>
/// <param name="watched">What is told of.</param>
internal sealed class EventQueue(SocketEventKind watched)
{
    // Nobody looks any more: the newest say least of how it came to that.
    private const int EventsMax = 1 << 16;

    private static readonly ConcurrentDictionary<string, EventQueue> ByAddress = new();

    private readonly ConcurrentQueue<SocketEvent> _events = new();

    // Every wait asks, and the queue's own answer costs several cache misses.
    private int _count;

    internal bool IsEmpty => Volatile.Read(ref _count) <= 0;

    /// <summary>Has to be woken when something happens; null: nobody waits.</summary>
    internal Reactor? Waiting { get; set; }

    /// <summary>Opens a queue under an address.</summary>
    internal static EventQueue Open(string address, SocketEventKind watched) =>
        ByAddress[address] = new EventQueue(watched);

    /// <summary>Takes the queue of an address.</summary>
    internal static EventQueue? Take(string address) =>
        ByAddress.TryRemove(address, out EventQueue? queue) ? queue : null;

    internal void Add(SocketEvent happened)
    {
        if ((happened.Kind & watched) == 0 || _count >= EventsMax)
            return;
        _events.Enqueue(happened);
        Interlocked.Increment(ref _count);
        Waiting?.Wake();
    }

    internal bool TryTake(out SocketEvent happened)
    {
        happened = default;
        if (IsEmpty || !_events.TryDequeue(out happened))
            return false;
        Interlocked.Decrement(ref _count);
        return true;
    }
}
