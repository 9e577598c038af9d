namespace Chorus.Common.Messaging;

/// <summary>Takes the connections that come in at one address of a <see cref="DirectSocket"/>.</summary>
/// <param name="socket">Whose.</param>
/// <param name="address">Where, with the port.</param>
/// <param name="descriptor">Listens already.</param>
internal sealed class Listener(DirectSocket socket, string address, int descriptor) : IWatched
{
    // So that many who come at once do not hold up those who are there.
    private const int AcceptedPerTurnMax = 64;

    // Where no more files can be opened, asking again at once would only fail again.
    private const int PauseMs = 100;

    // The owner closes connections that take scarce descriptors, and needs time to keep up with a flood of them.
    private const int ScarcePerPauseMax = 8;

    private const int ConnectionGone = 103;

    private uint _awaited;
    private int _scarce;

    internal string Address => address;

    /// <summary>When it takes connections again; <see cref="long.MaxValue"/>: it does.</summary>
    internal long ResumeAtMs { get; private set; } = long.MaxValue;

    void IWatched.Ready(int readable, uint events, Reactor by)
    {
        lock (socket.Gate)
        {
            for (int i = 0; i < AcceptedPerTurnMax && _awaited != 0; i++)
            {
                int accepted = LinuxSockets.Accept(descriptor);
                if (accepted >= 0)
                    Take(accepted);
                else if (LinuxSockets.IsNothing(accepted))
                    return;
                else if (accepted != -ConnectionGone)
                    Pause(-accepted);
            }
        }
    }

    /// <summary>Takes connections.</summary>
    internal void Begin()
    {
        ResumeAtMs = long.MaxValue;
        Await(LinuxSockets.Readable);
    }

    /// <summary>Stops listening.</summary>
    internal void Close()
    {
        Await(0);
        // A child process that is starting has a copy of the descriptor, which would keep the port in use.
        TcpConnection.End(descriptor);
        LinuxSockets.Close(descriptor);
    }

    /// <summary>Has another reactor wait.</summary>
    internal void Move(Reactor from, Reactor to)
    {
        from.Watch(descriptor, this, _awaited, 0);
        to.Watch(descriptor, this, 0, _awaited);
    }

    private void Take(int accepted)
    {
        socket.Accept(address, accepted);
        if (socket.IsScarce?.Invoke(accepted) == true && ++_scarce == ScarcePerPauseMax)
            Pause();
    }

    private void Pause(int error)
    {
        socket.Tell(SocketEventKind.AcceptFailed, error);
        Pause();
    }

    private void Pause()
    {
        _scarce = 0;
        Await(0);
        ResumeAtMs = Environment.TickCount64 + PauseMs;
        socket.TendAt(ResumeAtMs);
    }

    private void Await(uint events)
    {
        socket.Reactor.Watch(descriptor, this, _awaited, events);
        _awaited = events;
    }
}
