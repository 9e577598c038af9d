using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Google.Protobuf;
using static Chorus.Kafka.Groups.KafkaGroups;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Kafka.Groups;

/// <summary>Answers JoinGroup, SyncGroup, Heartbeat and LeaveGroup.</summary>
internal sealed class KafkaMemberRequests(KafkaMembership membership)
{
    // A member's id begins with the client's name, as in Kafka.
    private const int IdPrefixMax = 100;

    /// <summary>Reads the generation and the ids that follow the group in several requests.</summary>
    public static KafkaCaller ReadCaller(KafkaReader body, bool hasInstance) => new()
    {
        Generation = body.Int32(),
        Id = body.String(),
        Instance = (hasInstance ? body.NullableString() : null) ?? "",
    };

    /// <summary>Kafka's form of a member's instance.</summary>
    public static string? InstanceOf(KafkaMember member) => member.Instance.Length > 0 ? member.Instance : null;

    /// <summary>What a member has sent for its group's protocol.</summary>
    public static ReadOnlySpan<byte> MetadataOf(KafkaGroupInfo group, KafkaMember member) =>
        (member.Protocols.FirstOrDefault(one => one.Name == group.Protocol)?.Metadata ?? ByteString.Empty).Span;

    public async Task JoinAsync(KafkaRequest request)
    {
        (KafkaWriter response, int version) = (request.Response, request.Version);
        string group = request.Body.Group();
        KafkaGroupStep step = ReadJoin(request);
        Error error = Check(request, Rights.Write, group) is not Error.None and var refusal ? refusal
            : step.Member.SessionMs is < KafkaGroupRules.SessionMsMin or > KafkaGroupRules.SessionMsMax
                ? Error.InvalidSessionTimeout
            : KafkaGroupRules.IsValid(step) ? Error.None
            : Error.InconsistentGroupProtocol;
        KafkaGroupReply reply = error == Error.None
            ? await membership.JoinAsync(group, step, request.Closed).ConfigureAwait(false)
            : new() { Error = error };
        KafkaGroupInfo? joined = reply.Groups.FirstOrDefault();
        // A static leader that has returned must not assign anew. An older client is told that its old id leads.
        bool skips = joined is { Assigned: true } && joined.Leader == step.Member.Id && step.Replaces.Length > 0;
        bool hides = skips && version < 9;
        response.Throttle(version >= 2).Error(ErrorOf(request, reply.Error)).Int32(joined?.Generation ?? -1);
        if (version >= 7)
            response.String(joined?.ProtocolType);
        response.String(joined?.Protocol ?? (version >= 7 ? null : ""))
            .String(hides ? step.Replaces : joined?.Leader ?? "");
        if (version >= 9)
            response.Boolean(skips);
        bool hasId = step.Kind == Kind.Join || reply.Error is Error.None or Error.MemberIdRequired;
        response.String(hasId ? step.Member.Id : "");
        response.Structs<KafkaMember>(hides || joined is null ? [] : joined.Members, member =>
        {
            response.String(member.Id);
            if (version >= 5)
                response.String(InstanceOf(member));
            response.Bytes(MetadataOf(joined!, member));
        });
    }

    public async Task SyncAsync(KafkaRequest request)
    {
        (KafkaReader body, int version) = (request.Body, request.Version);
        (string group, KafkaCaller caller) = (body.Group(), ReadCaller(body, version >= 3));
        (string? type, string? protocol) = version >= 5 ? (body.NullableString(), body.NullableString()) : default;
        KafkaMember[] assignments = body.Structs(
            () => new KafkaMember { Id = body.String(), Assignment = ByteString.CopyFrom(body.Bytes().Span) });
        KafkaGroupReply reply = Check(request, Rights.Write, group) is not Error.None and var refusal
            ? new() { Error = refusal }
            : await membership.SyncAsync(group, caller, assignments, request.Closed).ConfigureAwait(false);
        if (reply is { Error: Error.None, Groups: [{ } found] }
            && ((type ?? found.ProtocolType) != found.ProtocolType || (protocol ?? found.Protocol) != found.Protocol))
            reply = new() { Error = Error.InconsistentGroupProtocol };
        KafkaGroupInfo? synced = reply.Error == Error.None ? reply.Groups[0] : null;
        request.Response.Throttle(version >= 1).Error(ErrorOf(request, reply.Error));
        if (version >= 5)
            request.Response.String(synced?.ProtocolType).String(synced?.Protocol);
        request.Response.Bytes(reply.Assignment.Span);
    }

