using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Lets one process speak for a member: the one whose data directory continues from all that was heard from that
/// member. A copy of a directory, or an older one that was restored, lacks what the member has voted and acknowledged
/// since, so none of its messages may be counted.
/// </summary>
/// <remarks>
/// A process reports only what is durable, so after a restart its <see cref="StartHistory"/> holds every state that it
/// has reported. If a frame has no history, the numbers of hard states are compared, which a copy raises by
/// starting. The numbers also decide between two processes whose histories are equal: the one that started last
/// continues. Leaders' entries carry no mark, but a process whose votes are not counted does not become leader.
/// </remarks>
/// <param name="stored">What earlier processes of this node have heard, the most recent last.</param>
internal sealed class ProcessGate(IReadOnlyList<HeardStart> stored)
{
    // Members, and some that were or will be.
    private const int KnownMax = 4 * Configuration.MembersMax;

    private readonly Dictionary<(NodeId Id, ulong Incarnation), Known> _known = [];
    private readonly List<HeardStart> _heard = [.. stored];

    /// <summary>What is known of a member's data directory.</summary>
    /// <param name="Mark">Newest mark of the process that speaks for it; zeros if none has spoken to this one.</param>
    /// <param name="Address">Where that process can be reached; empty if there is none.</param>
    /// <param name="Before">Number of the process that spoke before it, whose messages may be late; or 0.</param>
    /// <param name="Latest">The newest state of the directory that was heard.</param>
    public readonly record struct Known(ProcessMark Mark, string Address, ulong Before, StartMark Latest);

    /// <summary>The newest state of each peer, the most recent last. Changes with <see cref="Admits"/>.</summary>
    public IReadOnlyList<HeardStart> Heard => _heard;

    /// <summary>Rises whenever <see cref="Heard"/> changes.</summary>
    public long Changes { get; private set; }

    /// <summary>Rises whenever a new start of a peer is heard.</summary>
    public long Starts { get; private set; }

    /// <summary>Whether a process is the one that speaks for a member.</summary>
    public bool IsSpeaker(NodeId id, ulong incarnation, ulong process) =>
        _known.TryGetValue((id, incarnation), out Known known) && known.Mark.Process == process;

    /// <summary>Whether a process may speak for its member.</summary>
    /// <param name="from">Its envelope, of this cluster.</param>
    /// <param name="frame">What it says about itself.</param>
    /// <param name="known">What was known of the member before.</param>
    public bool Admits(PeerEnvelope from, in ProcessFrame frame, out Known known)
    {
        (NodeId, ulong) key = (from.From, from.FromIncarnation);
        ProcessMark mark = frame.Mark;
        if (!_known.TryGetValue(key, out known))
            known = new Known(default, "", 0, StoredFor(from));
        StartMark latest = frame.History.IsAbsent ? new StartMark(mark.Process, mark.Newest) : frame.History.Latest;
        bool isSame = known.Mark.Process == mark.Process;
        bool hasAdvanced = latest.Number > known.Latest.Number;
        if (!isSame && IsCopy(frame, known, hasAdvanced))
            return false;
        // Messages overtake one another.
        if (isSame && mark.Newest <= known.Mark.Newest && !hasAdvanced)
            return true;
        if (hasAdvanced)
            Hear(from, latest, known.Latest);
        // Nothing that matters is lost: the newest states stay in the list of what was heard.
        if (_known.Count == KnownMax && !_known.ContainsKey(key))
            _known.Clear();
        _known[key] = new Known(
            mark, from.PeerAddress, isSame ? known.Before : known.Mark.Process, hasAdvanced ? latest : known.Latest);
        return true;
    }

    private static bool IsCopy(in ProcessFrame frame, in Known known, bool hasAdvanced)
    {
        ProcessMark mark = frame.Mark;
        bool isBehindSpeaker = mark.Found < known.Mark.Newest;
        // The process that wrote the state has it, even if this message is older.
        if (mark.Process == known.Latest.Process)
            return isBehindSpeaker && !hasAdvanced;
        if (frame.History.IsAbsent)
            return isBehindSpeaker || mark.Found < known.Latest.Number;
        // A speaker that has only been restarted has a high number, and yet must yield to one that has done more.
        return frame.History.Lacks(known.Latest) || (isBehindSpeaker && !hasAdvanced);
    }

    private StartMark StoredFor(PeerEnvelope from)
    {
        ulong directory = HeardStart.KeyOf(from.From, from.FromIncarnation);
        return _heard.Find(heard => heard.Directory == directory).Start;
    }

    private void Hear(PeerEnvelope from, StartMark latest, StartMark before)
    {
        ulong directory = HeardStart.KeyOf(from.From, from.FromIncarnation);
        _heard.RemoveAll(heard => heard.Directory == directory);
        if (_heard.Count == StartRecord.HeardMax)
            _heard.RemoveAt(0);
        _heard.Add(new HeardStart(directory, latest));
        Changes++;
        Starts += latest.Process != before.Process ? 1 : 0;
    }
}
