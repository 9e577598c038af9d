using Chorus.Common.Protocol;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;

namespace Chorus.Common.Client;

/// <summary>Reads the responses to the commands and queries of topics.</summary>
internal static class TopicResponses
{
    /// <summary>Reads the response to steps; null if the condition of a key has failed.</summary>
    /// <exception cref="ChorusClientException">The state machine has not responded.</exception>
    public static TopicReply? ReplyOf(ClientResult result)
    {
        TopicReply reply = TopicReply.Parser.ParseFrom(Explain(result).EnsureWritten().Payload.Span);
        // A Kvstore with -discard accepts every command.
        if (result.IsOk && reply.Results.Count == 0)
            throw new WriteOutcomeUnknownException("the server has accepted the write, but stores no topics");
        return result.IsOk || reply.Failure != Failure.None ? reply : null;
    }

    /// <summary>Reads the response to a TOPIC_QUERY, and throws if it is a failure.</summary>
    public static TopicInfo[] ListOf(in ClientResult result) =>
        [.. TopicList.Parser.ParseFrom(Explain(result).EnsureAnswered().Payload.Span).Topics];

    /// <summary>Reads the response to a TOPIC_FETCH that asks for jobs, and throws if it is a failure.</summary>
    public static TopicPage PageOf(ClientResult result) =>
        TopicPage.Parser.ParseFrom(Explain(result).EnsureAnswered().Payload.Span);

    /// <summary>
    /// Whether an error is due to the state of the cluster and not to the request: no leader, a full disk or topic, the
    /// memory quota. Waiting, or an operator, cures it.
    /// </summary>
    public static bool IsOutage(Exception? error) => error switch
    {
        WriteOutcomeUnknownException => true,
        ClientException refusal => refusal.Result.Code is not (Code.BadRequest or Code.TooLarge),
        TopicException { Error: not TopicError.OutOfOrder } refusal => refusal.Error
            is TopicError.Unavailable or TopicError.Full or TopicError.Limit or TopicError.Fenced or TopicError.Other,
        _ => error is not null && IsOutage(error.InnerException),
    };

    /// <summary>Whether the caller's role or prefixes do not allow a request.</summary>
    public static bool IsDenial(Exception error) =>
        error is ClientException { Result: { IsDenied: true, IsKeyFault: false } }
        || (error.InnerException is { } inner && IsDenial(inner));

    /// <summary>Ends a worker whose handler may not write at all, since all messages would become dead letters.
    /// </summary>
    public static void ThrowIfRoleExcludesEffects(Exception? error)
    {
        for (; error is not null; error = error.InnerException)
        {
            if (error is ClientException { Result: { IsDenied: true } result }
                && ReleasedTexts.SaysMayOnlyConsume(result.Message))
                throw new ClientException(result with { Message = $"the handler has effects, but {result.Message}" });
        }
    }

    /// <summary>Whether a publish was refused because a certain topic is full.</summary>
    public static bool IsFull(Exception? error, string topic) => error is TopicException { Error: TopicError.Full } full
        ? full.Topic == topic
        : error is not null && IsFull(error.InnerException, topic);

    // DiskStorage only says that it does not know the operation.
    private static ClientResult Explain(in ClientResult result)
    {
        if (ReleasedTexts.SaysUnknownOperation(result.Code, result.Message))
        {
            return result with
            {
                Message = "the server has no topics",
                Cure = "Connect to a Kvstore, because DiskStorage has none",
            };
        }
        if (ReleasedTexts.SaysUnknownStep(result.Code, result.Message))
            return result with { Cure = "Upgrade the servers" };
        return result;
    }
}
