using System.Runtime.CompilerServices;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>Answers Produce and InitProducerId. Whatever <c>acks</c> says, a response follows the commit.</summary>
internal sealed class KafkaProduce(AppendStore store, StageStore stages, ProducerIds ids, StreamsThrottle throttle)
{
    // How long a follower may take to apply a batch that the leader has acknowledged.
    private const uint ApplyWaitMs = 1_000;

    // Each may cost a tenth of a second, although it has only a few kilobytes. Clients send the other batches again.
    private const int ExpandingBatchesMax = 16;

    private static readonly KafkaOutcome TooManyExpand = new(
        KafkaError.NotEnoughReplicas,
        $"the request has {ExpandingBatchesMax} batches that expand to more than {TopicLimits.AppendBytesMax} bytes; "
            + "the others must be sent again");

    /// <summary>Queues the batches of a Produce, and returns the task that answers it.</summary>
    public async ValueTask<Task<ProduceResponse>> BeginAsync(ProduceRequest request, KafkaCall call)
    {
        call.HasResponse = request.Acks != 0;
        KafkaOutcome refusal = Check(request, call);
        List<PendingTopic> topics = [];
        var expanding = new StrongBox<int>();
        foreach (ProduceRequest.Topic topic in request.TopicData)
        {
            KafkaOutcome outcome = refusal.Error == KafkaError.None ? Check(call, topic.Name) : refusal;
            var pending = new PendingTopic(topic.Name, []);
            topics.Add(pending);
            foreach (ProduceRequest.Partition partition in topic.PartitionData)
            {
                // Requests leave a part of the budget to batches, which need no more memory to be stored and freed.
                await call.Connection.Port.WaitForRoomAsync(1).ConfigureAwait(false);
                if (outcome.Error == KafkaError.None && expanding.Value == ExpandingBatchesMax)
                    outcome = TooManyExpand;
                if (outcome.Error != KafkaError.None && request.TransactionalId is not null)
                    StagerOf(call).NoteMissedBatch();
                var lane = new Lane(topic.Name, partition.Index);
                Task<Appended> result = outcome.Error == KafkaError.None
                    ? AppendAsync(call, request.TransactionalId, lane, partition.Records, expanding)
                    : Task.FromResult(new Appended(outcome));
                pending.Partitions.Add((partition.Index, result));
            }
        }
        call.ReleaseBody();
        return AnswerAsync(call, topics);
    }

    /// <summary>Answers an idempotent producer. One that has an id gets a new one, as in Kafka.</summary>
    public async Task<InitProducerIdResponse> InitProducerAsync(KafkaCall call)
    {
        if (!call.Allows(Rights.Write))
            return new(KafkaError.ClusterAuthorizationFailed);
        (long id, string failure) = await ids.TakeAsync().ConfigureAwait(false);
        if (id >= 0)
            return new(KafkaError.None, id, ProducerEpoch: 0);
        call.Connection.LogRefusal("Kafka InitProducerId", failure);
        return new(call.Unreachable(KafkaError.CoordinatorLoadInProgress));
    }

    /// <summary>What sends the transactional batches of a connection.</summary>
    public BatchStager StagerOf(KafkaCall call) => call.Connection.State(() => new BatchStager(stages));

    /// <summary>Null unless the caller is Kafka Streams. Other programs see a refusal, and decide what to do.</summary>
    public StreamsThrottle? ThrottleOf(KafkaCall call) =>
        TransactionOutcomes.IsStreams(call.ClientId) ? throttle : null;

    /// <summary>Whether the caller may use a transactional id. librdkafka would retry after any other error.</summary>
    public static KafkaOutcome CheckTransactionalId(KafkaCall call, string id)
    {
        if (call.Refuse(Rights.Write, id, AclResource.TransactionalId) is { } denial)
            return new(KafkaError.TransactionalIdAuthorizationFailed, denial);
        if (TransactionRules.IsId(id))
            return default;
        string fault = $"a transactional.id must have 1 to {TransactionRules.IdBytesMax} bytes";
        call.Connection.LogRefusal($"Kafka {call.Api.Name}", fault);
        return new(KafkaError.TransactionalIdAuthorizationFailed, fault);
    }

    private static KafkaOutcome Check(ProduceRequest request, KafkaCall call) => request switch
    {
        { HasRecordBatches: false } => new(KafkaError.UnsupportedVersion),
        { TransactionalId: not null, Acks: 0 } => new(KafkaError.InvalidRequiredAcks, "a transaction needs acks=all"),
        { Acks: < -1 or > 1 } => new(KafkaError.InvalidRequiredAcks, "acks must be 0, 1 or all"),
        { TransactionalId: { } id } => CheckTransactionalId(call, id),
        _ => default,
    };

    private static KafkaOutcome Check(KafkaCall call, string topic)
    {
        if (call.Refuse(Rights.Write, topic) is { } denial)
            return new(KafkaError.TopicAuthorizationFailed, denial);
        return TopicRules.CheckName("topic", topic) is { } fault ? new(KafkaError.InvalidTopic, fault) : default;
    }

