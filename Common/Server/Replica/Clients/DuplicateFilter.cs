using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Keeps repeated commands of sessions out of the leader's log, and commands of sessions that will have expired when
/// they are applied. It judges by the table of sessions as of the end of the log. So every command in a committed log
/// takes effect, and a reader of a log needs no table. Used by the loop's thread.
/// </summary>
/// <remarks>
/// It begins once the leader has applied all entries of earlier terms: from there on only the leader itself appends to
/// that log, so a copy of the applied table, updated with each append, is the table at the end.
/// </remarks>
internal sealed class DuplicateFilter(
    ReplicaOptions options, RaftNode node, RecordLog log, Proposals proposals, Responder responder,
    LogClock clock)
{
    private readonly Dictionary<LogIndex, List<ReplyTarget>> _askedAgain = [];
    private readonly byte[] _record = new byte[SessionRecord.SizeBytes];
    private readonly byte[] _envelope = new byte[SessionEnvelope.SizeBytes];
    private SessionTable? _table;
    private Term _term;

    /// <summary>The table at the end of the log; null while this node does not filter.</summary>
    public SessionTable? Table => _table;

    /// <summary>Whether a copy of the applied table is wanted, where the last entry applied is of a term.</summary>
    public bool WantsTable(Term applied) =>
        _table is null && node.Role == Role.Leader && node.Term == applied;

    /// <summary>Begins to filter.</summary>
    /// <param name="table">A copy of the applied table, taken when <see cref="WantsTable"/> was asked or since.</param>
    /// <param name="term">The term it was asked for.</param>
    public void Open(SessionTable table, Term term)
    {
        if (WantsTable(term))
            (_table, _term) = (table, term);
    }

    /// <summary>Ends when this node no longer leads, and keeps the stored answers within their limit.</summary>
    public void Work()
    {
        if (_table is null)
            return;
        if (!IsOpen)
        {
            Shut();
            return;
        }
        long most = options.Sessions.AnswerBytesMax;
        if (_table.AnswerBytes <= most || !node.TransferTarget.IsNone)
            return;
        // By their names: a replica that no longer knows an answer (StateRestoring) counts other bytes.
        while (_table is { Oldest: { } oldest } table && table.AnswerBytes > most / 4 * 3 && log.HasRoom(RecordBytes))
        {
            Append(new SessionRecord(SessionAction.Close, oldest.Id, 0), out long time);
            table.Close(oldest.Id, time);
        }
    }

    /// <summary>A client opens, keeps or closes a session.</summary>
    /// <param name="target">Who.</param>
    /// <param name="action">What, unchecked.</param>
    /// <param name="session">Which session.</param>
    /// <param name="acknowledgedBelow">The client has the answers to all sequences below.</param>
    public void Change(in ReplyTarget target, SessionAction action, ulong session, ulong acknowledgedBelow)
    {
        switch (action)
        {
            case SessionAction.Open:
                OpenSession(target);
                break;
            case SessionAction.Keep:
                KeepSession(target, session, acknowledgedBelow);
                break;
            case SessionAction.Close:
                CloseSession(target, session);
                break;
            default:
                responder.Fail(
                    target, Code.BadRequest, "a session can be opened, kept or closed", SessionMessages.InvalidCure);
                break;
        }
    }

    private void OpenSession(in ReplyTarget target)
    {
        SessionLimits limits = options.Sessions;
        var record = new SessionRecord(
            SessionAction.Open, (ulong)limits.TimeoutMicros, (ulong)limits.SessionsMax);
        // The jump would end the new session at once.
        if (clock.HoldsWrites)
        {
            responder.Fail(target, Code.Overloaded, "the leader's clock has just stepped", Responder.TryLater);
            return;
        }
        if (!IsReady(target) || !proposals.HasRoom(target, RecordBytes))
            return;
        LogIndex index = Append(record, out long time);
        proposals.Await(index, target);
        _table!.Open(index, time, record);
    }

    private void KeepSession(in ReplyTarget target, ulong session, ulong acknowledgedBelow)
    {
        if (!TryAppend(target, new SessionRecord(SessionAction.Keep, session, acknowledgedBelow), out LogIndex index,
            out long time))
            return;
        _table!.Keep(session, index, time, acknowledgedBelow);
    }

    private void CloseSession(in ReplyTarget target, ulong session)
    {
        if (TryAppend(target, new SessionRecord(SessionAction.Close, session, 0), out _, out long time))
            _table!.Close(session, time);
    }

    /// <summary>A client sends a command in its session, perhaps not for the first time.</summary>
    /// <param name="target">Who.</param>
    /// <param name="envelope">Session and sequence, unchecked.</param>
    /// <param name="command">The command, which the state machine has found valid.</param>
    /// <param name="version">Its version, which all members know.</param>
    /// <param name="recordVersion">The version for the header of its record.</param>
    public void Write(
        in ReplyTarget target, in SessionEnvelope envelope, ReadOnlySpan<byte> command, byte version,
        byte recordVersion)
    {
        if (!envelope.IsValid)
        {
            responder.Fail(target, Code.BadRequest, SessionMessages.Invalid, SessionMessages.InvalidCure);
            return;
        }
        if (!IsReady(target))
            return;
        long time = NextTime();
        switch (_table!.Find(envelope, time, out KeptAnswer kept))
        {
            case SessionVerdict.New:
                Propose(target, envelope, command, version, recordVersion, time);
                return;
            case SessionVerdict.Repeated when kept.IsPending:
                AskedAgain(kept.Index, target);
                return;
            case SessionVerdict.Repeated:
                responder.Reply(target, kept.Code, kept.Payload, kept.Index.Value);
                return;
            case SessionVerdict.Unknown:
                Probe(target, envelope.Session);
                return;
            case SessionVerdict.Acknowledged:
                responder.Fail(
                    target, Code.BadRequest, SessionMessages.Acknowledged, SessionMessages.AcknowledgedCure);
                return;
            default:
                responder.Fail(target, Code.Overloaded, SessionMessages.TooFarAhead, SessionMessages.TooFarAheadCure);
                return;
        }
    }

    /// <summary>A record has been applied.</summary>
    /// <param name="index">Its index.</param>
    /// <param name="outcome">What came of it.</param>
    /// <param name="answer">The answer's payload.</param>
    public void Applied(LogIndex index, in ReplicatedState.Outcome outcome, ReadOnlySpan<byte> answer)
    {
        if (!IsOpen)
            return;
        if (outcome.Envelope.Session == 0)
            return;
        Check.That(!outcome.IsRefused, "a leader lets no command of a session into its log that has no effect");
        _table!.Complete(outcome.Envelope.Session, outcome.Envelope.Sequence, outcome.Code, answer);
        if (_askedAgain.Count > 0 && _askedAgain.Remove(index, out List<ReplyTarget>? targets))
        {
            foreach (ReplyTarget target in targets)
                responder.Reply(target, outcome.Code, answer, index.Value);
        }
    }

    private const int RecordBytes = RecordHeader.SizeBytes + SessionRecord.SizeBytes;

    private bool IsOpen => _table is not null && node.Role == Role.Leader && node.Term == _term;

    private bool IsReady(in ReplyTarget target)
    {
        if (IsOpen && node.TransferTarget.IsNone)
            return true;
        responder.Fail(target, Code.Overloaded, "the leader is not ready for sessions yet", Responder.TryLater);
        return false;
    }

    // The time that the next record will bear.
    private long NextTime() => clock.NowMicros;

    private void Propose(
        in ReplyTarget target, in SessionEnvelope envelope, ReadOnlySpan<byte> command, byte version,
        byte recordVersion, long time)
    {
        int length = SessionEnvelope.SizeBytes + command.Length;
        if (!proposals.TryAdmit(target, RecordHeader.SizeBytes + length, command, version))
            return;
        envelope.Encode(_envelope);
        LogIndex index = proposals.Append(RecordKind.SessionCommand, time, command, version, recordVersion, _envelope);
        proposals.Await(index, target);
        SessionVerdict verdict = _table!.Begin(envelope, index, time, out _);
        Check.That(verdict == SessionVerdict.New, "what was found new is new");
    }

    private bool TryAppend(
        in ReplyTarget target, in SessionRecord record, out LogIndex index, out long time)
    {
        (index, time) = (default, default);
        if (!IsReady(target))
            return false;
        if (!_table!.Contains(record.First, NextTime()))
        {
            Probe(target, record.First);
            return false;
        }
        if (!proposals.HasRoom(target, RecordBytes))
            return false;
        index = Append(record, out time);
        proposals.Await(index, target);
        return true;
    }

    // That there is no such session is true only if this node still leads: the log says so.
    private void Probe(in ReplyTarget target, ulong session)
    {
        if (proposals.HasRoom(target, RecordBytes))
            proposals.Await(Append(new SessionRecord(SessionAction.Probe, session, 0), out _), target);
    }

    private LogIndex Append(in SessionRecord record, out long time)
    {
        time = NextTime();
        record.Encode(_record);
        return proposals.Append(RecordKind.Session, time, _record);
    }

    private void AskedAgain(LogIndex index, in ReplyTarget target)
    {
        if (!_askedAgain.TryGetValue(index, out List<ReplyTarget>? targets))
            _askedAgain.Add(index, targets = []);
        targets.Add(target);
    }

    private void Shut()
    {
        _table = null;
        foreach (ReplyTarget target in _askedAgain.OrderBy(asked => asked.Key).SelectMany(asked => asked.Value))
        {
            responder.Fail(
                target, Code.OutcomeUnknown, "the leader was replaced before the write was committed",
                "Send it again, with the same session and sequence");
        }
        _askedAgain.Clear();
    }
}
