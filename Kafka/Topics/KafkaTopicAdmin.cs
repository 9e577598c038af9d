using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Answers CreateTopics, DeleteTopics, CreatePartitions and DeleteRecords. Every replica has every partition, so
/// replication factors and assignments have no effect.
/// </summary>
internal sealed class KafkaTopicAdmin(TopicRequests requests, KafkaTopics topics, int defaultPartitions)
{
    private const int Default = -1;

    /// <summary>Kafka refuses to choose among two changes of a topic.</summary>
    public static readonly KafkaOutcome Twice = new(KafkaError.InvalidRequest, "the request names the topic twice");

    private static readonly KafkaOutcome WrongCount =
        new(KafkaError.InvalidPartitions, $"a topic must have 1 to {TopicLimits.PartitionsMax} partitions");

    /// <summary>The step that creates a topic whose keys go where Java's producer puts them.</summary>
    public static TopicStep Creation(string topic, TopicSettings settings) => new()
    {
        Kind = Kind.CreateWithPartitioner,
        Topic = topic,
        Settings = new TopicSettings(settings) { Partitioner = Partitioner.Murmur2 },
    };

    /// <summary>Sends a valid step.</summary>
    public static async Task<(KafkaOutcome Outcome, TopicResult? Result)> ApplyAsync(
        KafkaRequest request, TopicRequests requests, TopicStep step)
    {
        try
        {
            TopicReply reply = await requests.TryAsync(step, default).ConfigureAwait(false);
            return reply.Failure == Failure.None ? (default, reply.Results[0]) : (new(reply.Failure switch
            {
                Failure.NoTopic or Failure.NoPartition => KafkaError.UnknownTopicOrPartition,
                Failure.Exists => KafkaError.TopicAlreadyExists,
                Failure.HasPartitions => KafkaError.InvalidPartitions,
                Failure.Limit => KafkaError.PolicyViolation,
                _ => KafkaError.RequestTimedOut,
            }, reply.Message), null);
        }
        catch (ChorusClientException error)
        {
            return (new(request.Unreachable(KafkaError.RequestTimedOut), error.Message), null);
        }
    }

