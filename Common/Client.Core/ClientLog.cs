using Chorus.Common.Messaging;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Client;

/// <summary>What a client tells the log of its application. Event ids 3200 to 3299, 840 to 849 and 4100.</summary>
internal static partial class ClientLog
{
    [LoggerMessage(3200, LogLevel.Debug, "Connected to {Server}")]
    internal static partial void Connected(this ILogger logger, Endpoint server);

    [LoggerMessage(3201, LogLevel.Information, "Lost the connection to {Server}; reconnecting")]
    internal static partial void ConnectionBroke(this ILogger logger, Endpoint server);

    [LoggerMessage(3202, LogLevel.Information, "Requests go to the leader {Server}")]
    internal static partial void LeaderFound(this ILogger logger, Endpoint server);

    [LoggerMessage(4100, LogLevel.Information, "Requests go to the leader {Server} through {Relay}")]
    internal static partial void LeaderRelayed(this ILogger logger, Endpoint server, Endpoint relay);

    [LoggerMessage(3203, LogLevel.Debug, "Writes use session {Session}")]
    internal static partial void SessionOpened(this ILogger logger, ulong session);

    [LoggerMessage(3204, LogLevel.Warning, "The session {Session} has expired; the next write opens another one")]
    internal static partial void SessionExpired(this ILogger logger, ulong session);

    [LoggerMessage(3205, LogLevel.Error, "The client has stopped after an exception; all further calls fail")]
    internal static partial void Stopped(this ILogger logger, Exception error);

    [LoggerMessage(3206, LogLevel.Warning, "The store is disposed, and not all its messages were published: {Why}")]
    internal static partial void NotFlushed(this ILogger logger, string why);

    [LoggerMessage(3207, LogLevel.Warning,
        "Topic {Topic} skips messages of the producer {Producer} as repeats, beginning with number {Sequence}. If they "
            + "are new, use a new name or none: the client's own retries are safe without one")]
    public static partial void SkipsMessages(this ILogger logger, string topic, string producer, ulong sequence);

    [LoggerMessage(840, LogLevel.Error,
        "The servers belong to two clusters: {Server} to {Cluster}, {OtherServer} to {OtherCluster}. Requests are "
            + "refused; list servers of one cluster only")]
    internal static partial void TwoClusters(
        this ILogger logger, Endpoint server, Guid cluster, Endpoint otherServer, Guid otherCluster);

    [LoggerMessage(841, LogLevel.Warning,
        "{Server} belongs to cluster {Cluster}, but this client to cluster {Own}. To use that cluster, restart the "
            + "client")]
    internal static partial void OtherCluster(this ILogger logger, Endpoint server, Guid cluster, Guid own);

    [LoggerMessage(842, LogLevel.Warning,
        "Cluster {Cluster} has replaced cluster {Previous} at {Server}, as after a restore. Requests go to it from now "
            + "on; earlier writes may be missing there")]
    internal static partial void ClusterReplaced(this ILogger logger, Endpoint server, Guid cluster, Guid previous);

    [LoggerMessage(843, LogLevel.Warning,
        "New consumer {Consumer} of topic {Topic} omits {Messages} that only a Logger has. To get them, set "
            + "IncludesHistory before a consumer's first start")]
    internal static partial void HistoryOmitted(this ILogger logger, string consumer, string topic, string messages);

    [LoggerMessage(844, LogLevel.Warning,
        "Dead-letter topic {Topic} had the default retention, and now keeps its letters until they are replayed. To "
            + "let them expire, change it with Client topic set")]
    internal static partial void KeepsDeadLetters(this ILogger logger, string topic);
}
