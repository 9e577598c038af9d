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
    /// <summary>Kafka refuses to choose among two changes of a topic.</summary>
    public static readonly KafkaOutcome Twice = new(KafkaError.InvalidRequest, "the request names the topic twice");

    public static readonly KafkaOutcome WrongCount =
        new(KafkaError.InvalidPartitions, $"a topic must have 1 to {TopicLimits.PartitionsMax} partitions");

    /// <summary>The step that creates a topic with Java's partitions for keys.</summary>
    public static TopicStep Creation(string topic, TopicSettings settings, int partitions) => new()
    {
        Kind = Kind.CreateWithPartitioner,
        Topic = topic,
        Settings = new(settings) { Partitions = (uint)partitions, Partitioner = Partitioner.Murmur2 },
    };

    /// <summary>What a client is told of a step that has failed.</summary>
    public static KafkaOutcome OutcomeOf(TopicReply reply) => new(
        reply.Failure switch
        {
            Failure.NoTopic or Failure.NoPartition => KafkaError.UnknownTopicOrPartition,
            Failure.Exists => KafkaError.TopicAlreadyExists,
            Failure.HasPartitions => KafkaError.InvalidPartitions,
            Failure.Limit => KafkaError.PolicyViolation,
            Failure.Compacted => KafkaError.InvalidConfig,
            _ => KafkaError.RequestTimedOut,
        },
        reply.Message);

    public async Task<DeleteTopicsResponse> DeleteAsync(DeleteTopicsRequest request, KafkaCall call)
    {
        bool isResolved =
            await topics.TryResolveAsync(call, request.Topics.Select(topic => topic.TopicId)).ConfigureAwait(false);
        return new(await KafkaTopics
            .ForEachAsync(request.Topics.Distinct(), topic => DeleteAsync(call, topic, isResolved))
            .ConfigureAwait(false));
    }

    public async Task<CreatePartitionsResponse> GrowAsync(CreatePartitionsRequest request, KafkaCall call) => new(
        await KafkaTopics.ForEachAsync(request.Topics.GroupBy(topic => topic.Name), async same =>
        {
            KafkaOutcome outcome = same.Count() > 1
                ? Twice
                : await GrowAsync(call, same.First(), request.ValidateOnly).ConfigureAwait(false);
            return new CreatePartitionsResponse.Result(same.Key, outcome.Error, outcome.Message);
        }).ConfigureAwait(false));

    public async Task<DeleteRecordsResponse> TrimAsync(DeleteRecordsRequest request, KafkaCall call)
    {
        List<DeleteRecordsResponse.Topic> results = [];
        foreach (DeleteRecordsRequest.Topic asked in request.Topics)
        {
            FoundTopic found = await topics.FindAsync(call, asked.Name, Rights.Write).ConfigureAwait(false);
            DeleteRecordsResponse.Partition[] partitions = await KafkaTopics
                .ForEachAsync(asked.Partitions, cut => TrimAsync(call, found, cut)).ConfigureAwait(false);
            results.Add(new(asked.Name, partitions));
        }
        return new([.. results]);
    }

    private async Task<KafkaOutcome> ApplyAsync(KafkaCall call, TopicInfo topic, TopicStep step)
    {
        // A client that has given up may have repeated its request elsewhere, and have gone on since.
        call.Closed.ThrowIfCancellationRequested();
        step.Topic = topic.Name;
        step.TopicId = topic.Id;
        try
        {
            TopicReply reply = await requests.TryAsync(step, default).ConfigureAwait(false);
            return reply.Failure == Failure.None ? default : OutcomeOf(reply);
        }
        catch (ClientException error) when (error.Result.Payload.Span.SequenceEqual(RefusalReason.CommandVersion))
        {
            return new(KafkaError.PolicyViolation, error.Message);
        }
        catch (ChorusClientException error)
        {
            return new(call.Unreachable(KafkaError.RequestTimedOut), error.Message);
        }
    }

    private async Task<DeleteTopicsResponse.Topic> DeleteAsync(
        KafkaCall call, DeleteTopicsRequest.Topic asked, bool isResolved)
    {
        if (asked.Name is null && !isResolved)
            return new(asked.Name, asked.TopicId, KafkaError.RequestTimedOut);
        FoundTopic found = asked.Name is null
            ? await topics.FindAsync(call, asked.TopicId, Rights.Write).ConfigureAwait(false)
            : await topics.FindAsync(call, asked.Name, Rights.Write).ConfigureAwait(false);
        if (found.Info is not { } topic)
            return new(asked.Name, asked.TopicId, found.Error);
        KafkaOutcome outcome = await ApplyAsync(call, topic, new() { Kind = Kind.Delete }).ConfigureAwait(false);
        return new(topic.Name, topics.UuidOf(topic), outcome.Error, outcome.Message);
    }

    private async Task<KafkaOutcome> GrowAsync(KafkaCall call, CreatePartitionsRequest.Topic asked, bool onlyChecks)
    {
        FoundTopic found = await topics.FindAsync(call, asked.Name, Rights.Write).ConfigureAwait(false);
        if (found.Info is not { Partitions.Count: var present } topic)
            return new(found.Error);
        if (asked.Count <= present)
            return new(KafkaError.InvalidPartitions, TopicRules.HasPartitionsText(topic.Name, present));
        if (asked.Count > TopicLimits.PartitionsMax)
            return WrongCount;
        if (asked.Assignments is { Length: > 0 and var assigned } && assigned != asked.Count - present)
            return new(KafkaError.InvalidReplicaAssignment, "each new partition needs one assignment, or none does");
        var step = new TopicStep { Kind = Kind.Grow, Settings = new TopicSettings { Partitions = (uint)asked.Count } };
        return onlyChecks ? default : await ApplyAsync(call, topic, step).ConfigureAwait(false);
    }

    private async Task<DeleteRecordsResponse.Partition> TrimAsync(
        KafkaCall call, FoundTopic found, DeleteRecordsRequest.Partition cut)
    {
        int partition = cut.PartitionIndex;
        if (found.ErrorOf(partition) is not KafkaError.None and var missing)
            return new(partition, LowWatermark: -1, missing);
        if (CleanupPolicy.Of(found.Info!.Settings) is { Compacts: true, Deletes: false })
            return new(partition, LowWatermark: -1, KafkaError.PolicyViolation);
        PartitionInfo range = found.Info.Partitions[partition];
        long offset = cut.Offset == DeleteRecordsRequest.HighWatermark ? (long)range.End : cut.Offset;
        if (offset < 0 || offset > (long)range.End)
            return new(partition, LowWatermark: -1, KafkaError.OffsetOutOfRange);
        TopicStep step = new() { Kind = Kind.Trim, Partition = (uint)partition, Offset = (ulong)offset, Purges = true };
        KafkaOutcome outcome = await ApplyAsync(call, found.Info, step).ConfigureAwait(false);
        long first = outcome.Error == KafkaError.None ? Math.Max((long)range.First, offset) : -1;
        return new(partition, first, outcome.Error);
    }
}
