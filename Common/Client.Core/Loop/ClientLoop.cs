using System.Collections.Concurrent;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Client;

/// <summary>
/// The sockets and state of a client, run in rounds by a <see cref="ClientThread"/>. Takes operations from any thread,
/// sends all that wait in as few frames as possible, and ends them with their answers.
/// </summary>
internal sealed class ClientLoop
{
    private const int FramesPerRoundMax = 64;
    private const int WaitMsMax = 1_000;
    private const int HeldUpWaitMs = 1;
    private const int ProbeWaitMs = 10;

    // So long a client that ends waits for its session to be closed; otherwise it expires by itself.
    private const int LeaveMsMax = 200;

    // A client is slow if its long rounds take a quarter of a second within one second.
    private const int LongRoundMs = 10;
    private const int LongRoundsMsMax = 250;
    private const int LongRoundsWindowMs = 1_000;

    private readonly ChorusClientOptions _options;
    private readonly ILogger _logger;
    private readonly SubmissionQueue _submissions;
    private readonly ConcurrentQueue<(Operation Operation, short Version)> _cancellations = new();
    private readonly OperationPool _pool;
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly ZmqMessage _message = new();

    // A message that alternated between the link and NetMQ would allocate at each change.
    private readonly ZmqMessage _localMessage = new();
    private readonly ZmqContext _context;
    private readonly Connections _connections;
    private readonly ClusterChoice _cluster;
    private readonly LeaderSearch _search;
    private readonly Dispatcher _dispatcher;
    private readonly ClientSession _session;
    private volatile ClientThread? _thread;
    private volatile bool _closing;
    private volatile Exception? _failure;
    private bool _hasLocalNews;
    private bool _isFailureLogged;
    private long? _leaveUntilMs;
    private long _longRoundsSinceMs;
    private long _longRoundsMs;

    internal ClientLoop(
        ChorusClientOptions options, IReadOnlyList<Endpoint> servers, IReadOnlyList<Endpoint> gateways, ILogger logger)
    {
        (_options, _logger) = (options, logger);
        _submissions = new SubmissionQueue(new Operation(this));
        _pool = new OperationPool(this);
        BackOff backOff = new(options.BackOffMin, options.BackOffMax);
        ZmqContext context = _context = SharedContext.Take(options.Keys);
        _connections = new Connections(context, this, servers, gateways, options.ListedServersOnly);
        _cluster = new ClusterChoice(_connections, options, logger);
        Relays relays = new(_connections, _cluster);
        _search = new LeaderSearch(_connections, _cluster, relays, backOff, logger);
        Outcomes outcomes = new(_connections, _cluster, _search, options.Timeout);
        _session = new ClientSession(this, options.UseSession, options.Timeout, logger);
        _dispatcher = new Dispatcher(
            _connections, _cluster, _search, backOff, outcomes, new PendingRequests(options.OutstandingMax), _session,
            relays, options.RepeatsWrites);
        ClientThread.Assign(this, context);
    }

    /// <summary>The thread that runs it. Changes only between its rounds.</summary>
    internal ClientThread Thread
    {
        get => _thread!;
        set => _thread = value;
    }

    /// <summary>When the next round is due although nothing arrives.</summary>
    internal long DueMs { get; set; }

    /// <summary>Whether callers have asked for something since the last round, or the link has news.</summary>
    internal bool HasWork => Volatile.Read(ref _hasLocalNews)
        || (_leaveUntilMs is null && (!_submissions.IsEmpty || !_cancellations.IsEmpty || _closing));

    /// <summary>Whether it has closed its sockets and needs no further round.</summary>
    internal bool IsFinished { get; private set; }

    internal string? LeaderAddress => _search.LeaderAddress;

    internal IReadOnlyList<Endpoint> Members => _connections.Members;

    internal Guid? ClusterId => _cluster.Shown;

    internal bool IsSharded => _cluster.IsSharded;

    /// <summary>Whether a cancelled operation ends with an exception rather than a result.</summary>
    internal bool ThrowsWhenCancelled => _options.ThrowsWhenCancelled;

