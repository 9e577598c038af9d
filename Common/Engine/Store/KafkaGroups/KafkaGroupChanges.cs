using Chorus.Common.Protocol;
using Google.Protobuf;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Common.KeyValue;

/// <summary>Carries out one valid step on a group, and takes its classic members through their phases.</summary>
/// <remarks>
/// <code>
/// Empty ─ join ─► Joining ─ all have joined, or timeout ─► Syncing ─ the leader's assignment ─► Stable
///                    ▲───────── a member comes, changes or goes ─┴──────────────────────────────────┘
/// </code>
/// While the group has a table, the server assigns, and a generation is stable from its beginning.
/// </remarks>
/// <param name="group">The group.</param>
/// <param name="version">The version of the command, which also rises when the slot moves to another cluster.</param>
/// <param name="roomBytes">How much the group may grow.</param>
internal sealed class KafkaGroupChanges(KafkaGroup group, ulong version, long roomBytes)
{
    private readonly KafkaGroupInfo _info = group.Info;
    private readonly bool _hadTable = group.Info.Table is not null;

    private KafkaTableChanges? Table => _info.Table is null ? null : new KafkaTableChanges(_info);

    // Whether this step has passed the assigning from a client to the server, or back.
    private bool HasMigrated => _hadTable != (_info.Table is not null);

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
            case Kind.Beat:
                reply.Error = Beat(step, reply);
                break;
            case Kind.Depart:
                reply.Error = new KafkaBeats(group, version, roomBytes).Depart(step.Caller);
                break;
            case Kind.Assign:
                Table?.Assign(step.Plan, version);
                break;
            default:
                Remove(step, reply);
                break;
        }
        // Each new connection writes a LEAVE that names nobody.
        if (reply.Error != Error.None || step is { Kind: Kind.Leave, Members.Count: 0 })
            return reply;
        group.DropView();
        bool haveAllSynced = _info.Phase == KafkaPhase.Stable && !group.Classic.Any(one => one.Unsynced);
        if (haveAllSynced && Table?.NeedsGeneration([.. group.Classic]) == true)
            Begin(KafkaPhase.Joining);
        return reply;
    }

    private static bool Supports(KafkaMember member, string protocol) =>
        member.Protocols.Any(one => one.Name == protocol);

    private Error Beat(KafkaGroupStep step, KafkaGroupReply reply)
    {
        int classicCount = group.Classic.Count();
        Error error = new KafkaBeats(group, version, roomBytes).Beat(step);
        if (error != Error.None)
            return error;
        Advance(classicCount, hasPhaseEnded: false);
        // Sessions store this reply, so the port asks for the member's partitions in a query.
        reply.Generation = group.Find(step.Caller.Id)!.Epoch;
        return Error.None;
    }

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
            if (known is not null && known.Id != step.Replaces)
            {
                reply.Member = known.Id;
                return Error.CoordinatorLoadInProgress;
            }
        }
        else if ((invited is null || member.Instance.Length > 0)
            && group.IdentifyClassic(member.Id, member.Instance, out known) is not Error.None and var error)
            return error;
        if (!Fits(step, known))
            return Error.InconsistentGroupProtocol;
        if (_hadTable && step.Kind != Kind.Invite && step.Subscription is null)
            return Error.UnsupportedVersion;
        bool isInvitation = step.Kind == Kind.Invite;
        if (isInvitation)
            member = new KafkaMember { Id = member.Id, SessionMs = member.SessionMs };
        if (known is not null)
            (member.Instance, member.Assignment, member.Joined) = (known.Instance, known.Assignment, known.Joined);
        member.Unsynced = known?.Id == member.Id && known.Unsynced;
        member.Number = known?.Number ?? KafkaGroupViews.Nobody;
        member.Granted = known?.Granted;
        KafkaMember? before = known ?? invited;
        long subscriptionBytes = KafkaRoster.GrowthBytes(_info, known, step.Subscription, _hadTable);
        if (!HasRoom(subscriptionBytes + member.CalculateSize() - (before?.CalculateSize() ?? 0))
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
        if (_hadTable && !KafkaGroup.IsPlainConsumer(step.ProtocolType, step.Member))
            return false;
        KafkaMember[] others = [.. group.Classic.Where(other => !ReferenceEquals(other, known))];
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
        group.Timers.Forget(known?.Id ?? member.Id);
        KafkaRoster.Subscribe(_info, member, step.Subscription);
        bool hasSameTopics = known?.Subscription == member.Subscription;
        if (known?.Id != member.Id || !hasSameTopics)
            KafkaRoster.FollowMembers(_info);
        if (known is not null && known.Id != member.Id)
            (_info.Fence, _info.Leader) = (version, _info.Leader == known.Id ? member.Id : _info.Leader);
        bool isSameType = _info.ProtocolType == step.ProtocolType;
        _info.ProtocolType = step.ProtocolType;
        if (known is not null && known.IsClassic() && isSameType && KeepsGeneration(known, member, hasSameTopics))
            return _info.Generation;
        uint delayMs = _info.Phase == KafkaPhase.Empty && !_hadTable ? step.DelayMs : _info.DelayMs;
        if (_info.Phase != KafkaPhase.Joining)
            Begin(KafkaPhase.Joining);
        (member.Joined, _info.DelayMs) = (true, delayMs);
        int awaited = _info.Generation + 1;
        if (delayMs == 0 && group.Classic.All(one => one.Joined))
            BeginGeneration();
        return awaited;
    }

    // The leader joins again when the topics have changed. It cannot assign to an id that it was not told.
    // What the server has granted names topics only by name, so it passes only to a process with the same topics.
    private bool KeepsGeneration(KafkaMember known, KafkaMember member, bool hasSameTopics) => known.Id != member.Id
        ? _info.Phase == KafkaPhase.Stable && ChooseProtocol() == _info.Protocol && (hasSameTopics || !_hadTable)
        : known.Protocols.Equals(member.Protocols) && hasSameTopics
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
        int classicCount = group.Classic.Count();
        foreach (KafkaMember named in step.Members)
            reply.Errors.Add(Remove(named.Id, named.Instance));
        bool hasEnded = step.Kind == Kind.Expire && step.PhaseVersion == _info.PhaseVersion;
        foreach (KafkaMember late in group.Classic.Where(one => hasEnded && IsLate(one)).ToArray())
            Remove(late.Id, "");
        if (_info.Members.Count < count)
            KafkaRoster.FollowMembers(_info);
        Advance(classicCount, hasEnded);
    }

    // Goes on after classic members may have been removed, or the table may have come or gone.
    private void Advance(int classicCountBefore, bool hasPhaseEnded)
    {
        int count = group.Classic.Count();
        bool hasChanged = count < classicCountBefore || HasMigrated;
        if (count == 0)
        {
            if (hasChanged)
                BeginGeneration();
        }
        else if (_info.Phase != KafkaPhase.Joining)
        {
            if (hasChanged)
                Begin(KafkaPhase.Joining);
        }
        else if (IsJoiningOver(hasPhaseEnded))
            BeginGeneration();
    }

    private bool IsJoiningOver(bool hasTimedOut) => hasTimedOut
        ? group.Classic.Any(one => one.Joined)
        : _info.DelayMs == 0 && group.Classic.All(one => one.Joined);

    // With a table, a static member that does not join would keep its partitions from their targets.
    private bool IsLate(KafkaMember member) => _info.Phase == KafkaPhase.Joining
        ? !member.Joined && (member.Instance.Length == 0 || _hadTable)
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
        group.Timers.Forget(id);
        return Error.None;
    }

    private void BeginGeneration()
    {
        KafkaMember[] classic = [.. group.Classic];
        _info.Protocol = classic.Length == 0 ? "" : ChooseProtocol();
        _info.Assigned = _info.Table is not null;
        if (_info.Assigned)
            _info.Leader = "";
        else if (group.Find(_info.Leader) is not { Joined: true })
            _info.Leader = classic.FirstOrDefault(member => member.Joined)?.Id ?? "";
        foreach (KafkaMember member in classic)
        {
            (member.Unsynced, member.Joined, member.Assignment) = (member.Joined, false, ByteString.Empty);
            member.Granted = null;
        }
        Table?.AssignGeneration(classic);
        foreach (KafkaMember member in classic)
            member.Claimed = null;
        (_info.Generation, _info.Fence) = (_info.Generation + 1, version);
        if (classic.Length == 0)
            Begin(KafkaPhase.Empty);
        else
            Begin(_info.Assigned ? KafkaPhase.Stable : KafkaPhase.Syncing);
    }

    private void Begin(KafkaPhase phase) => (_info.Phase, _info.PhaseVersion, _info.DelayMs) = (phase, version, 0);

    // Each member votes for the first of its protocols that all support. The oldest voter breaks a tie.
    private string ChooseProtocol()
    {
        HashSet<string> common = [.. group.Classic.First().Protocols.Select(protocol => protocol.Name)];
        foreach (KafkaMember member in group.Classic)
            common.IntersectWith(member.Protocols.Select(protocol => protocol.Name));
        return group.Classic.GroupBy(member => member.Protocols.First(one => common.Contains(one.Name)).Name)
            .MaxBy(votes => votes.Count())!.Key;
    }
}
