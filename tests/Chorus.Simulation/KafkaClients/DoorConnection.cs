using Chorus.Kafka.Topics;
using Chorus.Simulation.World;

namespace Chorus.Simulation.KafkaClients;

/// <summary>
/// A TCP connection to a door, with requests and responses in order. When a response is late, the client closes it and
/// takes all open requests for failed. The door still reads those that have reached its socket.
/// </summary>
internal sealed class DoorConnection
{
    private const long TimeoutMicros = 700_000;
    private const long DelayMicros = 300;

    private readonly KafkaWorld _world;
    private readonly Queue<Action> _unread = [];
    private readonly Queue<Task> _begun = [];
    private readonly Queue<Action<Task?>> _awaited = [];
    private long _sent;
    private long _answered;

    public DoorConnection(KafkaWorld world, Door door)
    {
        _world = world;
        Door = door;
        door.Progressed += Respond;
    }

    public Door Door { get; }

    /// <summary>The door's state for the batches of this connection.</summary>
    public AppendLanes Lanes { get; } = new();

    public bool IsClosed { get; private set; }

    /// <summary>Whether the network drops all further responses.</summary>
    public bool IsMute { get; set; }

    private EventQueue Events => _world.Events;

    /// <summary>Sends a request.</summary>
    /// <param name="handler">Runs at the door.</param>
    /// <param name="done">Gets the response at the client; null if the connection is closed first.</param>
    public void Send<T>(Func<Task<T>> handler, Action<T?> done)
        where T : struct
    {
        long number = ++_sent;
        _awaited.Enqueue(response => done(((Task<T>?)response)?.GetAwaiter().GetResult()));
        _unread.Enqueue(() => _begun.Enqueue(handler()));
        Events.After(DelayMicros, () => Door.WhenAwake(Read));
        Watch(number, Events.Now + TimeoutMicros);
    }

    /// <summary>The client closes it, or the network breaks it.</summary>
    public void Close()
    {
        IsClosed = true;
        while (_awaited.TryDequeue(out Action<Task?>? done))
            done(null);
    }

    private void Watch(long number, long deadlineMicros) => Events.After(20_000, () =>
    {
        if (IsClosed || _answered >= number)
            return;
        if (!Door.IsUp || Events.Now >= deadlineMicros)
            Close();
        else
            Watch(number, deadlineMicros);
    });

    private void Read()
    {
        _unread.Dequeue()();
        Respond();
    }

    // The production code completes its tasks for another thread, so they are polled and not awaited.
    private void Respond()
    {
        while (_begun.TryPeek(out Task? response) && response.IsCompleted)
        {
            Task first = _begun.Dequeue();
            Events.After(DelayMicros, () => Receive(first));
        }
    }

    private void Receive(Task response)
    {
        if (IsClosed || IsMute)
            return;
        _answered++;
        _awaited.Dequeue()(response);
    }
}
