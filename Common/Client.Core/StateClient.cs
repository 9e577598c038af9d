using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// A client of a state machine of one's own, with the types of its <c>StateMachine</c>. A command whose answer is lost
/// is sent again in the client's session, and applied once. Thread-safe.
/// </summary>
/// <typeparam name="TCommand">What changes the state; <c>byte[]</c> travels as it is.</typeparam>
/// <typeparam name="TQuery">What asks it.</typeparam>
/// <typeparam name="TAnswer">What it answers.</typeparam>
/// <param name="client">Carries the bytes; not disposed here.</param>
/// <param name="serializer">The one of the state machine. Default: JSON.</param>
public sealed class StateClient<TCommand, TQuery, TAnswer>(ICommandClient client, IStateSerializer? serializer = null)
{
    private readonly IStateSerializer _serializer = serializer ?? JsonStateSerializer.Default;

    /// <summary>Has a command applied, on every replica.</summary>
    /// <param name="command">What to do.</param>
    /// <param name="cancellation">Ends the wait, not the command: it may still be applied.</param>
    /// <exception cref="ArgumentException">JSON would drop a part of it; nothing was sent.</exception>
    /// <exception cref="OperationCanceledException">The call was cancelled.</exception>
    public async ValueTask<ClientResult<TAnswer>> SendAsync(
        TCommand command, CancellationToken cancellation = default) =>
        Typed(await client.WriteAsync(StateBytes.WriteRequest(_serializer, command), cancellation)
            .ConfigureAwait(false));

    /// <summary>Asks the state, which holds everything that was answered before.</summary>
    /// <param name="query">What to ask.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <exception cref="ArgumentException">JSON would drop a part of it; nothing was sent.</exception>
    /// <exception cref="OperationCanceledException">The call was cancelled.</exception>
    public async ValueTask<ClientResult<TAnswer>> QueryAsync(
        TQuery query, CancellationToken cancellation = default) =>
        Typed(await client.ReadAsync(StateBytes.WriteRequest(_serializer, query), cancellation).ConfigureAwait(false));

    private ClientResult<TAnswer> Typed(ClientResult result)
    {
        if (result.IsOk)
            return new ClientResult<TAnswer>(result, StateBytes.Read<TAnswer>(_serializer, result.Payload.Span));
        // What a command failed by is part of its answer, so that it is the same when it is asked for again.
        bool isToldInAnswer = result.Code == Code.BadRequest && result.Message.Length == 0;
        return new ClientResult<TAnswer>(isToldInAnswer ? result with { Message = result.Text } : result, default);
    }
}
