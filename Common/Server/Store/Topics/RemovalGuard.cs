using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Store;

/// <summary>
/// A member that leaves may hold the last good copy of a message. So a leader lets it go only after the remaining
/// voters have read all their files from their disks, and have fetched what was damaged.
/// </summary>
/// <remarks>
/// A majority of them is enough. If the others are down or cannot go on, one is: refusing would also refuse the
/// replacement that adds a copy. <see cref="BacklogGuard"/> and <see cref="HistoryGuard"/> look after the messages that
/// are trimmed already.
/// </remarks>
internal sealed class RemovalGuard(
    ReplicaOptions options, RaftNode node, TopicService topics, BacklogGuard backlog, HistoryGuard history,
    IClock clock, ILogger logger) : IRemovalCheck
{
    // A voter whose report has not changed for so long is not waited for.
    private const long StallMicros = 10_000_000;

    // Requests wait here for so long after the verification has begun; later ones are told to try again.
    private const long HoldMicros = 2_000_000;
    private const int HeldMax = 64;
    private const long LookMicros = 20_000;

    private readonly Dictionary<NodeId, (FilesVerified? Report, long ChangedAtMicros)> _voters = [];
    private readonly HashSet<NodeId> _leaving = [];
    private readonly List<Action> _held = [];
    private VerifyFiles? _request;
    private Term _term;
    private long _beganAtMicros;
    private long _lookAtMicros;

    /// <inheritdoc/>
    public bool IsActive => _request is not null || backlog.IsActive;

    /// <inheritdoc/>
    public Action<Status>? Ask(NodeId member, StatusRequest question)
    {
        Action<Status>? takeBacklog = backlog.Ask(member, question);
        if (_request is not { } request || !_voters.ContainsKey(member))
            return takeBacklog;
        question.VerifyFiles = request.ToByteString();
        return answer =>
        {
            takeBacklog?.Invoke(answer);
            Take(member, request, TopicSummary.Parser.ParseOrNull(answer.Topics.Span)?.Verified);
        };
    }

    /// <inheritdoc/>
    public void Answer(StatusRequest question, Status answer)
    {
        if (!question.VerifyFiles.IsEmpty
            && VerifyFiles.Parser.ParseOrNull(question.VerifyFiles.Span) is { } request)
            answer.Topics = new TopicSummary { Verified = topics.Verify(request) }.ToByteString();
        else if (topics.MissingBytes is > 0 and ulong missing)
            answer.Topics = new TopicSummary { MissingBytes = missing }.ToByteString();
        backlog.Answer(question, answer);
    }

    /// <inheritdoc/>
    public bool Allows(Configuration next, bool acceptsDataLoss, Action again, Action<OperatorAnswer> refuse)
    {
        Member[] leaving =
        [
            .. node.Configuration.Target.Members
                .Where(member => member.Incarnation != 0 && next.Find(member.Id)?.Incarnation != member.Incarnation),
        ];
        if (!acceptsDataLoss && (backlog.Check(next, leaving) ?? history.Check(next, leaving)) is { } objection)
        {
            refuse(objection);
            return false;
        }
        if (leaving.Length == 0 || !topics.HasMessages)
            return true;
        NodeId[] voters = [.. next.Voters];
        Begin(voters, leaving);
        int whole = voters.Count(voter => _voters[voter].Report is { BytesLeft: 0 });
        NodeId[] busy = [.. voters.Where(IsBusy)];
        string risk = $"{string.Join(", ", leaving.Select(member => member.Id))} may hold the last copy of messages";
        if (whole > voters.Length / 2 || busy.Length == 0)
        {
            End();
            if (whole > 0)
                return true;
            refuse(new OperatorAnswer(
                Code.Refused, $"{risk} that the remaining voters lack",
                "Start all members that still have their data, and wait until Client status shows no missing "
                    + "messages. If the messages are lost, Client topic trim gives them up"));
        }
        else if (clock.MonotonicMicros - _beganAtMicros < HoldMicros && _held.Count < HeldMax)
            _held.Add(() => Resume(leaving, again, refuse));
        else
        {
            refuse(new OperatorAnswer(
                Code.Overloaded,
                $"{risk}, so the remaining voters verify their files first: "
                    + string.Join(", ", busy.Select(ProgressOf)),
                TopicRules.VerifyingCure, RefusalReason.Verifying));
        }
        return false;
    }

    /// <inheritdoc/>
    public void Work()
    {
        if ((_request is null && _held.Count == 0) || clock.MonotonicMicros < _lookAtMicros)
            return;
        _lookAtMicros = clock.MonotonicMicros + LookMicros;
        if (_request is { } request)
        {
            Take(options.Id, request, topics.Verify(request));
            // The longer a result took, the longer it waits for a client that has timed out to ask again.
            long changedAt = _voters.Values.Max(voter => voter.ChangedAtMicros);
            long validMicros = Math.Max(2 * StallMicros, 10 * (changedAt - _beganAtMicros));
            if (node.Role != Role.Leader || node.Term != _term || clock.MonotonicMicros - changedAt > validMicros)
                End();
        }
        Action[] held = [.. _held];
        _held.Clear();
        foreach (Action again in held)
            again();
    }

    // A repetition of the request may have been carried out meanwhile, and a new data directory may have the name now.
    private void Resume(Member[] leaving, Action again, Action<OperatorAnswer> refuse)
    {
        if (Array.Find(leaving, HasSuccessor) is not { } gone)
        {
            again();
            return;
        }
        refuse(new OperatorAnswer(
            Code.NotFound, $"{gone.Id} has left and joined again while this request waited, so nothing was changed",
            "See Client members list"));
    }

    private bool HasSuccessor(Member member) =>
        node.Configuration.Target.Find(member.Id) is { Incarnation: not 0 } now
        && now.Incarnation != member.Incarnation;

    // A voter that sends no report counts as stuck.
    private void Take(NodeId member, VerifyFiles asked, FilesVerified? report)
    {
        report ??= new FilesVerified { BytesLeft = 1, Stuck = true };
        if (asked.Equals(_request) && _voters.TryGetValue(member, out var known) && !report.Equals(known.Report))
            _voters[member] = (report, clock.MonotonicMicros);
    }

    private void Begin(NodeId[] voters, Member[] leaving)
    {
        long now = clock.MonotonicMicros;
        // What was verified for another removal may be old. Members are only added, so two removals cannot take turns.
        int known = _leaving.Count;
        _leaving.UnionWith(leaving.Select(member => member.Id));
        if (_request is null || node.Term != _term || _leaving.Count > known)
        {
            _voters.Clear();
            (_term, _beganAtMicros) = (node.Term, now);
            _request = new VerifyFiles { Term = node.Term.Value, BeganMicros = now, Index = node.Commit.Value };
            logger.VerifiesBeforeRemoval(options.Id);
        }
        foreach (NodeId voter in voters)
            _voters.TryAdd(voter, (null, now));
    }

    private void End()
    {
        _request = null;
        _voters.Clear();
        _leaving.Clear();
    }

    private bool IsBusy(NodeId voter) => _voters[voter] is { Report: null or { BytesLeft: > 0, Stuck: false } } known
        && clock.MonotonicMicros - known.ChangedAtMicros < StallMicros
        && (voter == options.Id || node.Peers.Any(peer => peer.Id == voter && peer.RecentlyActive));

    private string ProgressOf(NodeId voter) => _voters[voter].Report is { } report
        ? $"{voter} has {(report.BytesLeft >> 20) + 1} MiB left"
        : $"{voter} has not reported yet";
}
