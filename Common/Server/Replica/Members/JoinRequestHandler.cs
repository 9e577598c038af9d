using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Replica;

/// <summary>
/// Takes join requests, on the join socket or passed on by another member, and answers when they are committed.
/// </summary>
internal sealed class JoinRequestHandler(
    ReplicaOptions options, RaftNode node, IClientTransport? joins, Forwarding forwarding,
    MembershipChangeHandler membership, PeerLink link, AccessLog access)
{
    /// <summary>Version of the join protocol.</summary>
    public const uint ProtocolVersion = 1;

    /// <summary>The version in which a non-voter joins.</summary>
    public const uint NonVoterVersion = 2;

    private const int FramesPerRound = 16;

    /// <summary>Is told of the calls from other clusters.</summary>
    public ForeignCallers? ForeignCallers { get; init; }

    /// <summary>What to do about a node whose join has reached another cluster.</summary>
    private static string OtherClusterCure(Protocol.Member caller) =>
        "Has the node at -join started without its volume, and founded an empty cluster? Then stop it, and start it "
        + $"with its data. Otherwise correct -join. Only if {caller.Id} should begin without its data, "
        + (IsObserver(caller)
            ? $"stop the Logger, move the folder of {caller.Id} out of its -logfolder, and start it again"
            : "give it another -data directory");

    /// <summary>Takes what has arrived on the join socket.</summary>
    public bool Receive()
    {
        bool worked = false;
        for (int i = 0; joins is not null && i < FramesPerRound; i++)
        {
            if (!joins.TryReceive(out ClientConnection connection, out ReadOnlySpan<byte> frame))
                break;
            worked = true;
            JoinRequest? request = Parse(frame);
            (Protocol.Member? member, string? caller, string? address) =
                (request?.Member, connection.Caller?.Description, connection.Traffic?.Address);
            if (request is { Member: not null } && IsOfOtherCluster(request))
                ForeignCallers?.Note(request.Member.Id, request.Member.PeerAddress);
            if (node.Role == Role.Leader)
                Decide(frame, reply => Return(reply));
            else if (node.Leader.IsNone)
            {
                Introduce(frame);
                joins.Send(connection, Refusal(Code.NotLeader, "the cluster has no leader at the moment", "Try again"));
            }
            else
                forwarding.ToLeader(PeerMessageType.ForwardedJoin, frame, reply => Return(reply));

            // Without an answer the node that joins asks again.
            void Return(ReadOnlySpan<byte> reply)
            {
                if (reply.IsEmpty)
                    return;
                Audit(caller, address, member, reply);
                joins?.Send(connection, reply);
            }
        }
        return worked;
    }

    /// <summary>Takes a join that another member passed on.</summary>
    public void TakeForwarded(PeerMessage question, ReadOnlySpan<byte> body) =>
        Decide(body, reply => forwarding.Answer(question, reply));

    /// <summary>Takes a node that has no cluster, and asks at the socket of the replicas.</summary>
    public void TakeFounder(PeerMessage question, ReadOnlySpan<byte> body)
    {
        // Nobody brings somebody else in: keys say who sends, not what is sent.
        if (Parse(body)?.Member is not { } member || member.Id != question.Envelope.From.Value)
            return;
        if (node.Role == Role.Leader)
            Decide(body, reply => AnswerFounder(question, member, reply));
        else if (!node.Leader.IsNone)
            forwarding.ToLeader(PeerMessageType.ForwardedJoin, body, reply => AnswerFounder(question, member, reply));
        else if (Parse(body) is { } request && BeginsWith(request) && Objection(request) is null)
            link.AnswerFounder(question, Welcome(isFounding: true));
    }

    // A message between replicas does not say on which connection it came, so the address is the announced one.
    private void AnswerFounder(in PeerMessage question, Protocol.Member member, ReadOnlySpan<byte> reply)
    {
        if (reply.IsEmpty)
            return;
        Audit($"the peer {member.Id}", member.PeerAddress, member, reply);
        link.AnswerFounder(question, reply);
    }

    // Only accepted joins: a node repeats its request many times a second while the cluster has no leader.
    private void Audit(string? caller, string? address, Protocol.Member? member, ReadOnlySpan<byte> reply)
    {
        var code = Code.Ok;
        for (var fields = new WireReader(reply); fields.Read();)
            code = fields.Field == JoinReply.CodeFieldNumber ? (Code)fields.Number : code;
        if (code == Code.Ok && member is not null)
            access.Joined(caller, address, member);
    }

    // Nothing but the first record is there, and it counts on the node: all founders have to vote before there is more.
    private bool BeginsWith(JoinRequest request) =>
        node.LastIndex == new LogIndex(1) && node.ConfigurationIndex == node.LastIndex
        && node.Configuration.Find(new NodeId(request.Member?.Id ?? "")) is { Incarnation: 0 }
        && request.Founders.SequenceEqual(
            node.Configuration.Members.Where(member => member.Kind == MemberKind.Voter)
                .Select(member => $"{member.Id}={member.PeerAddress}"));

    // Where so many members have moved that they find no majority any more, nobody can change the configuration: a
    // member that shows itself here is spoken to where it is.
    private void Introduce(ReadOnlySpan<byte> frame)
    {
        if (Parse(frame) is not { ClusterId.IsEmpty: false } request || Objection(request) is not null)
            return;
        Protocol.Member member = request.Member;
        var id = new NodeId(member.Id);
        // The key of an observer lets nobody speak for a replica.
        if (id != options.Id && node.Configuration.Find(id) is { } known && known.Incarnation == member.Incarnation
            && (known.Kind == MemberKind.Observer) == IsObserver(member))
        {
            link.Learn(new PeerEnvelope(
                options.ClusterId, id, member.Incarnation, options.Id, member.PeerAddress, member.ClientAddress));
        }
    }

    private static JoinRequest? Parse(ReadOnlySpan<byte> frame) => JoinRequest.Parser.ParseOrNull(frame);

    private void Decide(ReadOnlySpan<byte> frame, Action<byte[]> answer)
    {
        if (Parse(frame) is not { } request)
        {
            answer(Refusal(Code.BadRequest, "this is not a join request",
                "Join with Kvstore -join, or see docs/wire-protocol.md"));
            return;
        }
        if (Objection(request) is { } objection)
        {
            answer(Refusal(objection.Code, objection.Message, objection.Cure));
            return;
        }
        var wanted = new Member(
            new NodeId(request.Member.Id), request.Member.Incarnation,
            IsObserver(request.Member) ? MemberKind.Observer : MemberKind.Learner, request.Member.PeerAddress,
            request.Member.ClientAddress, (byte)request.Member.Priority, request.Member.TransferAddress,
            request.Member.FeedAddress);
        if (request.ProtocolVersion == NonVoterVersion && !IsObserver(request.Member))
            wanted = wanted with { IsHeld = true, Priority = Member.PriorityOfNonVoter };
        if (request.Moved)
            membership.Move(wanted, Tell);
        else
            membership.Add(wanted, Tell);

        void Tell(OperatorAnswer outcome) => answer(
            outcome.Code == Code.Ok ? Welcome() : Refusal(outcome.Code, outcome.Message, outcome.Cure));
    }

    private OperatorAnswer? Objection(JoinRequest request)
    {
        if (request.ProtocolVersion is not (ProtocolVersion or NonVoterVersion))
        {
            return new(Code.BadRequest,
                $"the node uses version {request.ProtocolVersion} of the join protocol, this cluster version "
                    + $"{ProtocolVersion}",
                "Install the same version of Chorus on both");
        }
        if (request.Member is not { } member || !IsName(member.Id) || member.Incarnation == 0)
            return new(Code.BadRequest, "the request has no valid node name",
                $"Give it a name with -id: {MemberChanges.NameRule}");
        // Nobody asks an observer anything: it has no client socket.
        bool isSound = AddressText.IsReachable(member.PeerAddress)
            && (IsObserver(member) || AddressText.IsReachable(member.ClientAddress))
            && (member.TransferAddress.Length == 0 || AddressText.IsReachable(member.TransferAddress))
            && (member.FeedAddress.Length == 0 || AddressText.IsReachable(member.FeedAddress));
        if (!isSound || member.Priority > 100)
            return new(Code.BadRequest, "the request has a malformed address or priority",
                "Check -raft, -port, -hrecov, -feed and -priority");
        // ReleasedTexts recognizes these words.
        if (IsOfOtherCluster(request))
            return new(Code.BadRequest, $"{member.Id} has the data of another cluster", OtherClusterCure(member));
        if (!IsObserver(member) && request.StateBase != options.StateBase)
        {
            return new(Code.BadRequest,
                $"{member.Id} starts from '{request.StateBase}', this cluster from '{options.StateBase}'",
                "Start it with the same -preload, or -slots and -slotsize, as the other members");
        }
        return null;
    }

    private bool IsOfOtherCluster(JoinRequest request) =>
        !request.ClusterId.IsEmpty && !request.ClusterId.Span.SequenceEqual(options.ClusterId.ToByteArray());

    private bool IsName(string id) => NodeId.IsValidForNew(id)
        || (NodeId.IsValid(id) && node.Configuration.Find(new NodeId(id)) is not null);

    private static bool IsObserver(Protocol.Member member) => member.Kind == Protocol.Member.Types.Kind.Observer;

    private byte[] Welcome(bool isFounding = false)
    {
        var reply = new JoinReply
        {
            Code = Code.Ok,
            ClusterId = ByteString.CopyFrom(options.ClusterId.ToByteArray()),
            Ancestors = options.Ancestors,
            StateBase = options.StateBase,
            Founding = isFounding,
        };
        foreach (Member member in node.Configuration.Members)
            reply.Members.Add(MemberMessage.Of(member));
        return reply.ToByteArray();
    }

    private static byte[] Refusal(Code code, string message, string cure) =>
        new JoinReply { Code = code, Message = message, Cure = cure }.ToByteArray();
}
