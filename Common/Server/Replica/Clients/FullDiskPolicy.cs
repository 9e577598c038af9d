using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// Decides what a replica does while disks are full. A leader hands over to a voter that has room. Clients are told to
/// retry while that or a log cut may help, and are refused at once when nothing will. Used by the loop's thread.
/// </summary>
internal sealed class FullDiskPolicy(
    ReplicaOptions options, RaftNode node, RecordLog log, VoterResources voters, DiskPressure? pressure,
    LeadershipTransferHandler transfers, TimeNotes notes, Responder responder, ReplicaCounters counters,
    ILogger logger)
{
    private const string OwnDiskFull = "the leader's disk is full";
    private const string Cure = "Make room on the disk, or enlarge it; writes resume without a restart";

    // Commits that stall for this long may be waiting for a full disk.
    private const long StallMicros = 250_000;

    // How long clients are told to retry while the leader looks for a successor.
    private const long SearchMicros = 1_250_000;

    // Disks of the same size fill up together: the followers report twice before one of them is chosen.
    private const long ReportsMicros = 500_000;

    // A transfer that fails holds writes up for an election timeout.
    private const long TransferPauseMicros = 5_000_000;

    private LogIndex? _droppedAfter;
    private LogIndex _commit;
    private long _progressAtMicros;
    private long _leadsWithRoomAtMicros;
    private long _transferAtMicros;
    private string _majorityRefusal = "";
    private bool _mayPass;

    private bool IsReclaiming => pressure is { IsReclaiming: true };

    /// <summary>Entries from the leader were dropped for lack of room.</summary>
    public void NoteDropped() => _droppedAfter = log.LastIndex;

    /// <summary>Once a round, where commands may still be appended.</summary>
    public void Work(long nowMicros)
    {
        if (!log.IsDiskFull || _droppedAfter != log.LastIndex || node.Role == Role.Leader)
            _droppedAfter = null;
        bool staysFull = log.IsDiskFull && !IsReclaiming;
        voters.OwnDisk = staysFull && _droppedAfter is not null ? DiskState.Blocked
            : log.IsDiskFull ? DiskState.Full : DiskState.HasRoom;
        bool leads = node.Role == Role.Leader;
        if (!leads || node.Commit != _commit || node.Commit == node.LastIndex)
            (_commit, _progressAtMicros) = (node.Commit, nowMicros);
        if (!leads || !staysFull)
            _leadsWithRoomAtMicros = nowMicros;
        bool isStalled = nowMicros - _progressAtMicros >= StallMicros;
        voters.IsUrgent = leads && (log.IsDiskFull || isStalled);
        _majorityRefusal = isStalled ? MajorityRefusal() : "";
        if (leads && node.TransferTarget.IsNone)
        {
            // Snapshots differ in their index, and the log is cut after the older of two.
            if (pressure is not null && pressure.TakeNeedForEntry())
                notes.AppendEmpty();
            if (nowMicros - _leadsWithRoomAtMicros >= ReportsMicros && nowMicros >= _transferAtMicros)
                HandOver(nowMicros);
        }
        bool searches = node.Configuration.Voters.Count > 2 && nowMicros - _leadsWithRoomAtMicros < SearchMicros;
        _mayPass = IsReclaiming || searches || transfers.IsUnderWay;
        voters.OwnRefusal = leads && !_mayPass && log.RoomBytes < log.PayloadBytesMax ? OwnDiskFull : _majorityRefusal;
    }

    /// <summary>Refuses a record that could not be committed because too many followers have no room.</summary>
    public bool RefusesForFollowers(in ReplyTarget target)
    {
        if (_majorityRefusal.Length > 0)
            responder.Refuse(target, Code.DiskFull, RefusalReason.DiskFull, _majorityRefusal, Cure);
        return _majorityRefusal.Length > 0;
    }

    /// <summary>Refuses a record for which this leader's full disk has no room.</summary>
    public void Refuse(in ReplyTarget target)
    {
        // Fullness that was found in this round has not been judged yet.
        if (_mayPass || voters.OwnDisk == DiskState.HasRoom)
            responder.Fail(target, Code.Overloaded, $"{OwnDiskFull}, and it is making room", Responder.TryLater);
        else
            responder.Refuse(target, Code.DiskFull, RefusalReason.DiskFull, OwnDiskFull, Cure);
    }

    /// <summary>Refuses a linearizable read that would wait for entries which this follower cannot append.</summary>
    public bool RefusesRead(in ReplyTarget target)
    {
        if (voters.OwnDisk != DiskState.Blocked || voters.Refusal.Length > 0)
            return false;
        responder.Refuse(
            target, Code.DiskFull, RefusalReason.DiskFull, $"the disk of {options.Id} is full, so it is out of date",
            "Read from another replica, or make room on this one's disk");
        return true;
    }

    private void HandOver(long nowMicros)
    {
        PeerStatus[] able = [.. ActiveVoters().Where(peer => voters.DiskOf(peer.Id) == DiskState.HasRoom)];
        PeerStatus[] electable = [.. able.Where(peer => !voters.DiskHangs(peer.Id))];
        if (!IsMajority(able.Length) || electable.Length == 0)
            return;
        NodeId successor = electable.MaxBy(peer => peer.Match.Value).Id;
        _transferAtMicros = nowMicros + TransferPauseMicros;
        counters.DiskHandOvers++;
        logger.HandsOverForDisk(options.Id, successor);
        transfers.Begin(successor, _ => { });
    }

    private string MajorityRefusal()
    {
        PeerStatus[] active = [.. ActiveVoters()];
        NodeId[] blocked = [.. active.Select(peer => peer.Id).Where(id => voters.DiskOf(id) == DiskState.Blocked)];
        return blocked.Length == 0 || IsMajority(1 + active.Length - blocked.Length)
            ? ""
            : $"no majority can write: the disk is full on {string.Join(" and ", blocked)}";
    }

    private IEnumerable<PeerStatus> ActiveVoters() =>
        node.Peers.Where(peer => peer.RecentlyActive && node.Configuration.IsTargetVoter(peer.Id));

    private bool IsMajority(int count) => count > node.Configuration.Voters.Count / 2;
}