    private static async Task<ProduceResponse> AnswerAsync(KafkaCall call, List<PendingTopic> topics)
    {
        List<ProduceResponse.Topic> responses = [];
        foreach (PendingTopic topic in topics)
        {
            List<ProduceResponse.Partition> partitions = [];
            foreach ((int index, Task<Appended> result) in topic.Partitions)
                partitions.Add(Answer(call, index, await result.ConfigureAwait(false)));
            responses.Add(new(topic.Name, [.. partitions]));
        }
        return new ProduceResponse([.. responses]);
    }

    private static ProduceResponse.Partition Answer(KafkaCall call, int index, Appended result)
    {
        (KafkaError error, string? message) = result.Outcome;
        if (error is KafkaError.NotLeaderOrFollower or KafkaError.RequestTimedOut)
            call.Unreachable();
        // Clients handle these by themselves, and few show the cause.
        bool isUnexplained = error is KafkaError.NotEnoughReplicas
            or KafkaError.KafkaStorageError or KafkaError.InvalidProducerEpoch or KafkaError.PolicyViolation
            or KafkaError.InvalidTxnState or KafkaError.InvalidProducerIdMapping;
        if (result.IsCrowdedOut)
            call.Connection.Port.NoteLimit(KafkaLimit.Producers, message ?? "");
        else if ((isUnexplained && result != BatchStager.Unconfirmed) || error == KafkaError.MessageTooLarge)
            call.Connection.LogRefusal("Kafka Produce", message ?? "");
        // Without responses, only the end of its connection tells a client that something is wrong.
        call.HangsUp |= error != KafkaError.None && !call.HasResponse;
        return new(index, error, result.Offset, result.LogTimeMs, LogStartOffset: -1, ErrorMessage: message)
        {
            RecordErrors = result.Outcome.Records ?? [],
        };
    }

    // It reads and counts the batch before it first waits.
    private async Task<Appended> AppendAsync(
        KafkaCall call, string? transactionalId, Lane lane, ReadOnlyMemory<byte> records, StrongBox<int> expanding)
    {
        using var compressed = new PooledBuffer(call.Connection.Port.Budget);
        var messages = new PooledBuffer(call.Connection.Port.Budget);
        var header = new KafkaBatch();
        BatchExcess excess = BatchExcess.None;
        KafkaOutcome outcome = lane.Partition < 0
            ? new(KafkaError.UnknownTopicOrPartition)
            : RecordBatchReader.Read(records, messages, header, compressed, out excess, transactionalId is not null);
        if (excess.HasFlag(BatchExcess.Divided))
            expanding.Value++;
        // The batches behind a faulty one must learn of it.
        if (transactionalId is not null && header.Producer != 0)
        {
            var part = new ProducedBatch(header, messages, records.Length) { Compressed = compressed, Excess = excess };
            StreamsThrottle? streams = ThrottleOf(call);
            if (streams is not null && outcome.Error == KafkaError.None)
                outcome = streams.CheckBatch(transactionalId);
            Appended staged = await StagerOf(call).StageAsync(transactionalId, lane, part, call.Place, outcome)
                .ConfigureAwait(false);
            streams?.NoteResult(transactionalId, header.Epoch, staged.Outcome.Error, records.Length);
            KafkaError error = TransactionOutcomes.ForClient(call.ClientId, staged.Outcome.Error);
            return staged with { Outcome = staged.Outcome with { Error = error } };
        }
        if (transactionalId is not null)
            StagerOf(call).NoteMissedBatch();
        if (outcome.Error != KafkaError.None)
        {
            messages.Dispose();
            return new Appended(outcome);
        }
        var batch = new ProducedBatch(header, messages, records.Length)
        {
            Compressed = compressed,
            Excess = excess,
            // The store recognizes the late copy of an idempotent batch, and with acks=0 no client repeats one.
            Abandoned = header.Producer == 0 && call.HasResponse ? call.Connection.Abandonment.Watch() : default,
        };
        // The lane would choose, too; but a compressed batch needs less memory meanwhile, and more share a command.
        store.KnownRulesOf(lane.Topic)?.ChooseForm(batch);
        Appended result =
            await call.Connection.State<AppendLanes>().AppendAsync(store, lane, batch).ConfigureAwait(false);
        if (!batch.HasLogTime || !call.HasResponse || result is not { IsStored: true, Offset: >= 0 })
            return result;
        return result with { LogTimeMs = await ReadLogTimeAsync(call, lane, result).ConfigureAwait(false) };
    }

    // The result of a command has no time, and cannot get one without a command version, since sessions store it.
    private static async Task<long> ReadLogTimeAsync(KafkaCall call, Lane lane, Appended stored)
    {
        var fetch = new TopicFetch
        {
            TopicId = stored.TopicId,
            Partition = (uint)lane.Partition,
            Offset = (ulong)stored.Offset,
            BytesMax = 1,
            WaitMs = ApplyWaitMs,
        };
        try
        {
            ReadResult read = await call.Connection.Port.Store.Open(lane.Topic).ReadAsync(fetch, call.Closed)
                .ConfigureAwait(false);
            return read.Page.Batches is [{ } first, ..] ? first.TimeMicros / 1_000 : -1;
        }
        // The batch is stored all the same.
        catch (Exception error) when (error is OperationCanceledException || KafkaCall.IsStoreFailure(error))
        {
            return -1;
        }
    }

    private sealed record PendingTopic(string Name, List<(int Index, Task<Appended> Result)> Partitions);
}
