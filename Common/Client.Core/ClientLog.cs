using Chorus.Common.Messaging;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Client;

/// <summary>What a client tells the log of its application. Event ids 3200 to 3299.</summary>
internal static partial class ClientLog
{
    [LoggerMessage(3200, LogLevel.Debug, "Connected with {Server}")]
    internal static partial void Connected(this ILogger logger, Endpoint server);

    [LoggerMessage(3201, LogLevel.Information, "The connection with {Server} broke; it is made again by itself")]
    internal static partial void ConnectionBroke(this ILogger logger, Endpoint server);

    [LoggerMessage(3202, LogLevel.Information, "Requests go to the leader {Server}")]
    internal static partial void LeaderFound(this ILogger logger, Endpoint server);

    [LoggerMessage(3203, LogLevel.Debug, "Writes go out in session {Session}")]
    internal static partial void SessionOpened(this ILogger logger, ulong session);

    [LoggerMessage(3204, LogLevel.Warning, "The session {Session} has expired; the next write opens another one")]
    internal static partial void SessionExpired(this ILogger logger, ulong session);
}
