using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Coordinator = Chorus.Kafka.Wire.FindCoordinatorResponse.Coordinator;

namespace Chorus.Kafka.Groups;

/// <summary>Answers FindCoordinator. Any broker serves any group, and clients are sent to the leader.</summary>
internal static class KafkaCoordinators
{
    public static async Task<FindCoordinatorResponse> FindAsync(FindCoordinatorRequest request, KafkaCall call)
    {
        KafkaCluster cluster = await call.Connection.Port.Store.DescribeAsync(call.Closed).ConfigureAwait(false);
        return Answer(request, cluster.Leader, key => Check(request, call, key));
    }

    /// <summary>Names a broker for each key that passes a check.</summary>
    public static FindCoordinatorResponse Answer(
        FindCoordinatorRequest request, KafkaBroker broker, Func<string, KafkaOutcome> check) => new(
        Array.ConvertAll(request.CoordinatorKeys, key => check(key) is { Error: not KafkaError.None } refusal
            ? new Coordinator(key, ErrorCode: refusal.Error, ErrorMessage: refusal.Message)
            : new Coordinator(key, broker.Id, broker.Address.Host, broker.Address.Port)));

    /// <summary>Refuses a transactional producer with an error at which its client ends and shows the reason.</summary>
    public static KafkaOutcome RefuseTransactions(FindCoordinatorRequest request, KafkaCall call, string reason)
    {
        call.Connection.LogRefusal("Kafka FindCoordinator", reason);
        // librdkafka retries at any other error, and Java's client replaces the reason of this one with its own text.
        return new(
            request.MayBeLibrdkafka ? KafkaError.TransactionalIdAuthorizationFailed : KafkaError.InvalidRequest,
            reason);
    }

    private static KafkaOutcome Check(FindCoordinatorRequest request, KafkaCall call, string key)
    {
        if (request.KeyType != CoordinatorType.Group)
            return new(KafkaError.InvalidRequest, "Chorus has only consumer groups and transactions");
        string group = KafkaGroupNames.NameOf(key);
        if (call.Refuse(Rights.Read, group, AclResource.Group) is { } denial)
            return new(KafkaError.GroupAuthorizationFailed, denial);
        if (KafkaGroupRules.IsName(group))
            return default;
        return new(
            KafkaError.InvalidGroupId,
            $"the id of a group must have 1 to {TopicLimits.NameLengthMax} characters, where all but ASCII's letters, "
                + "digits and ._-:/{} count as 7");
    }
}