    public async Task CreateAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response) = (request.Body, request.Response);
        NewTopic[] asked = body.Structs(() => new NewTopic(
            body.String(), body.Int32(), body.Int16(),
            body.Structs(() => (body.Int32(), body.Array(body.Int32))).Length,
            body.Structs(() => (body.String(), body.NullableString()))));
        (_, bool onlyChecks) = (body.Int32(), body.Boolean());
        int replicas = (await request.Connection.Port.Store.DescribeAsync(request.Closed).ConfigureAwait(false))
            .Brokers.Count;
        var results = await KafkaTopics.ForEachAsync(asked.GroupBy(one => one.Name), async same =>
        {
            var info = new TopicInfo { Name = same.Key, Settings = TopicState.Defaults };
            return (Info: info, Outcome: same.Count() > 1
                ? Twice
                : await CreateAsync(request, same.First(), info, onlyChecks).ConfigureAwait(false));
        }).ConfigureAwait(false);
        response.Throttle().Structs(results, result =>
        {
            (TopicInfo info, bool isOk) = (result.Info, result.Outcome.Error == KafkaError.None);
            response.String(info.Name);
            if (request.Version >= 7)
                response.Uuid(info.Files == 0 ? Guid.Empty : topics.UuidOf(info));
            response.Error(result.Outcome.Error).String(result.Outcome.Message);
            if (request.Version < 5)
                return;
            response.Int32(isOk ? (int)info.Settings.Partitions : Default).Int16(isOk ? replicas : Default)
                .Structs(isOk ? KafkaConfigs.Of(info.Settings) : [], config => response
                    .String(config.Name).String(config.Value).Boolean(config.IsReadOnly).Int8(config.Source)
                    .Boolean(false));
        });
    }

    public async Task DeleteAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response) = (request.Body, request.Response);
        (string? Name, Guid Uuid)[] asked = request.Version >= 6
            ? body.Structs(() => (body.NullableString(), body.Uuid()))
            : body.Array(() => ((string?)body.String(), Guid.Empty));
        bool isResolved = await topics.TryResolveAsync(request, asked.Select(one => one.Uuid)).ConfigureAwait(false);
        var results = await KafkaTopics.ForEachAsync(asked.Distinct(), async one =>
        {
            FoundTopic found =
                one.Name is { } name ? await topics.FindAsync(request, name, Rights.Write).ConfigureAwait(false)
                : isResolved ? await topics.FindAsync(request, one.Uuid, Rights.Write).ConfigureAwait(false)
                : new FoundTopic(KafkaError.RequestTimedOut);
            if (found.Info is not { } topic)
                return (one.Name, one.Uuid, new KafkaOutcome(found.Error));
            KafkaOutcome outcome = await ApplyAsync(request, topic, Kind.Delete).ConfigureAwait(false);
            return ((string?)topic.Name, topics.UuidOf(topic), outcome);
        }).ConfigureAwait(false);
        response.Throttle().Structs(results, result =>
        {
            (string? name, Guid uuid, KafkaOutcome outcome) = result;
            response.String(name);
            if (request.Version >= 6)
                response.Uuid(uuid);
            response.Error(outcome.Error);
            if (request.Version >= 5)
                response.String(outcome.Message);
        });
    }

    public async Task GrowAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response) = (request.Body, request.Response);
        (string Name, int Count, int? Assigned)[] asked = body.Structs(
            () => (body.String(), body.Int32(), body.NullableStructs(() => body.Array(body.Int32))?.Length));
        (_, bool onlyChecks) = (body.Int32(), body.Boolean());
        var results = await KafkaTopics.ForEachAsync(asked.GroupBy(one => one.Name), async same =>
            (Name: same.Key, Outcome: same.Count() > 1
                ? Twice
                : await GrowAsync(request, same.First(), onlyChecks).ConfigureAwait(false))).ConfigureAwait(false);
        response.Throttle().Structs(
            results, result => response.String(result.Name).Error(result.Outcome.Error).String(result.Outcome.Message));
    }

    public async Task TrimAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response) = (request.Body, request.Response);
        (string Name, (int Partition, long Offset)[] Cuts)[] asked =
            body.Structs(() => (body.String(), body.Structs(() => (body.Int32(), body.Int64()))));
        response.Throttle().Length(asked.Length);
        foreach (var (name, cuts) in asked)
        {
            FoundTopic found = await topics.FindAsync(request, name, Rights.Write).ConfigureAwait(false);
            (int Partition, long First, KafkaError Error)[] results =
                await KafkaTopics.ForEachAsync(cuts, cut => TrimAsync(request, found, cut)).ConfigureAwait(false);
            response.String(name)
                .Structs(results, result => response.Int32(result.Partition).Int64(result.First).Error(result.Error))
                .Tags();
        }
    }

    private async Task<KafkaOutcome> ApplyAsync(
        KafkaRequest request, TopicInfo topic, Kind kind, TopicStep? step = null)
    {
        step ??= new TopicStep();
        (step.Kind, step.Topic, step.TopicId) = (kind, topic.Name, topic.Id);
        return (await ApplyAsync(request, requests, step).ConfigureAwait(false)).Outcome;
    }

    // Completes the description of the topic.
    private async Task<KafkaOutcome> CreateAsync(KafkaRequest request, NewTopic asked, TopicInfo info, bool onlyChecks)
    {
        if (request.Refuse(Rights.Write, asked.Name) is { } denial)
            return new(KafkaError.TopicAuthorizationFailed, denial);
        if (TopicRules.CheckName("topic", asked.Name) is { } fault)
            return new(KafkaError.InvalidTopic, fault);
        if (asked.Assigned > 0 && (asked.Partitions, asked.Replicas) != (Default, Default))
            return new(KafkaError.InvalidRequest, "with an assignment, partitions and replication factor must be -1");
        if (asked.Replicas is 0 or < Default)
            return new(KafkaError.InvalidReplicationFactor, "the replication factor must be above 0, or -1");
        int partitions =
            asked.Assigned > 0 ? asked.Assigned : asked.Partitions == Default ? defaultPartitions : asked.Partitions;
        if (partitions is < 1 or > TopicLimits.PartitionsMax)
            return WrongCount;
        info.Settings.Partitions = (uint)partitions;
        if (KafkaConfigs.Apply(asked.Configs, (uint)partitions, info.Settings) is { Error: not 0 } refusal)
            return refusal;
        if (onlyChecks)
        {
            FoundTopic found = await topics.FindAsync(request, asked.Name).ConfigureAwait(false);
            return found.Info is not null ? new(KafkaError.TopicAlreadyExists, $"topic {asked.Name} already exists")
                : found.Error == KafkaError.UnknownTopicOrPartition ? default : new(found.Error);
        }
        (KafkaOutcome outcome, TopicResult? result) =
            await ApplyAsync(request, requests, Creation(asked.Name, info.Settings)).ConfigureAwait(false);
        info.Files = result?.TopicId ?? 0;
        return outcome;
    }

    private async Task<KafkaOutcome> GrowAsync(
        KafkaRequest request, (string Name, int Count, int? Assigned) asked, bool onlyChecks)
    {
        FoundTopic found = await topics.FindAsync(request, asked.Name, Rights.Write).ConfigureAwait(false);
        if (found.Info is not { Partitions.Count: var present } topic)
            return new(found.Error);
        if (asked.Count <= present)
            return new(KafkaError.InvalidPartitions, TopicRules.HasPartitionsText(topic.Name, present));
        if (asked.Count > TopicLimits.PartitionsMax)
            return WrongCount;
        if (asked.Assigned > 0 && asked.Assigned != asked.Count - present)
            return new(KafkaError.InvalidReplicaAssignment, "each new partition needs one assignment, or none does");
        var step = new TopicStep { Settings = new TopicSettings { Partitions = (uint)asked.Count } };
        return onlyChecks ? default : await ApplyAsync(request, topic, Kind.Grow, step).ConfigureAwait(false);
    }

    private async Task<(int, long, KafkaError)> TrimAsync(
        KafkaRequest request, FoundTopic found, (int Partition, long Offset) cut)
    {
        if (found.ErrorOf(cut.Partition) is not KafkaError.None and var missing)
            return (cut.Partition, -1, missing);
        PartitionInfo range = found.Info!.Partitions[cut.Partition];
        var step = new TopicStep
        {
            Partition = (uint)cut.Partition,
            Offset = cut.Offset == Default ? range.End : (ulong)cut.Offset,
        };
        KafkaError error = step.Offset > range.End
            ? KafkaError.OffsetOutOfRange
            : (await ApplyAsync(request, found.Info, Kind.Trim, step).ConfigureAwait(false)).Error;
        return (cut.Partition, error == KafkaError.None ? (long)Math.Max(range.First, step.Offset) : -1, error);
    }

    private sealed record NewTopic(
        string Name, int Partitions, short Replicas, int Assigned, (string, string?)[] Configs);
}