    /// <summary>Notes that an address belongs to a Logger, before it is used. Any thread.</summary>
    internal void NoteLogger(Endpoint address) => _connections.Loggers[address] = true;

    /// <summary>A new dialer if the server at this address is in this process; otherwise null.</summary>
    internal LocalDialer? DialerFor(Endpoint address) => _options.Link is { } link && link.LeadsTo(address)
        ? new LocalDialer(link, address, _context.Keys, NoteLocalNews)
        : null;

    /// <summary>Hands an operation over. Any thread.</summary>
    internal ValueTask<ClientResult> Submit(
        OperationKind kind, ReadOnlyMemory<byte> body, Endpoint? target, CancellationToken cancellation,
        ReadMode reads = ReadMode.Server, in ShardCall routing = default, Traffic traffic = Traffic.Other,
        long? timeoutMs = null)
    {
        if (cancellation.IsCancellationRequested)
        {
            return ThrowsWhenCancelled
                ? ValueTask.FromCanceled<ClientResult>(cancellation)
                : new ValueTask<ClientResult>(Outcomes.NeverBegun());
        }
        Operation operation = _pool.Take();
        long deadlineMs = _options.Timeout < TimeSpan.Zero
            ? long.MaxValue
            : Environment.TickCount64 + (long)_options.Timeout.TotalMilliseconds;
        if (timeoutMs is not null)
            deadlineMs = Environment.TickCount64 + timeoutMs.Value;
        operation.Traffic = traffic;
        operation.SilenceMs = timeoutMs ?? SilenceMsOf(traffic);
        operation.Begin(kind, body, target, routing.DeadlineMs ?? deadlineMs, _options.CompleteInline, reads);
        operation.IsUnrouted = routing.IsUnrouted;
        operation.NeedsMap = routing.NeedsMap;
        operation.IsForMap = routing.IsForMap;
        operation.Router = routing.Router;
        short version = operation.Version;
        ValueTask<ClientResult> task = new(operation, version);
        operation.WatchCancellation(cancellation);
        if (!_submissions.TryGive(operation))
        {
            operation.Abandon();
            throw _failure is { } failure
                ? new InvalidOperationException(
                    $"the client has stopped after an exception; create a new one: {failure.Message}", failure)
                : new ObjectDisposedException(nameof(ChorusClient));
        }

        // A cancellation before the handover found nothing to cancel.
        if (cancellation.IsCancellationRequested)
            _cancellations.Enqueue((operation, version));
        Thread.Wake();
        return task;
    }

    /// <summary>See <see cref="Operation.SilenceMs"/>. With a strict deadline, messages might never pass.</summary>
    internal long SilenceMsOf(Traffic traffic) =>
        traffic != Traffic.Other || _options.Timeout >= Deadlines.StrictBelow || _options.WaitsForSlowLinks
            ? Math.Max(0, (long)_options.Timeout.TotalMilliseconds)
            : 0;

    /// <summary>Asks for an operation to be ended. Any thread.</summary>
    internal void Cancel(Operation operation, short version)
    {
        _cancellations.Enqueue((operation, version));
        Thread.Wake();
    }

    /// <summary>Takes back an operation whose result was taken. Any thread.</summary>
    internal void Return(Operation operation) => _pool.Return(operation);

    /// <summary>Closes the client. Any thread, also its own.</summary>
    internal Task CloseAsync()
    {
        _closing = true;
        // A thread to which the client moves after this must see the flag.
        Interlocked.MemoryBarrier();
        Thread.Wake();
        return _ended.Task;
    }

    /// <summary>Does what is due, without waiting. An exception stops this client only.</summary>
    internal void RunRound(long nowMs)
    {
        try
        {
            if (_failure is not null)
            {
                Abort(_failure);
                return;
            }
            _connections.Attach();
            if (_closing)
                Leave(nowMs);
            else
                Work(nowMs);
        }
#pragma warning disable CA1031 // logged, and passed on to later callers
        catch (Exception error)
#pragma warning restore CA1031
        {
            _failure ??= error;
            DueMs = 0;
        }
    }

