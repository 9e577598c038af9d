using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Client;

/// <summary>
/// A client of one cluster: finds the leader, follows it, and retries requests when that is safe. It serves any
/// number of concurrent callers, whose requests are batched. Clients of one process share socket threads. Thread-safe.
/// </summary>
public sealed class ChorusClient : ICommandClient, IAsyncDisposable, IDisposable
{
    /// <summary>
    /// Largest command or query, in bytes: what fits into one frame of a server. The client refuses larger ones.
    /// </summary>
    public const int RequestSizeBytesMax = (8 << 20) - 64;

    private readonly ClientLoop _loop;
    private readonly Endpoint? _readFrom;
    private readonly ReadMode _reads;
    private readonly Lock _lock = new();
    private ChorusClient? _forJobs;
    private bool _isClosed;

    /// <summary>Starts a client; connects in the background.</summary>
    /// <exception cref="FormatException">A server address is invalid; the message says why.</exception>
    /// <exception cref="ArgumentException">There is no server.</exception>
    public ChorusClient(ChorusClientOptions options)
        : this(options, null)
    {
    }

    /// <summary>Starts a client that logs; connects in the background.</summary>
    /// <param name="options">The settings; at least the servers must be set.</param>
    /// <param name="logger">
    /// Receives log messages about connections, the leader and the session; null disables logging.
    /// </param>
    /// <exception cref="FormatException">A server address is invalid; the message says why.</exception>
    /// <exception cref="ArgumentException">There is no server.</exception>
    public ChorusClient(ChorusClientOptions options, ILogger? logger)
    {
        // The binder of configuration does not know what is required.
        if (options.Servers is not { Count: > 0 })
            throw new ArgumentException("a client needs the address of at least one server", nameof(options));
        (Options, Logger, _reads) = (options, logger, options.Reads);
        _readFrom = options.ReadFrom is { } server ? Endpoint.Parse(server) : null;
        _loop = new ClientLoop(
            options, EndpointsOf(options.Servers), EndpointsOf(options.Gateways), logger ?? NullLogger.Instance);
        Routed = new RoutedClient(this);
    }

    /// <summary>Address of the current leader; null if it is not known.</summary>
    public string? Leader => _loop.LeaderAddress;

    /// <summary>The cluster to which requests go; null until the servers have named one.</summary>
    public Guid? ClusterId => _loop.ClusterId;

    /// <summary>Whether a server has said, when it was connected, that the cluster is a group of a sharded store.
    /// </summary>
    internal bool IsSharded => _loop.IsSharded;

    /// <summary>
    /// The listed servers, then the other members that they have named. From this machine, a member's address may lead
    /// nowhere or to another cluster.
    /// </summary>
    internal IEnumerable<string> KnownServers =>
        EndpointsOf(Options.Servers).Union(_loop.Members).Select(static server => server.ToString());

    /// <summary>Its settings.</summary>
    internal ChorusClientOptions Options { get; }

    /// <summary>Its logger.</summary>
    internal ILogger? Logger { get; }

    /// <summary>Routes commands of the key-value store. Its clients of other groups are closed with this one.</summary>
    internal RoutedClient Routed { get; }

    /// <summary>Sends a command through the log. A retry never applies it twice.</summary>
    /// <param name="command">Bytes for the state machine; must not change before the task ends.</param>
    /// <param name="cancellation">
    /// Cancels the wait, not the command. The result is <see cref="Code.OutcomeUnknown"/> if the command was already
    /// sent, and <see cref="Code.NotLeader"/> if it was not and never will be. To get an
    /// <see cref="OperationCanceledException"/> instead, set <see cref="ChorusClientOptions.ThrowsWhenCancelled"/>.
    /// </param>
    public ValueTask<ClientResult> WriteAsync(
        ReadOnlyMemory<byte> command, CancellationToken cancellation = default) =>
        Submit(OperationKind.Write, command, cancellation);

    /// <summary>Queries the state machine with the default read mode; retried until the deadline.</summary>
    /// <param name="query">Bytes for the state machine; must not change before the task ends.</param>
    /// <param name="cancellation">Cancels the wait, as for a write.</param>
    public ValueTask<ClientResult> ReadAsync(
        ReadOnlyMemory<byte> query, CancellationToken cancellation = default) =>
        ReadAsync(query, _reads, cancellation);

    /// <summary>Queries the state machine; retried until the deadline.</summary>
    /// <param name="query">Bytes for the state machine; must not change before the task ends.</param>
    /// <param name="reads">The read mode; all but <see cref="ReadMode.Stale"/> are linearizable.</param>
    /// <param name="cancellation">Cancels the wait, as for a write.</param>
    public ValueTask<ClientResult> ReadAsync(
        ReadOnlyMemory<byte> query, ReadMode reads, CancellationToken cancellation = default) =>
        query.Length <= RequestSizeBytesMax
            ? _loop.Submit(OperationKind.Read, query, _readFrom, cancellation, reads)
            : new ValueTask<ClientResult>(Outcomes.TooLarge(query.Length, RequestSizeBytesMax));

