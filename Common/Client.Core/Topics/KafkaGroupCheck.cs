using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>
/// Asks about the members of Kafka's groups. A topic's cluster knows them only if it also serves the group, which in a
/// sharded store it may not.
/// </summary>
internal static class KafkaGroupCheck
{
    private const int GroupsAtOnce = 64;

    /// <summary>Adds the members that other clusters know of, as far as these answer.</summary>
    public static async ValueTask CountMembersAsync(
        ICommandClient client, IEnumerable<ConsumerInfo> all, CancellationToken cancellation)
    {
        if (client is not RoutedClient routed)
            return;
        foreach (IGrouping<string, ConsumerInfo>[] groups in
            all.Where(one => one.Kafka is { Members: 0 }).GroupBy(one => one.Name).Chunk(GroupsAtOnce))
        {
            if ((await Task.WhenAll(groups.Select(TryCountAsync)).ConfigureAwait(false)).Contains(false))
                return;
        }

        async Task<bool> TryCountAsync(IGrouping<string, ConsumerInfo> consumers)
        {
            byte[] query = KafkaGroupCommand.Query(consumers.Key, withMembers: true);
            ClientResult result = await routed.ReadAsync(query, ReadMode.Index, cancellation).ConfigureAwait(false);
            if (result.IsOk && KafkaGroupReply.Parser.ParseFrom(result.Payload.Span).Groups is [{ } group])
            {
                foreach (ConsumerInfo consumer in consumers)
                    consumer.Kafka.Members = (uint)group.Members.Count;
            }
            return result.IsOk;
        }
    }

    /// <summary>Keeps the offsets of a group from being reset or deleted while it has members.</summary>
    /// <returns>The refusal of the step, or null. A reset is given the fence that keeps delayed commits out.</returns>
    public static async ValueTask<TopicReply?> RunAsync(
        ICommandClient client, TopicStep step, CancellationToken cancellation)
    {
        if (step.Kind is not (Kind.Reset or Kind.DeleteConsumer) || client is not RoutedClient routed)
            return null;
        byte[] query = TopicCommand.Query(step.Topic, new TopicQuery { Consumer = step.Consumer });
        ClientResult result = await routed.ReadAsync(query, ReadMode.Index, cancellation).ConfigureAwait(false);
        if (TopicResponses.ListOf(result) is not [{ Consumers: [{ Kafka: not null }] }])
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