    public async Task<HeartbeatResponse> HeartbeatAsync(HeartbeatRequest request, KafkaCall call)
    {
        string group = KafkaGroupNames.NameOf(request.GroupId);
        var caller = new KafkaCaller
        {
            Generation = request.GenerationId,
            Id = request.MemberId,
            Instance = request.GroupInstanceId ?? "",
        };
        Error error = Check(call, Rights.Write, group);
        if (error == Error.None)
            error = await membership.HeartbeatAsync(group, caller, call.Closed).ConfigureAwait(false);
        return new HeartbeatResponse(ErrorOf(call, error));
    }

    public async Task LeaveAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response, int version) = (request.Body, request.Response, request.Version);
        string group = body.Group();
        KafkaMember[] members = version < 3 ? [new() { Id = body.String() }] : body.Structs(() =>
        {
            var member = new KafkaMember { Id = body.String(), Instance = body.NullableString() ?? "" };
            // The reason.
            _ = version >= 5 ? body.NullableString() : null;
            return member;
        });
        // A client may close its connection without waiting for the response.
        KafkaGroupReply reply = Check(request, Rights.Write, group) is not Error.None and var refusal
            ? new() { Error = refusal }
            : members.Length > KafkaGroupRules.MembersMax ? new() { Error = Error.GroupMaxSizeReached }
            : await membership.LeaveAsync(group, members, request.Connection.Port.Stop).ConfigureAwait(false);
        response.Throttle(version >= 1)
            .Error(ErrorOf(request, version < 3 && reply.Errors is [var only] ? only : reply.Error));
        if (version < 3)
            return;
        response.Structs(
            [.. members.Zip(reply.Errors)],
            one => response.String(one.First.Id).String(InstanceOf(one.First)).Error((KafkaError)one.Second));
    }

    private static KafkaGroupStep ReadJoin(KafkaRequest request)
    {
        (KafkaReader body, int version) = (request.Body, request.Version);
        int sessionMs = body.Int32();
        int rebalanceMs = version >= 1 ? body.Int32() : -1;
        var member = new KafkaMember
        {
            Id = body.String(),
            Instance = (version >= 5 ? body.NullableString() : null) ?? "",
            ClientId = request.ClientId,
            ClientHost = request.Connection.Peer?.Address is { } host
                ? $"/{(host.IsIPv4MappedToIPv6 ? host.MapToIPv4() : host)}"
                : "",
            SessionMs = (uint)sessionMs,
            RebalanceMs = (uint)(rebalanceMs < 0 ? sessionMs : rebalanceMs),
        };
        var step = new KafkaGroupStep { Kind = Kind.Join, Member = member, ProtocolType = body.String() };
        member.Protocols.Add(body.Structs(
            () => new KafkaProtocol { Name = body.String(), Metadata = ByteString.CopyFrom(body.Bytes().Span) }));
        if (member.Id.Length > 0)
            return step;
        // A client that can take its id first leaves no member behind when it repeats a join.
        step.Kind = version >= 4 && member.Instance.Length == 0 ? Kind.Invite : Kind.Add;
        string prefix = InstanceOf(member) ?? member.ClientId;
        member.Id = $"{prefix[..Math.Min(prefix.Length, IdPrefixMax)]}-{Guid.NewGuid()}";
        return step;
    }
}
