using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Lets one process speak for a member: the one whose data directory goes on from all that has been heard of that
/// member. A copy of a directory, or an older one that was brought back, lacks what the member has voted and
/// acknowledged since, so nothing that it says may be counted.
/// </summary>
/// <remarks>
/// A process that restarts finds in its directory at least the number that it has told, for it tells only what is
/// durable. A copy does not, as soon as the original has written another hard state: at its start, with every vote, and
/// once a second while entries are committed. Of two copies without any difference the one that is heard last goes on,
/// and the other one is behind from then on. Leaders' entries carry no mark; who leads by votes that were not counted
/// sends none.
/// </remarks>
internal sealed class ProcessGate
{
    // Members, and some that were or will be.
    private const int KnownMax = 4 * Configuration.MembersMax;

    private readonly Dictionary<(NodeId Id, ulong Incarnation), Known> _known = [];

    /// <summary>The process that speaks for a member.</summary>
    /// <param name="Mark">Its newest mark.</param>
    /// <param name="Address">Where its peer socket can be reached.</param>
    /// <param name="Before">
    /// Number of the process that spoke before; 0 when none did. What is still heard of it may just have come late.
    /// </param>
    public readonly record struct Known(ProcessMark Mark, string Address, ulong Before);

    /// <summary>Whether a member has been heard with a newer state than one.</summary>
    /// <param name="id">The member.</param>
    /// <param name="incarnation">Its data directory.</param>
    /// <param name="state">Number of the newest hard state of the one.</param>
    public bool KnowsNewer(NodeId id, ulong incarnation, ulong state) =>
        _known.TryGetValue((id, incarnation), out Known known) && known.Mark.Newest > state;

    /// <summary>Whether a process may speak for its member.</summary>
    /// <param name="from">Its envelope, of this cluster.</param>
    /// <param name="mark">Its mark.</param>
    /// <param name="other">Where it may not: the one that does.</param>
    public bool Admits(PeerEnvelope from, in ProcessMark mark, out Known other)
    {
        (NodeId, ulong) key = (from.From, from.FromIncarnation);
        bool isKnown = _known.TryGetValue(key, out other);
        bool isSame = isKnown && other.Mark.Process == mark.Process;
        if (isKnown && !isSame && mark.Found < other.Mark.Newest && !Mutants.CopiesBelieved)
            return false;
        // Messages overtake one another.
        bool isNews = !isSame || mark.Newest > other.Mark.Newest;
        if (isNews && (isKnown || _known.Count < KnownMax))
            _known[key] = new Known(mark, from.PeerAddress, isSame ? other.Before : other.Mark.Process);
        return true;
    }
}
