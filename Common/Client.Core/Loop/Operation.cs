using System.Collections.Concurrent;
using System.Threading.Tasks.Sources;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// One call of a user, and the source of its <see cref="ValueTask"/>. Used again after its result was taken.
/// Between the call and the result it belongs to the client's thread.
/// </summary>
internal sealed class Operation(ClientLoop owner) : IValueTaskSource<ClientResult>
{
    private ManualResetValueTaskSourceCore<ClientResult> _source;

    internal OperationKind Kind { get; private set; }

    internal ReadOnlyMemory<byte> Body { get; set; }

    /// <summary>When it ends, unless it makes progress.</summary>
    internal long DeadlineMs { get; private set; }

    /// <summary>The deadline as far as <see cref="Deadlines"/> has put it off.</summary>
    internal long ExtendedMs { get; set; }

    /// <summary>How long it waits after its last progress; 0 if its deadline is strict.</summary>
    internal long SilenceMs { get; set; }

    /// <summary>When it was sent last.</summary>
    internal long SentAtMs { get; set; }

    /// <summary>Whether a request that was sent much later has its response.</summary>
    internal bool IsOvertaken { get; set; }

    internal Traffic Traffic { get; set; }

    /// <summary>Whether it waits for room in a <see cref="TransferWindow"/>.</summary>
    internal bool AwaitsWindow { get; set; }

    /// <summary>When a response ended that wait; 0 if none did.</summary>
    internal long AdmittedAtMs { get; set; }

    /// <summary>The room that it takes while it is sent.</summary>
    internal WindowShare Share { get; set; }

    /// <summary>The server that is asked, whoever leads; null for the leader.</summary>
    internal Endpoint? Target { get; private set; }

    /// <summary>How a read is answered.</summary>
    internal ReadMode Reads { get; private set; }

    /// <summary>See <see cref="ShardCall.IsUnrouted"/>.</summary>
    internal bool IsUnrouted { get; set; }

    /// <summary>See <see cref="ShardCall.NeedsMap"/>.</summary>
    internal bool NeedsMap { get; set; }

    /// <summary>See <see cref="ShardCall.IsForMap"/>.</summary>
    internal bool IsForMap { get; set; }

    internal OperationState State { get; set; }

    /// <summary>
    /// Changes with every change of state: an entry of a queue with an older stamp is void.
    /// </summary>
    internal uint Stamp { get; set; }

    /// <summary>Id of the request under which it was sent last.</summary>
    internal ulong Id { get; set; }

    /// <summary>Where it was sent last.</summary>
    internal Connection? Connection { get; set; }

    /// <summary>How often it was refused by a server that cannot take it now.</summary>
    internal int Refusals { get; set; }

    /// <summary>What the last server said that refused it; <see cref="Code.Ok"/> when none did.</summary>
    internal ClientResult Refusal { get; set; }

    /// <summary>The session in which a write is sent, and its sequence; 0: none yet, or never.</summary>
    internal ulong Session { get; set; }

    internal ulong Sequence { get; set; }

    /// <summary>
    /// Whether it was sent, in its session, and the answer that it was not applied has not come: then nobody knows but
    /// the session, and the outcome is unknown when that does not tell.
    /// </summary>
    internal bool MayBeApplied { get; set; }

    /// <summary>Told how it ended, where the client itself asks; null for a caller's.</summary>
    internal Action<ClientResult>? Ended { get; set; }

    /// <summary>See <see cref="ShardCall.Router"/>.</summary>
    internal ShardRouter? Router { get; set; }

    /// <summary>The scheduler on which it was begun, and on which it completes; null for other callers.</summary>
    private LeaseScheduler? Scheduler { get; set; }

    /// <summary>Next in the queue of operations handed over.</summary>
    internal Operation? Next { get; set; }

    /// <summary>Neighbours in the list of all operations, oldest first.</summary>
    internal Operation? Older { get; set; }

    internal Operation? Younger { get; set; }

    internal short Version => _source.Version;

    /// <summary>A write may be sent again only when it is certain that it was not applied.</summary>
    internal bool IsWrite => Kind is not (OperationKind.Read or OperationKind.Status or OperationKind.ChangeFaults);

    private CancellationTokenRegistration Cancellation { get; set; }

    internal void Begin(
        OperationKind kind, ReadOnlyMemory<byte> body, Endpoint? target, long deadlineMs, bool inline,
        ReadMode reads = ReadMode.Server)
    {
        Kind = kind;
        Body = body;
        Target = target;
        Reads = reads;
        DeadlineMs = ExtendedMs = deadlineMs;
        AdmittedAtMs = 0;
        IsOvertaken = false;
        Scheduler = LeaseScheduler.Current;
        _source.RunContinuationsAsynchronously = !inline && Scheduler is null;
    }

    internal void WatchCancellation(CancellationToken cancellation)
    {
        if (cancellation.CanBeCanceled)
        {
            Cancellation = cancellation.UnsafeRegister(
                static state => ((Operation)state!).Cancel(), this);
        }
    }

    /// <summary>Forgets what was begun, because it could not be handed over.</summary>
    internal void Abandon()
    {
        Cancellation.Dispose();
        Cancellation = default;
        Body = default;
    }

