using Chorus.Common.Protocol;
using Google.Protobuf;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Common.KeyValue;

/// <summary>Carries out one valid step on a group, by the rules of Kafka's classic protocol.</summary>
/// <remarks>
/// <code>
/// Empty ─ join ─► Joining ─ all have joined, or timeout ─► Syncing ─ the leader's assignment ─► Stable
///                    ▲───────── a member comes, changes or goes ─┴──────────────────────────────────┘
/// </code>
/// </remarks>
/// <param name="group">The group.</param>
/// <param name="version">The version of the command, which also rises when the slot moves to another cluster.</param>
/// <param name="roomBytes">How much the group may grow.</param>
internal sealed class KafkaGroupChanges(KafkaGroup group, ulong version, long roomBytes)
{
    private readonly KafkaGroupInfo _info = group.Info;

    /// <summary>Carries it out. A step that ends with an error has changed nothing.</summary>
    public KafkaGroupReply Apply(KafkaGroupStep step)
    {
        var reply = new KafkaGroupReply();
        switch (step.Kind)
        {
            case Kind.Invite or Kind.Add or Kind.Join:
                reply.Error = Join(step, reply);
                break;
            case Kind.Sync:
                reply.Error = Sync(step);
                break;
            default:
                Remove(step, reply);
                break;
        }
        return reply;
    }

    private static bool Supports(KafkaMember member, string protocol) =>
        member.Protocols.Any(one => one.Name == protocol);

    private Error Join(KafkaGroupStep step, KafkaGroupReply reply)
    {
        KafkaMember member = step.Member;
        KafkaMember? invited = _info.Invited.FirstOrDefault(one => one.Id == member.Id);
        KafkaMember? known = null;
        if (step.Kind != Kind.Join)
        {
            if (invited is not null || group.Find(member.Id) is not null)
                return Error.UnknownMemberId;
            known = step.Kind == Kind.Add ? group.FindInstance(member.Instance) : null;
            // A delayed join must not fence the process that has joined since.
            if (known is not null && known.Id != step.Replaces && !KafkaGroupMutants.LateJoinsReplace)
            {
                reply.Member = known.Id;
                return Error.CoordinatorLoadInProgress;
            }
        }
        else if ((invited is null || member.Instance.Length > 0)
            && group.Identify(member.Id, member.Instance, out known) is not Error.None and var error
            && !(KafkaGroupMutants.RemovedMembersReturn && known is null))
            return error;
        if (!Fits(step, known))
            return Error.InconsistentGroupProtocol;
        bool isInvitation = step.Kind == Kind.Invite && !KafkaGroupMutants.InvitedMembersJoin;
        if (isInvitation)
            member = new KafkaMember { Id = member.Id, SessionMs = member.SessionMs };
        if (known is not null)
            (member.Instance, member.Assignment, member.Joined) = (known.Instance, known.Assignment, known.Joined);
        member.Unsynced = known?.Id == member.Id && known.Unsynced;
        KafkaMember? before = known ?? invited;
        if (!HasRoom(member.CalculateSize() - (before?.CalculateSize() ?? 0))
            || (before is null && _info.Members.Count + _info.Invited.Count >= KafkaGroupRules.MembersMax))
            return Error.GroupMaxSizeReached;
        if (isInvitation)
            _info.Invited.Add(member);
        else
            reply.Generation = Admit(step, known, invited);
        return Error.None;
    }

    private bool HasRoom(long growthBytes) => growthBytes <= Math.Max(0, roomBytes);

    private bool Fits(KafkaGroupStep step, KafkaMember? known)
    {
        KafkaMember[] others = [.. _info.Members.Where(other => !ReferenceEquals(other, known))];
        return others.Length == 0 || (step.ProtocolType == _info.ProtocolType
            && step.Member.Protocols.Any(protocol => others.All(other => Supports(other, protocol.Name))));
    }

    // Returns the generation that the member waits for.
    private int Admit(KafkaGroupStep step, KafkaMember? known, KafkaMember? invited)
    {
        KafkaMember member = step.Member;
        if (invited is not null)
            _info.Invited.Remove(invited);
        if (known is null)
            _info.Members.Add(member);
        else
            _info.Members[_info.Members.IndexOf(known)] = member;
        group.Timers.Restart(known?.Id ?? member.Id);
        if (known is not null && known.Id != member.Id)
            (_info.Fence, _info.Leader) = (version, _info.Leader == known.Id ? member.Id : _info.Leader);
        bool isSameType = _info.ProtocolType == step.ProtocolType;
        _info.ProtocolType = step.ProtocolType;
        if (known is not null && isSameType && KeepsGeneration(known, member))
            return _info.Generation;
        uint delayMs = _info.Phase == KafkaPhase.Empty ? step.DelayMs : _info.DelayMs;
        if (_info.Phase != KafkaPhase.Joining || KafkaGroupMutants.JoinsProlongRebalances)
            Begin(KafkaPhase.Joining);
        (member.Joined, _info.DelayMs) = (true, delayMs);
        int awaited = _info.Generation + 1;
        if (delayMs == 0 && _info.Members.All(one => one.Joined))
            BeginGeneration();
        return awaited;
    }

