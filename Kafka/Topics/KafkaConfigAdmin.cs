using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Kafka.Topics;

/// <summary>Answers DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.</summary>
/// <param name="requests">The way to the store.</param>
/// <param name="topics">Finds topics.</param>
/// <param name="partitions">Of a topic that is created at its first use; 0: none is.</param>
internal sealed class KafkaConfigAdmin(TopicRequests requests, KafkaTopics topics, int partitions)
{
    private const sbyte Topic = 2, Broker = 4;
    private const sbyte Set = 0, Delete = 1, Append = 2;

    private static readonly KafkaOutcome OnlyTopics =
        new(KafkaError.InvalidRequest, "only topics have settings that can be changed");

    public async Task DescribeAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response) = (request.Body, request.Response);
        (sbyte Type, string Name, string[]? Keys)[] asked =
            body.Structs(() => (body.Int8(), body.String(), body.NullableArray(body.String)));
        var results = await KafkaTopics.ForEachAsync(asked.DistinctBy(one => (one.Type, one.Name)), async one =>
        {
            FoundTopic found = one.Type == Topic
                ? await topics.FindAsync(request, one.Name).ConfigureAwait(false)
                : new FoundTopic(one.Type == Broker ? KafkaError.None : KafkaError.InvalidRequest);
            KafkaConfig[] all = found.Error != KafkaError.None ? []
                : found.Info is { } info ? KafkaConfigs.Of(info.Settings) : KafkaConfigs.OfBroker(partitions);
            return (one.Type, one.Name, found.Error, Configs: Array.FindAll(
                all, config => one.Keys is not [_, ..] || one.Keys.Contains(config.Name)));
        }).ConfigureAwait(false);
        response.Throttle().Structs(results, result => response
            .Error(result.Error).String(null).Int8(result.Type).String(result.Name).Structs(result.Configs, config =>
            {
                // Neither sensitive, nor with synonyms, a type or documentation.
                response.String(config.Name).String(config.Value).Boolean(config.IsReadOnly).Int8(config.Source)
                    .Boolean(false).Length(0);
                if (request.Version >= 3)
                    response.Int8(0).String(null);
            }));
    }

    /// <summary>Unlike Kafka, AlterConfigs leaves what it does not name: a default limit could remove messages.
    /// </summary>
    public async Task AlterAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response) = (request.Body, request.Response);
        bool hasOperations = request.Api == KafkaApi.IncrementalAlterConfigs;
        (sbyte Type, string Name, Change[] Changes)[] asked = body.Structs(() => (body.Int8(), body.String(),
            body.Structs(() => new Change(body.String(), hasOperations ? body.Int8() : Set, body.NullableString()))));
        bool onlyChecks = body.Boolean();
        var results = await KafkaTopics.ForEachAsync(asked.GroupBy(one => (one.Type, one.Name)), async same =>
            (same.Key.Type, same.Key.Name, Outcome: same.Key.Type != Topic ? OnlyTopics
                : same.Count() > 1 ? KafkaTopicAdmin.Twice
                : await AlterAsync(request, same.Key.Name, same.First().Changes, onlyChecks).ConfigureAwait(false)))
            .ConfigureAwait(false);
        response.Throttle().Structs(results, result =>
            response.Error(result.Outcome.Error).String(result.Outcome.Message).Int8(result.Type).String(result.Name));
    }

    private async Task<KafkaOutcome> AlterAsync(KafkaRequest request, string name, Change[] changes, bool onlyChecks)
    {
        FoundTopic found = await topics.FindAsync(request, name, Rights.Write).ConfigureAwait(false);
        if (found.Info is not { } topic)
            return new KafkaOutcome(found.Error);
        if (changes.Any(change => change.Operation is not (Set or Delete) && change.Name != "cleanup.policy"))
            return new KafkaOutcome(KafkaError.InvalidConfig, "only a list can be appended to or subtracted from");
        var step = new TopicStep { Kind = Kind.Set, Topic = name, TopicId = topic.Id, Settings = new() };
        // Nothing can be subtracted from the one policy that there is.
        KafkaOutcome outcome = KafkaConfigs.Apply(
            changes.Select(one => (one.Name, one.Operation is Set or Append ? one.Value : null)),
            topic.Settings.Partitions, step.Settings);
        return outcome.Error != KafkaError.None || onlyChecks
            ? outcome
            : (await KafkaTopicAdmin.ApplyAsync(request, requests, step).ConfigureAwait(false)).Outcome;
    }

    private sealed record Change(string Name, sbyte Operation, string? Value);
}
