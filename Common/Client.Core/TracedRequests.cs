using System.Diagnostics;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Sends the requests of a <see cref="KeyValueStore"/>, each in a span without keys or values.</summary>
internal sealed class TracedRequests(ICommandClient client)
{
    /// <summary>The source of all spans of the client.</summary>
    public static ActivitySource Source { get; } = new(KeyValueStore.ActivitySourceName);

    /// <summary>Sends a command, and throws unless the state machine answers.</summary>
    public async ValueTask<ClientResult> WriteAsync(string operation, byte[] command, CancellationToken cancellation) =>
        EnsureWritten(await SendAsync(operation, command, isWrite: true, cancellation).ConfigureAwait(false));

    /// <summary>Throws unless the state machine has answered a command.</summary>
    public static ClientResult EnsureWritten(in ClientResult result) =>
        result.Code is Code.OutcomeUnknown or Code.Internal or Code.SessionExpired
            ? throw new WriteOutcomeUnknownException($"{result.Message}. {result.Cure}".TrimEnd())
            : result.EnsureAnswered();

    /// <summary>Sends a query, and throws unless the state machine answers.</summary>
    public async ValueTask<ClientResult> ReadAsync(string operation, byte[] query, CancellationToken cancellation) =>
        (await SendAsync(operation, query, isWrite: false, cancellation).ConfigureAwait(false)).EnsureAnswered();

    public KeyQueries Queries(string operation, CancellationToken cancellation) => new(
        query => SendAsync(operation, query, isWrite: false, cancellation), failure => new ClientException(failure));

    /// <summary>Sends a request, and throws only if it is cancelled.</summary>
    public async ValueTask<ClientResult> SendAsync(
        string operation, byte[] request, bool isWrite, CancellationToken cancellation)
    {
        // Listeners are the application's code, which must not hold up leases.
        using Activity? span =
            LeaseScheduler.Current is null ? Source.StartActivity(operation, ActivityKind.Client) : null;
        span?.SetTag("db.system.name", "chorus").SetTag("db.operation.name", operation);
        try
        {
            ClientResult result = isWrite
                ? await client.WriteAsync(request, cancellation).ConfigureAwait(false)
                : await client.ReadAsync(request, cancellation).ConfigureAwait(false);
            span?.SetTag("db.response.status_code", result.Code.ToString());
            if (result.IsAnswer)
                return result;
            // A client that was passed in may report cancellation as a result.
            cancellation.ThrowIfCancellationRequested();
            Fail(span, result.Code.ToString());
            return result;
        }
        catch (Exception error)
        {
            Fail(span, error.GetType().FullName);
            throw;
        }
    }

    /// <summary>Marks a span as failed. It gets no description, because that may quote a key.</summary>
    public static void Fail(Activity? span, string? type) =>
        span?.SetStatus(ActivityStatusCode.Error).SetTag("error.type", type);
}
