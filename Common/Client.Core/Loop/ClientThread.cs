using System.Collections.Concurrent;
using Chorus.Common.Messaging;

namespace Chorus.Common.Client;

/// <summary>
/// A thread that runs the loops of several clients, and waits for all their sockets in one poller. Responses that
/// arrive together then cost one wake-up, not one for each client.
/// </summary>
/// <remarks>
/// A round may call the application: its logger, or an inline continuation. If that blocks or is slow, the other
/// clients move to a new thread, and the slow one keeps this thread for itself.
/// </remarks>
internal sealed class ClientThread
{
    // Every wait looks at every socket, so this bounds what idle clients cost a busy one.
    private const int ClientsMax = 32;
    private const int WaitMsMax = 1_000;
    private const int WatchIntervalMs = 100;

    private static readonly int ThreadsBeforeSharing = Math.Max(1, Environment.ProcessorCount / 2);

    // Guards the list, each thread's _load and _isReserved, and _isWatched. Taken after a thread's _gate.
    private static readonly Lock AllGate = new();
    private static readonly List<ClientThread> All = [];
    private static bool _isWatched;

    private readonly ZmqContext _context;
    private readonly Wakeup _wakeup = new();
    private readonly ConcurrentQueue<ClientLoop> _arrivals = new();
    private readonly List<object> _ready = [];

    // During a round, and only then, the watchdog may change these under _gate.
    private readonly Lock _gate = new();
    private readonly Poller _poller = new();
    private readonly List<ClientLoop> _clients = [];
    private readonly Dictionary<object, ClientLoop> _owners = [];
    private ClientLoop? _running;
    private bool _wasSeenRunning;

    private int _load;
    private bool _isReserved;
    private int _threadId;

    private ClientThread(ZmqContext context)
    {
        _context = context;
        _poller.Add(_wakeup);
    }

    /// <summary>Gives a new client to a thread. Only clients of one context share a thread.</summary>
    internal static void Assign(ClientLoop client, ZmqContext context)
    {
        lock (AllGate)
        {
            ClientThread? idlest = null;
            int open = 0;
            foreach (ClientThread thread in All)
            {
                if (thread._context != context || thread._isReserved)
                    continue;
                open++;
                if (thread._load < (idlest?._load ?? ClientsMax))
                    idlest = thread;
            }
            (idlest is null || open < ThreadsBeforeSharing ? Start(context) : idlest).Take(client);
        }
    }

    /// <summary>Has the thread look for work. Any thread.</summary>
    internal void Wake()
    {
        if (Environment.CurrentManagedThreadId != _threadId)
            _wakeup.Signal();
    }

    /// <summary>Runs a client's loop whenever this socket can be read. Called in that client's round.</summary>
    internal void Add(ZmqSocket socket, ClientLoop owner)
    {
        lock (_gate)
        {
            _poller.Add(socket);
            _owners.Add(socket, owner);
        }
    }

    /// <summary>Stops waiting for a socket, before it is disposed. Called in its client's round.</summary>
    internal void Remove(ZmqSocket socket)
    {
        lock (_gate)
        {
            if (_owners.Remove(socket))
                _poller.Remove(socket);
        }
    }

    // Under AllGate. The thread must not inherit the execution context of the first client's caller.
    private static ClientThread Start(ZmqContext context)
    {
        ClientThread thread = new(context);
        new Thread(thread.Run) { IsBackground = true, Name = "chorus-client" }.UnsafeStart();
        All.Add(thread);
        return thread;
    }

    // Runs while any thread is shared. It is not a timer, because blocked callers may have exhausted the thread pool.
    private static void Watch()
    {
        while (true)
        {
            Thread.Sleep(WatchIntervalMs);
            List<ClientThread> shared;
            lock (AllGate)
            {
                shared = All.FindAll(static thread => thread._load > 1);
                _isWatched = shared.Count > 0;
            }
            if (shared.Count == 0)
                return;
            foreach (ClientThread thread in shared)
                thread.CheckProgress();
        }
    }

    // Under AllGate.
    private void Take(ClientLoop client)
    {
        if (++_load > 1 && !_isWatched)
        {
            new Thread(Watch) { IsBackground = true, Name = "chorus-watchdog" }.UnsafeStart();
            _isWatched = true;
        }
        client.Thread = this;
        _arrivals.Enqueue(client);
        _wakeup.Signal();
    }

    private void Run()
    {
        _threadId = Environment.CurrentManagedThreadId;
        while (true)
        {
            _wakeup.Clear();
            while (_arrivals.TryDequeue(out ClientLoop? arrived))
            {
                arrived.DueMs = 0;
                _clients.Add(arrived);
            }

            long nowMs = Environment.TickCount64;
            for (int i = 0; i < _clients.Count; i++)
            {
                ClientLoop client = _clients[i];
                if (client.DueMs > nowMs && !client.HasWork)
                    continue;
                nowMs = RunRound(client, nowMs);
                if (client.IsFinished && Release(client))
                    return;
            }

            Wait(nowMs);
        }
    }

    // Returns the time at the end of the round.
    private long RunRound(ClientLoop client, long startMs)
    {
        lock (_gate)
            (_running, _wasSeenRunning) = (client, false);
        client.RunRound(startMs);
        long endMs = Environment.TickCount64;
        lock (_gate)
        {
            if (client.IsSlow(startMs, endMs))
                MoveOthers();
            _running = null;
        }
        return endMs;
    }

    private void Wait(long nowMs)
    {
        // What this thread has submitted itself has not signalled the wake-up.
        long dueMs = nowMs + WaitMsMax;
        foreach (ClientLoop client in _clients)
            dueMs = Math.Min(dueMs, client.HasWork ? nowMs : client.DueMs);
        _poller.Wait((int)Math.Max(0, dueMs - nowMs));
        _poller.AddReadyTo(_ready);
        foreach (object source in _ready)
        {
            if (_owners.TryGetValue(source, out ClientLoop? owner))
                owner.DueMs = 0;
        }
        _ready.Clear();
    }

    // Returns whether that was the last client, with which the thread ends.
    private bool Release(ClientLoop client)
    {
        _clients.Remove(client);
        bool isLast;
        lock (AllGate)
            isLast = --_load == 0 && All.Remove(this);
        if (isLast)
            _wakeup.Dispose();
        client.Released();
        return isLast;
    }

    private void CheckProgress()
    {
        lock (_gate)
        {
            if (_running is not null && _wasSeenRunning)
                MoveOthers();
            _wasSeenRunning = true;
        }
    }

    // Under _gate, during a round: no thread uses the sockets of the other clients.
    private void MoveOthers()
    {
        lock (AllGate)
        {
            if (_load == 1)
                return;
            ClientThread other;
            try
            {
                other = Start(_context);
            }
            catch (Exception error) when (error is ZmqException or OutOfMemoryException)
            {
                // Out of descriptors or threads; the next check tries again.
                return;
            }
            while (_arrivals.TryDequeue(out ClientLoop? arrived))
                _clients.Add(arrived);
            foreach (ClientLoop client in _clients.FindAll(client => client != _running))
            {
                client.Detach();
                _clients.Remove(client);
                other.Take(client);
            }
            (_load, _isReserved) = (1, true);
        }
    }
}
