using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Described = Chorus.Kafka.Wire.DescribeTransactionsResponse.State;
using IdState = Chorus.Common.Protocol.TransactionDescription.Types.State;

namespace Chorus.Kafka.Transactions;

/// <summary>Answers ListTransactions and DescribeTransactions.</summary>
internal sealed class TransactionAdmin(ICommandClient client, IKafkaStore brokers)
{
    // A transaction ends in one step here, so no id is ever in one of the last three.
    private static readonly string[] KafkaStates =
        [.. Enum.GetNames<IdState>(), "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];

    public async Task<ListTransactionsResponse> ListAsync(ListTransactionsRequest request, KafkaCall call)
    {
        string[] unknown = [.. request.StateFilters.Except(KafkaStates)];
        KafkaCluster cluster = await brokers.DescribeAsync(call.Closed).ConfigureAwait(false);
        // Tools add up the lists of all brokers, so only the one that is named as coordinator has any.
        if (cluster.Own.Id != cluster.Leader.Id)
            return new(KafkaError.None, unknown, []);
        bool withIdle = request is { DurationFilter: < 0, StateFilters: not [nameof(IdState.Ongoing)] };
        List<TransactionDescription> all =
            await TransactionListing.ReadAsync(client, "", withIdle, call.Closed).ConfigureAwait(false);
        HashSet<string> states = [.. request.StateFilters];
        HashSet<long> producers = [.. request.ProducerIdFilters];
        long nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        IEnumerable<ListTransactionsResponse.State> listed =
            from id in all
            where call.Has(Rights.Read, id.TransactionalId, AclResource.TransactionalId)
            where states.Count == 0 || states.Contains(id.State.ToString())
            where producers.Count == 0 || producers.Contains((long)id.Producer.Id)
            where request.DurationFilter < 0 || nowMs - (id.BeginMicros / 1_000) > request.DurationFilter
            select new ListTransactionsResponse.State(id.TransactionalId, (long)id.Producer.Id, id.State.ToString());
        return new(KafkaError.None, unknown, [.. listed]);
    }

    public async Task<DescribeTransactionsResponse> DescribeAsync(
        DescribeTransactionsRequest request, KafkaCall call) =>
        new(await KafkaTopics.ForEachAsync(request.TransactionalIds.Distinct(), id => DescribeOneAsync(call, id))
            .ConfigureAwait(false));

    private async Task<Described> DescribeOneAsync(KafkaCall call, string id)
    {
        if (!call.Allows(Rights.Read, id, AclResource.TransactionalId))
            return Described.Refusal(KafkaError.TransactionalIdAuthorizationFailed, id);
        if (id.Length == 0)
            return Described.Refusal(KafkaError.InvalidRequest, id);
        byte[] query = TransactionRules.Query(id, new TransactionQuery { Describes = true });
        ClientResult result = await client.ReadAsync(query, call.Closed).ConfigureAwait(false);
        if (!result.IsOk)
            return Described.Refusal(call.Unreachable(KafkaError.CoordinatorNotAvailable), id);
        TransactionReply reply = TransactionReply.Parser.ParseFrom(result.Payload.Span);
        if (reply is { Verdict: TransactionReply.Types.Verdict.Sharded } or { Description.State: IdState.Dead })
            return Described.Refusal(KafkaError.TransactionalIdNotFound, id);
        TransactionDescription found = reply.Description;
        IEnumerable<DescribeTransactionsResponse.TopicData> topics =
            from topic in found.Topics
            where call.Has(Rights.Read, topic.Name)
            select new DescribeTransactionsResponse.TopicData(topic.Name, [.. topic.Partitions]);
        long startMs = found.State == IdState.Ongoing ? found.BeginMicros / 1_000 : -1;
        return new(
            KafkaError.None, id, found.State.ToString(), (int)found.TimeoutMs, startMs, (long)found.Producer.Id,
            (short)found.Producer.Epoch, [.. topics]);
    }
}
