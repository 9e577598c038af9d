namespace Chorus.Common.Messaging;

/// <summary>
/// One socket of a ZeroMQ library, or of Chorus's own: what <see cref="ZmqSocket"/> and its companions need of it. Used
/// by one thread at a time. What goes wrong is a <see cref="ZmqException"/>, unless said otherwise.
/// </summary>
internal interface ISocketDriver : IDisposable
{
    /// <summary>
    /// Becomes readable when there is something to look at; says nothing of what was there at the last look already.
    /// </summary>
    int Descriptor { get; }

    /// <summary>Whether a frame can be received; a look in the sense of <see cref="Descriptor"/>.</summary>
    bool HasMessage { get; }

    /// <summary>Address of the last bind, with the port that was chosen; <see cref="Unbind"/> takes it.</summary>
    string LastEndpoint { get; }

    /// <summary>Sets an option that is a number, a time in milliseconds, or 1 for on and 0 for off.</summary>
    void Set(SocketOption option, long value);

    /// <summary>Sets an option that is bytes.</summary>
    void Set(SocketOption option, ReadOnlySpan<byte> value);

    /// <summary>Listens.</summary>
    /// <param name="address"><c>tcp://</c>, a numeric address, and a port or <c>*</c>.</param>
    /// <returns>0, or the error number.</returns>
    int Bind(string address);

    /// <summary>Stops listening, and closes every connection that came in there.</summary>
    void Unbind(string address);

    /// <summary>Connects in the background.</summary>
    void Connect(string address);

    /// <summary>Ends a connection that was made with this address.</summary>
    void Disconnect(string address);

    /// <summary>Receives a frame.</summary>
    /// <param name="message">Untouched when there is none.</param>
    /// <param name="waits">Whether to wait for one, as long as <see cref="SocketOption.ReceiveTimeout"/>.</param>
    /// <returns>False when there is none.</returns>
    bool Receive(ZmqMessage message, bool waits);

    /// <summary>Sends a frame.</summary>
    /// <param name="frame">Copied before the call returns.</param>
    /// <param name="more">Whether another frame of the same message follows.</param>
    /// <param name="waits">Whether to wait for room, as long as <see cref="SocketOption.SendTimeout"/>.</param>
    /// <returns>False when there is no room, nobody, or no such addressee.</returns>
    bool Send(ReadOnlySpan<byte> frame, bool more, bool waits);

    /// <summary>Tells of what happens on connections, to a PAIR socket that is connected to an address.</summary>
    /// <param name="address">Within the process; null: no longer.</param>
    /// <param name="events">What to tell of.</param>
    void Watch(string? address, SocketEventKind events);

    /// <summary>Receives what <see cref="Watch"/> tells; on the PAIR socket.</summary>
    bool ReceiveEvent(out SocketEvent happened);
}
