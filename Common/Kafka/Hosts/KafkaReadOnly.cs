using Chorus.Kafka.Groups;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Hosts;

/// <summary>
/// Refuses publishes and groups at a Logger, with errors that clients show and do not retry. If these requests were not
/// listed, clients would take the port for a very old broker, or wait for a coordinator for ever.
/// </summary>
internal static class KafkaReadOnly
{
    private const string NoWrites = "this is a Logger, which is read-only; publish to a replica";
    private const string NoGroups = "this is a Logger, which has no groups; assign the partitions and commit nothing";
    private const KafkaError GroupError = KafkaError.GroupAuthorizationFailed;

    public static void AddTo(KafkaPort port)
    {
        port.Add(KafkaApi.Produce, ProduceRequest.Read, RefuseProduce);
        port.Add(KafkaApi.InitProducerId, InitProducerIdRequest.Read, (_, call) =>
            Refused(call, NoWrites, new InitProducerIdResponse(KafkaError.ClusterAuthorizationFailed)));
        port.Add(KafkaApi.JoinGroup, JoinGroupRequest.Read, (_, call) =>
            Refused(call, NoGroups, JoinGroupResponse.Refusal(GroupError)));
        port.Add(KafkaApi.SyncGroup, SyncGroupRequest.Read, (_, call) =>
            Refused(call, NoGroups, new SyncGroupResponse(GroupError)));
        port.Add(KafkaApi.Heartbeat, HeartbeatRequest.Read, (_, call) =>
            Refused(call, NoGroups, new HeartbeatResponse(GroupError)));
        port.Add(KafkaApi.LeaveGroup, LeaveGroupRequest.Read, (_, call) =>
            Refused(call, NoGroups, new LeaveGroupResponse(GroupError, [])));
        port.Add(KafkaApi.ConsumerGroupHeartbeat, ConsumerGroupHeartbeatRequest.Read, (_, call) =>
            Refused(call, NoGroups, new ConsumerGroupHeartbeatResponse(GroupError, NoGroups)));
        port.Add(KafkaApi.OffsetCommit, OffsetCommitRequest.Read, RefuseCommit);
        // librdkafka needs a group's name even to assign partitions, and reports an error if these two fail.
        port.Add(KafkaApi.FindCoordinator, FindCoordinatorRequest.Read, FindCoordinatorAsync);
        port.Add(KafkaApi.OffsetFetch, OffsetFetchRequest.Read, (request, _) =>
            new OffsetFetchResponse(Array.ConvertAll(request.Groups, WithoutOffsets)));
    }

    private static TResponse Refused<TResponse>(KafkaCall call, string reason, TResponse response)
    {
        call.Connection.LogRefusal($"Kafka {call.Api.Name}", reason);
        return response;
    }

    private static ProduceResponse RefuseProduce(ProduceRequest request, KafkaCall call)
    {
        // Without responses, only the end of its connection tells a client that something is wrong.
        call.HasResponse = request.Acks != 0;
        call.HangsUp = !call.HasResponse;
        ProduceResponse.Topic[] topics = Array.ConvertAll(request.TopicData, topic => new ProduceResponse.Topic(
            topic.Name,
            Array.ConvertAll(topic.PartitionData, partition =>
                new ProduceResponse.Partition(partition.Index, KafkaError.PolicyViolation, ErrorMessage: NoWrites))));
        return Refused(call, NoWrites, new ProduceResponse(topics));
    }

    private static OffsetCommitResponse RefuseCommit(OffsetCommitRequest request, KafkaCall call)
    {
        OffsetCommitResponse.Topic[] topics = Array.ConvertAll(request.Topics, topic => new OffsetCommitResponse.Topic(
            topic.Name,
            Array.ConvertAll(topic.Partitions, partition =>
                new OffsetCommitResponse.Partition(partition.PartitionIndex, GroupError))));
        return Refused(call, NoGroups, new OffsetCommitResponse(topics));
    }

    private static async Task<FindCoordinatorResponse> FindCoordinatorAsync(
        FindCoordinatorRequest request, KafkaCall call)
    {
        KafkaCluster cluster = await call.Connection.Port.Store.DescribeAsync(call.Closed).ConfigureAwait(false);
        KafkaOutcome outcome = request.KeyType == CoordinatorType.Group
            ? default
            : KafkaCoordinators.RefuseTransactions(request, call, NoWrites);
        return KafkaCoordinators.Answer(request, cluster.Own, _ => outcome);
    }

    private static OffsetFetchResponse.Group WithoutOffsets(OffsetFetchRequest.Group group) => new(
        group.GroupId,
        Array.ConvertAll(group.Topics ?? [], topic => new OffsetFetchResponse.Topic(
            topic.Name,
            Array.ConvertAll(topic.PartitionIndexes, index => new OffsetFetchResponse.Partition(index)))));
}
