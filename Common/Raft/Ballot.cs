namespace Chorus.Raft;

/// <summary>Counts the votes, or the pre-votes, for this node.</summary>
internal sealed class Ballot(NodeState state)
{
    private readonly List<NodeId> _granted = [];
    private readonly List<NodeId> _refused = [];

    /// <summary>Whether a count is under way.</summary>
    public bool IsOpen => _granted.Count > 0;

    /// <summary>Begins a count, with the node's own vote.</summary>
    public void Open()
    {
        Close();
        _granted.Add(state.Self);
    }

    public void Close()
    {
        _granted.Clear();
        _refused.Clear();
    }

    public bool HasAnswered(NodeId voter) => _granted.Contains(voter) || _refused.Contains(voter);

    public VoteOutcome Count(NodeId from, bool granted)
    {
        if (state.Configuration.IsVoter(from) && !HasAnswered(from))
            (granted ? _granted : _refused).Add(from);
        return Tally();
    }

    /// <remarks>Raft §6: a joint configuration wants a majority of each half.</remarks>
    public VoteOutcome Tally()
    {
        Configuration configuration = state.Configuration;
        VoteOutcome outcome = Tally(configuration, configuration.IsTargetVoter);
        return configuration.Previous is not { } previous
            ? outcome
            : Quorum.Both(outcome, Tally(previous, configuration.IsPreviousVoter));
    }

    /// <remarks>
    /// A founder that nobody has pinned may have lost its disk, this node included, and with it what it acknowledged:
    /// its vote counts for something only together with those of all others.
    /// </remarks>
    private VoteOutcome Tally(Configuration half, Func<NodeId, bool> counts)
    {
        int voters = half.Voters.Count;
        int granted = _granted.Count(counts);
        int refused = _refused.Count(counts);
        int pinned = _granted.Count(voter => counts(voter) && IsPinned(voter));
        return Quorum.Either(Quorum.Tally(voters, pinned, refused), Quorum.TallyAll(voters, granted, refused));
    }

    public bool IsPinned(NodeId voter) => state.Configuration.Find(voter) is { Incarnation: not 0 };
}
