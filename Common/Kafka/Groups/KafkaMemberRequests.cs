using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Google.Protobuf;
using static Chorus.Kafka.Groups.KafkaGroups;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Kafka.Groups;

/// <summary>Answers JoinGroup, SyncGroup, Heartbeat, LeaveGroup and ConsumerGroupHeartbeat.</summary>
/// <param name="connectionOf">Finds the state of a request's connection.</param>
/// <param name="sessionMs">The session of a member of the consumer protocol.</param>
internal sealed class KafkaMemberRequests(Func<KafkaCall, GroupConnection> connectionOf, uint sessionMs)
{
    // A member's id begins with the client's name, as in Kafka.
    private const int IdPrefixMax = 100;

    /// <summary>The sender of a request.</summary>
    public static KafkaCaller CallerOf(int generation, string memberId, string? instanceId) =>
        new() { Generation = generation, Id = memberId, Instance = instanceId ?? "" };

    /// <summary>Kafka's form of a member's instance.</summary>
    public static string? InstanceOf(KafkaMember member) => member.Instance.Length > 0 ? member.Instance : null;

    /// <summary>What a member has sent for its group's protocol.</summary>
    public static ReadOnlyMemory<byte> MetadataOf(KafkaGroupInfo group, KafkaMember member) =>
        (member.Protocols.FirstOrDefault(one => one.Name == group.Protocol)?.Metadata ?? ByteString.Empty).Memory;

    public async Task<JoinGroupResponse> JoinAsync(JoinGroupRequest request, KafkaCall call)
    {
        string group = KafkaGroupNames.NameOf(request.GroupId);
        KafkaGroupStep step = StepOf(request, call);
        call.ReleaseBody();
        Error error = CheckJoin(call, group, step);
        if (error != Error.None)
            return JoinGroupResponse.Refusal(ErrorOf(call, error), request.MemberId);
        KafkaGroupReply reply = await connectionOf(call).JoinAsync(group, step).ConfigureAwait(false);
        if (reply.Error == Error.None)
            return ResponseOf(request, step, reply.Groups[0]);
        string memberId = reply.Error == Error.MemberIdRequired ? step.Member.Id : request.MemberId;
        return JoinGroupResponse.Refusal(ErrorOf(call, reply.Error), memberId);
    }

    public async Task<SyncGroupResponse> SyncAsync(SyncGroupRequest request, KafkaCall call)
    {
        string group = KafkaGroupNames.NameOf(request.GroupId);
        Error access = Check(call, Rights.Consume, group);
        if (access != Error.None)
            return new(ErrorOf(call, access));
        KafkaCaller caller = CallerOf(request.GenerationId, request.MemberId, request.GroupInstanceId);
        KafkaMember[] assignments = Array.ConvertAll(request.Assignments, one =>
            new KafkaMember { Id = one.MemberId, Assignment = ByteString.CopyFrom(one.Assignment.Span) });
        call.ReleaseBody();
        KafkaGroupReply reply = await connectionOf(call).SyncAsync(group, caller, assignments).ConfigureAwait(false);
        if (reply.Error != Error.None)
            return new(ErrorOf(call, reply.Error));
        KafkaGroupInfo synced = reply.Groups[0];
        if ((request.ProtocolType ?? synced.ProtocolType) != synced.ProtocolType
            || (request.ProtocolName ?? synced.Protocol) != synced.Protocol)
            return new(KafkaError.InconsistentGroupProtocol);
        return new(KafkaError.None, synced.ProtocolType, synced.Protocol, reply.Assignment.Memory);
    }

    public async Task<HeartbeatResponse> HeartbeatAsync(HeartbeatRequest request, KafkaCall call)
    {
        string group = KafkaGroupNames.NameOf(request.GroupId);
        KafkaCaller caller = CallerOf(request.GenerationId, request.MemberId, request.GroupInstanceId);
        Error error = Check(call, Rights.Consume, group);
        if (error == Error.None)
            error = await connectionOf(call).HeartbeatAsync(group, caller).ConfigureAwait(false);
        return new HeartbeatResponse(ErrorOf(call, error));
    }

    public async Task<LeaveGroupResponse> LeaveAsync(LeaveGroupRequest request, KafkaCall call)
    {
        string group = KafkaGroupNames.NameOf(request.GroupId);
        Error access = Check(call, Rights.Consume, group);
        if (access != Error.None)
            return new(ErrorOf(call, access), []);
        if (request.Members.Length > KafkaGroupRules.MembersMax)
            return new(KafkaError.GroupMaxSizeReached, []);
        KafkaMember[] members = Array.ConvertAll(
            request.Members, one => new KafkaMember { Id = one.MemberId, Instance = one.GroupInstanceId ?? "" });
        KafkaGroupReply reply = await connectionOf(call).LeaveAsync(group, members).ConfigureAwait(false);
        if (!request.HasMemberErrors && reply.Errors is [var only])
            return new(ErrorOf(call, only), []);
        IEnumerable<LeaveGroupResponse.Member> results = members.Zip(
            reply.Errors,
            (member, error) => new LeaveGroupResponse.Member(member.Id, InstanceOf(member), (KafkaError)error));
        return new(ErrorOf(call, reply.Error), [.. results]);
    }

