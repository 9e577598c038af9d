using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Transfer;

/// <summary>What a transfer service tells the log. Event ids 3100 to 3199.</summary>
internal static partial class TransferLog
{
    [LoggerMessage(3100, LogLevel.Error, "{Node} cannot serve a part of its log: {Why}")]
    public static partial void Damaged(this ILogger logger, string node, string why);

    [LoggerMessage(3101, LogLevel.Warning, "{Node} refused a stream: {Why}")]
    public static partial void Refused(this ILogger logger, string node, string why);

    [LoggerMessage(3110, LogLevel.Error,
        "{Node} has a damaged log: records {First} to {Last} are missing, holes in all: {Holes}. It stays out of its "
            + "cluster until it has fetched them from other members. {Why}")]
    public static partial void RepairBegins(
        this ILogger logger, NodeId node, LogIndex first, LogIndex last, int holes, string why);

    [LoggerMessage(3111, LogLevel.Information, "{Node} asks {Source} for records {First} to {Last} of its damaged log")]
    public static partial void RepairAsks(
        this ILogger logger, NodeId node, string source, LogIndex first, LogIndex last);

    [LoggerMessage(3112, LogLevel.Warning,
        "{Node} waits for records {First} to {Last} of its damaged log: {Why}. It resumes automatically when a node "
            + "that has them answers; or restore the file from a copy and start again. If the cluster works "
            + "without this node, you can also replace the node")]
    public static partial void RepairWaits(
        this ILogger logger, NodeId node, LogIndex first, LogIndex last, string why);

    [LoggerMessage(3113, LogLevel.Warning,
        "{Node} has repaired its log: records {First} to {Last} came from {Source}, match the adjacent records and are "
            + "durable")]
    public static partial void RepairDone(
        this ILogger logger, NodeId node, LogIndex first, LogIndex last, string source);

    [LoggerMessage(3114, LogLevel.Warning,
        "{Node} truncates its log before record {First}: {Source} has committed other records there, so those after "
            + "the damage were never committed. The files are set aside. The node does not vote until it has caught "
            + "up")]
    public static partial void RepairEnds(this ILogger logger, NodeId node, LogIndex first, string source);

    [LoggerMessage(3115, LogLevel.Warning,
        "{Node} gives up records {First} to {Last} of its damaged log: no node has them any more, and {Source} has a "
            + "snapshot that covers them. The files are set aside. The node takes a snapshot from another member, "
            + "and does not vote until it has caught up")]
    public static partial void RepairGivesUp(
        this ILogger logger, NodeId node, LogIndex first, LogIndex last, string source);
}
