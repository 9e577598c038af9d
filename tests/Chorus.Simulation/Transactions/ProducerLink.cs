using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Transactions;
using Chorus.Kafka.Wire;
using Chorus.Simulation.KafkaClients;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Transactions;

/// <summary>
/// The TCP connection of a transactional client, which aims at late requests. Now and then the door reads a request
/// only after the client has given up and gone elsewhere, or its command is held up on the way to the leader.
/// </summary>
internal sealed class ProducerLink : ICommandClient
{
    private const long TimeoutMicros = 100_000;
    private const long DelayMicros = 300;

    private readonly KafkaWorld _world;
    private readonly SeededRandom _random;
    private readonly Queue<Request> _unread = [];
    private readonly Queue<(Request Request, RequestPlace Place)> _read = [];
    private readonly Queue<(Request Request, Task<Appended> Response)> _begun = [];
    private readonly List<Request> _awaited = [];
    private long _readCount;
    private long _answeredCount;
    private bool _isStalled;
    private bool _isMute;
    private bool _hasHungUp;

    public ProducerLink(KafkaWorld world, Door door, SeededRandom random)
    {
        _world = world;
        _random = random;
        Door = door;
        Stager = new BatchStager(new StageStore(this, door.Appends, door.Budget));
        Transactions = new TransactionConnection(this, door, Stager, () => IsClosed);
        Groups = new GroupConnection(door, firstDelayMs: 0, closed: default, stop: default);
    }

    public Door Door { get; }

    public TransactionConnection Transactions { get; }

    public BatchStager Stager { get; }

    public GroupConnection Groups { get; }

    public bool IsClosed { get; private set; }

    private EventQueue Events => _world.Events;

    /// <summary>Sends a request. If the connection is closed first, its result is REQUEST_TIMED_OUT.</summary>
    /// <param name="handler">Runs at the door.</param>
    /// <param name="isPipelined">Whether it is a Produce, which the door begins while others of them wait.</param>
    public Task<Appended> AskAsync(Func<RequestPlace, Task<Appended>> handler, bool isPipelined)
    {
        var request = new Request(handler, isPipelined, new TaskCompletionSource<Appended>());
        _awaited.Add(request);
        _unread.Enqueue(request);
        _isMute |= IsStruck();
        if (!_isStalled && IsStruck())
            Stall(request);
        WorkAfter(DelayMicros);
        Events.After(TimeoutMicros, () =>
        {
            if (!request.Done.Task.IsCompleted)
                Close();
        });
        return request.Done.Task;
    }

    ValueTask<ClientResult> ICommandClient.ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation) =>
        Door.ReadAsync(query, cancellation);

    ValueTask<ClientResult> ICommandClient.WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation)
    {
        if (!IsStruck())
            return (_world.HasRounds ? Door.Rounds : (ICommandClient)Door).WriteAsync(command, cancellation);
        byte[] copy = command.ToArray();
        Events.After(Lateness(), () => _world.Store.Watch(Door.WriteAsync(copy, cancellation).AsTask()));
        return new(new ClientResult(Code.OutcomeUnknown, default, 0, "no response arrived", ""));
    }

    private bool IsStruck() => _world.IsRunning && _random.Chance(_world.HasRaces ? 0.03 : 0.008);

    private long Lateness() => 1_000 + _random.Exponential(60_000);

    private void Stall(Request request)
    {
        _isStalled = true;
        // kafkajs repeats a request on the same connection after its timeout.
        if (_random.Chance(0.5))
            _unread.Enqueue(request with { Done = new TaskCompletionSource<Appended>() });
        Events.After(TimeoutMicros + Lateness(), () =>
        {
            _isStalled = false;
            WorkAfter(0);
        });
    }

    private void Close()
    {
        IsClosed = true;
        foreach (Request request in _awaited.ToArray())
            Complete(request, new Appended(new(KafkaError.RequestTimedOut)));
    }

    private void Complete(Request request, Appended result)
    {
        if (_awaited.Remove(request))
            request.Done.SetResult(result);
    }

    private void WorkAfter(long micros) => Events.After(micros, () => Door.WhenAwake(Work));

    private void Work()
    {
        while (!_isStalled && _unread.TryDequeue(out Request? request))
            _read.Enqueue((request, new RequestPlace(++_readCount, _answeredCount)));
        while (!_hasHungUp && (TryRespond() || TryBegin()))
        {
        }
    }

    private bool TryBegin()
    {
        if (!_read.TryPeek(out var next) || _begun.Any(one => !one.Request.IsPipelined || !next.Request.IsPipelined))
            return false;
        _read.Dequeue();
        Task<Appended> response = next.Request.Handler(next.Place);
        _begun.Enqueue((next.Request, response));
        response.ContinueWith(
            _ => WorkAfter(0), CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default);
        return true;
    }

    private bool TryRespond()
    {
        if (!_begun.TryPeek(out var first) || !first.Response.IsCompleted)
            return false;
        _begun.Dequeue();
        _answeredCount++;
        Appended result = first.Response.GetAwaiter().GetResult();
        _hasHungUp = result.Outcome.Error == KafkaError.CoordinatorNotAvailable;
        if (_hasHungUp)
            Events.After(DelayMicros, Close);
        else if (!_isMute)
            Events.After(DelayMicros, () => Complete(first.Request, result));
        return true;
    }

    private sealed record Request(
        Func<RequestPlace, Task<Appended>> Handler, bool IsPipelined, TaskCompletionSource<Appended> Done);
}
