using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Transactions;

/// <summary>Answers the requests of transactional producers, except Produce.</summary>
/// <param name="client">The way to the store.</param>
/// <param name="groups">The same for the rules of groups.</param>
/// <param name="produce">Takes the batches.</param>
/// <param name="ownStatus">The last status of this replica; null before the first.</param>
internal sealed class KafkaTransactions(
    ICommandClient client, IKafkaGroupStore groups, KafkaProduce produce, Func<Status?> ownStatus)
{
    private static readonly TimeSpan OffsetsPatience = TimeSpan.FromSeconds(10);

    // Streamiz ends if it cannot send its offsets within ten seconds, and the fail-over has used some of them. Other
    // clients keep the longer wait, because kafkajs cannot commit if its connection is closed at the wrong moment.
    private static readonly TimeSpan LibrdkafkaOffsetsPatience = TimeSpan.FromSeconds(3);

    /// <summary>Adds the requests that only transactional producers send.</summary>
    public void AddTo(KafkaPort port)
    {
        port.Add(KafkaApi.AddPartitionsToTxn, AddPartitionsToTxnRequest.Read, AddPartitionsAsync);
        port.Add(KafkaApi.AddOffsetsToTxn, AddOffsetsToTxnRequest.Read, AddGroupAsync);
        port.Add(KafkaApi.TxnOffsetCommit, TxnOffsetCommitRequest.Read, AddOffsetsAsync);
        port.Add(KafkaApi.EndTxn, EndTxnRequest.Read, EndAsync);
    }

    /// <summary>Answers FindCoordinator. Only its response can tell a client why there are no transactions.</summary>
    public async Task<FindCoordinatorResponse> FindCoordinatorAsync(FindCoordinatorRequest request, KafkaCall call)
    {
        KafkaCluster cluster = await call.Connection.Port.Store.DescribeAsync(call.Closed).ConfigureAwait(false);
        bool isAnyAllowed = Array.Exists(
            request.CoordinatorKeys,
            id => TransactionRules.IsId(id) && call.Has(Rights.Write, id, AclResource.TransactionalId));
        KafkaOutcome support = default;
        if (isAnyAllowed && ownStatus() is { IsSharded: true })
            support = KafkaCoordinators.RefuseTransactions(request, call, TransactionOutcomes.Sharded.Message!);
        return KafkaCoordinators.Answer(request, cluster.Leader, id =>
        {
            if (MayOnlyDescribe(call, id))
                return default;
            KafkaOutcome access = KafkaProduce.CheckTransactionalId(call, id);
            return access.Error == KafkaError.None ? support : access;
        });
    }

    /// <summary>Answers an InitProducerId that has a transactional id.</summary>
    public async Task<InitProducerIdResponse> InitAsync(InitProducerIdRequest request, KafkaCall call)
    {
        var asking = new TransactionalProducer(request.TransactionalId!, request.ProducerId, request.ProducerEpoch);
        KafkaError access = KafkaProduce.CheckTransactionalId(call, asking.Id).Error;
        if (access != KafkaError.None)
            return new(access);
        (KafkaOutcome outcome, TransactionalProducer producer) =
            await ConnectionOf(call).InitAsync(asking, request.TransactionTimeoutMs).ConfigureAwait(false);
        // Only now, because the new epoch has aborted the refused transaction, and so has freed its memory.
        if (outcome.Error == KafkaError.None && produce.ThrottleOf(call) is { } throttle)
            await Task.Delay(throttle.InitDelayOf(asking.Id), call.Closed).ConfigureAwait(false);
        return Report(call, outcome, request.KnowsProducerFenced) switch
        {
            KafkaError.None => new(KafkaError.None, producer.ProducerId, producer.Epoch),
            // There is no transaction to abort, and librdkafka would retry for ever.
            KafkaError.PolicyViolation => new(KafkaError.TransactionalIdAuthorizationFailed),
            var error => new(error),
        };
    }

    // Java's admin client asks for the coordinator before it describes an id.
    private static bool MayOnlyDescribe(KafkaCall call, string id) =>
        call.Has(Rights.Read, id, AclResource.TransactionalId)
        && !call.Has(Rights.Write, id, AclResource.TransactionalId);

    // These responses have no room for a cause, so it goes to the log.
    private static KafkaError Report(KafkaCall call, KafkaOutcome outcome, bool knowsProducerFenced)
    {
        if (outcome.Message is { } cause)
            call.Connection.LogRefusal($"Kafka {call.Api.Name}", cause);
        call.HangsUp |= outcome.Error == KafkaError.CoordinatorNotAvailable;
        return knowsProducerFenced ? outcome.Error : TransactionOutcomes.WithOldFencing(outcome).Error;
    }

    private static KafkaError CheckAccess(KafkaCall call, TxnOffsetCommitRequest request, string group)
    {
        KafkaError error = KafkaProduce.CheckTransactionalId(call, request.TransactionalId).Error;
        if (error == KafkaError.None)
            error = (KafkaError)KafkaGroups.Check(call, Rights.Write, group);
        if (error == KafkaError.None && !request.Topics.All(topic => call.Allows(Rights.Consume, topic.Name)))
            error = KafkaError.TopicAuthorizationFailed;
        return error;
    }

    // After an outage, librdkafka may announce offsets and then wait for ever for a broker that it has dropped. The end
    // of any connection wakes it. A client that works sends its offsets at once, and so never meets this.
    private static async Task WakeIfStuckAsync(
        KafkaConnection connection, TransactionConnection transactions, AddOffsetsToTxnRequest request,
        RequestPlace announcement)
    {
        string id = request.TransactionalId;
        TimeSpan patience = request.MayBeLibrdkafka ? LibrdkafkaOffsetsPatience : OffsetsPatience;
        await Task.Delay(patience, connection.Closed).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!connection.IsSilentSince(announcement) || !await transactions.LacksOffsetsAsync(id).ConfigureAwait(false))
            return;
        if (connection.IsSilentSince(announcement))
            connection.HangUp();
    }

    private static IEnumerable<KafkaPartition> PartitionsOf(TxnOffsetCommitRequest.Topic topic) =>
        topic.Partitions.Select(one => new KafkaPartition(topic.Name, KafkaOffsetRequests.OffsetOf(new(
            one.PartitionIndex, one.CommittedOffset, one.CommittedLeaderEpoch, CommitTimestamp: -1,
            one.CommittedMetadata))));

    // The state keeps no list of a transaction's partitions, since it learns them from the batches.
    private async Task<AddPartitionsToTxnResponse> AddPartitionsAsync(AddPartitionsToTxnRequest request, KafkaCall call)
    {
        var producer = new TransactionalProducer(
            request.V3AndBelowTransactionalId, request.V3AndBelowProducerId, request.V3AndBelowProducerEpoch);
        bool isAllowed = request.V3AndBelowTopics.All(topic => call.Allows(Rights.Write, topic.Name));
        KafkaError access = isAllowed ? KafkaError.None : KafkaError.OperationNotAttempted;
        KafkaError error = await BeginAsync(call, producer, access, request.KnowsProducerFenced).ConfigureAwait(false);
        return new(Array.ConvertAll(request.V3AndBelowTopics, topic =>
        {
            bool isDenied = error == KafkaError.OperationNotAttempted && !call.Has(Rights.Write, topic.Name);
            KafkaError own = isDenied ? KafkaError.TopicAuthorizationFailed : error;
            return new AddPartitionsToTxnResponse.Topic(
                topic.Name, [.. topic.Partitions.Select(one => new AddPartitionsToTxnResponse.Partition(one, own))]);
        }));
    }

    private async Task<AddOffsetsToTxnResponse> AddGroupAsync(AddOffsetsToTxnRequest request, KafkaCall call)
    {
        var producer = new TransactionalProducer(request.TransactionalId, request.ProducerId, request.ProducerEpoch);
        var access = (KafkaError)KafkaGroups.Check(call, Rights.Write, KafkaGroupNames.NameOf(request.GroupId));
        KafkaError error = await BeginAsync(call, producer, access, request.KnowsProducerFenced).ConfigureAwait(false);
        if (error == KafkaError.None)
            _ = WakeIfStuckAsync(call.Connection, ConnectionOf(call), request, call.Place);
        return new(error);
    }

    private async Task<KafkaError> BeginAsync(
        KafkaCall call, TransactionalProducer producer, KafkaError access, bool knowsProducerFenced)
    {
        KafkaError idAccess = KafkaProduce.CheckTransactionalId(call, producer.Id).Error;
        if (idAccess != KafkaError.None)
            return idAccess;
        if (access != KafkaError.None)
        {
            ConnectionOf(call).NoteFailedBegin(producer);
            return access;
        }
        bool announcesOffsets = call.Api == KafkaApi.AddOffsetsToTxn;
        KafkaOutcome outcome =
            await ConnectionOf(call).BeginAsync(producer, call.Place, announcesOffsets).ConfigureAwait(false);
        return Report(call, outcome, knowsProducerFenced);
    }

    private async Task<TxnOffsetCommitResponse> AddOffsetsAsync(TxnOffsetCommitRequest request, KafkaCall call)
    {
        var producer = new TransactionalProducer(request.TransactionalId, request.ProducerId, request.ProducerEpoch);
        string group = KafkaGroupNames.NameOf(request.GroupId);
        KafkaError error = CheckAccess(call, request, group);
        if (error == KafkaError.None)
        {
            KafkaCaller caller =
                KafkaMemberRequests.CallerOf(request.GenerationId, request.MemberId, request.GroupInstanceId);
            KafkaOutcome outcome = await ConnectionOf(call)
                .AddOffsetsAsync(producer, group, caller, [.. request.Topics.SelectMany(PartitionsOf)], call.Place)
                .ConfigureAwait(false);
            produce.ThrottleOf(call)?.NoteResult(producer.Id, producer.Epoch, outcome.Error, bytes: 0);
            error = TransactionOutcomes.ForClient(call.ClientId, Report(call, outcome, knowsProducerFenced: false));
        }
        if (error == KafkaError.ConcurrentTransactions)
        {
            error = request.RetriesWhileLoading
                ? KafkaError.CoordinatorLoadInProgress
                : KafkaError.UnknownTopicOrPartition;
        }
        return new(Array.ConvertAll(request.Topics, topic => new OffsetCommitResponse.Topic(
            topic.Name,
            [.. topic.Partitions.Select(one => new OffsetCommitResponse.Partition(one.PartitionIndex, error))])));
    }

    private async Task<EndTxnResponse> EndAsync(EndTxnRequest request, KafkaCall call)
    {
        var producer = new TransactionalProducer(request.TransactionalId, request.ProducerId, request.ProducerEpoch);
        KafkaError access = KafkaProduce.CheckTransactionalId(call, producer.Id).Error;
        if (access != KafkaError.None)
            return new(access);
        KafkaOutcome outcome =
            await ConnectionOf(call).EndAsync(producer, request.Committed, call.Place).ConfigureAwait(false);
        if (request.Committed && outcome.Error == KafkaError.None)
            produce.ThrottleOf(call)?.NoteCommit(producer.Id);
        return new(Report(call, outcome, request.KnowsProducerFenced));
    }

    private TransactionConnection ConnectionOf(KafkaCall call)
    {
        KafkaConnection connection = call.Connection;
        // On other systems the socket's answer is wrong if the connection's reader takes a request meanwhile.
        bool HasClientClosed() => connection.Closed.IsCancellationRequested
            || (OperatingSystem.IsLinux() && connection.Abandonment.HasClientClosed());
        BatchStager stager = produce.StagerOf(call);
        return connection.State(() => new TransactionConnection(client, groups, stager, HasClientClosed));
    }
}
