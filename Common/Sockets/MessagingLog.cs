using Microsoft.Extensions.Logging;

namespace Chorus.Common.Messaging;

/// <summary>What the sockets tell the log. Event ids 3000 to 3099.</summary>
internal static partial class MessagingLog
{
    [LoggerMessage(EventId = 3000, Message = "{Sentence}")]
    internal static partial void ConnectionNews(ILogger logger, LogLevel level, string sentence);

    [LoggerMessage(3001, LogLevel.Warning, "{Sentence}")]
    internal static partial void ConnectionTrouble(ILogger logger, string sentence);

    [LoggerMessage(3002, LogLevel.Warning, "Too many clients are waiting for responses on {Endpoint}: requests from "
        + "further clients are dropped")]
    internal static partial void TooManyClients(ILogger logger, Endpoint endpoint);

    [LoggerMessage(
        3003, LogLevel.Warning, "Messages to {Address} are dropped: {PeersMax} peer addresses are in use already")]
    internal static partial void TooManyPeers(ILogger logger, string address, int peersMax);

    [LoggerMessage(3004, LogLevel.Warning, "Messages to a peer are dropped: {Error}")]
    internal static partial void BadPeerAddress(ILogger logger, string error);

    [LoggerMessage(
        3005, LogLevel.Warning,
        "A subscriber of {Endpoint} asked for too many topics: all subscribers were disconnected and will reconnect. "
            + "This has happened {Times} times")]
    internal static partial void TooManySubscriptions(ILogger logger, Endpoint endpoint, long times);

    [LoggerMessage(
        3006, LogLevel.Warning, "Cannot connect to {Endpoint}: {Error}. Trying again every second")]
    internal static partial void SocketFailed(ILogger logger, Endpoint endpoint, string error);

    [LoggerMessage(3007, LogLevel.Warning, "{Sentence}")]
    internal static partial void KeyTrouble(ILogger logger, string sentence);

    [LoggerMessage(3008, LogLevel.Error, "Closed a connection at {Address}, whose encryption failed unexpectedly")]
    internal static partial void EncryptionFailed(ILogger logger, string address, Exception error);
}