    /// <summary>
    /// State of the node at one address, leader or not. Null when it does not answer before the deadline.
    /// </summary>
    /// <exception cref="FormatException">The address is invalid; the message says why.</exception>
    public Task<Status?> StatusAsync(string address, CancellationToken cancellation = default) =>
        StatusAsync(Endpoint.Parse(address), timeoutMs: null, cancellation);

    /// <summary>Status of the node at one address, or the reason why it is unavailable.</summary>
    /// <returns>
    /// With <see cref="Code.Ok"/> a serialized <see cref="Status"/>; with <see cref="Code.BadRequest"/> the message
    /// says what kind of port the address is, if it is not a client port.
    /// </returns>
    /// <exception cref="FormatException">The address is invalid; the message says why.</exception>
    public ValueTask<ClientResult> AskStatusAsync(string address, CancellationToken cancellation = default) =>
        _loop.Submit(OperationKind.Status, default, Endpoint.Parse(address), cancellation);

    /// <summary>Removes a member from the cluster. Retried like a write.</summary>
    /// <remarks>The timeout begins again while the remaining voters verify their message files.</remarks>
    /// <param name="id">The member's name in the configuration.</param>
    /// <param name="cancellation">Cancels the wait, as for a write.</param>
    public ValueTask<ClientResult> RemoveMemberAsync(string id, CancellationToken cancellation = default) =>
        ChangeAsync(OperationKind.RemoveMember, new RemoveMember { Id = id }.ToByteArray(), null, cancellation);

    /// <summary>Applies membership changes atomically. The result's payload lists the new members as text.</summary>
    /// <remarks>The timeout begins again while the remaining voters verify their message files.</remarks>
    /// <param name="changes">The changes; at least one.</param>
    /// <param name="cancellation">Cancels the wait, as for a write.</param>
    public ValueTask<ClientResult> ChangeMembersAsync(
        IEnumerable<MemberChange> changes, CancellationToken cancellation = default) =>
        ChangeMembersAsync(changes, null, cancellation);

    /// <summary>The same, and tells once for each timeout how far the voters are.</summary>
    internal ValueTask<ClientResult> ChangeMembersAsync(
        IEnumerable<MemberChange> changes, Action<string>? waiting, CancellationToken cancellation) => ChangeAsync(
        OperationKind.ChangeMembers, new ChangeMembers { Changes = { changes } }.ToByteArray(), waiting, cancellation);

    // The leader ends the wait when the voters are done, or make no progress.
    private ValueTask<ClientResult> ChangeAsync(
        OperationKind kind, byte[] body, Action<string>? waiting, CancellationToken cancellation)
    {
        return RepeatAsync(Submit(kind, body, cancellation));

        async ValueTask<ClientResult> RepeatAsync(ValueTask<ClientResult> first)
        {
            ClientResult result = await first.ConfigureAwait(false);
            while (RefusalReason.IsVerifying(result.Code, result.Payload.Span))
            {
                waiting?.Invoke(result.Message);
                result = await Submit(kind, body, cancellation).ConfigureAwait(false);
            }
            return result;
        }
    }

    /// <summary>Transfers leadership to another voter. The result's payload is the name of the new leader.</summary>
    /// <param name="target">The new leader; null chooses the responsive voter with the longest log.</param>
    /// <param name="cancellation">Cancels the wait, as for a write.</param>
    public ValueTask<ClientResult> TransferLeadershipAsync(
        string? target = null, CancellationToken cancellation = default) =>
        Submit(
            OperationKind.TransferLeadership, new TransferLeadership { Target = target ?? "" }.ToByteArray(),
            cancellation);

    /// <summary>Lets the time of the log jump to the voters' clocks, over a lag of at most this length.</summary>
    internal ValueTask<ClientResult> AcceptClocksAsync(long lagMs, CancellationToken cancellation) =>
        Submit(OperationKind.AcceptClocks, new AcceptClocks { LagMs = (ulong)lagMs }.ToByteArray(), cancellation);

    /// <summary>
    /// Reads or replaces the faults that the node at one address injects. The result's payload is the current
    /// <see cref="Faults"/>, serialized.
    /// </summary>
    /// <param name="address">Client address of a server that was started with <c>-chaos</c>.</param>
    /// <param name="faults">The faults to inject; null only reads the current ones.</param>
    /// <param name="cancellation">Cancels the wait, as for a read.</param>
    /// <exception cref="FormatException">The address is invalid; the message says why.</exception>
    public ValueTask<ClientResult> ChangeFaultsAsync(
        string address, Faults? faults, CancellationToken cancellation = default) =>
        _loop.Submit(
            OperationKind.ChangeFaults, new ChangeFaults { Faults = faults }.ToByteArray(), Endpoint.Parse(address),
            cancellation);

