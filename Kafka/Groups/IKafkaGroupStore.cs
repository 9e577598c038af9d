using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Kafka.Groups;

/// <summary>All that the rules of Kafka's groups know of the world, so that the simulator can run them.</summary>
internal interface IKafkaGroupStore
{
    /// <summary>The wall clock, in microseconds since 1970.</summary>
    long NowMicros { get; }

    /// <summary>Sends a command to the cluster that serves its key. Failures are results.</summary>
    ValueTask<ClientResult> WriteAsync(byte[] command, CancellationToken cancellation);

    /// <summary>The same for a query.</summary>
    ValueTask<ClientResult> ReadAsync(byte[] query, ReadMode reads, CancellationToken cancellation);

    /// <summary>Waits.</summary>
    Task DelayAsync(long ms, CancellationToken cancellation);
}

/// <summary>Requests whose response is a <see cref="KafkaGroupReply"/>.</summary>
internal static class KafkaGroupRequests
{
    /// <summary>Sends a command.</summary>
    public static async ValueTask<KafkaGroupReply> ChangeAsync(
        this IKafkaGroupStore store, byte[] command, CancellationToken cancellation) =>
        ReplyOf(await store.WriteAsync(command, cancellation).ConfigureAwait(false));

    /// <summary>Sends a linearizable query.</summary>
    /// <returns>The reply, and the version of the state that gave it.</returns>
    public static async ValueTask<(KafkaGroupReply Reply, ulong Version)> AskAsync(
        this IKafkaGroupStore store, byte[] query, CancellationToken cancellation)
    {
        ClientResult result = await store.ReadAsync(query, ReadMode.Index, cancellation).ConfigureAwait(false);
        KafkaGroupReply reply = ReplyOf(result);
        return (reply, unchecked(result.Index + (ulong)reply.VersionOffset));
    }

    /// <summary>Reads a response. Every request may be repeated, so an unknown outcome is a retriable error.</summary>
    public static KafkaGroupReply ReplyOf(in ClientResult result) => result.IsAnswer
        ? KafkaGroupReply.Parser.ParseFrom(result.Payload.Span)
        : new KafkaGroupReply
        {
            Error = result.Code == Code.TooLarge
                ? KafkaGroupError.GroupMaxSizeReached
                : KafkaGroupError.CoordinatorNotAvailable,
        };
}
