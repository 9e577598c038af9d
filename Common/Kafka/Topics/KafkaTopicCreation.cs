using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Answers CreateTopics. Every replica has every partition, so replication factors and assignments have no effect.
/// </summary>
internal sealed class KafkaTopicCreation(SettingsWriter writer, KafkaTopics topics, int defaultPartitions)
{
    private const int Default = -1;

    public async Task<CreateTopicsResponse> CreateAsync(CreateTopicsRequest request, KafkaCall call)
    {
        int replicas = await SettingsWriter.CountReplicasAsync(call).ConfigureAwait(false);
        return new(await KafkaTopics.ForEachAsync(
            request.Topics.GroupBy(topic => topic.Name),
            same => same.Count() > 1
                ? Task.FromResult(Refusal(same.Key, KafkaTopicAdmin.Twice))
                : CreateAsync(call, same.First(), request.ValidateOnly, replicas)).ConfigureAwait(false));
    }

    private static CreateTopicsResponse.Topic Refusal(string name, KafkaOutcome outcome) =>
        new(name, Guid.Empty, outcome.Error, outcome.Message, Default, Default, []);

    private static KafkaOutcome Check(KafkaCall call, CreateTopicsRequest.Topic asked, int partitions)
    {
        if (call.Refuse(Rights.Write, asked.Name) is { } denial)
            return new(KafkaError.TopicAuthorizationFailed, denial);
        if (TopicRules.CheckName("topic", asked.Name) is { } fault)
            return new(KafkaError.InvalidTopic, fault);
        if (asked.Assignments.Length > 0 && asked is not { NumPartitions: Default, ReplicationFactor: Default })
            return new(KafkaError.InvalidRequest, "with an assignment, partitions and replication factor must be -1");
        if (asked.ReplicationFactor is 0 or < Default)
            return new(KafkaError.InvalidReplicationFactor, "the replication factor must be above 0, or -1");
        return partitions is < 1 or > TopicLimits.PartitionsMax ? KafkaTopicAdmin.WrongCount : default;
    }

    private int PartitionsOf(CreateTopicsRequest.Topic asked)
    {
        if (asked.Assignments.Length > 0)
            return asked.Assignments.Length;
        return asked.NumPartitions == Default ? defaultPartitions : asked.NumPartitions;
    }

    private async Task<CreateTopicsResponse.Topic> CreateAsync(
        KafkaCall call, CreateTopicsRequest.Topic asked, bool onlyChecks, int replicas)
    {
        int partitions = PartitionsOf(asked);
        KafkaOutcome outcome = Check(call, asked, partitions);
        if (outcome.Error != KafkaError.None)
            return Refusal(asked.Name, outcome);
        var defaults = new TopicSettings(KafkaConfigs.Defaults) { Partitions = (uint)partitions };
        outcome = KafkaConfigs.Read(
            asked.Configs.Select(config => (config.Name, config.Value)), defaults, out TopicSettings change);
        if (outcome.Error != KafkaError.None)
            return Refusal(asked.Name, outcome);

        TopicStep step = KafkaTopicAdmin.Creation(asked.Name, KafkaConfigs.Defaults, partitions);
        WrittenSettings written = onlyChecks
            ? new(await CheckAbsentAsync(call, asked.Name).ConfigureAwait(false))
            : await writer.WriteAsync(call, step, change).ConfigureAwait(false);
        if (written.Outcome.Error != KafkaError.None)
            return Refusal(asked.Name, written.Outcome);
        Guid uuid = onlyChecks ? Guid.Empty : topics.UuidOf(new() { Name = asked.Name, Files = written.TopicId });
        defaults.Compression = Compression.Producer;
        KafkaConfig[] configs = KafkaConfigs.Of(TopicState.MergeWithCompaction(defaults, change), replicas);
        return new(asked.Name, uuid, KafkaError.None, ErrorMessage: null, partitions, (short)replicas, configs);
    }

    private async Task<KafkaOutcome> CheckAbsentAsync(KafkaCall call, string name)
    {
        FoundTopic found = await topics.FindAsync(call, name).ConfigureAwait(false);
        if (found.Info is not null)
            return new(KafkaError.TopicAlreadyExists, $"topic {name} already exists");
        return found.Error == KafkaError.UnknownTopicOrPartition ? default : new(found.Error);
    }
}