    // The leader joins again when the topics have changed. It cannot assign to an id that it was not told.
    private bool KeepsGeneration(KafkaMember known, KafkaMember member) => known.Id != member.Id
        ? _info.Phase == KafkaPhase.Stable && ChooseProtocol() == _info.Protocol
        : known.Protocols.Equals(member.Protocols) && !KafkaGroupMutants.UnchangedJoinsRebalance
            && (_info.Phase == KafkaPhase.Syncing || (_info.Phase == KafkaPhase.Stable && member.Id != _info.Leader));

    private Error Sync(KafkaGroupStep step)
    {
        if (group.Check(step.Caller, out KafkaMember? caller) is not Error.None and var error)
            return error;
        if (_info.Phase == KafkaPhase.Joining && !_info.Assigned)
            return Error.RebalanceInProgress;
        if (_info.Phase == KafkaPhase.Syncing && caller!.Id == _info.Leader && !TryAssign(step))
            return Error.GroupMaxSizeReached;
        caller!.Unsynced = false;
        return Error.None;
    }

    private bool TryAssign(KafkaGroupStep step)
    {
        Dictionary<string, ByteString> assignments = [];
        foreach (KafkaMember named in step.Members)
            assignments[named.Id] = named.Assignment;
        if (!HasRoom(assignments.Values.Sum(assignment => (long)assignment.Length)))
            return false;
        foreach (KafkaMember member in _info.Members)
            member.Assignment = assignments.GetValueOrDefault(member.Id, ByteString.Empty);
        // The timeout of syncing goes on, for the followers that have not asked yet.
        (_info.Assigned, _info.Phase) = (true, KafkaPhase.Stable);
        return true;
    }

    private void Remove(KafkaGroupStep step, KafkaGroupReply reply)
    {
        int count = _info.Members.Count;
        foreach (KafkaMember named in step.Members)
            reply.Errors.Add(Remove(named.Id, named.Instance));
        bool hasEnded = step.Kind == Kind.Expire && step.PhaseVersion == _info.PhaseVersion;
        foreach (KafkaMember late in _info.Members.Where(one => hasEnded && IsLate(one)).ToArray())
            Remove(late.Id, "");
        if (_info.Members.Count == 0)
        {
            if (count > 0)
                BeginGeneration();
        }
        else if (_info.Phase != KafkaPhase.Joining)
        {
            if (_info.Members.Count < count)
                Begin(KafkaPhase.Joining);
        }
        else if (hasEnded
            ? _info.Members.Any(one => one.Joined)
            : _info.DelayMs == 0 && _info.Members.All(one => one.Joined))
            BeginGeneration();
    }

    private bool IsLate(KafkaMember member) => _info.Phase == KafkaPhase.Joining
        ? !member.Joined && (member.Instance.Length == 0 || KafkaGroupMutants.StaticLatecomersRemoved)
        : member.Unsynced;

    // An operator names a static member by its instance alone.
    private Error Remove(string id, string instance)
    {
        if (_info.Invited.FirstOrDefault(one => one.Id == id) is { } invited)
            _info.Invited.Remove(invited);
        else if (group.Identify(id, instance, out KafkaMember? member) is not Error.None and var error
            && (member is null || id.Length > 0))
            return error;
        else
        {
            _info.Members.Remove(member!);
            (id, _info.Fence) = (member!.Id, version);
        }
        group.Timers.Restart(id);
        return Error.None;
    }

    private void BeginGeneration()
    {
        bool isEmpty = _info.Members.Count == 0;
        _info.Protocol = isEmpty ? "" : ChooseProtocol();
        if (group.Find(_info.Leader) is not { Joined: true })
            _info.Leader = _info.Members.FirstOrDefault(member => member.Joined)?.Id ?? "";
        foreach (KafkaMember member in _info.Members)
            (member.Unsynced, member.Joined, member.Assignment) = (member.Joined, false, ByteString.Empty);
        (_info.Generation, _info.Assigned, _info.Fence) = (_info.Generation + 1, false, version);
        Begin(isEmpty ? KafkaPhase.Empty : KafkaPhase.Syncing);
    }

    private void Begin(KafkaPhase phase) => (_info.Phase, _info.PhaseVersion, _info.DelayMs) = (phase, version, 0);

    // Each member votes for the first of its protocols that all support. The oldest voter breaks a tie.
    private string ChooseProtocol()
    {
        HashSet<string> common = [.. _info.Members[0].Protocols.Select(protocol => protocol.Name)];
        foreach (KafkaMember member in _info.Members)
            common.IntersectWith(member.Protocols.Select(protocol => protocol.Name));
        return _info.Members.GroupBy(member => member.Protocols.First(one => common.Contains(one.Name)).Name)
            .MaxBy(votes => votes.Count())!.Key;
    }
}
