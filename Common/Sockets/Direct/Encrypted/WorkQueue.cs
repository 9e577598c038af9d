namespace Chorus.Common.Messaging;

/// <summary>
/// Threads that compute for encrypted connections, so that no loop has to. They are not those of the thread pool, which
/// an application can exhaust. A connection has at most two entries here. Thread-safe.
/// </summary>
internal sealed class WorkQueue(string name, int threadsMax)
{
    // Each seals nearly a gigabyte a second.
    private const int CipherThreadsMax = 4;

    private readonly object _gate = new();
    private readonly Queue<ConnectionWork> _ofReplicas = new();
    private readonly Queue<ConnectionWork> _others = new();
    private int _threads;

    /// <summary>One thread, so that a wave of handshakes takes no more than one core.</summary>
    internal static WorkQueue Handshakes { get; } = new("handshakes", 1);

    /// <summary>Seals and opens what is too much for a loop.</summary>
    internal static WorkQueue Ciphers { get; } = new("cipher", Math.Min(Environment.ProcessorCount, CipherThreadsMax));

    /// <summary>Has work done.</summary>
    /// <param name="work">Not in the queue yet.</param>
    /// <param name="isOfReplicas">Whether heartbeats may wait for it, so that it goes before all other work.</param>
    internal void Add(ConnectionWork work, bool isOfReplicas)
    {
        lock (_gate)
        {
            for (; _threads < threadsMax; _threads++)
                new Thread(Run) { IsBackground = true, Name = name }.UnsafeStart();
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
            ConnectionWork? work;
            while (!_ofReplicas.TryDequeue(out work) && !_others.TryDequeue(out work))
                Monitor.Wait(_gate);
            return work;
        }
    }
}
