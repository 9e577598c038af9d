using Chorus.Kafka.Groups;
using Chorus.Kafka.Topics;
using Chorus.Simulation.World;

namespace Chorus.Simulation.KafkaClients;

/// <summary>
/// A TCP connection to a door, with requests and responses in order. When a response is late, the client closes it and
/// takes all open requests for failed. The door still reads those that have reached its socket.
/// </summary>
internal sealed class DoorConnection
{
    private const long TimeoutMicros = 400_000;
    private const long DelayMicros = 300;
    private const uint FirstDelayMs = 20;

    private readonly KafkaWorld _world;
    private readonly Queue<Request> _unread = [];
    private readonly Queue<(Task Response, bool IsPipelined)> _begun = [];
    private readonly Queue<Action<Task?>> _awaited = [];
    private readonly Action _noticeClose;
    private long _sent;
    private long _answered;
    private bool _hasEnded;
    private bool _hasHungUp;

    public DoorConnection(KafkaWorld world, Door door)
    {
        _world = world;
        var closed = new CancellationTokenSource();
        _noticeClose = closed.Cancel;
        Door = door;
        Groups = new GroupConnection(door, FirstDelayMs, closed.Token, stop: default)
        {
            Directory = door.Directory,
            IsSocketClosed = () => _hasEnded,
        };
        Reads = new DoorReads(world, door);
        door.Progressed += Work;
    }

    public Door Door { get; }

    /// <summary>The door's state for the batches of this connection.</summary>
    public AppendLanes Lanes { get; } = new();

    /// <summary>The same for its joins, heartbeats and commits.</summary>
    public GroupConnection Groups { get; }

    /// <summary>The same for its fetches.</summary>
    public DoorReads Reads { get; }

    public bool IsClosed { get; private set; }

    /// <summary>Whether the network drops all further responses.</summary>
    public bool IsMute { get; set; }

    /// <summary>Whether the door never learns that the client has closed it.</summary>
    public bool LosesClose { get; set; }

    private EventQueue Events => _world.Events;

    /// <summary>Sends a Produce or an OffsetCommit, which the door begins while others of that kind wait.</summary>
    /// <param name="handler">Runs at the door.</param>
    /// <param name="done">Gets the response at the client; null if the connection is closed first.</param>
    public void Send<T>(Func<Task<T>> handler, Action<T?> done)
        where T : struct =>
        Send(new Request(handler, IsPipelined: true), TimeoutMicros, task => done(((Task<T>?)task)?.Result));

    /// <summary>Sends any other request, which the door begins when it has answered all earlier ones.</summary>
    /// <param name="handler">Runs at the door.</param>
    /// <param name="waitMicros">How much longer than usual the client waits.</param>
    /// <returns>The response; null if the connection is closed first.</returns>
    public Task<T?> AskAsync<T>(Func<Task<T?>> handler, long waitMicros = 0)
        where T : class
    {
        var response = new TaskCompletionSource<T?>();
        Send(
            new Request(handler, IsPipelined: false), TimeoutMicros + waitMicros,
            task => response.SetResult(((Task<T?>?)task)?.Result));
        return response.Task;
    }

    /// <summary>The client closes it, or the network breaks it.</summary>
    public void Close()
    {
        IsClosed = true;
        Arrive(() => _hasEnded = !LosesClose);
        while (_awaited.TryDequeue(out Action<Task?>? done))
            done(null);
    }

    private void Send(Request request, long timeoutMicros, Action<Task?> done)
    {
        _awaited.Enqueue(done);
        Arrive(() => _unread.Enqueue(request));
        Watch(++_sent, Events.Now + timeoutMicros);
    }

    private void Arrive(Action intoSocket) => Events.After(DelayMicros, () =>
    {
        intoSocket();
        Door.WhenAwake(Work);
    });

    private void Watch(long number, long deadlineMicros) => Events.After(20_000, () =>
    {
        if (IsClosed || _answered >= number)
            return;
        if (!Door.IsUp || Events.Now >= deadlineMicros)
            Close();
        else
            Watch(number, deadlineMicros);
    });

    // The production code completes some tasks for another thread, so they are polled and not awaited.
    private void Work()
    {
        while (!_hasHungUp && (TryRespond() || TryBegin()))
        {
        }
        if (_hasEnded && _unread.All(request => !request.IsPipelined))
            _noticeClose();
    }

    private bool TryBegin()
    {
        if (!_unread.TryPeek(out Request? next) || _begun.Any(one => !one.IsPipelined || !next.IsPipelined))
            return false;
        _begun.Enqueue((_unread.Dequeue().Handler(), next.IsPipelined));
        return true;
    }

    private bool TryRespond()
    {
        if (!_begun.TryPeek(out (Task Response, bool) first) || !first.Response.IsCompleted)
            return false;
        _begun.Dequeue();
        if (first.Response.IsFaulted)
            first.Response.GetAwaiter().GetResult();
        _hasHungUp = Groups.IsBroken || first.Response.IsCanceled;
        if (first.Response.IsCompletedSuccessfully)
            Events.After(DelayMicros, () => Receive(first.Response));
        if (_hasHungUp)
        {
            _noticeClose();
            Events.After(DelayMicros, Close);
        }
        return true;
    }

    private void Receive(Task response)
    {
        if (IsClosed || IsMute)
            return;
        _answered++;
        _awaited.Dequeue()(response);
    }

    private sealed record Request(Func<Task> Handler, bool IsPipelined);
}
