using Chorus.Common.Hosting;
using Chorus.Common.Replica;
using Chorus.Common.Storage;
using Chorus.Kafka.Wire;
using Chorus.Web;
using Microsoft.Extensions.Logging;

namespace Chorus.Kafka.Port;

/// <summary>
/// A server of Kafka's protocol. By itself it authenticates and lists its versions; its owner adds the other requests
/// before <see cref="Listen"/>.
/// </summary>
internal sealed class KafkaPort : IDisposable
{
    private const string Flag = "-kafka";

    private static readonly TimeSpan RoomPause = TimeSpan.FromMilliseconds(5);

    private readonly SortedDictionary<short, KafkaHandler> _handlers = [];
    private readonly CancellationTokenSource _stop = new();
    private readonly ILogger _logger;
    private DoorServer? _server;

    /// <summary>Creates it.</summary>
    /// <param name="store">The topics and brokers.</param>
    /// <param name="tokens">The tokens that a connection must send one of; null: it needs none.</param>
    /// <param name="loggers">Where lines go.</param>
    public KafkaPort(IKafkaStore store, TrustedTokens? tokens, ILoggerFactory loggers)
    {
        (Store, Tokens, _logger, Stop) = (store, tokens, loggers.CreateLogger("kafka"), _stop.Token);
        Refusals = tokens?.Log ?? new AccessLog(_logger, new SystemClock());
        Add(KafkaApi.ApiVersions, ListVersionsAsync);
        Add(KafkaApi.SaslHandshake, request => request.Connection.Login.HandshakeAsync(request));
        Add(KafkaApi.SaslAuthenticate, request => request.Connection.Login.AuthenticateAsync(request));
        Add(KafkaApi.ConsumerGroupHeartbeat, RefuseNewGroupsAsync);
    }

    public IKafkaStore Store { get; }

    public TrustedTokens? Tokens { get; }

    /// <summary>Gets refused and malformed requests.</summary>
    public AccessLog Refusals { get; }

    /// <summary>Requests, decompressed batches and responses count against it.</summary>
    public MemoryBudget Budget { get; init; } = MemoryBudget.Process;

    /// <summary>Cancelled when the port is closed.</summary>
    public CancellationToken Stop { get; }

    /// <summary>
    /// Serves a request. Its handler runs after all earlier requests of its connection are answered, and before any
    /// later one begins. If it throws a failure of the store, the connection is closed, and the client tries again.
    /// </summary>
    public void Add(KafkaApi api, Func<KafkaRequest, Task> answer) => _handlers.Add(api.Key, new(api, answer, null));

    /// <summary>
    /// Serves a request. Its handler runs after all earlier requests of its connection are answered, and before any
    /// later one begins. If it throws a failure of the store, the connection is closed, and the client tries again.
    /// </summary>
    public void Add<TRequest, TResponse>(
        KafkaApi api, RequestReader<TRequest> read, Func<TRequest, KafkaCall, Task<TResponse>> handle)
        where TResponse : IKafkaResponse =>
        Add(api, request => WriteAsync(request, handle(read(request.Body, request.Version), request)));

    /// <summary>The same for a handler that does not wait.</summary>
    public void Add<TRequest, TResponse>(
        KafkaApi api, RequestReader<TRequest> read, Func<TRequest, KafkaCall, TResponse> handle)
        where TResponse : IKafkaResponse =>
        Add(api, read, (TRequest request, KafkaCall call) => Task.FromResult(handle(request, call)));

    /// <summary>Serves a request of which a connection may have several under way.</summary>
    /// <param name="api">The request.</param>
    /// <param name="begin">Runs for one request after the other; returns the task that writes the response.</param>
    public void AddPipelined(KafkaApi api, Func<KafkaRequest, ValueTask<Task>> begin) =>
        _handlers.Add(api.Key, new(api, null, begin));

    /// <summary>Serves a request of which a connection may have several under way. Responses stay in order.</summary>
    /// <param name="api">The kind of request.</param>
    /// <param name="read">Its layout.</param>
    /// <param name="begin">Runs for one request after the other; returns the task that makes the response.</param>
    public void AddPipelined<TRequest, TResponse>(
        KafkaApi api, RequestReader<TRequest> read, Func<TRequest, KafkaCall, ValueTask<Task<TResponse>>> begin)
        where TResponse : IKafkaResponse => AddPipelined(api, async request =>
            WriteAsync(request, await begin(read(request.Body, request.Version), request).ConfigureAwait(false)));

    public KafkaHandler? Find(short key) => _handlers.GetValueOrDefault(key);

    /// <summary>Starts to listen.</summary>
    /// <exception cref="ChorusException">The port is in use, or the host is not one of this machine.</exception>
    public void Listen(HostEndpoint endpoint, ServerTls? tls) => _server = DoorServer.Start(
        Flag, endpoint, _logger, async client =>
        {
            using var connection = new KafkaConnection(this, client);
            await connection.RunAsync().ConfigureAwait(false);
        }, tls);

    /// <summary>Waits until the budget has some bytes free. The caller takes them.</summary>
    /// <exception cref="TimeoutException">It had none for <see cref="KafkaConnection.Patience"/>.</exception>
    public async ValueTask WaitForRoomAsync(long bytes)
    {
        long endMs = Environment.TickCount64 + (long)KafkaConnection.Patience.TotalMilliseconds;
        while (Budget.UsedBytes + bytes > Budget.BytesMax)
        {
            if (Environment.TickCount64 > endMs)
                throw new TimeoutException($"the {Budget.BytesMax} bytes that this server has for buffers are in use");
            await Task.Delay(RoomPause, Stop).ConfigureAwait(false);
        }
    }

    /// <summary>Logs a defect of a handler.</summary>
    public void LogFailure(Exception error) => _logger.ConnectionFailed(error, Flag);

    public void Dispose()
    {
        _server?.Dispose();
        _stop.Cancel();
    }

    private static async Task WriteAsync<TResponse>(KafkaRequest request, Task<TResponse> response)
        where TResponse : IKafkaResponse =>
        (await response.ConfigureAwait(false)).Write(request.Response, request.Version);

    // As a Kafka with that protocol turned off. If the request were not listed, librdkafka would retry in silence.
    private static Task RefuseNewGroupsAsync(KafkaRequest request)
    {
        const string Reason = "Chorus has only the classic protocol of groups; set group.protocol=classic";
        request.Connection.LogRefusal($"Kafka {request.Api.Name}", Reason);
        // No member, epoch, interval or assignment.
        request.Response.Throttle().Error(KafkaError.UnsupportedVersion).String(Reason)
            .String(null).Int32(0).Int32(0).Int8(-1);
        return Task.CompletedTask;
    }

    private Task ListVersionsAsync(KafkaRequest request)
    {
        // A newer client learns from an error in the oldest form which version to ask with.
        bool isKnown = request.Version >= 0 && request.Version <= request.Api.Newest;
        KafkaWriter response = request.Response;
        response.Error(isKnown ? KafkaError.None : KafkaError.UnsupportedVersion)
            .Structs(_handlers.Values, one => response.Int16(one.Api.Key).Int16(one.Api.Oldest).Int16(one.Api.Newest))
            .Throttle(isKnown && request.Version >= 1);
        return Task.CompletedTask;
    }
}

/// <summary>What serves a kind of request; it has one of the two functions.</summary>
internal sealed record KafkaHandler(
    KafkaApi Api, Func<KafkaRequest, Task>? Answer, Func<KafkaRequest, ValueTask<Task>>? Begin);
