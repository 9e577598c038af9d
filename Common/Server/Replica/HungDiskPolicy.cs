using Chorus.Common.Log;
using Chorus.Common.Storage;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// Decides what a replica does while a call to one of its files does not return. A leader hands over to a voter whose
/// disk works, and a follower does not campaign. Used by the loop's thread.
/// </summary>
/// <remarks>
/// The node still stores and acknowledges entries, so it is a better leader than none. It therefore stays in office
/// until there is a successor, and campaigns after all if nobody else gets elected.
/// </remarks>
internal sealed partial class HungDiskPolicy(ReplicaContext replica, LeadershipTransferHandler transfers)
{
    private const long CheckMicros = 100_000;

    // Where flushes of the log are slow, a call to another file may take as long as several of them.
    private const int FlushesPerCall = 4;
    private const int StretchMax = 8;

    // Disks that share a cause hang together: the followers report twice before one of them is chosen.
    private const long ReportsMicros = 500_000;

    // A transfer that fails holds writes up for an election timeout.
    private const long TransferPauseMicros = 5_000_000;

    // How many election timeouts the other voters get before this one campaigns.
    private const int ElectionsMax = 10;

    private readonly RaftNode _node = replica.Node;
    private readonly VoterResources _voters = replica.Survey.Resources!;
    private long _checkAtMicros;
    private long _hadLeaderAtMicros;
    private long _transferAtMicros;
    private LogIndex _successorNeeds;
    private NodeId _lastTried = NodeId.None;

    /// <summary>The call that hangs; null if none does.</summary>
    public PendingFileCall? Hung { get; private set; }

    private long LimitMicros => Math.Clamp(
        FlushesPerCall * replica.Log.LastFlushMicros, replica.Options.FileHangMicros,
        StretchMax * replica.Options.FileHangMicros);

    /// <summary>Called once a tick.</summary>
    public void Work(long nowMicros)
    {
        if (nowMicros < _checkAtMicros)
            return;
        _checkAtMicros = nowMicros + CheckMicros;
        Look();

        if (Hung is null || !_node.Leader.IsNone)
            _hadLeaderAtMicros = nowMicros;
        long patienceMicros = ElectionsMax * _node.ElectionTimeoutTicks * replica.Options.TickMicros;
        _node.HoldCampaigns(Hung is not null && nowMicros - _hadLeaderAtMicros < patienceMicros);

        if (Hung is null || _node.Role != Role.Leader)
            (_transferAtMicros, _successorNeeds) = (nowMicros + ReportsMicros, _node.Commit);
        else if (nowMicros >= _transferAtMicros && !transfers.IsUnderWay)
            HandOver(nowMicros);
    }

    private void Look()
    {
        PendingFileCall? oldest = replica.Ports.Disks?.Oldest;
        PendingFileCall? hung = oldest?.Micros >= LimitMicros ? oldest : null;
        if (hung is { } call && Hung is null)
            Report(call);
        else if (hung is null && Hung is not null)
            DiskResponds(replica.Logger);
        Hung = hung;
    }

    private void Report(PendingFileCall call)
    {
        if (DescriptorReserve.IsExhausted)
            LacksDescriptors(replica.Logger, call, DescriptorReserve.Cure);
        else
            DiskHangs(replica.Logger, call, call.Micros / 1_000);
    }

    private void HandOver(long nowMicros)
    {
        // A voter that did not take over the last time gets another chance only if there is no other.
        PeerStatus[] able =
        [
            .. _node.Peers.Where(CanSucceed).OrderBy(peer => peer.Id == _lastTried)
                .ThenByDescending(peer => peer.Match.Value),
        ];
        if (able.Length == 0)
            return;
        _lastTried = able[0].Id;
        (_transferAtMicros, _successorNeeds) = (nowMicros + TransferPauseMicros, _node.Commit);
        HandsOver(replica.Logger, _lastTried);
        transfers.Begin(_lastTried, _ => { });
    }

    private bool CanSucceed(PeerStatus peer) =>
        peer.RecentlyActive && peer.Match >= _successorNeeds && _node.Configuration.IsTargetVoter(peer.Id)
        && _voters.DiskOf(peer.Id) == DiskState.HasRoom && !_voters.DiskHangs(peer.Id);

    [LoggerMessage(690, LogLevel.Warning,
        "its disk does not respond: {Call} has not returned for {Ms} ms. It leaves the leadership to other voters "
        + "while that lasts. Check the disk and the kernel's log")]
    private static partial void DiskHangs(ILogger logger, PendingFileCall call, long ms);

    [LoggerMessage(9608, LogLevel.Warning, "{Call} waits, because the process has no file descriptor left. {Cure}")]
    private static partial void LacksDescriptors(ILogger logger, PendingFileCall call, string cure);

    [LoggerMessage(691, LogLevel.Information, "its disk responds again")]
    private static partial void DiskResponds(ILogger logger);

    [LoggerMessage(692, LogLevel.Warning, "hands the leadership to {Successor}, because its own disk does not respond")]
    private static partial void HandsOver(ILogger logger, NodeId successor);
}
