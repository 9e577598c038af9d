using System.Buffers.Text;
using System.Globalization;
using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>How an operation ended. A failure is a value, not an exception.</summary>
/// <param name="Code">
/// <see cref="Code.Ok"/>, <see cref="Code.NotFound"/>, or why not. <see cref="Code.OutcomeUnknown"/>: the
/// write may or may not have been applied. <see cref="Code.NotLeader"/>: no leader was found before the
/// deadline; not applied.
/// </param>
/// <param name="Payload">What the state machine answered; for a get the value.</param>
/// <param name="Index">
/// Index in the log: of a write's entry, or of the last one that was applied when a read was answered; 0 otherwise.
/// </param>
/// <param name="Message">The cause of a failure; empty otherwise.</param>
/// <param name="Cure">What to do about it; empty otherwise.</param>
public readonly record struct ClientResult(
    Code Code, ReadOnlyMemory<byte> Payload, ulong Index, string Message, string Cure)
{
    /// <summary>Whether the operation did what was asked (a missing key is an answer too).</summary>
    public bool IsSuccess => Code is Code.Ok or Code.NotFound;

    /// <summary>Whether the state machine answered, perhaps that a condition does not hold.</summary>
    public bool IsAnswer => IsSuccess || Code == Code.ConditionFailed;

    /// <summary>Whether a read found the key, or a write took place.</summary>
    public bool IsOk => Code == Code.Ok;

    /// <summary>Whether there is no such key.</summary>
    public bool IsNotFound => Code == Code.NotFound;

    /// <summary>Whether a conditional write was refused; the payload is what stands there.</summary>
    public bool IsConditionFailed => Code == Code.ConditionFailed;

    /// <summary>Whether nobody knows if the write was applied: read the key before it is sent again.</summary>
    public bool IsOutcomeUnknown => Code == Code.OutcomeUnknown;

    /// <summary>Whether there was no connection to any server at the deadline; nothing was done.</summary>
    public bool IsUnreachable { get; internal init; }

    /// <summary>The payload as text in UTF-8.</summary>
    public string Text => Encoding.UTF8.GetString(Payload.Span);

    /// <summary>The payload as a number in decimal, as an increment answers; null when it is none.</summary>
    public long? Number =>
        Utf8Parser.TryParse(Payload.Span, out long number, out int length) && length == Payload.Length ? number : null;

    /// <summary>Throws when the state machine has not answered, for callers that cannot go on without.</summary>
    /// <returns>This result.</returns>
    /// <exception cref="ClientException">There is no answer; the message names cause and cure.</exception>
    public ClientResult EnsureAnswered() => IsAnswer ? this : throw new ClientException(this);

    // Logs of programs show results: the payload's contents stay out of them.
    private bool PrintMembers(StringBuilder builder)
    {
        builder.Append(
            CultureInfo.InvariantCulture,
            $"Code = {Code}, Payload = {Payload}, Index = {Index}, Message = {Message}, Cure = {Cure}, ");
        builder.Append(CultureInfo.InvariantCulture, $"IsSuccess = {IsSuccess}, IsAnswer = {IsAnswer}");
        return true;
    }
}

/// <summary>How a command or a query of a <see cref="StateClient{TCommand,TQuery,TAnswer}"/> ended.</summary>
/// <typeparam name="T">What the state machine answers.</typeparam>
/// <param name="Result">Code, index in the log, cause and cure.</param>
/// <param name="Answer">The answer; without meaning unless <see cref="IsOk"/>.</param>
public readonly record struct ClientResult<T>(ClientResult Result, T? Answer)
{
    /// <summary>Whether the state machine answered.</summary>
    public bool IsOk => Result.IsOk;

    /// <summary>Whether nobody knows if the command was applied: ask the state before it is sent again.</summary>
    public bool IsOutcomeUnknown => Result.IsOutcomeUnknown;

    /// <summary>The answer, for callers that cannot go on without one.</summary>
    /// <exception cref="ClientException">There is none; the message names cause and cure.</exception>
    public T Value => IsOk ? Answer! : throw new ClientException(Result);
}

/// <summary>An operation has ended without an answer of the state machine.</summary>
/// <param name="result">How it ended.</param>
public sealed class ClientException(ClientResult result) : ChorusClientException(
    result.Cure.Length > 0 ? $"{result.Code}: {result.Message}. {result.Cure}" : $"{result.Code}: {result.Message}")
{
    /// <summary>How it ended; an unknown outcome is one of the ways.</summary>
    public ClientResult Result => result;
}
