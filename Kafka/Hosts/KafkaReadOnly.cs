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
        void Refuse(KafkaApi api, string reason, Action<KafkaRequest> answer) => port.Add(api, request =>
        {
            answer(request);
            request.Connection.LogRefusal($"Kafka {api.Name}", reason);
            return Task.CompletedTask;
        });

        port.Add(KafkaApi.Produce, ProduceRequest.Read, RefuseProduce);
        port.Add(KafkaApi.InitProducerId, InitProducerIdRequest.Read, (_, call) =>
            Refused(call, NoWrites, new InitProducerIdResponse(KafkaError.ClusterAuthorizationFailed)));
        Refuse(KafkaApi.JoinGroup with { Newest = 6 }, NoGroups, request => request.Response
            .Throttle(request.Version >= 2).Error(GroupError).Int32(-1).String("").String("").String("").Length(0));
        Refuse(KafkaApi.SyncGroup with { Newest = 4 }, NoGroups, request => BeginRefusal(request).Bytes([]));
        port.Add(KafkaApi.Heartbeat, HeartbeatRequest.Read, (_, call) =>
            Refused(call, NoGroups, new HeartbeatResponse(GroupError)));
        Refuse(KafkaApi.LeaveGroup with { Newest = 2 }, NoGroups, request => BeginRefusal(request));
        Refuse(KafkaApi.OffsetCommit, NoGroups, Commit);
        // librdkafka needs a group's name even to assign partitions, and reports an error if these two fail.
        port.Add(KafkaApi.FindCoordinator with { Newest = 3 }, FindCoordinatorAsync);
        port.Add(KafkaApi.OffsetFetch with { Newest = 7 }, FetchOffsetsAsync);
    }

    private static TResponse Refused<TResponse>(KafkaCall call, string reason, TResponse response)
    {
        call.Connection.LogRefusal($"Kafka {call.Api.Name}", reason);
        return response;
    }

    private static KafkaWriter BeginRefusal(KafkaRequest request) =>
        request.Response.Throttle(request.Version >= 1).Error(GroupError);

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

    private static void Commit(KafkaRequest request)
    {
        (KafkaReader body, int version) = (request.Body, request.Version);
        // The group, its generation, the member, its static name, and the retention.
        _ = (body.String(), body.Int32(), body.String());
        _ = (version >= 7 ? body.NullableString() : null, version <= 4 ? body.Int64() : 0);
        request.Response.Throttle(version >= 3);
        ForEachPartition(
            request, () => _ = (body.Int64(), version >= 6 ? body.Int32() : 0, body.NullableString()),
            () => request.Response.Error(GroupError));
    }

    // Repeats the request's topics and partitions in the response.
    private static void ForEachPartition(KafkaRequest request, Action skipRest, Action writeRest)
    {
        (KafkaReader body, KafkaWriter response) = (request.Body, request.Response);
        (string Name, int[] Partitions)[] topics = body.Structs(() => (body.String(), body.Structs(() =>
        {
            int partition = body.Int32();
            skipRest();
            return partition;
        })));
        response.Structs(topics, topic => response.String(topic.Name).Structs(topic.Partitions, partition =>
        {
            response.Int32(partition);
            writeRest();
        }));
    }

    private static async Task FindCoordinatorAsync(KafkaRequest request)
    {
        _ = request.Body.String();
        bool isForGroup = request.Version == 0 || request.Body.Int8() == 0;
        KafkaBroker own = (await request.Connection.Port.Store.DescribeAsync(request.Closed).ConfigureAwait(false)).Own;
        KafkaWriter response = request.Response.Throttle(request.Version >= 1)
            .Error(isForGroup ? KafkaError.None : KafkaError.TransactionalIdAuthorizationFailed);
        if (request.Version >= 1)
            response.String(isForGroup ? null : NoWrites);
        response.Int32(own.Id).String(own.Address.Host).Int32(own.Address.Port);
    }

    // Nothing was ever committed here.
    private static Task FetchOffsetsAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response, int version) = (request.Body, request.Response, request.Version);
        _ = body.String();
        (string Name, int[] Partitions)[] topics = body.Structs(() => (body.String(), body.Array(body.Int32)));
        response.Throttle(version >= 3)
            .Structs(topics, topic => response.String(topic.Name).Structs(topic.Partitions, partition =>
            {
                response.Int32(partition).Int64(-1);
                if (version >= 5)
                    response.Int32(-1);
                response.String("").Error(KafkaError.None);
            }));
        if (version >= 2)
            response.Error(KafkaError.None);
        return Task.CompletedTask;
    }
}