    /// <summary>Ends it. The caller lets go of it before: it may be in use again when this returns.</summary>
    /// <param name="result">How it ended.</param>
    /// <param name="isCancelled">Whether its user no longer wants to wait.</param>
    internal void End(in ClientResult result, bool isCancelled = false)
    {
        CancellationToken cancellation = Cancellation.Token;
        ReadOnlyMemory<byte> body = Body;
        // Waits for a cancellation that is running, so that none strikes the next use.
        Cancellation.Dispose();
        Cancellation = default;
        Body = default;
        Target = null;
        Connection = null;
        Refusals = 0;
        Refusal = default;
        (Session, Sequence, MayBeApplied) = (0, 0, false);
        if (Ended is { } ended)
            ended(result);
        else if (Scheduler is { } scheduler)
            CompleteOn(scheduler, result, isCancelled, body, cancellation);
        else
            Complete(result, isCancelled, body, cancellation);
    }

    ClientResult IValueTaskSource<ClientResult>.GetResult(short token)
    {
        ClientResult result;
        try
        {
            result = _source.GetResult(token);
        }
        catch (OperationCanceledException)
        {
            MakeAvailable();
            throw;
        }
        MakeAvailable();
        return result;
    }

    ValueTaskSourceStatus IValueTaskSource<ClientResult>.GetStatus(short token) => _source.GetStatus(token);

    void IValueTaskSource<ClientResult>.OnCompleted(
        Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _source.OnCompleted(continuation, state, token, flags);

    // A method of its own, so that only these operations allocate a closure.
    private void CompleteOn(
        LeaseScheduler scheduler, ClientResult result, bool isCancelled, ReadOnlyMemory<byte> body,
        CancellationToken cancellation) =>
        scheduler.Post(() => Complete(result, isCancelled, body, cancellation));

    private void Complete(
        in ClientResult result, bool isCancelled, ReadOnlyMemory<byte> body, CancellationToken cancellation)
    {
        if (isCancelled && owner.ThrowsWhenCancelled)
            _source.SetException(new OperationCanceledException(result.Message, cancellation));
        else if (Router is { } router && (result.NeedsRoute || RefusalReason.IsMoved(result.Code, result.Payload.Span)))
            _ = FollowAsync(router, result, body, new ShardCall(Reads, ExtendedMs, cancellation));
        else
            _source.SetResult(result);
    }

    private async Task FollowAsync(
        ShardRouter router, ClientResult redirection, ReadOnlyMemory<byte> body, ShardCall call)
    {
        // The router may have to connect to a group, which should not hold up the client's thread.
        if (_source.RunContinuationsAsynchronously)
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        ClientResult result;
        try
        {
            result = await router.FollowAsync(redirection, body, IsWrite, call).ConfigureAwait(false);
        }
#pragma warning disable CA1031 // passed on to the caller
        catch (Exception error)
#pragma warning restore CA1031
        {
            _source.SetException(error);
            return;
        }
        _source.SetResult(result);
    }

    private void Cancel() => owner.Cancel(this, Version);

    private void MakeAvailable()
    {
        _source.Reset();
        owner.Return(this);
    }
}

/// <summary>What an operation asks for: the number of its field in <c>Request</c>.</summary>
internal enum OperationKind
{
    Write = 2,
    Read = 3,
    Status = 4,
    RemoveMember = 5,
    ChangeMembers = 6,
    AcceptClocks = 7,
    ChangeFaults = 9,
    TransferLeadership = 13,
    ChangeSession = 15,
}

/// <summary>Where an operation is; changed by the client's thread only.</summary>
internal enum OperationState
{
    /// <summary>Not in use, or handed over and not taken yet.</summary>
    Idle,

    /// <summary>
    /// To be sent. If it was sent before, it is known not to have been applied, or is a read.
    /// </summary>
    Ready,

    /// <summary>Sent, and not answered.</summary>
    Sent,
}

/// <summary>
/// All operations that wait, in the order in which they came. They all have the same time, so the first is
/// also the first whose deadline passes: no timer is needed for any of them.
/// </summary>
internal sealed class OperationList
{
    internal Operation? Oldest { get; private set; }

    internal int Count { get; private set; }

    private Operation? Youngest { get; set; }

    internal void Add(Operation operation)
    {
        // By deadline: an operation that another group has redirected has less time left than a new one.
        Operation? older = Youngest;
        while (older is not null && older.DeadlineMs > operation.DeadlineMs)
            older = older.Older;
        (operation.Older, operation.Younger) = (older, older is null ? Oldest : older.Younger);
        if (older is null)
            Oldest = operation;
        else
            older.Younger = operation;
        if (operation.Younger is null)
            Youngest = operation;
        else
            operation.Younger.Older = operation;
        Count++;
    }

    internal void Remove(Operation operation)
    {
        if (operation.Older is null)
            Oldest = operation.Younger;
        else
            operation.Older.Younger = operation.Younger;
        if (operation.Younger is null)
            Youngest = operation.Older;
        else
            operation.Younger.Older = operation.Older;
        operation.Older = operation.Younger = null;
        Count--;
    }
}

/// <summary>Operations to be used again. Thread-safe.</summary>
internal sealed class OperationPool(ClientLoop owner)
{
    private const int KeptMax = 16_384;

    private readonly ConcurrentQueue<Operation> _kept = new();
    private int _count;

    internal Operation Take()
    {
        if (!_kept.TryDequeue(out Operation? operation))
            return new Operation(owner);
        Interlocked.Decrement(ref _count);
        return operation;
    }

    internal void Return(Operation operation)
    {
        if (Volatile.Read(ref _count) >= KeptMax)
            return;
        Interlocked.Increment(ref _count);
        _kept.Enqueue(operation);
    }
}
