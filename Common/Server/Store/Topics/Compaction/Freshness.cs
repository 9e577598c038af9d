using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Knows whether this replica had all committed commands a short while ago. One that was cut off for long would serve
/// a value of a compacted topic whose tombstone the others have removed, and its reader would keep that for good. The
/// proof is a linearizable read, asked for only while such topics are read. Needs the lock of the state.
/// </summary>
internal sealed class Freshness(RaftNode node, IClock clock, long freshMicros)
{
    private long? _provenMicros;
    private Question? _question;
    private bool _isWanted;

    /// <summary>Whether <see cref="Ask"/> could go on at once.</summary>
    public bool HasWork => _isWanted && !IsAsking && !node.Leader.IsNone;

    private long AgeMicros => clock.MonotonicMicros - _provenMicros ?? long.MaxValue;

    // The core drops its reads when the leader changes.
    private bool IsAsking => _question is { } asked && (asked.Index is not null
        || (asked.Term == node.Term && asked.Leader == node.Leader
            && clock.MonotonicMicros - asked.AtMicros < freshMicros / 2));

    /// <summary>Whether a compacted topic may be served. It renews the proof in time.</summary>
    public bool Holds()
    {
        _isWanted |= AgeMicros >= freshMicros / 2;
        return AgeMicros < freshMicros;
    }

    /// <summary>Once a round of the loop, where the core takes requests.</summary>
    public void Ask()
    {
        if (!HasWork)
            return;
        _isWanted = false;
        if (node.TryRead(ReadKind.Index, out ulong ticket))
            _question = new Question(ticket, node.Term, node.Leader, clock.MonotonicMicros);
    }

    /// <summary>The core has granted reads.</summary>
    public void Note(in ReadGrant grant)
    {
        if (_question is { Index: null } asked && grant.Kind == ReadKind.Index && grant.Ticket >= asked.Ticket)
            _question = asked with { Index = grant.Index };
    }

    /// <summary>Once a round of the loop, after applying.</summary>
    /// <returns>Whether fetches may have waited for the proof that it has now.</returns>
    public bool Work(LogIndex applied)
    {
        if (_question is not { Index: { } index } asked || applied < index)
            return false;
        bool wasStale = AgeMicros >= freshMicros;
        _provenMicros = asked.AtMicros;
        _question = null;
        _isWanted = false;
        return wasStale;
    }

    private sealed record Question(ulong Ticket, Term Term, NodeId Leader, long AtMicros, LogIndex? Index = null);
}
