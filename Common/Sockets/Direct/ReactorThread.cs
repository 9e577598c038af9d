namespace Chorus.Common.Messaging;

/// <summary>
/// The thread behind all sockets for which no <see cref="Poller"/> waits. It also stands in for owners of pollers who
/// are busy for long: so connections are taken, greeted and kept, and what was sent goes on, whatever a loop does.
/// </summary>
internal static class ReactorThread
{
    // Much less than anybody's patience with a silent connection.
    private const long AbsentMs = 200;

    private static readonly Lock Gate = new();
    private static readonly List<Reactor> Owned = [];
    private static Reactor? _shared;

    /// <summary>The reactor of those who have no other.</summary>
    internal static Reactor Shared
    {
        get
        {
            lock (Gate)
            {
                if (_shared is null)
                {
                    _shared = new Reactor(isShared: true);
                    new Thread(Run) { IsBackground = true, Name = "zeromq" }.Start();
                }

                return _shared;
            }
        }
    }

    /// <summary>Stands in for the owner of a reactor from now on.</summary>
    internal static void Add(Reactor reactor)
    {
        Reactor shared = Shared;
        lock (Gate)
            Owned.Add(reactor);
        shared.Wake();
    }

    /// <summary>No longer.</summary>
    internal static void Remove(Reactor reactor)
    {
        lock (Gate)
            Owned.Remove(reactor);
    }

    private static void Run()
    {
        Reactor shared = _shared!;
        Reactor[] owned = [];
        while (true)
        {
            shared.Enter();
            // Whoever was added a moment ago has rung, or is seen here.
            lock (Gate)
            {
                if (!owned.AsSpan().SequenceEqual(Owned.ToArray()))
                    owned = [.. Owned];
            }

            shared.Turn(owned.Length == 0 ? -1 : AbsentMs * 1_000);
            long nowMs = Environment.TickCount64;
            foreach (Reactor reactor in owned)
                reactor.StandIn(nowMs, AbsentMs);
        }
    }
}
