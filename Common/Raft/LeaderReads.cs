namespace Chorus.Raft;

/// <summary>The reads that a leader answers for: its own clients', and those that members ask about.</summary>
/// <remarks>Raft dissertation §6.4.</remarks>
internal sealed class LeaderReads(NodeState state)
{
    private readonly ReadQueue _index = new(ReadKind.Index);
    private readonly ReadQueue _lease = new(ReadKind.Lease);
    private readonly BarrierReads _log = new();
    private readonly List<Asked> _asked = [];

    /// <summary>A question of a member: at most one a member and kind.</summary>
    private readonly record struct Asked(NodeId From, ReadKind Kind, ulong Ticket, ulong Own);

    /// <summary>Whether a round must begin for reads that wait.</summary>
    public bool NeedsRound => _index.NeedsRound || _lease.NeedsRound;

    /// <summary>Whether reads wait for a quorum to be heard, or for a lease.</summary>
    public bool AwaitsQuorum => _index.HasWaiting || _lease.HasWaiting;

    /// <summary>Takes in a read.</summary>
    /// <param name="kind">How it is to be answered for.</param>
    public ulong Register(ReadKind kind) => kind switch
    {
        ReadKind.Index => _index.Register(),
        ReadKind.Lease => _lease.Register(),
        _ => _log.Register(),
    };

    /// <summary>A member asks for what its own clients read.</summary>
    public void Register(ReadIndexRequest m)
    {
        int at = _asked.FindIndex(a => a.From == m.From && a.Kind == m.Kind);
        // Asked again because an answer seems lost, while the question waits: it keeps its place.
        if (at >= 0 && _asked[at].Ticket == m.Ticket)
            return;
        if (at >= 0)
            _asked.RemoveAt(at);
        _asked.Add(new Asked(m.From, m.Kind, m.Ticket, Register(m.Kind)));
    }

    /// <summary>The clock was read.</summary>
    public void ClockRead() => _lease.ClockRead();

    /// <summary>A round begins.</summary>
    public void RoundBegun(ulong round)
    {
        _index.RoundBegun(round, state.Commit);
        _lease.RoundBegun(round, state.Commit);
    }

    /// <summary>Makes the entry that reads through the log wait for.</summary>
    public void AddBarrier()
    {
        if (!_log.NeedsEntry)
            return;
        LogIndex index = state.AppendOwn(1);
        state.Effects.OwnEntries.Add(new OwnEntry(index, null));
        _log.EntryAdded(index);
    }

    /// <summary>Grants what may be answered.</summary>
    /// <param name="answered">Newest round that a quorum has answered.</param>
    /// <param name="leaseHolds">Whether the lease held when the clock was read last.</param>
    /// <param name="termStart">First entry of this term.</param>
    public void Grant(ulong answered, bool leaseHolds, LogIndex termStart)
    {
        if (_index.TryGrant(answered, termStart, state.Commit, out ReadGrant grant))
            Grant(grant);
        if (_lease.TryGrant(answered, termStart, state.Commit, out grant))
            Grant(grant);
        if (leaseHolds && _lease.TryGrantByLease(termStart, state.Commit, out grant))
            Grant(grant);
    }

    /// <summary>Grants the reads whose entry is committed.</summary>
    public void GrantCommitted()
    {
        if (_log.TryGrant(state.Commit, out ReadGrant grant))
            state.Effects.Reads.Add(grant);
    }

    /// <summary>Drops all that wait.</summary>
    /// <returns>Whether any did.</returns>
    public bool Drop()
    {
        _asked.Clear();
        return _index.Drop() | _lease.Drop() | _log.Drop();
    }

    private void Grant(in ReadGrant grant)
    {
        state.Effects.Reads.Add(grant);
        for (int i = 0; i < _asked.Count; i++)
        {
            Asked asked = _asked[i];
            if (asked.Kind != grant.Kind || asked.Own > grant.Ticket)
                continue;
            _asked.RemoveAt(i--);
            state.Send(
                new ReadIndexResponse(
                    state.Self, state.Incarnation, asked.From, state.Term, asked.Kind, asked.Ticket, grant.Index),
                afterHardState: false);
        }
    }
}

/// <summary>
/// Linearizable reads of one kind that wait until the leader knows that it still led after they were asked.
/// </summary>
/// <param name="kind">The kind.</param>
/// <remarks>Raft dissertation §6.4.</remarks>
internal sealed class ReadQueue(ReadKind kind)
{
    private readonly Queue<(ulong Round, ulong Ticket, LogIndex Commit)> _rounds = new();
    private ulong _given;
    private ulong _timed;
    private ulong _assigned;
    private ulong _granted;

