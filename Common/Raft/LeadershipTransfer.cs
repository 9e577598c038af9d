namespace Chorus.Raft;

/// <summary>
/// How a leader hands over: takes no more proposals, waits until the next leader has all entries, and tells it to
/// campaign at once. What does not come about within <see cref="TimeoutTicks"/> is given up.
/// </summary>
/// <remarks>Raft dissertation §3.10.</remarks>
internal sealed class LeadershipTransfer(NodeState state, Replication replication, CommitPace pace)
{
    // The successor flushes two batches and then its vote, perhaps after a save of its commit index.
    private const ulong CommitsPerTransfer = 8;

    // In units of RaftOptions.DiskStallTicks: far longer than a flush of the slowest disk that is supported.
    private const ulong StalledUnits = 10;

    // The last attempt in which the successor did not catch up in time.
    private (NodeId Target, LogIndex Match, ulong TimeoutTicks) _failed = (NodeId.None, LogIndex.Zero, 0);
    private ulong _since;
    private bool _asked;

    /// <summary>Who is to lead next; none while no transfer is under way.</summary>
    public NodeId Target { get; private set; } = NodeId.None;

    /// <summary>Whether a transfer is under way.</summary>
    public bool IsUnderWay => !Target.IsNone;

    /// <summary>
    /// Whether a transfer has begun in this leadership, given up since or not. From then on no lease holds: a
    /// <see cref="TimeoutNow"/> may still be on its way, and who campaigns by it is voted for at once, however
    /// lately the voters have heard from this leader. Reads that ask a quorum are as safe as ever.
    /// </summary>
    public bool HasBegun { get; private set; }

    /// <summary>How long the current or the last transfer may take.</summary>
    public ulong TimeoutTicks { get; private set; } = (ulong)state.Options.ElectionTimeoutTicks;

    private ulong ExpectedTicks => Math.Min(CommitsPerTransfer * pace.CommitTicks, 2 * state.Timeouts.TicksMax);

    /// <summary>A leadership begins or ends.</summary>
    public void Reset()
    {
        Target = NodeId.None;
        HasBegun = false;
        _failed.Target = NodeId.None;
    }

    /// <summary>Begins a transfer.</summary>
    /// <param name="target">A voter; none: whoever has most of the log.</param>
    public TransferProposal Begin(NodeId target)
    {
        if (target == state.Self)
            return TransferProposal.AlreadyLeads;
        if (IsUnderWay)
            return TransferProposal.UnderWay;
        if (!target.IsNone && replication.Find(target) is not { IsVoter: true })
            return TransferProposal.NotVoter;
        if ((target.IsNone ? MostUpToDate() : Answering(target)) is not { } peer)
            return TransferProposal.Silent;
        if (HasStalled(peer) || state.HoldsCampaignsAt(peer.Id))
            return TransferProposal.Stalled;
        Target = peer.Id;
        HasBegun = true;
        _since = state.Now;
        TimeoutTicks = Math.Max(state.Timeouts.Longer.Ticks, ExpectedTicks);
        // Writes wait meanwhile, so only a successor that has made progress since its last attempt gets more time.
        if (_failed.Target == peer.Id && peer.Match > _failed.Match)
            TimeoutTicks = Math.Max(TimeoutTicks, Math.Min(2 * _failed.TimeoutTicks, state.Timeouts.TicksMax));
        _asked = false;
        state.Emit(RaftEventKind.TransferBegun, Target, state.Log.Last);
        return TransferProposal.Accepted;
    }

    /// <summary>One tick has passed.</summary>
    public void Tick()
    {
        if (!IsUnderWay)
            return;
        // The entries that are still under way may be larger than the last ones.
        TimeoutTicks = Math.Max(TimeoutTicks, ExpectedTicks);
        if (state.Now - _since < TimeoutTicks)
            return;
        // A successor that lacked nothing and still did not campaign would not do so with more time either.
        _failed = !_asked && Answering(Target) is { } peer
            ? (Target, peer.Match, TimeoutTicks)
            : (NodeId.None, LogIndex.Zero, 0);
        state.Emit(RaftEventKind.TransferAborted, Target, state.Log.Last);
        Target = NodeId.None;
    }

    /// <summary>Tells the next leader to campaign as soon as it lacks nothing.</summary>
    public void Advance()
    {
        if (!IsUnderWay || _asked || replication.Find(Target) is not { } peer || peer.Match < state.Log.Last)
            return;
        _asked = true;
        Ask(Target);
    }

    /// <summary>
    /// A leader that cannot go on, because its disk hangs, names its successor with its last words. Nothing
    /// waits for the disk here, and nothing is lost by it: who lacks a committed entry is not elected.
    /// </summary>
    public void NameSuccessor()
    {
        HasBegun = true;
        if (MostUpToDate() is { } peer)
            Ask(peer.Id);
    }

    private bool HasStalled(Progress peer) =>
        peer.Match < state.Commit && state.Now - peer.StoredAt >= StalledUnits * (ulong)state.Options.DiskStallTicks;

    private void Ask(NodeId target) =>
        state.Send(new TimeoutNow(state.Self, state.Incarnation, target, state.Term), afterHardState: false);

    // Of a leadership that has just begun nobody may have answered yet: that says nothing against anybody.
    private Progress? Answering(NodeId id) =>
        replication.Find(id) is { IsVoter: true } peer
        && state.Now - peer.AnsweredAt <= state.Timeouts.Longer.Ticks ? peer : null;

    private Progress? MostUpToDate()
    {
        Progress? best = null;
        foreach (Progress peer in replication.Peers)
        {
            if (Answering(peer.Id) is not null && (best is null || IsBetter(peer, best)))
                best = peer;
        }
        return best;
    }

    private bool IsBetter(Progress peer, Progress other)
    {
        bool holdsCampaigns = state.HoldsCampaignsAt(peer.Id);
        if (holdsCampaigns != state.HoldsCampaignsAt(other.Id))
            return !holdsCampaigns;
        return peer.Match > other.Match || (peer.Match == other.Match && PriorityOf(peer) > PriorityOf(other));
    }

    private int PriorityOf(Progress peer) => state.Configuration.Find(peer.Id)?.Priority ?? 0;
}