    /// <summary>Notes how long a round took, and says whether the client should have a thread of its own.</summary>
    internal bool IsSlow(long startMs, long endMs)
    {
        if (endMs - startMs < LongRoundMs)
            return false;
        if (startMs - _longRoundsSinceMs > LongRoundsWindowMs)
            (_longRoundsSinceMs, _longRoundsMs) = (startMs, 0);
        _longRoundsMs += endMs - startMs;
        return _longRoundsMs >= LongRoundsMsMax;
    }

    /// <summary>Takes its sockets from its thread; the next round gives them to the new one.</summary>
    internal void Detach() => _connections.Detach();

    /// <summary>Its thread has let go of it.</summary>
    internal void Released()
    {
        SharedContext.Return(_context);
        _ended.SetResult();
    }

    private void Work(long nowMs)
    {
        TakeSubmissions();
        _connections.OpenGateways();
        Look(nowMs);

        // What was asked by those who have just got an answer goes out in this round.
        TakeSubmissions();
        _dispatcher.Expire(nowMs);
        if (_cluster.Work(nowMs))
            _dispatcher.LeaveSession();
        _dispatcher.RefuseInConflict();
        if (_cluster.IsSharded)
            _dispatcher.ReturnUnrouted(hasLeader: _search.Leader is not null || _search.IsLeaderKnown);
        // Checked first, because a diagnosis that ends a moment later wakes no one.
        bool isProbing = _options.FailsOnKeyMismatch
            && _connections.All.Exists(static connection => connection.Socket.Diagnosis is { IsProbing: true });
        if (_options.FailsOnKeyMismatch)
            _dispatcher.RefuseOnKeyMismatch();
        _session.Work(_dispatcher, nowMs);
        _search.RelearnMembers(nowMs);
        long dueMs = Math.Min(_search.Identify(nowMs), _cluster.NextDueMs);
        dueMs = Math.Min(dueMs, _search.ChooseRoute(nowMs, _dispatcher.NeedsLeader));
        dueMs = Math.Min(dueMs, _search.AskWhenDue(nowMs, _dispatcher.NeedsLeader));
        dueMs = isProbing ? Math.Min(dueMs, nowMs + ProbeWaitMs) : dueMs;
        _dispatcher.SendReady(nowMs);
        DueMs = nowMs + WaitMs(nowMs, dueMs);
    }

    private int WaitMs(long nowMs, long dueMs)
    {
        if (_dispatcher.IsHeldUp)
            return HeldUpWaitMs;
        if (_dispatcher.NeedsSession)
            return 0;
        dueMs = Math.Min(dueMs, _dispatcher.NextDueMs);
        foreach (Connection connection in _connections.All)
        {
            dueMs = Math.Min(dueMs, connection.Local?.ConnectAtMs ?? long.MaxValue);
            // A round just before a sample is due must not put it off by a whole interval.
            if (connection.Unanswered > 0 && connection.Progress.SampleAtMs > nowMs)
                dueMs = Math.Min(dueMs, connection.Progress.SampleAtMs);
        }
        return (int)Math.Clamp(dueMs - nowMs, 0, _dispatcher.IsIdle ? WaitMsMax : LinkProgress.SampleMs);
    }

    private void TakeSubmissions()
    {
        _submissions.TryTakeAll(out Operation? operation);
        while (operation is not null)
        {
            Operation? next = operation.Next;
            operation.Next = null;
            _dispatcher.Accept(operation);
            operation = next;
        }

        while (_cancellations.TryDequeue(out var cancelled))
            _dispatcher.Cancel(cancelled.Operation, cancelled.Version);
    }

    // Any thread. The exchange is a full fence, so a thread to which the client is moving sees the flag.
    private void NoteLocalNews()
    {
        Interlocked.Exchange(ref _hasLocalNews, true);
        Thread.Wake();
    }

