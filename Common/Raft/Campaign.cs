namespace Chorus.Raft;

/// <summary>What a pre-candidate and a candidate do.</summary>
/// <remarks>
/// Raft §5.2; pre-vote: dissertation §9.6; what the vote of a founder is worth that nobody has pinned:
/// <c>docs/design/consensus.md</c>.
/// </remarks>
internal sealed class Campaign(NodeState state)
{
    /// <summary>Ticks between two reports about a founder that is missing.</summary>
    private const ulong ReportTicks = 500;

    private readonly Ballot _preVotes = new(state);
    private readonly Ballot _votes = new(state);
    private ulong _electionBeganAt;
    private Term _askedInTerm;
    private ulong _askedUntil;
    private ulong? _reportedAt;

    private bool IsFounding => state.Configuration.AllVoters.Any(voter => !_votes.IsPinned(voter));

    /// <summary>Starts: asks around first; the only voter need not ask.</summary>
    public void Start()
    {
        if (state.Configuration.IsOnlyVoter(state.Self))
        {
            Elect(byTransfer: false);
            return;
        }
        if (IsFounding)
            ReportMissingFounder();
        if (state.Role == Role.Follower)
            _votes.Close();
        state.BecomePreCandidate();
        _preVotes.Open();
        _askedInTerm = state.Term;
        _askedUntil = state.Now;
        foreach (NodeId voter in state.Configuration.AllVoters)
        {
            if (voter != state.Self)
            {
                // After the hard state: a node whose disk hangs must not bring others to give up on their
                // leader.
                state.Send(
                    new PreVoteRequest(
                        state.Self, state.Incarnation, voter, state.Term.Next,
                        state.Log.Last, state.Log.LastTerm),
                    afterHardState: true);
            }
        }
    }

    /// <summary>Campaigns at once, because the leader wants it: nobody is asked whether it still leads.</summary>
    /// <remarks>Raft dissertation §3.10.</remarks>
    public void StartForTransfer() => Elect(byTransfer: true);

    /// <summary>One tick has passed.</summary>
    public void Tick()
    {
        state.Timer.Tick();
        _askedUntil = state.Now;
        if (!state.HasTimedOut || state.IsSavingVote)
            return;
        if (state.MayCampaign)
            Start();
        else
            state.BecomeFollower(state.Term, NodeId.None);
    }

    /// <summary>
    /// Whether this node goes before a pre-candidate whose request has crossed its own. If each granted the other's,
    /// both would vote for themselves, and on a long link most requests cross.
    /// </summary>
    /// <remarks>It ends with the rival's response, so a node that cannot win holds up no other.</remarks>
    public bool Precedes(PreVoteRequest m) => state.Role == Role.PreCandidate
        && (m.Term, m.LastTerm, m.LastIndex) == (state.Term.Next, state.Log.LastTerm, state.Log.Last)
        && state.Self.CompareTo(m.From) < 0
        && state.Configuration.IsVoter(m.From) && !_preVotes.HasAnswered(m.From);

    /// <summary>Counts what a voter would do.</summary>
    public void OnPreVoteResponse(PreVoteResponse m)
    {
        if (m.From == state.Leader && state.Term == _askedInTerm)
            state.Timeouts.ResponseCameLate(state.Now - _askedUntil, state.Now);
        if (state.Role != Role.PreCandidate || (m.Granted && m.Term != state.Term.Next))
            return;
        switch (_preVotes.Count(m.From, m.Granted))
        {
            case VoteOutcome.Won when state.MayCampaign:
                Elect(byTransfer: false);
                break;
            case VoteOutcome.Won or VoteOutcome.Lost:
                state.BecomeFollower(state.Term, NodeId.None);
                break;
        }
    }

    /// <summary>Counts a vote of this term.</summary>
    /// <remarks>
    /// Late votes count while the candidate asks for pre-votes for the next term: asking changes neither its term nor
    /// its log. So an election that is merely slow is not given up.
    /// </remarks>
    public void OnVoteResponse(VoteResponse m)
    {
        if (state.Role == Role.Follower || !_votes.IsOpen || m.Term != state.Term)
            return;
        switch (_votes.Count(m.From, m.Granted))
        {
            case VoteOutcome.Won:
                Win();
                break;
            case VoteOutcome.Lost when state.Role == Role.Candidate:
                state.BecomeFollower(state.Term, NodeId.None);
                break;
        }
    }

    /// <summary>
    /// The own vote is durable. The only voter is elected by it, and not before: a term that a crash makes it forget
    /// would be led twice, with other entries, and a learner may have seen the first ones.
    /// </summary>
    public void OnOwnVoteDurable()
    {
        if (_votes.Tally() == VoteOutcome.Won)
            Win();
    }

    private void Elect(bool byTransfer)
    {
        state.BecomeCandidate();
        _votes.Open();
        _electionBeganAt = state.Now;
        foreach (NodeId voter in state.Configuration.AllVoters)
        {
            if (voter != state.Self)
            {
                state.Send(
                    new VoteRequest(
                        state.Self, state.Incarnation, voter, state.Term, state.Log.Last, state.Log.LastTerm,
                        byTransfer),
                    afterHardState: true);
            }
        }
    }

    private void Win()
    {
        _votes.Close();
        // The first responses to the new leader may take as long as the votes did.
        state.Timeouts.Election.RaiseTo(2 * (state.Now - _electionBeganAt));
        state.BecomeLeader();
    }

    /// <summary>Names a founder that did not answer when it was last asked.</summary>
    private void ReportMissingFounder()
    {
        if (!_preVotes.IsOpen || (_reportedAt is { } last && state.Now - last < ReportTicks))
            return;
        foreach (NodeId voter in state.Configuration.AllVoters)
        {
            if (_preVotes.HasAnswered(voter))
                continue;
            _reportedAt = state.Now;
            state.Emit(RaftEventKind.AwaitsFounder, voter, LogIndex.Zero);
            return;
        }
    }
}
