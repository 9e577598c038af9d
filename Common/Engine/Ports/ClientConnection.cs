using System.Buffers;
using Chorus.Common.Protocol;

namespace Chorus.Common.Replica;

/// <summary>Somebody who asked and to whom answers go. Made by the transport, used by the loop's thread only.</summary>
/// <param name="identity">The transport's name of the peer: for ZeroMQ the routing id.</param>
/// <param name="delimited">Whether the peer is a REQ socket, whose frames carry an empty delimiter.</param>
internal sealed class ClientConnection(byte[] identity, bool delimited)
{
    /// <summary>The transport's name of the peer.</summary>
    public byte[] Identity { get; } = identity;

    /// <summary>Whether the peer is a REQ socket.</summary>
    public bool Delimited { get; } = delimited;

    /// <summary>
    /// Frames that came before the question and go back before its answer; none of a DEALER. For the transport.
    /// </summary>
    internal IReadOnlyList<byte[]> Envelope { get; init; } = [];

    /// <summary>The owner of its CURVE key; null: the server has no keyring, and everything is allowed.</summary>
    internal Principal? Caller { get; set; }

    /// <summary>The connection on which it was last heard; null where the transport does not count.</summary>
    internal ConnectionTraffic? Traffic { get; set; }

    /// <summary>Answers gathered in this round of the loop, flushed as one frame at its end.</summary>
    internal ArrayBufferWriter<byte> Output { get; } = new();

    /// <summary>Requests taken and not answered yet.</summary>
    public int Outstanding { get; internal set; }
}

/// <summary>What a transport has counted of one connection.</summary>
internal sealed class ConnectionTraffic
{
    /// <summary>Whether it is known which connection this is; where it is not, all are counted together.</summary>
    public bool IsKnown { get; init; }

    /// <summary>The peer's <c>host:port</c>; null if it is not known.</summary>
    public string? Address { get; init; }

    /// <summary>Whether the connection has ended.</summary>
    public bool IsEnded { get; set; }

    /// <summary>Whole messages taken from it.</summary>
    public long MessagesTaken { get; set; }

    /// <summary>Rises while a long message arrives, before it can be taken.</summary>
    public long PartsReceived { get; set; }

    /// <summary>Bytes handed over to be sent on it.</summary>
    public long BytesSent { get; set; }

    /// <summary>
    /// Whether somebody else has come under the same name since: what was asked by this connection is answered to
    /// nobody.
    /// </summary>
    public bool IsReplaced { get; set; }
}
