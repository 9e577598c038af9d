using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Client;

/// <summary>
/// A client of one cluster: finds the leader, follows it, retries what is safe to retry. One socket thread
/// serves any number of concurrent callers, whose requests travel together. Thread-safe.
/// </summary>
public sealed class ChorusClient : ICommandClient, IAsyncDisposable, IDisposable
{
    /// <summary>
    /// Largest command or query, in bytes: what fits into one frame of a server. Larger ones are refused
    /// here.
    /// </summary>
    public const int RequestSizeBytesMax = (8 << 20) - 64;

    private readonly ClientThread _thread;
    private readonly Endpoint? _readFrom;
    private readonly ReadMode _reads;

    /// <summary>Starts a client; connects in the background.</summary>
    /// <exception cref="FormatException">A server address is invalid; the message says why.</exception>
    /// <exception cref="ArgumentException">There is no server.</exception>
    /// <exception cref="LibzmqMissingException">libzmq was chosen, and is not installed.</exception>
    public ChorusClient(ChorusClientOptions options)
        : this(options, null)
    {
    }

    /// <summary>Starts a client that logs; connects in the background.</summary>
    /// <param name="options">The servers at least.</param>
    /// <param name="logger">Where lines about connections, leader and session go; null: nowhere.</param>
    /// <exception cref="FormatException">A server's address is none; the message says why.</exception>
    /// <exception cref="ArgumentException">There is no server.</exception>
    /// <exception cref="LibzmqMissingException">libzmq was chosen, and is not installed.</exception>
    public ChorusClient(ChorusClientOptions options, ILogger? logger)
    {
        // The binder of configuration does not know what is required.
        if (options.Servers is not { Count: > 0 })
            throw new ArgumentException("a client needs the address of at least one server", nameof(options));
        _reads = options.Reads;
        _readFrom = options.ReadFrom is { } server ? Endpoint.Parse(server) : null;
        _thread = new ClientThread(options, EndpointsOf(options.Servers), logger ?? NullLogger.Instance);
    }

    /// <summary>Address of the leader as far as known; null when none is.</summary>
    public string? Leader => _thread.LeaderAddress;

    /// <summary>The cluster to which requests go; null until the servers have named one.</summary>
    public Guid? ClusterId => _thread.ClusterId;

    /// <summary>
    /// Sends a command through the log. Never sent twice unless the first one is known not to be applied.
    /// </summary>
    /// <param name="command">Bytes for the state machine; must not change before the task ends.</param>
    /// <param name="cancellation">
    /// Ends the wait, not the command: with <see cref="Code.OutcomeUnknown"/> once it was sent, with
    /// <see cref="Code.NotLeader"/> before, when it never will be; or with an <see cref="OperationCanceledException"/>,
    /// see <see cref="ChorusClientOptions.ThrowsWhenCancelled"/>.
    /// </param>
    public ValueTask<ClientResult> WriteAsync(
        ReadOnlyMemory<byte> command, CancellationToken cancellation = default) =>
        Submit(OperationKind.Write, command, cancellation);

    /// <summary>
    /// Asks the state machine, in the way that the options name; retried freely until the deadline.
    /// </summary>
    /// <param name="query">Bytes for the state machine; must not change before the task ends.</param>
    /// <param name="cancellation">Ends the wait, as for a write.</param>
    public ValueTask<ClientResult> ReadAsync(
        ReadOnlyMemory<byte> query, CancellationToken cancellation = default) =>
        ReadAsync(query, _reads, cancellation);

    /// <summary>Asks the state machine; retried freely until the deadline.</summary>
    /// <param name="query">Bytes for the state machine; must not change before the task ends.</param>
    /// <param name="reads">How it is answered; all but <see cref="ReadMode.Stale"/> are linearizable.</param>
    /// <param name="cancellation">Ends the wait, as for a write.</param>
    public ValueTask<ClientResult> ReadAsync(
        ReadOnlyMemory<byte> query, ReadMode reads, CancellationToken cancellation = default) =>
        query.Length <= RequestSizeBytesMax
            ? _thread.Submit(OperationKind.Read, query, _readFrom, cancellation, reads)
            : new ValueTask<ClientResult>(Outcomes.TooLarge(query.Length, RequestSizeBytesMax));

    /// <summary>
    /// State of the node at one address, leader or not. Null when it does not answer before the deadline.
    /// </summary>
    /// <exception cref="FormatException">The address is invalid; the message says why.</exception>
    public Task<Status?> StatusAsync(string address, CancellationToken cancellation = default) =>
        StatusAsync(Endpoint.Parse(address), cancellation);

