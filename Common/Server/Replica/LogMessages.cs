using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>Every line that a replica writes to its log. Never payloads.</summary>
#pragma warning disable SYSLIB1015 // the node is a field of every event; the line shows it already, before the message
internal static partial class LogMessages
{
    [LoggerMessage(EventId = 1, Message = "{Text} (term {Term}{At})")]
    public static partial void RaftEvent(
        this ILogger logger, LogLevel level, NodeId node, RaftEventKind what, NodeId about, Term term, string at,
        ulong index, string text);

    [LoggerMessage(EventId = 14, Message = "{Text} (term {Term}{At}). {Cure}")]
    public static partial void RaftEventToActOn(
        this ILogger logger, LogLevel level, NodeId node, RaftEventKind what, NodeId about, Term term, string at,
        ulong index, string text, string cure);

    [LoggerMessage(15, LogLevel.Warning,
        "has had no leader for {Seconds} s: too few voters respond or grant their vote. Check the voters, their "
            + "disks, and the network between them")]
    public static partial void NoLeader(this ILogger logger, NodeId node, long seconds);

    [LoggerMessage(16, LogLevel.Warning, "is no longer a member: {Why}. {Cure}")]
    public static partial void Removed(this ILogger logger, NodeId node, string why, string cure);

    [LoggerMessage(2, LogLevel.Information,
        "starting: cluster {Cluster}, incarnation {Incarnation:x16}, log ends at {Last}, term {Term}")]
    public static partial void Starting(
        this ILogger logger, NodeId node, Guid cluster, ulong incarnation, LogIndex last, Term term);

    [LoggerMessage(3, LogLevel.Warning,
        "dropped a message from a peer: {Why}. Further ones of this kind are only counted")]
    public static partial void PeerFrameDropped(this ILogger logger, NodeId node, string why);

    [LoggerMessage(4, LogLevel.Warning,
        "dropped a frame from a client: {Why}. Further ones of this kind are only counted")]
    public static partial void ClientFrameDropped(this ILogger logger, NodeId node, string why);

    [LoggerMessage(5, LogLevel.Error,
        "its disk is full: it accepts writes only until its current segment is used up. It truncates its log where "
            + "snapshots allow that; otherwise make room, and it resumes without a restart")]
    public static partial void DiskFull(this ILogger logger, NodeId node);

    [LoggerMessage(17, LogLevel.Warning,
        "its log is blocked: {Why}. Nothing is lost, and it resumes automatically. If too many files are open, raise "
            + "ulimit -n or connect fewer clients; if the disk is full, make room")]
    public static partial void DiskWaits(this ILogger logger, NodeId node, string why);

    [LoggerMessage(18, LogLevel.Information, "its log is writable again")]
    public static partial void DiskGoesOn(this ILogger logger, NodeId node);

    [LoggerMessage(6, LogLevel.Information, "accepts writes again: its disk has room")]
    public static partial void DiskHasRoom(this ILogger logger, NodeId node);

    [LoggerMessage(7, LogLevel.Information, "adds {Member} as {Kind} at index {Index}")]
    public static partial void MemberJoins(
        this ILogger logger, NodeId node, string member, MemberKind kind, LogIndex index);

    [LoggerMessage(8, LogLevel.Information, "changes the membership at index {Index} to {Members}")]
    public static partial void MembersChange(this ILogger logger, NodeId node, string members, LogIndex index);

    [LoggerMessage(9, LogLevel.Critical, "stops: {Why}. {Cure}")]
    public static partial void Stopping(this ILogger logger, NodeId node, string why, string cure);

    [LoggerMessage(10, LogLevel.Warning, "recovered its log: {Note}")]
    public static partial void RecoveryNote(this ILogger logger, NodeId node, string note);

    [LoggerMessage(11, LogLevel.Information,
        "is far behind: its log ends at {Last}, its leader has committed {Commit}. Fetching from other members")]
    public static partial void CatchUpBegins(this ILogger logger, NodeId node, LogIndex last, LogIndex commit);

    [LoggerMessage(12, LogLevel.Information, "leaves {Source} for another source: {Why}")]
    public static partial void CatchUpFails(this ILogger logger, NodeId node, string source, string why);

    [LoggerMessage(13, LogLevel.Information,
        "stopped fetching: records received: {Records}, its log ends at {Last}, its leader has committed {Commit}")]
    public static partial void CatchUpEnds(
        this ILogger logger, NodeId node, ulong records, LogIndex last, LogIndex commit);

    [LoggerMessage(41, LogLevel.Error,
        "{Member} has a different state from this node at index {Index}: digest {Other}, here {Own}. Keep both data "
            + "directories. Client status shows which one differs from the others; replace that one: Client members "
            + "replace NAME")]
    public static partial void StatesDiffer(
        this ILogger logger, NodeId node, NodeId member, LogIndex index, string other, string own);

    [LoggerMessage(42, LogLevel.Warning,
        "its state machine has no digest, so a difference between replicas cannot be detected. Implement "
            + "IStateMachine.Digest")]
    public static partial void NoDigest(this ILogger logger, NodeId node);

