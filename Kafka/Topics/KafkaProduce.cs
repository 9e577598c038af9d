using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>Answers Produce and InitProducerId. Whatever <c>acks</c> says, a response follows the commit.</summary>
internal sealed class KafkaProduce(ICommandClient client)
{
    // Its slot decides which group of a sharded store gives out the ids.
    private static readonly byte[] NewProducer =
        TopicCommand.Write(new TopicStep { Kind = TopicStep.Types.Kind.NewProducer, Topic = "kafka-producers" });

    /// <summary>Queues the batches of a Produce, and returns the task that answers it.</summary>
    public async ValueTask<Task> BeginAsync(KafkaRequest request)
    {
        KafkaReader body = request.Body;
        string? transaction = request.Version >= 3 ? body.NullableString() : null;
        (short acks, _) = (body.Int16(), body.Int32());
        (string Name, (int Number, ReadOnlyMemory<byte> Records)[] Partitions)[] topics =
            body.Structs(() => (body.String(), body.Structs(() => (body.Int32(), body.Bytes()))));
        request.HasResponse = acks != 0;
        KafkaOutcome refusal = request.Version < 3 ? new(KafkaError.UnsupportedVersion)
            : transaction is not null ? RecordBatchReader.NoTransactions
            : acks is < -1 or > 1 ? new(KafkaError.InvalidRequiredAcks, "acks must be 0, 1 or all")
            : default;
        List<Task<Appended>> appends = [];
        foreach (var (name, partitions) in topics)
        {
            KafkaOutcome outcome = refusal.Error == KafkaError.None ? Check(request, name) : refusal;
            foreach ((int number, ReadOnlyMemory<byte> records) in partitions)
            {
                await request.Connection.Port.WaitForRoomAsync(1).ConfigureAwait(false);
                appends.Add(outcome.Error == KafkaError.None
                    ? AppendAsync(request, name, number, records)
                    : Task.FromResult(new Appended(outcome)));
            }
        }
        request.ReleaseBody();
        return AnswerAsync(
            request, [.. topics.Select(one => (one.Name, Array.ConvertAll(one.Partitions, part => part.Number)))],
            appends);
    }

    /// <summary>Answers InitProducerId. A producer that has an id gets a new one, as in Kafka.</summary>
    public async Task InitProducerAsync(KafkaRequest request)
    {
        KafkaError error = request.Body.NullableString() is not null ? RecordBatchReader.NoTransactions.Error
            : request.Allows(Rights.Write) ? KafkaError.None : KafkaError.ClusterAuthorizationFailed;
        long id = -1;
        if (error == KafkaError.None)
        {
            ClientResult result = await client.WriteAsync(NewProducer).ConfigureAwait(false);
            if (result.IsOk)
                id = (long)TopicReply.Parser.ParseFrom(result.Payload.Span).Results[0].Producer;
            else
            {
                request.Connection.LogRefusal("Kafka InitProducerId", result.Message);
                error = request.Unreachable(KafkaError.CoordinatorLoadInProgress);
            }
        }
        request.Response.Throttle().Error(error).Int64(id).Int16(id < 0 ? -1 : 0);
    }

    private static KafkaOutcome Check(KafkaRequest request, string topic) =>
        request.Refuse(Rights.Write, topic) is { } denial ? new(KafkaError.TopicAuthorizationFailed, denial)
        : TopicRules.CheckName("topic", topic) is { } fault ? new(KafkaError.InvalidTopic, fault)
        : default;

    private static async Task AnswerAsync(
        KafkaRequest request, (string Name, int[] Partitions)[] topics, List<Task<Appended>> appends)
    {
        var results = new Queue<Appended>(await Task.WhenAll(appends).ConfigureAwait(false));
        KafkaWriter response = request.Response;
        response.Structs(topics, topic => response.String(topic.Name).Structs(topic.Partitions, partition =>
        {
            ((KafkaError error, string? message), long offset) = results.Dequeue();
            response.Int32(partition).Error(error).Int64(offset);
            // The log's time and the first offset, which are not given.
            if (request.Version >= 2)
                response.Int64(-1);
            if (request.Version >= 5)
                response.Int64(-1);
            if (request.Version >= 8)
                response.Length(0).String(message);
            if (error is KafkaError.NotLeaderOrFollower or KafkaError.RequestTimedOut)
                request.Unreachable();
            // Clients retry these until their own timeout, and few show the cause.
            if (error is KafkaError.NotEnoughReplicas or KafkaError.KafkaStorageError)
                request.Connection.LogRefusal("Kafka Produce", message ?? "");
            // Without responses, only the end of its connection tells a client that something is wrong.
            request.HangsUp |= error != KafkaError.None && !request.HasResponse;
        })).Throttle(request.Version >= 1);
    }

    private Task<Appended> AppendAsync(KafkaRequest request, string topic, int partition, ReadOnlyMemory<byte> records)
    {
        (var batch, var messages) = (new KafkaBatch(), new PooledBuffer(request.Connection.Port.Budget));
        KafkaOutcome outcome = partition < 0
            ? new(KafkaError.UnknownTopicOrPartition)
            : RecordBatchReader.Read(records, messages, batch);
        if (outcome.Error == KafkaError.None)
        {
            return request.Connection.State<AppendLanes>()
                .AppendAsync(client, request.Connection.Port.Budget, (topic, partition), batch, messages);
        }
        messages.Dispose();
        return Task.FromResult(new Appended(outcome));
    }
}