    private void Look(long nowMs)
    {
        Interlocked.Exchange(ref _hasLocalNews, false);
        for (int i = 0; i < _connections.All.Count; i++)
        {
            Connection connection = _connections.All[i];
            _connections.Current = connection;
            Receive(connection, nowMs);
            Watch(connection, nowMs);
            connection.Sample(nowMs);
        }

        _connections.Current = null;
    }

    private bool Receive(Connection connection, long nowMs)
    {
        ZmqMessage message = connection.Local is null ? _message : _localMessage;
        int frames = 0;
        while (frames < FramesPerRoundMax && connection.TryReceive(message))
        {
            frames++;
            bool whole = !message.More;
            if (whole)
                _dispatcher.Answer(connection, message.Span, nowMs);
            connection.Socket.SkipRest(message);
        }

        // The poller finds what is left in a socket, but not what is left in the link.
        if (frames == FramesPerRoundMax && connection.Local is not null)
            NoteLocalNews();
        return frames > 0;
    }

    private void Watch(Connection connection, long nowMs)
    {
        while (connection.TryReceiveEvent(nowMs, out SocketEvent happened))
        {
            if (happened.Kind == SocketEventKind.HandshakeSucceeded)
            {
                // Receiving first makes the socket see the new connection.
                Receive(connection, nowMs);
                connection.IsConnected = true;
                connection.Progress.NoteConnected(nowMs);
                connection.Objection = null;
                _search.Connected(connection, nowMs);
            }
            else if (_context.Keys?.Objection(happened.Kind, connection.Endpoint) is { } objection)
            {
                connection.Objection = objection;
            }
            else if (happened.IsBadFrame)
            {
                MessagingLog.ConnectionTrouble(_logger, happened.Sentence(connection.Endpoint));
            }
            else if (happened.IsMismatch(connection.LastEvent))
            {
                connection.Objection = (
                    $"the server at {connection.Endpoint} does not serve clients"
                        + (happened.Kind == SocketEventKind.HandshakeFailedProtocol ? ", or requires a CURVE key" : ""),
                    "Use the -port address of a replica, and the keyring of its cluster (-keyring)");
            }
            else if (happened.Kind == SocketEventKind.Disconnected && connection.IsConnected)
            {
                // Answers that came before the end are still answers.
                while (Receive(connection, nowMs))
                {
                }

                _dispatcher.Break(connection, nowMs);
            }

            if (happened.Kind == SocketEventKind.Disconnected)
                connection.Progress.NoteBroken();
            connection.LastEvent = happened.Kind;
        }
    }

    private void Leave(long nowMs)
    {
        if (_leaveUntilMs is null)
        {
            CloseSubmissions(nowMs);
            _dispatcher.Close();
            if (!_search.CanSend(nowMs) || !_session.TryClose(_dispatcher, nowMs))
            {
                Finish();
                return;
            }
        }
        else
        {
            Look(nowMs);
        }

        DueMs = _leaveUntilMs!.Value;
        if (!_session.IsClosed && nowMs < DueMs)
        {
            _dispatcher.SendReady(nowMs);
            return;
        }
        _dispatcher.Close();
        Finish();
    }

    // May be interrupted by further exceptions of the application, and then continues in the next round.
    private void Abort(Exception failure)
    {
        if (_leaveUntilMs is null)
            CloseSubmissions(0);
        if (!_isFailureLogged)
        {
            _isFailureLogged = true;
            _logger.Stopped(failure);
        }
        _dispatcher.Abort();
        Finish();
    }

    private void CloseSubmissions(long nowMs)
    {
        _leaveUntilMs = nowMs + LeaveMsMax;
        for (Operation? late = _submissions.Close(), next; late is not null; late = next)
        {
            next = late.Next;
            late.Next = null;
            _dispatcher.Accept(late);
        }
    }

    private void Finish()
    {
        IsFinished = true;
        _connections.Dispose();
        _message.Dispose();
        _localMessage.Dispose();
    }
}