    [LoggerMessage(20, LogLevel.Warning,
        "its clock is {Seconds} s {Side} the time in the log, by which sessions expire. Either this clock is wrong, or "
            + "a leader's is or was. Once all are right, the log corrects itself by 15 s a minute")]
    public static partial void ClockDiffers(this ILogger logger, NodeId node, long seconds, string side);

    [LoggerMessage(7000, LogLevel.Warning,
        "the time in the log is {Days} days behind the clocks, and catches up only by 15 s a minute, so that nothing "
            + "is deleted at once. If the clocks are wrong, correct them. If they are right, run Client accept-clocks")]
    public static partial void LogTimeLags(this ILogger logger, NodeId node, long days);

    [LoggerMessage(9600, LogLevel.Warning,
        "the clocks of a majority have stepped ahead by {Minutes} min, as after a pause of their machines. The time in "
            + "the log follows them, and what was due meanwhile expires")]
    public static partial void PauseSkipped(this ILogger logger, NodeId node, long minutes);

    [LoggerMessage(9601, LogLevel.Warning,
        "the time in the log jumps by {Minutes} min to the voters' clocks. The age of stored messages counts from now")]
    public static partial void LagSkipped(this ILogger logger, NodeId node, long minutes);

    [LoggerMessage(21, LogLevel.Information, "its clock and the time in the log agree again")]
    public static partial void ClockAgrees(this ILogger logger, NodeId node);

    [LoggerMessage(22, LogLevel.Warning,
        "refuses a process of {Member} at {Address}: another process, at {Other}, had a newer state of its data "
            + "directory. The refused one runs on a copy or on an older state that was restored; a leader tells it "
            + "to stop. Start the member on its newest directory or, if that is lost, on this one with -restored")]
    public static partial void CopyRefused(
        this ILogger logger, NodeId node, NodeId member, string address, string other);

    [LoggerMessage(40, LogLevel.Warning,
        "its state machine takes no snapshots: its log grows without limit, and every start replays all of it. See "
            + "IStateMachine.BeginSnapshot")]
    public static partial void NoSnapshots(this ILogger logger, NodeId node);

    [LoggerMessage(30, LogLevel.Information, "snapshot of index {Index}: {Bytes} bytes in {Milliseconds} ms")]
    public static partial void SnapshotTaken(
        this ILogger logger, NodeId node, LogIndex index, long bytes, long milliseconds);

    [LoggerMessage(38, LogLevel.Information,
        "taking a snapshot of index {Index} now: a member needs one, and the previous one is too old")]
    public static partial void SnapshotForMember(this ILogger logger, NodeId node, LogIndex index);

    [LoggerMessage(39, LogLevel.Information, "asks {Source} for a snapshot")]
    public static partial void SnapshotAsked(this ILogger logger, NodeId node, string source);

    [LoggerMessage(31, LogLevel.Warning,
        "abandoned a snapshot of index {Index}: too much changed while it was taken, and the old contents took too "
            + "much memory. It tries again later")]
    public static partial void SnapshotLost(this ILogger logger, NodeId node, LogIndex index);

    [LoggerMessage(32, LogLevel.Error,
        "cannot take a snapshot: its disk has no room for it, so its log grows. Make room; it retries automatically")]
    public static partial void SnapshotWithoutRoom(this ILogger logger, NodeId node);

    [LoggerMessage(33, LogLevel.Information, "its log now begins at index {First}")]
    public static partial void LogCut(this ILogger logger, NodeId node, LogIndex first);

    [LoggerMessage(34, LogLevel.Information,
        "the entries that it needs are no longer in the log of {Source}: fetching its snapshot, {Length}")]
    public static partial void SnapshotFetchBegins(this ILogger logger, NodeId node, string source, string length);

    [LoggerMessage(35, LogLevel.Warning, "discarded a fetched snapshot that is damaged: {Why}")]
    public static partial void SnapshotFetchDamaged(this ILogger logger, NodeId node, string why);

    [LoggerMessage(37, LogLevel.Error, "discarded a fetched snapshot that cannot be read: {Why}")]
    public static partial void SnapshotFetchNewer(this ILogger logger, NodeId node, string why);

    [LoggerMessage(36, LogLevel.Information, "has a snapshot of index {Index}, {Bytes} bytes; restarting from it")]
    public static partial void SnapshotFetched(this ILogger logger, NodeId node, LogIndex index, long bytes);

    [LoggerMessage(60, LogLevel.Information,
        "{Member} has moved: peers at {PeerAddress}, clients at {ClientAddress}")]
    public static partial void MemberMoved(
        this ILogger logger, NodeId node, NodeId member, string peerAddress, string clientAddress);

    [LoggerMessage(62, LogLevel.Information, "waiting for a cluster: {Why}")]
    public static partial void FoundingWaits(this ILogger logger, string node, string why);

    [LoggerMessage(61, LogLevel.Warning, "the cluster rejects the new addresses of {Member}: {Why}. {Cure}")]
    public static partial void MoveRefused(this ILogger logger, NodeId node, NodeId member, string why, string cure);
}
