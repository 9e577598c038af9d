using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Resource = Chorus.Kafka.Wire.IncrementalAlterConfigsRequest.Resource;

namespace Chorus.Kafka.Topics;

/// <summary>Answers DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.</summary>
/// <param name="writer">Stores settings.</param>
/// <param name="topics">Finds topics.</param>
/// <param name="partitions">Of a topic that is created at its first use; 0: none is.</param>
internal sealed class KafkaConfigAdmin(SettingsWriter writer, KafkaTopics topics, int partitions)
{
    // Of a change that others keep overtaking. The client then retries.
    private const int AttemptsMax = 8;

    public async Task<DescribeConfigsResponse> DescribeAsync(DescribeConfigsRequest request, KafkaCall call)
    {
        int replicas = await SettingsWriter.CountReplicasAsync(call).ConfigureAwait(false);
        return new(await KafkaTopics.ForEachAsync(
            request.Resources.DistinctBy(one => (one.ResourceType, one.ResourceName)),
            resource => DescribeAsync(call, resource, replicas)).ConfigureAwait(false));
    }

    public async Task<AlterConfigsResponse> ReplaceAsync(AlterConfigsRequest request, KafkaCall call)
    {
        IEnumerable<Resource> resources = request.Resources.Select(resource => new Resource(
            resource.ResourceType, resource.ResourceName,
            Array.ConvertAll(resource.Configs, config => new IncrementalAlterConfigsRequest.Config(
                config.Name, ConfigOperation.Set, config.Value))));
        return new(await AlterAllAsync(call, resources, request.ValidateOnly, replaces: true).ConfigureAwait(false));
    }

    public async Task<IncrementalAlterConfigsResponse> AlterAsync(
        IncrementalAlterConfigsRequest request, KafkaCall call) =>
        new(await AlterAllAsync(call, request.Resources, request.ValidateOnly, replaces: false).ConfigureAwait(false));

    private async Task<DescribeConfigsResponse.Result> DescribeAsync(
        KafkaCall call, DescribeConfigsRequest.Resource resource, int replicas)
    {
        var result = new DescribeConfigsResponse.Result(
            KafkaError.None, ErrorMessage: null, resource.ResourceType, resource.ResourceName, []);
        KafkaConfig[] Asked(KafkaConfig[] all) => resource.ConfigurationKeys is [_, ..] keys
            ? Array.FindAll(all, config => keys.Contains(config.Name))
            : all;

        if (resource.ResourceType == ConfigResourceType.Broker)
            return result with { Configs = Asked(KafkaConfigs.OfBroker(partitions, replicas)) };
        if (resource.ResourceType != ConfigResourceType.Topic)
            return result with { ErrorCode = KafkaError.InvalidRequest };
        FoundTopic found = await topics.FindAsync(call, resource.ResourceName).ConfigureAwait(false);
        return found.Info is { } topic
            ? result with { Configs = Asked(KafkaConfigs.Of(topic.Settings, replicas)) }
            : result with { ErrorCode = found.Error };
    }

    private Task<AlterConfigsResponse.Resource[]> AlterAllAsync(
        KafkaCall call, IEnumerable<Resource> resources, bool onlyChecks, bool replaces) =>
        KafkaTopics.ForEachAsync(resources.GroupBy(one => (one.ResourceType, one.ResourceName)), async same =>
        {
            KafkaOutcome outcome = same.Count() > 1
                ? KafkaTopicAdmin.Twice
                : await AlterAsync(call, same.First(), onlyChecks, replaces).ConfigureAwait(false);
            return new AlterConfigsResponse.Resource(
                outcome.Error, outcome.Message, same.Key.ResourceType, same.Key.ResourceName);
        });

    private async Task<KafkaOutcome> AlterAsync(KafkaCall call, Resource resource, bool onlyChecks, bool replaces)
    {
        if (resource.ResourceType != ConfigResourceType.Topic)
            return new(KafkaError.InvalidRequest, "only topics have settings that can be changed");
        for (int attempt = 1; ; attempt++)
        {
            WrittenSettings written = await TryAlterAsync(call, resource, onlyChecks, replaces).ConfigureAwait(false);
            if (!written.IsOutdated || attempt == AttemptsMax)
                return written.Outcome;
        }
    }

    // An invalid list is left to the check of values.
    private static string ChangePolicy(TopicSettings settings, ConfigOperation operation, string list)
    {
        if (CleanupPolicy.Parse(list) is not { } named)
            return list;
        var present = CleanupPolicy.Of(settings);
        return $"{(operation == ConfigOperation.Append ? present.With(named) : present.Without(named))}";
    }

    private async Task<WrittenSettings> TryAlterAsync(KafkaCall call, Resource resource, bool onlyChecks, bool replaces)
    {
        FoundTopic found = await topics.FindAsync(call, resource.ResourceName, Rights.Write).ConfigureAwait(false);
        if (found.Info is not { } topic)
            return new(new(found.Error));
        List<(string Name, string? Value)> values = [];
        if (replaces)
            values.AddRange(KafkaConfigs.Resettable(topic.Settings).Select(name => (name, (string?)null)));
        foreach ((string name, ConfigOperation operation, string? value) in resource.Configs)
        {
            if (operation is ConfigOperation.Set or ConfigOperation.Delete)
                values.Add((name, operation == ConfigOperation.Set ? value : null));
            else if (name == CleanupPolicy.Name)
                values.Add((name, ChangePolicy(topic.Settings, operation, value ?? "")));
            else
                return new(new(KafkaError.InvalidConfig, "only a list can be appended to or subtracted from"));
        }
        KafkaOutcome outcome = KafkaConfigs.Read(values, topic.Settings, out TopicSettings change);
        if (outcome.Error != KafkaError.None || onlyChecks)
            return new(outcome);
        var step = new TopicStep { Kind = Kind.Set, Topic = topic.Name, TopicId = topic.Id, Settings = new() };
        // What a limit means depends on the policy, which another request may be changing.
        step.Expected = topic.Settings;
        return await writer.WriteAsync(call, step, change).ConfigureAwait(false);
    }
}