    /// <summary>State of the node at one address, or why there is none.</summary>
    /// <returns>
    /// With <see cref="Code.Ok"/> a serialized <see cref="Status"/>; with <see cref="Code.BadRequest"/> the message
    /// says what listens there instead of a port for clients.
    /// </returns>
    /// <exception cref="FormatException">The address is none; the message says why.</exception>
    public ValueTask<ClientResult> AskStatusAsync(string address, CancellationToken cancellation = default) =>
        _thread.Submit(OperationKind.Status, default, Endpoint.Parse(address), cancellation);

    /// <summary>Takes a member out of the cluster. Retried like a write.</summary>
    /// <param name="id">The member's name in the configuration.</param>
    /// <param name="cancellation">Ends the wait, as for a write.</param>
    public ValueTask<ClientResult> RemoveMemberAsync(string id, CancellationToken cancellation = default) =>
        Submit(OperationKind.RemoveMember, new RemoveMember { Id = id }.ToByteArray(), cancellation);

    /// <summary>
    /// Changes the members, all that is named at once or nothing. The result's payload names the members then, as text.
    /// </summary>
    /// <param name="changes">What is wanted, at least one.</param>
    /// <param name="cancellation">Ends the wait, as for a write.</param>
    public ValueTask<ClientResult> ChangeMembersAsync(
        IEnumerable<MemberChange> changes, CancellationToken cancellation = default) =>
        Submit(OperationKind.ChangeMembers, new ChangeMembers { Changes = { changes } }.ToByteArray(), cancellation);

    /// <summary>Has another voter lead. The result's payload is the name of who leads then.</summary>
    /// <param name="target">Who is to lead; null: the voter that answers and has most of the log.</param>
    /// <param name="cancellation">Ends the wait, as for a write.</param>
    public ValueTask<ClientResult> TransferLeadershipAsync(
        string? target = null, CancellationToken cancellation = default) =>
        Submit(
            OperationKind.TransferLeadership, new TransferLeadership { Target = target ?? "" }.ToByteArray(),
            cancellation);

    /// <summary>
    /// Reads or replaces the faults that the node at one address makes up. The result's payload is a serialized <see
    /// cref="Faults"/>, what is in force there.
    /// </summary>
    /// <param name="address">Client address of a server that was started with <c>-chaos</c>.</param>
    /// <param name="faults">What is to be in force; null: only tell.</param>
    /// <param name="cancellation">Ends the wait, as for a read.</param>
    /// <exception cref="FormatException">The address is none; the message says why.</exception>
    public ValueTask<ClientResult> ChangeFaultsAsync(
        string address, Faults? faults, CancellationToken cancellation = default) =>
        _thread.Submit(
            OperationKind.ChangeFaults, new ChangeFaults { Faults = faults }.ToByteArray(), Endpoint.Parse(address),
            cancellation);

    /// <summary>
    /// Ends the client. Writes that were sent and not answered end with <see cref="Code.OutcomeUnknown"/>,
    /// all others with <see cref="Code.NotLeader"/>.
    /// </summary>
    public ValueTask DisposeAsync() => new(_thread.CloseAsync());

    /// <summary>The same, for owners that cannot wait otherwise: blocks for up to a fifth of a second.</summary>
    public void Dispose() => _thread.CloseAsync().Wait();

    private static Endpoint[] EndpointsOf(IEnumerable<string> servers) =>
        [.. servers.SelectMany(static some => some.Split(',')).Select(Endpoint.Parse)];

    private ValueTask<ClientResult> Submit(
        OperationKind kind, ReadOnlyMemory<byte> body, CancellationToken cancellation) =>
        body.Length <= RequestSizeBytesMax
            ? _thread.Submit(kind, body, target: null, cancellation)
            : new ValueTask<ClientResult>(Outcomes.TooLarge(body.Length, RequestSizeBytesMax));

    private async Task<Status?> StatusAsync(Endpoint endpoint, CancellationToken cancellation)
    {
        ClientResult result =
            await _thread.Submit(OperationKind.Status, default, endpoint, cancellation).ConfigureAwait(false);
        if (result.Code != Code.Ok)
            return null;
        try
        {
            return Status.Parser.ParseFrom(result.Payload.Span);
        }
        catch (InvalidProtocolBufferException)
        {
            return null;
        }
    }
}
