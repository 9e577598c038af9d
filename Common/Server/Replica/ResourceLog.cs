using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>What a replica logs when memory or disk space runs out.</summary>
#pragma warning disable SYSLIB1015 // the node is a field of every event; the line shows it already, before the message
internal static partial class ResourceLog
{
    [LoggerMessage(600, LogLevel.Error,
        "refuses writes that grow the state: it takes {UsedBytes} bytes, and the memory quota of {Owner} is "
            + "{QuotaBytes}. Delete keys, or restart the replicas with more memory or a higher -maxmemory")]
    public static partial void QuotaReached(
        this ILogger logger, NodeId node, long usedBytes, NodeId owner, long quotaBytes);

    [LoggerMessage(601, LogLevel.Warning, "transfers leadership to {Successor}, because its own disk is full")]
    public static partial void HandsOverForDisk(this ILogger logger, NodeId node, NodeId successor);

    [LoggerMessage(602, LogLevel.Warning,
        "keeps less log than -keep and -keepfor ask for, because its disk is nearly full. Members and Loggers that "
            + "fall behind may not find their records here. Enlarge the disk, or lower -keep")]
    public static partial void KeepsLessLog(this ILogger logger, NodeId node);

    [LoggerMessage(603, LogLevel.Warning,
        "does not promote the learner {Learner}: {Problem}. Restart it with more memory or a higher -maxmemory")]
    public static partial void LearnerLacksMemory(this ILogger logger, NodeId node, NodeId learner, string problem);
}
