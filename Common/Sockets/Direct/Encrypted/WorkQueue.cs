namespace Chorus.Common.Messaging;

/// <summary>
/// Threads that compute for encrypted connections, so that no loop has to. They are not those of the thread pool, which
/// an application can exhaust. An open connection has at most two entries here. Thread-safe.
/// </summary>
internal sealed class WorkQueue(string name, int threadsMax)
{
    // Each seals nearly a gigabyte a second.
    private const int CipherThreadsMax = 4;

    // Strangers can fill the replicas' queue of handshakes, and must not stop all other ports with that.
    private const int ReplicaTurnsMax = 8;

    private readonly object _gate = new();
    private readonly Queue<ConnectionWork> _ofReplicas = new();
    private readonly Queue<ConnectionWork> _others = new();
    private int _threads;
    private int _replicaTurns;

    /// <summary>One thread, so that a wave of handshakes takes no more than one core.</summary>
    internal static WorkQueue Handshakes { get; } = new("handshakes", 1);

    /// <summary>Seals and opens what is too much for a loop.</summary>
    internal static WorkQueue Ciphers { get; } = new("cipher", Math.Min(Environment.ProcessorCount, CipherThreadsMax));

    /// <summary>Starts the threads, once. Not when work comes: a loop could not go on if that failed.</summary>
    internal void Start()
    {
        lock (_gate)
        {
            for (; _threads < threadsMax; _threads++)
                new Thread(Run) { IsBackground = true, Name = name }.UnsafeStart();
        }
    }

    /// <summary>Has work done.</summary>
    /// <param name="work">Not in the queue yet.</param>
    /// <param name="isOfReplicas">Whether heartbeats may wait for it, so that it goes before other work.</param>
    internal void Add(ConnectionWork work, bool isOfReplicas)
    {
        lock (_gate)
        {
            (isOfReplicas ? _ofReplicas : _others).Enqueue(work);
            Monitor.Pulse(_gate);
        }
    }

    private void Run()
    {
        while (true)
            Take().Run();
    }

    private ConnectionWork Take()
    {
        lock (_gate)
        {
            while (_ofReplicas.Count + _others.Count == 0)
                Monitor.Wait(_gate);
            // Skipping the work of an ended connection takes no time, and frees its memory.
            if (_others.TryPeek(out ConnectionWork? next) && next.IsClosed)
                return _others.Dequeue();
            if (_ofReplicas.Count > 0 && (_others.Count == 0 || _replicaTurns++ < ReplicaTurnsMax))
                return _ofReplicas.Dequeue();
            _replicaTurns = 0;
            return _others.Dequeue();
        }
    }
}
