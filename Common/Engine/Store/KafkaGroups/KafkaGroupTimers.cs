using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The sessions and the rebalance timeout of a group. Not replicated: a timer begins when the leader first looks at it,
/// so heartbeats write nothing, and a new leader restarts all timers.
/// </summary>
internal sealed class KafkaGroupTimers(KafkaGroupInfo group)
{
    private readonly Dictionary<string, long> _heardMicros = [];
    private (ulong PhaseVersion, long SinceMicros) _phase;
    private (int Count, long SinceMicros) _members;

    /// <summary>Restarts a member's session, or forgets it.</summary>
    public void Restart(string member) => _heardMicros.Remove(member);

    /// <summary>Restarts all timers.</summary>
    public void Restart()
    {
        _heardMicros.Clear();
        _phase = default;
    }

    /// <summary>The step that ends sessions or the phase; null if nothing has run out.</summary>
    /// <param name="nowMicros">Monotonic.</param>
    public KafkaGroupStep? Due(long nowMicros)
    {
        KafkaGroupStep? step = null;
        bool awaitsMembers = group.Phase is KafkaPhase.Joining or KafkaPhase.Syncing;
        for (int i = 0; i < group.Members.Count + group.Invited.Count; i++)
        {
            KafkaMember member = i < group.Members.Count ? group.Members[i] : group.Invited[i - group.Members.Count];
            awaitsMembers |= member.Unsynced && !KafkaGroupMutants.SilentFollowersStay;
            if (!_heardMicros.TryAdd(member.Id, nowMicros) && !KafkaGroupMutants.SessionsNeverEnd
                && nowMicros - _heardMicros[member.Id] >= member.SessionMs * 1_000L)
                (step ??= new()).Members.Add(new KafkaMember { Id = member.Id });
        }
        if (awaitsMembers && HasPhaseEnded(nowMicros))
            (step ??= new()).PhaseVersion = group.PhaseVersion;
        step?.Kind = KafkaGroupStep.Types.Kind.Expire;
        return step;
    }

    private bool HasPhaseEnded(long nowMicros)
    {
        if (_phase.PhaseVersion != group.PhaseVersion)
            (_phase, _members) = ((group.PhaseVersion, nowMicros), default);
        if (_members.Count != group.Members.Count)
            _members = (group.Members.Count, nowMicros);
        if (group.DelayMs > 0 && nowMicros - _members.SinceMicros >= group.DelayMs * 1_000L)
            return true;
        if (nowMicros - _phase.SinceMicros < group.Members.Max(member => member.RebalanceMs) * 1_000L)
            return false;
        // Static members that do not join stay, so with only those there is nothing to write.
        return group.Phase == KafkaPhase.Joining
            ? group.Members.Any(member => member.Joined || member.Instance.Length == 0)
                && !KafkaGroupMutants.JoiningNeverEnds
            : group.Phase == KafkaPhase.Stable || !KafkaGroupMutants.SyncingNeverEnds;
    }
}
