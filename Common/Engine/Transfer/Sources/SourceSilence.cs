using Chorus.Common.Feed;

namespace Chorus.Common.Transfer;

/// <summary>Tells a source that is silent from one that is slow.</summary>
/// <remarks>
/// A long message counts only when all of it has arrived, and giving its connection up throws the first part away. On
/// a thin link that loses packets, TCP pauses for a second or two many times during such a message, so with the usual
/// timeouts it would never arrive. A source is therefore not silent while a message of it is partly here, unless that
/// has not grown for as long as the sockets take to give a dead peer up.
/// </remarks>
internal static class SourceSilence
{
    /// <summary>How long a part of a message keeps its source alive.</summary>
    public const long PartMicros = 5_000_000;

    // A transport counts a wait from the last part of a message, if there is one. Only that can shorten this wait.
    private const long EndlessMicros = long.MaxValue / 2;

    /// <summary>Whether a part of a message has arrived lately, and the rest has not.</summary>
    public static bool IsReceiving(
        this ITransferClientTransport transport, string address, long withinMicros = PartMicros) =>
        !transport.HasTimedOut(address, EndlessMicros, withinMicros);

    /// <inheritdoc cref="IsReceiving(ITransferClientTransport, string, long)"/>
    public static bool IsReceiving(this IFeedInlet inlet, string address, long withinMicros = PartMicros) =>
        !inlet.HasTimedOut(address, EndlessMicros, withinMicros);

    /// <summary>Whether to give up a wait for the next message.</summary>
    public static bool IsSilent(
        this ITransferClientTransport transport, string address, long waitedMicros, long timeoutMicros) =>
        transport.HasTimedOut(address, waitedMicros, timeoutMicros) && !transport.IsReceiving(address);

    /// <inheritdoc cref="IsSilent(ITransferClientTransport, string, long, long)"/>
    public static bool IsSilent(this IFeedInlet inlet, string address, long waitedMicros, long timeoutMicros) =>
        inlet.HasTimedOut(address, waitedMicros, timeoutMicros) && !inlet.IsReceiving(address);
}
