using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Kafka.Topics;

/// <summary>Answers DeleteTopics, CreatePartitions and DeleteRecords.</summary>
internal sealed class KafkaTopicAdmin(TopicRequests requests, KafkaTopics topics)
{
    private const int Default = -1;

    /// <summary>Kafka refuses to choose among two changes of a topic.</summary>
    public static readonly KafkaOutcome Twice = new(KafkaError.InvalidRequest, "the request names the topic twice");

    public static readonly KafkaOutcome WrongCount =
        new(KafkaError.InvalidPartitions, $"a topic must have 1 to {TopicLimits.PartitionsMax} partitions");

    /// <summary>The step that creates a topic whose keys go where Java's producer puts them.</summary>
    public static TopicStep Creation(string topic, TopicSettings settings) => new()
    {
        Kind = Kind.CreateWithPartitioner,
        Topic = topic,
        Settings = new TopicSettings(settings) { Partitioner = Partitioner.Murmur2 },
    };

    /// <summary>What a client is told of a step that has failed.</summary>
    public static KafkaOutcome OutcomeOf(TopicReply reply) => new(
        reply.Failure switch
        {
            Failure.NoTopic or Failure.NoPartition => KafkaError.UnknownTopicOrPartition,
            Failure.Exists => KafkaError.TopicAlreadyExists,
            Failure.HasPartitions => KafkaError.InvalidPartitions,
            Failure.Limit => KafkaError.PolicyViolation,
            _ => KafkaError.RequestTimedOut,
        },
        reply.Message);

    /// <summary>Sends a valid step.</summary>
    public static async Task<(KafkaOutcome Outcome, TopicResult? Result)> ApplyAsync(
        KafkaRequest request, TopicRequests requests, TopicStep step)
    {
        try
        {
            TopicReply reply = await requests.TryAsync(step, default).ConfigureAwait(false);
            return reply.Failure == Failure.None ? (default, reply.Results[0]) : (OutcomeOf(reply), null);
        }
        catch (ChorusClientException error)
        {
            return (new(request.Unreachable(KafkaError.RequestTimedOut), error.Message), null);
        }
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
}
