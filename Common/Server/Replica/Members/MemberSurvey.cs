using System.Globalization;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Replica;

/// <summary>
/// A leader asks the other voters and learners which commands their state machines know, and what digests their states
/// had. So a command that a member would not apply stays out of the log, and states that differ are told.
/// </summary>
/// <remarks>
/// Who has not answered since this node leads holds up nothing: a command says its version in its record, and a member
/// that comes back with an older state machine takes no newer ones.
/// </remarks>
internal sealed class MemberSurvey(
    ReplicaOptions options, RaftNode node, ReplicatedState state, Forwarding forwarding, IClock clock, ILogger logger)
{
    /// <summary>Pause between two rounds of questions.</summary>
    public const long AskMicros = 5_000_000;

    // The same while a disk may be full, a removal waits, or a learner's quota is not known.
    private const long UrgentAskMicros = 250_000;

    // While commands wait for an answer, the pause grows from this to the urgent one. Without a pause, new questions
    // would displace those that a distant member is still answering.
    private const long RepeatMicrosMin = 5_000;

    private readonly Dictionary<NodeId, Said> _said = [];
    private readonly HashSet<NodeId> _askedAgain = [];
    private readonly HashSet<NodeId> _differing = [];
    private Term _term;
    private long _nextMicros;
    private long _askedMicros;
    private long _repeatMicros;
    private bool _saidNoDigest;

    private readonly record struct Said(ulong Incarnation, uint CommandVersion);

    /// <summary>Exchanges memory quotas and the states of disks in the same requests.</summary>
    public VoterResources? Resources { get; init; }

    /// <summary>Has the jumps of the time, which the same requests pass on because snapshots lack them.</summary>
    public RecordLog? Log { get; init; }

    /// <summary>Judges the memory quotas of learners; null if the state is not measured.</summary>
    public LearnerQuotas? Learners { get; init; }

    /// <summary>The commands that this node cannot carry out although its state machine knows them.</summary>
    public UnsupportedCommands? Unsupported { get; set; }

    /// <summary>Exchanges in the same requests what it must know before a member leaves.</summary>
    public IRemovalCheck? Removals { get; set; }

    /// <summary>Gets each request of this node's leader.</summary>
    public Action<StatusRequest>? AskedByLeader { get; set; }

    /// <summary>What this node answers when it is asked.</summary>
    public Status Describe(StatusRequest request)
    {
        var status = new Status
        {
            Id = options.Id.Value,
            Incarnation = options.Incarnation,
            CommandVersion = Unsupported?.FromVersion - 1u ?? state.Machine.CommandVersion,
        };
        status.Marks.AddRange(Marks());
        Resources?.Describe(status);
        Removals?.Answer(request, status);
        return status;
    }

    /// <summary>Marks of the state, for others.</summary>
    public IEnumerable<Protocol.StateMark> Marks() => state.Marks.All.Select(mark => new Protocol.StateMark
    {
        Index = mark.Index.Value,
        Digest = Text(mark.Digest),
    });

    /// <summary>Asks, where this node leads and it is time.</summary>
    public void Work()
    {
        Learners?.Work();
        if (node.Role != Role.Leader)
            return;
        if (node.Term != _term)
        {
            (_term, _nextMicros, _repeatMicros) = (node.Term, clock.MonotonicMicros, 0);
            _said.Clear();
        }
        bool isUrgent = Resources is { IsUrgent: true } || Removals is { IsActive: true }
            || Learners is { IsUrgent: true } || MayMissJump();
        if (clock.MonotonicMicros < _nextMicros - (isUrgent ? AskMicros - UrgentAskMicros : 0))
            return;
        _askedMicros = clock.MonotonicMicros;
        _nextMicros = _askedMicros + AskMicros;
        _repeatMicros = Math.Clamp(2 * _repeatMicros, RepeatMicrosMin, UrgentAskMicros);
        foreach (Member member in Others())
        {
            StatusRequest question = Resources?.Request() ?? new StatusRequest();
            question.NotHeard = node.Peers.Any(peer => peer.Id == member.Id && !peer.RecentlyActive && !peer.IsAwaited);
            question.LagSkippedAtMicros = Log?.LagSkippedAtMicros ?? 0;
            question.PauseJumps = Log?.Jumps.ToByteString() ?? ByteString.Empty;
            Action<Status>? answered = Removals?.Ask(member.Id, question);
            forwarding.Ask(
                member.Id, PeerMessageType.ForwardedRequest, new Request { Status = question }.ToByteArray(),
                answer => Take(member, answered, answer));
        }
    }

    /// <summary>
    /// Before each attempt at an operator's switch. A member may have been upgraded since it said that it lacks the
    /// version, so that answer is forgotten, and the next one counts for one refusal.
    /// </summary>
    public void AskAgain(long version)
    {
        foreach (NodeId member in _said.Keys.Where(member => _said[member].CommandVersion < version).ToArray())
        {
            if (_askedAgain.Remove(member))
                continue;
            _askedAgain.Add(member);
            _said.Remove(member);
        }
    }

    /// <summary>Whether a command may go into the log.</summary>
    /// <param name="version">Its version.</param>
    /// <param name="message">Cause, where it may not.</param>
    /// <param name="cure">What to do then.</param>
    /// <param name="needsAllAnswers">Whether a member that is down and has not answered keeps it out.</param>
    public Code Check(byte version, out string message, out string cure, bool needsAllAnswers = false)
    {
        (message, cure) = ("", "");
        if (version == 0)
            return Code.Ok;
        if (version >= Unsupported?.FromVersion)
        {
            (message, cure) = (Unsupported.Message, Unsupported.Cure);
            return Code.Refused;
        }
        foreach (Member member in Others())
        {
            // Of a founder the incarnation may not be known yet.
            if (_said.TryGetValue(member.Id, out Said said)
                && (said.Incarnation == member.Incarnation || member.Incarnation == 0))
            {
                if (said.CommandVersion >= version)
                    continue;
                message = $"{member.Id} does not support this command yet: it supports versions up to "
                    + $"{said.CommandVersion}, and the command has version {version}";
                cure = "Install the newer program on every member first";
                return Code.Refused;
            }
            if (!node.Peers.Any(peer => peer.Id == member.Id && peer.RecentlyActive))
            {
                if (!needsAllAnswers)
                    continue;
                message = $"{member.Id} does not answer, so the leader cannot tell which commands it supports";
                cure = $"Start {member.Id} with the newer program, or remove it from the cluster";
                return Code.Refused;
            }
            _nextMicros = Math.Min(_nextMicros, _askedMicros + _repeatMicros);
            message = $"{member.Id} has not yet reported whether it supports this command";
            cure = Responder.TryLater;
            return Code.Overloaded;
        }
        return Code.Ok;
    }

    // A member that needs a snapshot must hear of it before it can be elected.
    private bool MayMissJump() => Log is { LagSkippedAtMicros: > 0 } or { Jumps.All.Count: > 0 }
        && node.Peers.Any(peer => peer.RecentlyActive && peer.Match.Next < Log.FirstIndex);

    private IEnumerable<Member> Others() =>
        node.Configuration.All.Where(member => member.Id != options.Id && member.Kind != MemberKind.Observer);

    private void Take(Member member, Action<Status>? answered, ReadOnlySpan<byte> answer)
    {
        if (answer.IsEmpty || !TryRead(answer, out Status? said))
            return;
        // A version that knows of none of this refuses the question.
        if (said is null)
        {
            _said[member.Id] = new Said(member.Incarnation, 0);
            Learners?.Take(member.Id, member.Incarnation, quotaBytes: 0);
            return;
        }
        if (said.Id != member.Id.Value)
            return;
        _said[member.Id] = new Said(said.Incarnation, said.CommandVersion);
        Resources?.Take(member.Id, said);
        answered?.Invoke(said);
        Learners?.Take(member.Id, said.Incarnation, said.MemoryQuotaBytes);
        Compare(member.Id, said);
    }

    private static bool TryRead(ReadOnlySpan<byte> answer, out Status? said)
    {
        said = null;
        if (Response.Parser.ParseOrNull(answer) is not { } response)
            return false;
        return response.Code != Code.Ok || (said = Status.Parser.ParseOrNull(response.Payload.Span)) is not null;
    }

    private void Compare(NodeId member, Status said)
    {
        for (int i = state.Marks.All.Count - 1; i >= 0; i--)
        {
            StateMark own = state.Marks.All[i];
            if (said.Marks.FirstOrDefault(mark => mark.Index == own.Index.Value) is not { } other)
                continue;
            string digest = Text(own.Digest);
            if (!state.Machine.IsDigest(own.Digest) && digest == other.Digest)
                SayNoDigest();
            else if (digest == other.Digest)
                _differing.Remove(member);
            else if (_differing.Add(member))
                logger.StatesDiffer(options.Id, member, own.Index, other.Digest, digest);
            return;
        }
    }

    private void SayNoDigest()
    {
        if (!_saidNoDigest)
            logger.NoDigest(options.Id);
        _saidNoDigest = true;
    }

    private static string Text(ulong digest) => digest.ToString("x16", CultureInfo.InvariantCulture);
}
