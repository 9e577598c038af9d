using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>Log lines about restored directories and lost files.</summary>
#pragma warning disable SYSLIB1015 // the node is a field of every event; the line shows it already, before the message
internal static partial class IntegrityMessages
{
    [LoggerMessage(650, LogLevel.Warning,
        "rejoins with a restored data directory in term {Term}: it does not vote until it has caught up. Leave "
            + "-restored out at the next start")]
    public static partial void Rejoins(this ILogger logger, NodeId node, Term term);

    [LoggerMessage(651, LogLevel.Warning,
        "was started with -restored and waits for a majority of the voters without itself; missing: {Missing}. Start "
            + "them, without -restored. If they are no longer members, use 'Client members replace' instead")]
    public static partial void RejoinWaits(this ILogger logger, NodeId node, string missing);

    [LoggerMessage(653, LogLevel.Error,
        "does not follow {Leader}, which leads term {Term} on an older copy of its data directory. Keep this node's "
            + "data directory: it may hold the only copy of acknowledged writes. If no majority has its newest "
            + "directories, use 'Client force-recovery', which loses the writes that the chosen one lacks")]
    public static partial void CopyLeads(this ILogger logger, NodeId node, NodeId leader, Term term);

    [LoggerMessage(652, LogLevel.Error,
        "has lost a snapshot: {What}. It takes a new one now. Find out what changes files in the data directory")]
    public static partial void SnapshotFileLost(this ILogger logger, NodeId node, string what);
}