    public async Task<ConsumerGroupHeartbeatResponse> BeatAsync(ConsumerGroupHeartbeatRequest request, KafkaCall call)
    {
        string group = KafkaGroupNames.NameOf(request.GroupId);
        call.ReleaseBody();
        Error access = Check(call, Rights.Consume, group);
        if (access != Error.None)
            return new(ErrorOf(call, access), ErrorMessage: null);
        foreach (string topic in request.SubscribedTopicNames ?? [])
        {
            if (request.MemberEpoch >= 0 && call.Refuse(Rights.Consume, topic) is { } denial)
                return new(KafkaError.TopicAuthorizationFailed, denial);
        }
        // In version 0, the server chooses the id.
        if (request is { MemberEpoch: 0, MemberId: "" })
            request = request with { MemberId = Guid.NewGuid().ToString() };
        KafkaMember NewMember() => new() { ClientId = call.ClientId, ClientHost = HostOf(call), SessionMs = sessionMs };
        ConsumerGroupHeartbeatResponse response =
            await connectionOf(call).BeatAsync(group, request, NewMember).ConfigureAwait(false);
        // librdkafka shows none of these causes.
        if (response.ErrorMessage is { } cause)
        {
            string client = TransactionRules.Show(request.InstanceId ?? call.ClientId);
            call.Connection.LogRefusal($"Kafka {call.Api.Name}", $"group {group}, client '{client}': {cause}");
        }
        return response with { ErrorCode = ErrorOf(call, (Error)response.ErrorCode) };
    }

    private static string HostOf(KafkaCall call) => call.Connection.Peer?.Address is { } host
        ? $"/{(host.IsIPv4MappedToIPv6 ? host.MapToIPv4() : host)}"
        : "";

    private static KafkaGroupStep StepOf(JoinGroupRequest request, KafkaCall call)
    {
        int rebalanceMs = request.RebalanceTimeoutMs < 0 ? request.SessionTimeoutMs : request.RebalanceTimeoutMs;
        var member = new KafkaMember
        {
            Id = request.MemberId,
            Instance = request.GroupInstanceId ?? "",
            ClientId = call.ClientId,
            ClientHost = HostOf(call),
            SessionMs = (uint)request.SessionTimeoutMs,
            RebalanceMs = (uint)rebalanceMs,
        };
        member.Protocols.Add(request.Protocols.Select(
            one => new KafkaProtocol { Name = one.Name, Metadata = ByteString.CopyFrom(one.Metadata.Span) }));
        var step = new KafkaGroupStep { Kind = Kind.Join, Member = member, ProtocolType = request.ProtocolType };
        if (member.Id.Length > 0)
            return step;
        // A client that can take its id first leaves no member behind when it repeats a join.
        step.Kind = request.CanTakeIdFirst && member.Instance.Length == 0 ? Kind.Invite : Kind.Add;
        string prefix = InstanceOf(member) ?? member.ClientId;
        member.Id = $"{prefix[..Math.Min(prefix.Length, IdPrefixMax)]}-{Guid.NewGuid()}";
        return step;
    }

    private static Error CheckJoin(KafkaCall call, string group, KafkaGroupStep step)
    {
        Error access = Check(call, Rights.Consume, group);
        if (access != Error.None)
            return access;
        if (step.Member.SessionMs is < KafkaGroupRules.SessionMsMin or > KafkaGroupRules.SessionMsMax)
            return Error.InvalidSessionTimeout;
        return KafkaGroupRules.IsValid(step) ? Error.None : Error.InconsistentGroupProtocol;
    }

    private static JoinGroupResponse ResponseOf(JoinGroupRequest request, KafkaGroupStep step, KafkaGroupInfo group)
    {
        IEnumerable<JoinGroupResponse.Member> members = group.Members.Where(member => member.IsClassic()).Select(
            member => new JoinGroupResponse.Member(member.Id, InstanceOf(member), MetadataOf(group, member)));
        var response = new JoinGroupResponse(
            KafkaError.None, group.Generation, group.ProtocolType, group.Protocol, group.Leader, SkipAssignment: false,
            step.Member.Id, [.. members]);
        bool isReturningLeader = group.Assigned && group.Leader == step.Member.Id && step.Replaces.Length > 0;
        if (!isReturningLeader)
            return response;
        // A static leader that has returned must not assign anew. An older client is told that its old id leads.
        return request.CanSkipAssignment
            ? response with { SkipAssignment = true }
            : response with { Leader = step.Replaces, Members = [] };
    }
}
