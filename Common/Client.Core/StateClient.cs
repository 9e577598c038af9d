using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// A typed client of a custom <c>StateMachine</c>. A command whose response is lost is sent again in the client's
/// session, and applied once. Thread-safe.
/// </summary>
/// <typeparam name="TCommand">The command type; <c>byte[]</c> is sent unchanged.</typeparam>
/// <typeparam name="TQuery">The query type.</typeparam>
/// <typeparam name="TAnswer">The response type.</typeparam>
/// <param name="client">The client that sends the requests; the caller disposes it.</param>
/// <param name="serializer">Must match the state machine's serializer. Default: JSON.</param>
public sealed class StateClient<TCommand, TQuery, TAnswer>(ICommandClient client, IStateSerializer? serializer = null)
{
    private readonly IStateSerializer _serializer = serializer ?? JsonStateSerializer.Default;

    /// <summary>Sends a command, which every replica applies.</summary>
    /// <param name="command">The command.</param>
    /// <param name="cancellation">Cancels the wait, not the command: it may still be applied.</param>
    /// <exception cref="ArgumentException">JSON would drop a part of it; nothing was sent.</exception>
    /// <exception cref="OperationCanceledException">The call was cancelled.</exception>
    public async ValueTask<ClientResult<TAnswer>> SendAsync(
        TCommand command, CancellationToken cancellation = default) =>
        Typed(await client.WriteAsync(BytesOf(command), cancellation).ConfigureAwait(false));

    /// <summary>Queries the state, which reflects every command acknowledged before the call.</summary>
    /// <param name="query">The query.</param>
    /// <param name="cancellation">Cancels the wait.</param>
    /// <exception cref="ArgumentException">JSON would drop a part of it; nothing was sent.</exception>
    /// <exception cref="OperationCanceledException">The call was cancelled.</exception>
    public async ValueTask<ClientResult<TAnswer>> QueryAsync(
        TQuery query, CancellationToken cancellation = default) =>
        Typed(await client.ReadAsync(StateBytes.WriteRequest(_serializer, query), cancellation).ConfigureAwait(false));

    private byte[] BytesOf(TCommand command)
    {
        StateBytes.Require<TAnswer>(_serializer);
        return StateBytes.WriteRequest(_serializer, command);
    }

    private ClientResult<TAnswer> Typed(ClientResult result)
    {
        if (result.IsOk)
            return new ClientResult<TAnswer>(result, StateBytes.Read<TAnswer>(_serializer, result.Payload.Span));
        // What a command failed by is part of its answer, so that it is the same when it is asked for again.
        bool isToldInAnswer = result.Code == Code.BadRequest && result.Message.Length == 0;
        return new ClientResult<TAnswer>(isToldInAnswer ? result with { Message = result.Text } : result, default);
    }
}