    /// <summary>
    /// Closes the client. Writes that were sent and not answered end with <see cref="Code.OutcomeUnknown"/>, all others
    /// with <see cref="Code.NotLeader"/>.
    /// </summary>
    public ValueTask DisposeAsync()
    {
        lock (_lock)
            _isClosed = true;
        Task forJobs = _forJobs?.DisposeAsync().AsTask() ?? Task.CompletedTask;
        return new(Task.WhenAll(_loop.CloseAsync(), Routed.Groups.DisposeAsync().AsTask(), forJobs));
    }

    /// <summary>Closes the client synchronously; blocks for up to 200 ms.</summary>
    public void Dispose() => DisposeAsync().AsTask().Wait();

    /// <summary>A second client, on which workers fetch messages and renew leases. It closes with this one.</summary>
    /// <remarks>
    /// A frame holds up all that follows it on its connection, and on a slow link one message can take longer than a
    /// lease. So takes must not return behind messages, and renewals must not leave behind effects. A renewal may be
    /// repeated, so it needs no session, whose opening would wait behind a message.
    /// </remarks>
    internal ChorusClient OpenForJobs()
    {
        lock (_lock)
            return _isClosed ? this : _forJobs ??= new(Options with { UseSession = false, RepeatsWrites = true });
    }

    /// <summary>Sends a write or a read for a router, which may have spent part of its time at another group.</summary>
    internal ValueTask<ClientResult> SendAsync(OperationKind kind, ReadOnlyMemory<byte> body, ShardCall call)
    {
        if (body.Length > RequestSizeBytesMax)
            return new ValueTask<ClientResult>(Outcomes.TooLarge(body.Length, RequestSizeBytesMax));
        (Endpoint? target, ReadMode reads) =
            kind == OperationKind.Read ? (_readFrom, call.Reads ?? _reads) : (null, ReadMode.Server);
        // Only the leader answers these.
        if (target is not null && (call.Reads == ReadMode.Log
            || KvCommandView.OperationOf(body.Span) == KvCommand.Types.Operation.KafkaHeartbeat))
            target = null;
        return _loop.Submit(kind, body, target, call.Cancellation, reads, call, TopicTraffic.Of(body.Span));
    }

    /// <summary>Sends a read to the leader, whatever <see cref="ChorusClientOptions.ReadFrom"/> says.</summary>
    internal ValueTask<ClientResult> ReadAtLeaderAsync(ReadOnlyMemory<byte> query, ShardCall call) =>
        _loop.Submit(OperationKind.Read, query, target: null, call.Cancellation, call.Reads ?? _reads, call);

    /// <summary>Sends a fetch to one server, and gives up after a silence of the given length.</summary>
    internal ValueTask<ClientResult> FetchAtAsync(
        string address, ReadOnlyMemory<byte> query, long timeoutMs, CancellationToken cancellation) => _loop.Submit(
        OperationKind.Read, query, Endpoint.Parse(address), cancellation, ReadMode.Stale, traffic: Traffic.Fetch,
        timeoutMs: timeoutMs);

    /// <summary>Notes the transfer address of a Logger, so that <see cref="FetchAtAsync"/> can fetch there.</summary>
    internal void NoteLogger(string address) => _loop.NoteLogger(Endpoint.Parse(address));

    /// <summary>Sends a stale read to each known server; they answer it even without a leader.</summary>
    internal IEnumerable<Task<ClientResult>> ReadAtEach(ReadOnlyMemory<byte> query, ShardCall call)
    {
        var routing = new ShardCall(DeadlineMs: call.DeadlineMs) { IsForMap = call.IsForMap };
        return EndpointsOf(Options.Servers).Union(_loop.Members).Select(server =>
            _loop.Submit(OperationKind.Read, query, server, call.Cancellation, ReadMode.Stale, routing).AsTask());
    }

    /// <summary>Sends a stale read to one server.</summary>
    internal ValueTask<ClientResult> ReadAtReplicaAsync(string address, ReadOnlyMemory<byte> query, ShardCall call) =>
        _loop.Submit(
            OperationKind.Read, query, Endpoint.Parse(address), call.Cancellation, ReadMode.Stale,
            new ShardCall(DeadlineMs: call.DeadlineMs));

    private static Endpoint[] EndpointsOf(IEnumerable<string> servers) =>
        [.. servers.SelectMany(static some => some.Split(',')).Select(Endpoint.Parse)];

    private ValueTask<ClientResult> Submit(
        OperationKind kind, ReadOnlyMemory<byte> body, CancellationToken cancellation) =>
        body.Length <= RequestSizeBytesMax
            ? _loop.Submit(kind, body, target: null, cancellation)
            : new ValueTask<ClientResult>(Outcomes.TooLarge(body.Length, RequestSizeBytesMax));

    /// <summary>The status of a node; null after a silence of the given length, or else of the timeout.</summary>
    internal async Task<Status?> StatusAsync(Endpoint endpoint, long? timeoutMs, CancellationToken cancellation)
    {
        ClientResult result = await _loop
            .Submit(OperationKind.Status, default, endpoint, cancellation, timeoutMs: timeoutMs).ConfigureAwait(false);
        return result.Code == Code.Ok ? Status.Parser.ParseOrNull(result.Payload.Span) : null;
    }
}
