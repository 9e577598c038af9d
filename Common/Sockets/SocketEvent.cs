using System.Globalization;

namespace Chorus.Common.Messaging;

/// <summary>Something that happened on a connection.</summary>
/// <param name="Kind">What.</param>
/// <param name="Value">A descriptor or error number, by kind.</param>
internal readonly record struct SocketEvent(SocketEventKind Kind, int Value)
{
    /// <summary>The address of a peer that this side has refused, if it is known.</summary>
    public string? Peer { get; init; }

    /// <summary>Whether a frame of an encrypted connection was refused. The connection ends next.</summary>
    public bool IsBadFrame => Kind is SocketEventKind.Forged or SocketEventKind.Oversized;

    /// <summary>Whether a connection cannot come to stand, or stay, without an operator's help.</summary>
    public bool IsTrouble => IsBadFrame || Kind
        is SocketEventKind.HandshakeFailed or SocketEventKind.HandshakeFailedProtocol
        or SocketEventKind.HandshakeFailedAuthentication or SocketEventKind.AcceptFailed
        or SocketEventKind.BindFailed or SocketEventKind.HandshakeFailedType;

    /// <summary>
    /// Whether it shows that the other side is a socket to which this one cannot speak, such as a feed, or no ZeroMQ at
    /// all. A driver may only say that a connection broke which never stood.
    /// </summary>
    /// <param name="before">What happened on the connection before.</param>
    public bool IsMismatch(SocketEventKind before) =>
        Kind is SocketEventKind.HandshakeFailedProtocol or SocketEventKind.HandshakeFailedType
        || (Kind == SocketEventKind.Disconnected
            && before is not (SocketEventKind.HandshakeSucceeded or SocketEventKind.HandshakeFailed
                or SocketEventKind.HandshakeFailedProtocol or SocketEventKind.HandshakeFailedAuthentication
                or SocketEventKind.HandshakeFailedType or SocketEventKind.Forged or SocketEventKind.Oversized));

    /// <summary>The event as a sentence for people.</summary>
    /// <param name="endpoint">The other side's address, or for a listening socket its own.</param>
    public string Sentence(Endpoint endpoint) => Kind switch
    {
        SocketEventKind.Connected => $"reached {endpoint}, starting the handshake",
        SocketEventKind.ConnectDelayed => $"connecting to {endpoint}",
        SocketEventKind.ConnectRetried => $"{endpoint} cannot be reached, trying again in {Value} ms",
        SocketEventKind.Listening => $"listening on {endpoint}",
        SocketEventKind.BindFailed => $"could not listen on {endpoint}: {ErrorText}",
        SocketEventKind.Accepted => $"accepted a connection on {endpoint}",
        SocketEventKind.AcceptFailed =>
            $"{endpoint} could not accept a connection: {ErrorText}; if too many files are open, raise ulimit -n",
        SocketEventKind.Closed => $"closed a connection on {endpoint}",
        SocketEventKind.CloseFailed => $"could not close a connection on {endpoint}: {ErrorText}",
        SocketEventKind.Disconnected => $"lost the connection to {endpoint}",
        SocketEventKind.MonitorStopped => $"no longer watching {endpoint}",
        SocketEventKind.HandshakeFailed =>
            $"the ZeroMQ handshake at {endpoint} failed: the peer does not use ZeroMQ, or disconnected",
        SocketEventKind.HandshakeSucceeded => $"connected to {endpoint}",
        SocketEventKind.HandshakeFailedProtocol =>
            $"the ZeroMQ handshake at {endpoint} failed: the peer uses another version of ZeroMQ, only one side uses "
                + "CURVE keys, or the client has the wrong public key for the server",
        SocketEventKind.HandshakeFailedAuthentication =>
            $"{endpoint} refused our CURVE key: check the keyrings on both sides (status {Value})",
        SocketEventKind.Forged =>
            $"closed an encrypted connection at {endpoint}, because a frame was changed, repeated or removed on its "
                + "way: check the network, and any proxy between the two sides",
        SocketEventKind.Oversized =>
            $"closed an encrypted connection at {endpoint}, because a frame is longer than the limit: send less at "
                + "once, or check the network, which may have changed its length",
        SocketEventKind.HandshakeFailedType =>
            $"the ZeroMQ handshake at {endpoint} failed: that port has another purpose, so check the address",
        _ => string.Create(CultureInfo.InvariantCulture, $"event {(int)Kind} on {endpoint}"),
    };

    private string ErrorText => Errno.TextOf(Value);
}

/// <summary>What happened on a connection, with ZeroMQ's numbers.</summary>
[Flags]
internal enum SocketEventKind
{
    /// <summary>Nothing.</summary>
    None = 0,

    /// <summary>TCP stands; the greeting follows.</summary>
    Connected = 0x1,

    /// <summary>A connect did not succeed at once; usual.</summary>
    ConnectDelayed = 0x2,

    /// <summary>The connect failed and is tried again after a pause.</summary>
    ConnectRetried = 0x4,

    /// <summary>The socket listens.</summary>
    Listening = 0x8,

    /// <summary>It could not listen.</summary>
    BindFailed = 0x10,

    /// <summary>A connection came in; the greeting follows.</summary>
    Accepted = 0x20,

    /// <summary>A connection could not be taken, e.g. too many open files.</summary>
    AcceptFailed = 0x40,

    /// <summary>The connection was closed by this side.</summary>
    Closed = 0x80,

    /// <summary>Closing failed.</summary>
    CloseFailed = 0x100,

    /// <summary>The connection broke, or the other side closed it.</summary>
    Disconnected = 0x200,

    /// <summary>The monitor ends.</summary>
    MonitorStopped = 0x400,

    /// <summary>The greeting failed: whoever is there does not speak ZeroMQ, or went away.</summary>
    HandshakeFailed = 0x800,

    /// <summary>The connection is ready for messages.</summary>
    HandshakeSucceeded = 0x1000,

    /// <summary>The other side speaks ZeroMQ but not this version or security mechanism.</summary>
    HandshakeFailedProtocol = 0x2000,

    /// <summary>The other side refused the key.</summary>
    HandshakeFailedAuthentication = 0x4000,

    /// <summary>After the handshake of CURVE, a frame is malformed or has failed to open.</summary>
    Forged = 0x8000,

    /// <summary>After the handshake of CURVE, a frame's header announces more than the limit.</summary>
    Oversized = 0x10000,

    /// <summary>The CURVE keys are right, but the other side is a socket to which this one cannot speak.</summary>
    HandshakeFailedType = 0x20000,
}
