namespace Chorus.Raft;

/// <summary>
/// Refuses terms that no election has brought about. A term never falls, so one message that named the last one would
/// leave its receivers, and by and by the whole cluster, without a term to elect anybody in, over every restart.
/// </summary>
/// <remarks>
/// No honest node is locked out. A term rises by one with each election, and an election takes longer than <see
/// cref="RaftOptions.ElectionTimeoutTicks"/>, three ticks at least: with ticks of a millisecond a cluster that does
/// nothing but elect needs a hundred years for <see cref="AheadMax"/>, so nobody has been away for so long. Pre-votes
/// name a term, and raise none. A node with an empty log may come to a cluster whose terms are far on for whatever
/// reason: it believes the first that it hears. Whoever is refused nevertheless got its term from such a message, and
/// is refused alone.
/// </remarks>
internal sealed class FarTermGate(NodeState state)
{
    /// <summary>How far a term may be ahead of the own one.</summary>
    public const ulong AheadMax = 1UL << 40;

    /// <summary>Ticks between two reports.</summary>
    private const ulong ReportTicks = 1_000;

    private ulong? _reportedAt;

    /// <summary>Whether a message is of a term that elections may have reached.</summary>
    public bool Admits(Message message)
    {
        if (message.Term <= state.Term || message.Term.Value - state.Term.Value <= AheadMax
            || state.Log.Last == LogIndex.Zero)
            return true;
        state.Refused++;
        if (_reportedAt is { } last && state.Now - last < ReportTicks)
            return false;
        _reportedAt = state.Now;
        state.Effects.Events.Add(new RaftEvent(RaftEventKind.TermTooFar, message.From, message.Term, LogIndex.Zero));
        return false;
    }
}