    /// <summary>Whether reads wait that no round under way could serve, and no round is under way.</summary>
    public bool NeedsRound => (kind == ReadKind.Lease ? _timed : _given) > _assigned && _rounds.Count == 0;

    /// <summary>Whether any read waits.</summary>
    public bool HasWaiting => _given > _granted;

    /// <summary>Takes in a read. A round that was begun before the read cannot serve it.</summary>
    public ulong Register() => ++_given;

    /// <summary>The clock was read: behind the reads taken in so far, so a lease that holds then is theirs.</summary>
    public void ClockRead() => _timed = _given;

    /// <summary>A heartbeat round begins: it serves all reads taken in so far.</summary>
    public void RoundBegun(ulong round, LogIndex commit)
    {
        if (_given == _assigned)
            return;
        _assigned = _given;
        _rounds.Enqueue((round, _assigned, commit));
    }

    /// <summary>Grants the reads of the rounds that a quorum has answered.</summary>
    /// <param name="answered">Newest round that a quorum has answered.</param>
    /// <param name="termStart">First entry of this term.</param>
    /// <param name="commit">Commit index now.</param>
    /// <param name="grant">Covers everything up to its ticket.</param>
    public bool TryGrant(ulong answered, LogIndex termStart, LogIndex commit, out ReadGrant grant)
    {
        grant = default;
        // A new leader does not know how far its predecessor committed before an entry of its own term is.
        if (commit < termStart)
            return false;
        bool any = false;
        while (_rounds.TryPeek(out var head) && head.Round <= answered)
        {
            grant = new ReadGrant(kind, head.Ticket, LogIndex.Max(head.Commit, termStart));
            any = true;
            _granted = head.Ticket;
            _rounds.Dequeue();
        }
        return any;
    }

    /// <summary>Grants, by a lease that holds, the reads that were taken in before the clock was read.</summary>
    /// <param name="termStart">First entry of this term.</param>
    /// <param name="commit">Commit index now.</param>
    /// <param name="grant">Covers everything up to its ticket.</param>
    public bool TryGrantByLease(LogIndex termStart, LogIndex commit, out ReadGrant grant)
    {
        ulong until = _timed;
        grant = new ReadGrant(kind, until, commit);
        if (until <= _granted || commit < termStart)
            return false;
        _granted = until;
        _assigned = Math.Max(_assigned, until);
        while (_rounds.TryPeek(out var head) && head.Ticket <= until)
            _rounds.Dequeue();
        return true;
    }

    /// <summary>Drops all that wait.</summary>
    /// <returns>Whether any did.</returns>
    public bool Drop()
    {
        bool any = HasWaiting;
        _rounds.Clear();
        _granted = _assigned = _timed = _given;
        return any;
    }
}

/// <summary>
/// Reads through the log: each waits until an entry that was appended after it is committed. One entry serves all that
/// are asked together.
/// </summary>
internal sealed class BarrierReads
{
    private readonly Queue<(LogIndex Entry, ulong Ticket)> _entries = new();
    private ulong _given;
    private ulong _assigned;

    /// <summary>Whether reads wait that no entry in the log could serve.</summary>
    public bool NeedsEntry => _given > _assigned;

    /// <summary>Takes in a read.</summary>
    public ulong Register() => ++_given;

    /// <summary>An entry is appended: it serves all reads taken in so far.</summary>
    public void EntryAdded(LogIndex entry)
    {
        _assigned = _given;
        _entries.Enqueue((entry, _assigned));
    }

    /// <summary>
    /// Grants the reads whose entry is committed. It is of the leader's own term, so it is still there.
    /// </summary>
    public bool TryGrant(LogIndex commit, out ReadGrant grant)
    {
        grant = default;
        bool any = false;
        while (_entries.TryPeek(out var head) && head.Entry <= commit)
        {
            grant = new ReadGrant(ReadKind.Log, head.Ticket, head.Entry);
            any = true;
            _entries.Dequeue();
        }
        return any;
    }

    /// <summary>Drops all that wait.</summary>
    /// <returns>Whether any did.</returns>
    public bool Drop()
    {
        bool any = _entries.Count > 0 || NeedsEntry;
        _entries.Clear();
        _assigned = _given;
        return any;
    }
}
