using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Common.Replica;

/// <summary>
/// Takes what operators ask of a cluster: changes of the members, another leader, a jump of the time. The leader
/// decides; any other member passes the request on to it and brings back its answer.
/// </summary>
internal sealed class OperatorRequestHandler(
    RaftNode node, MembershipChangeHandler membership, LeadershipTransferHandler leadership, Forwarding forwarding,
    MemberSurvey survey, PeerLink link, LogClock time, Func<byte[], Response>? faults = null)
{
    private static readonly Response NoFaults = new()
    {
        Code = Code.Refused,
        Message = "fault injection is disabled on this server",
        Cure = "Start every replica with -chaos (for testing only)",
    };

    private static readonly Response Malformed = new()
    {
        Code = Code.BadRequest,
        Message = "the request is malformed",
        Cure = "See docs/wire-protocol.md",
    };

    private static readonly Response Unanswered = new()
    {
        Code = Code.OutcomeUnknown,
        Message = "the leader did not answer: the change may or may not have been made",
        Cure = "See Client status, then try again",
    };

    private static readonly OperatorAnswer NoSuccessor = new(
        Code.Refused,
        "the change would remove the leader's vote, and none of the remaining voters answers and has a working disk",
        "Start another voter first; see Client members list");

    /// <summary>Goes on with what waits for a commit or for another leader; called once a round.</summary>
    public void Work()
    {
        leadership.Work();
        membership.Work();
        survey.Removals?.Work();
    }

    /// <summary>Takes a request that came from a client.</summary>
    /// <param name="field">Its field in <see cref="Request"/>.</param>
    /// <param name="body">What stands in the field.</param>
    /// <param name="done">Called once, now or later.</param>
    public void Take(int field, ReadOnlySpan<byte> body, Action<Response> done)
    {
        if (field == Request.ChangeFaultsFieldNumber)
            done(faults?.Invoke(body.ToArray()) ?? NoFaults);
        else if (Parse(field, body) is not { } request)
            done(Malformed);
        else if (node.Role == Role.Leader || node.Leader.IsNone)
            Decide(request, done);
        else
            forwarding.ToLeader(PeerMessageType.ForwardedRequest, request.ToByteArray(), Answer(done));
    }

    /// <summary>Takes a request that another member passed on. It is not passed on again.</summary>
    public void TakeForwarded(PeerMessage question, ReadOnlySpan<byte> body)
    {
        if (Parse(body) is not { } request)
            forwarding.Answer(question, Malformed.ToByteArray());
        else if (request.BodyCase == Request.BodyOneofCase.Status)
        {
            if (question.Envelope.From == node.Leader)
            {
                survey.Resources?.Take(request.Status);
                survey.Log?.NoteLagSkip(request.Status.LagSkippedAtMicros);
                survey.Log?.NoteJumps(PauseJumps.Parse(request.Status.PauseJumps.Span).All);
                survey.AskedByLeader?.Invoke(request.Status);
            }
            Status status = survey.Describe(request.Status);
            // For a member whose own configuration is too old to find a snapshot (SourceInquiry).
            if (node.Role == Role.Leader)
            {
                status.Members.AddRange(node.Configuration.All.Select(
                    member => new MemberStatus { Member = MemberMessage.Of(link.Locate(member)) }));
            }
            forwarding.Answer(question, new Response { Payload = status.ToByteString() }.ToByteArray());
        }
        else
        {
            link.Keep(question.Envelope.From);
            Decide(request, response =>
            {
                forwarding.Answer(question, response.ToByteArray());
                link.Release(question.Envelope.From);
            });
        }
    }

    private void Decide(Request request, Action<Response> done)
    {
        Action<OperatorAnswer> answer = outcome => done(new Response
        {
            Code = outcome.Code,
            Message = outcome.Message,
            Cure = outcome.Cure,
            Payload = ByteString.CopyFromUtf8(outcome.Payload),
            Leader = outcome.Code == Code.NotLeader ? link.ClientAddressOf(node.Leader) : "",
        });
        if (node.Role != Role.Leader)
            answer(OperatorAnswer.NotLeader);
        else if (request.BodyCase == Request.BodyOneofCase.TransferLeadership)
            leadership.Begin(new NodeId(request.TransferLeadership.Target), answer);
        else if (request.BodyCase == Request.BodyOneofCase.AcceptClocks)
            answer(AcceptClocks(request.AcceptClocks));
        else if (membership.Postpones(() => Decide(request, done), answer))
            return;
        else if (!membership.NeedsOtherLeader(ChangesOf(request), out NodeId successor))
            Change(ChangesOf(request), () => Decide(request, done), answer);
        else if (successor.IsNone)
            answer(NoSuccessor);
        else
            // The leader does not take its own vote away: it hands over, and its successor is asked for the change.
            leadership.Begin(
                successor, outcome => answer(outcome.Code == Code.Ok ? OperatorAnswer.NotLeader : outcome));
    }

    private OperatorAnswer AcceptClocks(AcceptClocks request)
    {
        long seenMicros = (long)Math.Min(request.LagMs, long.MaxValue / 2_000) * 1_000;
        // A member that has passed the request on would take an empty response for none.
        return time.TryAcceptLag(seenMicros)
            ? new OperatorAnswer(Code.Ok, Payload: "accepted")
            : new OperatorAnswer(
                Code.Refused, "the clocks have stepped further meanwhile, or too few of them are known",
                "Check the clocks of the voters, and run this again");
    }

    private void Change(IReadOnlyCollection<MemberChange> changes, Action again, Action<OperatorAnswer> answer)
    {
        bool acceptsDataLoss = changes.Any(change => change.AcceptsDataLoss);
        if (survey.Learners?.CheckPromotions(changes) is { } refusal)
            answer(refusal);
        else if (membership.Plan(changes) is not { } next
            || survey.Removals?.Allows(next, acceptsDataLoss, again, answer) != false)
            membership.Change(changes, answer);
    }

    private static IReadOnlyCollection<MemberChange> ChangesOf(Request request) =>
        request.BodyCase == Request.BodyOneofCase.ChangeMembers
            ? request.ChangeMembers.Changes
            : [new MemberChange { Action = MemberChange.Types.Action.Remove, Id = request.RemoveMember.Id }];

    private static Forwarding.Answered Answer(Action<Response> done) =>
        bytes => done(bytes.IsEmpty ? Unanswered : Response.Parser.ParseOrNull(bytes) ?? Unanswered);

    private static Request? Parse(ReadOnlySpan<byte> bytes) =>
        Request.Parser.ParseOrNull(bytes) is { } request
        && request.BodyCase is Request.BodyOneofCase.RemoveMember or Request.BodyOneofCase.ChangeMembers
            or Request.BodyOneofCase.TransferLeadership or Request.BodyOneofCase.AcceptClocks
            or Request.BodyOneofCase.Status ? request : null;

    private static Request? Parse(int field, ReadOnlySpan<byte> body) => field switch
    {
        Request.RemoveMemberFieldNumber when RemoveMember.Parser.ParseOrNull(body) is { } removal =>
            new Request { RemoveMember = removal },
        Request.ChangeMembersFieldNumber when ChangeMembers.Parser.ParseOrNull(body) is { } change =>
            new Request { ChangeMembers = change },
        Request.TransferLeadershipFieldNumber when TransferLeadership.Parser.ParseOrNull(body) is { } transfer =>
            new Request { TransferLeadership = transfer },
        Request.AcceptClocksFieldNumber when Protocol.AcceptClocks.Parser.ParseOrNull(body) is { } clocks =>
            new Request { AcceptClocks = clocks },
        _ => null,
    };
}

/// <summary>What became of an operator's request.</summary>
/// <param name="Code">How it ended.</param>
/// <param name="Message">For people: the cause, when it was not done.</param>
/// <param name="Cure">For people: what to do about it.</param>
/// <param name="Payload">What is answered beside the code, as text.</param>
internal readonly record struct OperatorAnswer(Code Code, string Message = "", string Cure = "", string Payload = "")
{
    /// <summary>The request came to a node that cannot decide it.</summary>
    public static readonly OperatorAnswer NotLeader =
        new(Code.NotLeader, "this node is not the leader", "Try again");
}
