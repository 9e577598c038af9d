namespace Chorus.Common.Messaging;

/// <summary>
/// What stands before the payload of a question, and goes back before its answer: everything up to an empty frame, as
/// REQ sockets send it, with ZMQ_REQ_CORRELATE and through proxies, too; or the routing ids that proxies put before the
/// payload of a DEALER. Made once, used for one message after the other.
/// </summary>
internal sealed class Envelope
{
    /// <summary>Most frames, the empty one included: a proxy adds one.</summary>
    internal const int FramesMax = 16;

    // What ROUTER sockets call clients that have not chosen an id: 0, and a number.
    private const int MadeIdBytes = 5;

    // A routing id has at most 255 bytes.
    private const int PartBytesMax = 255;

    private static readonly byte[][] OnlyDelimiter = [[]];

    private readonly List<byte[]> _parts = [];

    /// <summary>Whether nothing stood before the payload.</summary>
    internal bool IsEmpty => _parts.Count == 0 && !IsDelimited;

    /// <summary>Whether an empty frame ended it: the asker is a REQ, and gets one frame for each of its own.</summary>
    internal bool IsDelimited { get; private set; }

    /// <summary>The frames, as they go back.</summary>
    internal byte[][] ToArray() =>
        !IsDelimited ? [.. _parts] : _parts.Count == 0 ? OnlyDelimiter : [.. _parts, []];

    /// <summary>Takes what follows the routing id of a message, to its end.</summary>
    /// <param name="socket">From where.</param>
    /// <param name="frame">Receives the payload.</param>
    /// <returns>False when the message has another shape.</returns>
    internal bool TryReceive(ZmqSocket socket, ZmqMessage frame)
    {
        _parts.Clear();
        IsDelimited = false;
        bool areMadeIds = true;
        if (!socket.TryReceiveFrame(frame))
            return false;
        while (frame.More && !IsDelimited && frame.Length <= PartBytesMax && _parts.Count < FramesMax - 1)
        {
            IsDelimited = frame.Length == 0;
            if (!IsDelimited)
            {
                areMadeIds &= frame.Length == MadeIdBytes && frame.Span[0] == 0;
                _parts.Add(frame.ToArray());
            }

            if (!socket.TryReceiveFrame(frame))
                return false;
        }

        bool isWhole = !frame.More && frame.Length > 0 && (IsDelimited || areMadeIds);
        socket.SkipRest(frame);
        return isWhole;
    }
}
