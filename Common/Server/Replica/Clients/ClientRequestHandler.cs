using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// Takes requests from clients: writes go into the log, reads to the core, the rest is answered here.
/// </summary>
internal sealed class ClientRequestHandler(
    ReplicaOptions options, RaftNode node, Proposals proposals, DuplicateFilter filter, IStateMachine stateMachine,
    IClientTransport clients, Responder responder, Applier applier, OperatorRequestHandler operators,
    MemberSurvey survey, StatusReport report, PeerLink link, IClock clock, LogClock time, ReplicaCounters counters,
    ILogger logger)
{
    // Fields of Request in chorus.proto.
    private const int IdField = 1;
    private const int WriteField = 2;
    private const int ReadField = 3;
    private const int StatusField = 4;
    private const int RemoveMemberField = Request.RemoveMemberFieldNumber;
    private const int ChangeField = Request.ChangeMembersFieldNumber;
    private const int TransferLeadershipField = Request.TransferLeadershipFieldNumber;
    private const int ChangeFaultsField = Request.ChangeFaultsFieldNumber;
    private const int ReadsField = Request.ReadsFieldNumber;
    private const int ChangeSessionField = Request.ChangeSessionFieldNumber;
    private const int SessionField = Request.SessionFieldNumber;
    private const int SequenceField = Request.SequenceFieldNumber;
    private const int AcknowledgedBelowField = Request.AcknowledgedBelowFieldNumber;

    // What operators ask, found among the requests of a round: done behind its commands, which stand in the log as they
    // come.
    private readonly List<(ReplyTarget Target, int Field, byte[] Body)> _operations = [];
    private readonly HeldWrites _held = new(options.QueryBytesMax);
    private readonly ArrayBufferWriter<byte> _command = new();
    private readonly RequestGuard _guard = new(stateMachine, new AccessLog(logger, clock));
    private byte[]? _status;
    private bool _saidMalformed;

    /// <summary>The watches at the client port; null if the replica publishes nothing.</summary>
    public ClientWatchers? Watchers { private get; init; }

    /// <summary>Answers fetches of messages; null if the replica stores none.</summary>
    public TopicService? Topics { private get; init; }

    /// <summary>Takes what has arrived on the client socket. Commands are appended to the log as they come.</summary>
    /// <returns>Whether more may be waiting.</returns>
    public bool Receive(ref bool worked)
    {
        _status = null;
        ReleaseHeld();
        return ReceiveFrames(ref worked);
    }

    /// <summary>
    /// Does what operators have asked for in this round. Behind it no command is appended before the core's effects are
    /// taken.
    /// </summary>
    public void Operate()
    {
        foreach ((ReplyTarget target, int asked, byte[] body) in _operations)
            operators.Take(asked, body, response => Answer(target, response));
        _operations.Clear();
    }

    /// <summary>Whether writes wait for the leadership to be handed over.</summary>
    public bool HoldsWrites => _held.Count > 0;

    /// <summary>Whether writes that waited for a new leader's first entry can go on.</summary>
    public bool CanReleaseWrites => HoldsWrites && node.TransferTarget.IsNone && proposals.Gate is { IsOpen: true };

    // Until the next leader is known, a client that is sent away could only ask around.
    private void ReleaseHeld()
    {
        long patienceMicros = 3 * options.TickMicros * options.Raft.ElectionTimeoutTicks;
        bool isSettled = node.Role == Role.Leader || !node.Leader.IsNone
            || clock.MonotonicMicros - _held.SinceMicros > patienceMicros;
        if (!node.TransferTarget.IsNone || !isSettled || (node.Role == Role.Leader && IsGateShut))
            return;
        while (_held.TryTake(out ReplyTarget target, out SessionEnvelope envelope, out byte[] command))
            Write(target, envelope, command);
    }

    private void Answer(in ReplyTarget target, Response response)
    {
        if (response.Code == Code.Ok)
            responder.Reply(target, Code.Ok, response.Payload.Span, 0);
        else
            responder.Fail(target, response.Code, response.Message, response.Cure, response.Leader);
    }

    private bool ReceiveFrames(ref bool worked)
    {
        // However large the frames are that a client sends: heartbeats must not wait long.
        long requestsMax = counters.Requests + options.RequestsPerRound;
        long bytes = 0;
        for (int i = 0; i < options.FramesPerRound; i++)
        {
            if (counters.Requests >= requestsMax || bytes >= options.ClientBytesPerRound)
                break;
            if (!clients.TryReceive(out ClientConnection connection, out ReadOnlySpan<byte> frame))
                return false;
            worked = true;
            bytes += frame.Length;
            if (TextCommand.IsText(frame))
                ReceiveText(connection, frame);
            else
                ReceiveRequests(connection, frame);
        }
        return true;
    }

    private void ReceiveText(ClientConnection connection, ReadOnlySpan<byte> frame)
    {
        _command.ResetWrittenCount();
        TextCommandKind kind = TextCommand.Parse(frame, _command, out string message, out string cure);
        var target = new ReplyTarget(connection, 0, kind, responder.NowMicros);
        if (!TryTake(target))
            return;
        if (kind == TextCommandKind.Invalid)
            responder.Fail(target, Code.BadRequest, message, cure);
        else if (!Admits(target, kind == TextCommandKind.Write ? WriteField : ReadField, _command.WrittenSpan))
            return;
        else if (kind == TextCommandKind.Write)
            Write(target, default, _command.WrittenSpan);
        else
            Read(target, _command.WrittenSpan, options.Reads);
    }

    private void ReceiveRequests(ClientConnection connection, ReadOnlySpan<byte> frame)
    {
        if (!IsWhole(frame))
        {
            counters.ClientFramesMalformed++;
            if (!_saidMalformed)
                logger.ClientFrameDropped(options.Id, "it is neither a Requests message nor a text command");
            _saidMalformed = true;
            Reject(connection, "the frame is neither a Requests message nor a text command; no part of it was applied",
                "See docs/wire-protocol.md");
            return;
        }
        var reader = new WireReader(frame);
        int taken = 0;
        while (reader.Read())
        {
            if (reader.Field != 1 || !reader.IsDelimited)
                continue;
            if (taken++ == options.RequestsPerFrameMax)
            {
                Reject(connection, $"the frame has more than {options.RequestsPerFrameMax} requests; the rest was "
                    + "refused", "Send fewer in one frame");
                return;
            }
            ReceiveRequest(connection, reader.Bytes);
        }
    }

    // Of a frame that was cut short nothing is done: half of what somebody asked may be what nobody wants.
    private static bool IsWhole(ReadOnlySpan<byte> frame)
    {
        var reader = new WireReader(frame);
        bool any = false;
        while (reader.Read())
            any |= reader.Field == 1 && reader.IsDelimited;
        return any && !reader.IsMalformed;
    }

    // A peer that waits for an answer, as REQ does, gets one: id 0 stands for "the frame itself".
    private void Reject(ClientConnection connection, string message, string cure)
    {
        counters.Requests++;
        responder.Take(connection);
        responder.Fail(new ReplyTarget(connection, 0, null), Code.BadRequest, message, cure);
    }

    private void ReceiveRequest(ClientConnection connection, ReadOnlySpan<byte> request)
    {
        ulong id = 0;
        int field = 0;
        ulong reads = 0;
        ReadOnlySpan<byte> body = default;
        SessionEnvelope envelope = default;
        var reader = new WireReader(request);
        while (reader.Read())
        {
            if (reader.Field == IdField && !reader.IsDelimited)
                id = reader.Number;
            else if (reader.Field == ReadsField && !reader.IsDelimited)
                reads = reader.Number;
            else if (IsBody(reader.Field) && reader.IsDelimited)
            {
                field = reader.Field;
                body = reader.Bytes;
            }
            else if (!reader.IsDelimited)
                envelope = WithField(envelope, reader.Field, reader.Number);
        }
        var target = new ReplyTarget(connection, id, null, responder.NowMicros);
        if (!TryTake(target))
            return;
        if (reader.IsMalformed)
            responder.Fail(target, Code.BadRequest, "the request is malformed", "See docs/wire-protocol.md");
        else if (field != 0 && !Admits(target, field, body))
            return;
        else if (options.SessionProofs?.Check(connection.Caller, options.ClusterId, request) is { } unproven)
            responder.Fail(target, unproven.Code, unproven.Message, unproven.Cure);
        else if (field == WriteField)
            Write(target, envelope, body);
        else if (field == ReadField)
            Read(target, body, reads == 0 ? options.Reads : (ReadMode)Math.Min(reads, int.MaxValue));
        else if (field == StatusField)
            responder.Reply(target, Code.Ok, RequestGuard.StatusFor(connection.Caller, _status ??= report.Make()), 0);
        else if (field is RemoveMemberField or ChangeField or TransferLeadershipField or ChangeFaultsField)
            _operations.Add((target, field, body.ToArray()));
        else if (field == ChangeSessionField)
            ChangeSession(target, body);
        else if (field == Request.WatchFieldNumber && Watchers is not null)
            Watchers.Take(target, body);
        else
            responder.Fail(target, Code.BadRequest, "this version does not support the request type",
                "See docs/wire-protocol.md");
    }

    private bool Admits(in ReplyTarget target, int field, ReadOnlySpan<byte> body)
    {
        if (_guard.Check(target.Connection, field, body) is not { } denial)
            return true;
        responder.Refuse(target, denial.Code, RefusalReason.Denied, denial.Message, denial.Cure);
        return false;
    }

    private static bool IsBody(int field) =>
        field is WriteField or ReadField or StatusField or RemoveMemberField or ChangeField
            or TransferLeadershipField or ChangeSessionField or ChangeFaultsField or Request.WatchFieldNumber;

    private bool TryTake(in ReplyTarget target)
    {
        counters.Requests++;
        responder.Take(target.Connection);
        if (responder.Outstanding <= options.OutstandingRequestsMax)
            return true;
        counters.RequestsOverloaded++;
        responder.Fail(target, Code.Overloaded, "too many requests are waiting", Responder.TryLater);
        return false;
    }

    private void Write(in ReplyTarget target, in SessionEnvelope envelope, ReadOnlySpan<byte> command)
    {
        if (!CheckLeader(target))
            return;
        Code code = stateMachine.Validate(command, out string message);
        if (code != Code.Ok)
        {
            responder.Fail(target, code, message);
            return;
        }
        byte version = stateMachine.VersionOf(command);
        code = survey.Check(version, out message, out string cure);
        if (code != Code.Ok)
        {
            responder.Fail(target, code, message, cure);
            return;
        }
        if (proposals.Gate?.IsForThisCluster(target, command) == false)
            return;
        // The filter answers writes in a session while the gate is shut, and their clients send them again.
        bool awaitsGate = envelope == default && IsGateShut;
        if (awaitsGate && !proposals.HasRoom(target, command.Length + RecordHeader.SizeBytes))
            return;
        if (!node.TransferTarget.IsNone || awaitsGate)
        {
            if (!_held.TryAdd(target, envelope, command, clock.MonotonicMicros))
                responder.Fail(target, Code.Overloaded,
                    "too many writes are waiting for the next leader", Responder.TryLater);
            return;
        }
        if (version == CommandVersions.Topics && !TryAdoptRules(target, command))
            return;
        if (target.Text is not null && proposals.Gate is { } gate)
            command = gate.WithRoute(command);
        if (envelope != default)
            filter.Write(target, envelope, command, version);
        else if (proposals.TryAdmit(target, command.Length + RecordHeader.SizeBytes, command, version))
            proposals.Await(proposals.Append(RecordKind.Command, time.NowMicros, command, version), target);
    }

    // False if the command is refused. Until all members know the rules, a harmless command does without them.
    private bool TryAdoptRules(in ReplyTarget target, ReadOnlySpan<byte> command)
    {
        if (stateMachine is not ITopicState topics || !TopicCommand.HasSettings(new StoreCommand(command)))
            return true;
        RulesNeed need = topics.NeedOf(command, proposals.TopicBytesAfter(applier.AppliedIndex, applier.AppliedTerm));
        if (need == RulesNeed.None)
            return true;
        // The rules would lock out a member of 0.3.0 that is down, although nobody has asked for a new feature.
        Code code = survey.Check(
            CommandVersions.Retention, out string message, out string cure, needsAllAnswers: true);
        if (code == Code.Refused && need == RulesNeed.Useful)
            return true;
        if (code == Code.Refused)
        {
            message = $"with the retention of 0.3.0 this size could empty the topic, and {message}";
            cure += "; until then, Client topic trim removes old messages";
        }
        if (code != Code.Ok)
            responder.Fail(target, code, message, cure);
        byte[] rules = TopicCommand.NewRules;
        if (code != Code.Ok || !proposals.HasRoom(target, RecordHeader.SizeBytes + rules.Length))
            return false;
        proposals.Append(RecordKind.Command, time.NowMicros, rules, CommandVersions.Retention);
        return true;
    }

    private bool IsGateShut => proposals.Gate is { IsOpen: false };

    private void ChangeSession(in ReplyTarget target, ReadOnlySpan<byte> body)
    {
        if (!CheckLeader(target))
            return;
        SessionEnvelope named = default;
        var action = SessionAction.Open;
        var reader = new WireReader(body);
        while (reader.Read())
        {
            if (reader.Field == Protocol.ChangeSession.ActionFieldNumber && !reader.IsDelimited)
                action = (SessionAction)Math.Min(reader.Number + (ulong)SessionAction.Open, byte.MaxValue);
            else if (!reader.IsDelimited)
                named = WithField(named, reader.Field, reader.Number);
        }
        filter.Change(target, action, named.Session, named.AcknowledgedBelow);
    }

    // The fields have the same numbers in ChangeSession as in Request.
    private static SessionEnvelope WithField(in SessionEnvelope envelope, int field, ulong number) => field switch
    {
        SessionField => envelope with { Session = number },
        SequenceField => envelope with { Sequence = number },
        AcknowledgedBelowField => envelope with { AcknowledgedBelow = number },
        _ => envelope,
    };

    private void Read(in ReplyTarget target, ReadOnlySpan<byte> query, ReadMode mode)
    {
        if (mode is < ReadMode.Index or > ReadMode.Stale)
        {
            responder.Fail(target, Code.BadRequest, $"this version does not support read mode {mode:D}",
                "See docs/wire-protocol.md");
            return;
        }
        if (Topics is not null && KvCommandView.OperationOf(query) == KvCommand.Types.Operation.TopicFetch)
        {
            if (proposals.Gate?.AdmitsFetch(target, query) != false)
                Topics.Fetch(target, query);
            return;
        }
        if (applier.Reads.Bytes + query.Length > options.QueryBytesMax)
        {
            responder.Fail(target, Code.Overloaded, "too many queries are waiting", Responder.TryLater);
            return;
        }
        if (mode == ReadMode.Stale)
        {
            applier.Reads.AddStale(target, query);
            return;
        }
        if (proposals.Disks is { } disks && disks.RefusesRead(target))
            return;
        ReadKind kind = mode switch
        {
            ReadMode.Lease => ReadKind.Lease,
            ReadMode.Log => ReadKind.Log,
            _ => ReadKind.Index,
        };
        if (kind == ReadKind.Log && !proposals.HasRoom(target, RecordHeader.SizeBytes))
            return;
        if (node.TryRead(kind, out ulong ticket))
            applier.Reads.Add(kind, ticket, target, query);
        else
            RefuseAsNotLeader(target);
    }

    private bool CheckLeader(in ReplyTarget target)
    {
        if (node.Role == Role.Leader)
            return true;
        RefuseAsNotLeader(target);
        return false;
    }

    private void RefuseAsNotLeader(in ReplyTarget target)
    {
        string leader = link.ClientAddressOf(node.Leader);
        if (leader.Length == 0)
            responder.Fail(target, Code.NotLeader, "there is no leader at the moment", Responder.TryLater);
        else
            responder.Fail(target, Code.NotLeader, $"{options.Id} is not the leader", $"Send it to {leader}", leader);
    }
}
