using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>
/// Keeps the offsets of a Kafka group from being reset or deleted while it has members. The topic's cluster checks that
/// itself only if it also serves the group, which in a sharded store it may not.
/// </summary>
internal static class KafkaGroupCheck
{
    /// <summary>The refusal of a step, or null. A reset is given the fence that keeps delayed commits out.</summary>
    public static async ValueTask<TopicReply?> RunAsync(
        ICommandClient client, TopicStep step, CancellationToken cancellation)
    {
        if (step.Kind is not (Kind.Reset or Kind.DeleteConsumer) || client is not RoutedClient routed)
            return null;
        byte[] query = TopicCommand.Query(step.Topic, new TopicQuery { Consumer = step.Consumer });
        ClientResult result = await routed.ReadAsync(query, ReadMode.Index, cancellation).ConfigureAwait(false);
        if (TopicRequests.ListOf(result) is not [{ Consumers: [{ Kafka: not null }] }])
            return null;
        result = await routed.ReadAsync(KafkaGroupCommand.Query(step.Consumer), ReadMode.Index, cancellation)
            .ConfigureAwait(false);
        KafkaGroupReply reply = KafkaGroupReply.Parser.ParseFrom(result.EnsureAnswered().Payload.Span);
        step.Generation = unchecked(result.Index + (ulong)reply.VersionOffset);
        return reply.Groups is [{ Phase: not KafkaPhase.Empty }]
            ? new() { Failure = TopicReply.Types.Failure.Fenced, Message = KafkaGroupRules.RunningText(step.Consumer) }
            : null;
    }
}
