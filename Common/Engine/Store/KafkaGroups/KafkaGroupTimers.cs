using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The sessions and the rebalance timeout of a group. Not replicated: a timer begins when the leader first looks at it,
/// so heartbeats write nothing, and a new leader restarts all timers.
/// </summary>
internal sealed class KafkaGroupTimers(KafkaGroupInfo group)
{
    // While many members join, each plan is outdated by the time that it is applied.
    private const long PlanPauseMicros = 50_000;

    private readonly Dictionary<string, long> _heardMicros = [];
    private readonly Dictionary<string, long> _revokedMicros = [];
    private long _nextPlanMicros;
    private (ulong PhaseVersion, long SinceMicros) _phase;
    private (int Count, long SinceMicros) _members;

    /// <summary>Restarts a member's session.</summary>
    public void Restart(string member) => _heardMicros.Remove(member);

    /// <summary>A member has released a partition, and gets its rebalance timeout anew for any others.</summary>
    public void NoteRelease(string member) => _revokedMicros.Remove(member);

    /// <summary>Restarts all timers of a member, or forgets one that was removed.</summary>
    public void Forget(string member)
    {
        _heardMicros.Remove(member);
        _revokedMicros.Remove(member);
    }

    /// <summary>Restarts all timers.</summary>
    public void Restart()
    {
        _heardMicros.Clear();
        _revokedMicros.Clear();
        _phase = default;
    }

    /// <summary>The step that ends sessions or the phase, or else sets targets; null if none is due.</summary>
    /// <param name="nowMicros">Monotonic.</param>
    /// <param name="view">Of the group's table, if it has one.</param>
    public KafkaGroupStep? Due(long nowMicros, KafkaTableView? view)
    {
        KafkaGroupStep? step = null;
        bool awaitsMembers = group.Phase is KafkaPhase.Joining or KafkaPhase.Syncing;
        for (int i = 0; i < group.Members.Count + group.Invited.Count; i++)
        {
            KafkaMember member = i < group.Members.Count ? group.Members[i] : group.Invited[i - group.Members.Count];
            awaitsMembers |= member.Unsynced;
            bool isSilent = !_heardMicros.TryAdd(member.Id, nowMicros)
                && nowMicros - _heardMicros[member.Id] >= member.SessionMs * 1_000L;
            if (isSilent || (!member.IsClassic() && FailsToRelease(member, view!, nowMicros)))
                (step ??= new()).Members.Add(new KafkaMember { Id = member.Id });
        }
        if (awaitsMembers && HasPhaseEnded(nowMicros))
            (step ??= new()).PhaseVersion = group.PhaseVersion;
        step?.Kind = KafkaGroupStep.Types.Kind.Expire;
        if (step is not null || group.Table?.NeedsPlan() != true || nowMicros < _nextPlanMicros)
            return step;
        _nextPlanMicros = nowMicros + PlanPauseMicros;
        return KafkaPlanner.Plan(group);
    }

    private bool FailsToRelease(KafkaMember member, KafkaTableView view, long nowMicros)
    {
        if (!view.MustRelease(member))
        {
            _revokedMicros.Remove(member.Id);
            return false;
        }
        // The member is told only at its next heartbeat.
        long timeoutMs = member.RebalanceMs + KafkaGroupRules.HeartbeatMsOf(member);
        _revokedMicros.TryAdd(member.Id, nowMicros);
        return nowMicros - _revokedMicros[member.Id] >= timeoutMs * 1_000;
    }

    private bool HasPhaseEnded(long nowMicros)
    {
        if (_phase.PhaseVersion != group.PhaseVersion)
            (_phase, _members) = ((group.PhaseVersion, nowMicros), default);
        if (_members.Count != group.Members.Count)
            _members = (group.Members.Count, nowMicros);
        if (group.DelayMs > 0 && nowMicros - _members.SinceMicros >= group.DelayMs * 1_000L)
            return true;
        uint timeoutMs = group.Members.Max(member => member.IsClassic() ? member.RebalanceMs : 0);
        if (nowMicros - _phase.SinceMicros < timeoutMs * 1_000L)
            return false;
        // Without a table, static members that do not join stay, so with only those there is nothing to write.
        return group.Phase != KafkaPhase.Joining
            || group.Table is not null || group.Members.Any(member => member.Joined || member.Instance.Length == 0);
    }
}
