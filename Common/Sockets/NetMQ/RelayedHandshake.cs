using System.Net.Sockets;

namespace Chorus.Common.Messaging;

/// <summary>
/// Forwards the server's side of a CURVE handshake (RFC 26) to NetMQ, and checks each part before it does. The parts
/// are the greeting and the commands WELCOME and READY. NetMQ verifies their contents, which are encrypted.
/// </summary>
internal static class RelayedHandshake
{
    // WELCOME has 168 bytes, and READY has 30 and a few properties.
    private const int CommandBytesMax = 4096;

    /// <summary>Returns when the handshake has ended, with the event for that outcome.</summary>
    public static SocketEventKind Forward(Socket server, Socket client)
    {
        try
        {
            if (!ForwardGreeting(server, client))
                return SocketEventKind.HandshakeFailedProtocol;
            SocketEventKind outcome = ForwardCommand(server, client, "WELCOME"u8);
            return outcome == SocketEventKind.HandshakeSucceeded ? ForwardCommand(server, client, "READY"u8) : outcome;
        }
        catch (Exception error) when (error is SocketException or ObjectDisposedException or EndOfStreamException)
        {
            return SocketEventKind.HandshakeFailed;
        }
    }

    // Each side sends the next part of its greeting only when it has the other's, so this cannot wait for the whole.
    private static bool ForwardGreeting(Socket server, Socket client)
    {
        Span<byte> greeting = stackalloc byte[FrameFormat.GreetingBytes];
        int length = 0;
        while (length < greeting.Length)
        {
            int count = ReceiveSome(server, greeting[length..]);
            if (!FrameFormat.IsGreeting(greeting[..(length + count)], "CURVE"u8))
                return false;
            client.Send(greeting.Slice(length, count));
            length += count;
        }
        return true;
    }

    // NetMQ accepts the commands in any order, and a READY that comes first would end the process.
    private static SocketEventKind ForwardCommand(Socket server, Socket client, ReadOnlySpan<byte> expected)
    {
        Span<byte> frame = stackalloc byte[FrameFormat.HeaderBytesMax + CommandBytesMax];
        int received = 0;
        int headerBytes;
        long bodyBytes;
        while ((headerBytes = FrameFormat.ReadHeader(frame[..received], out _, out bodyBytes)) == 0)
            received += ReceiveSome(server, frame.Slice(received, 1));
        if (headerBytes < 0 || bodyBytes > CommandBytesMax)
            return SocketEventKind.HandshakeFailedProtocol;

        frame = frame[..(headerBytes + (int)bodyBytes)];
        while (received < frame.Length)
            received += ReceiveSome(server, frame[received..]);
        if (!FrameFormat.TryReadCommand(frame[headerBytes..], out ReadOnlySpan<byte> name, out _))
            return SocketEventKind.HandshakeFailedProtocol;
        if (name.SequenceEqual("ERROR"u8))
            return SocketEventKind.HandshakeFailedAuthentication;
        if (!name.SequenceEqual(expected))
            return SocketEventKind.HandshakeFailedProtocol;
        client.Send(frame);
        return SocketEventKind.HandshakeSucceeded;
    }

    private static int ReceiveSome(Socket server, Span<byte> buffer)
    {
        int count = server.Receive(buffer);
        return count > 0 ? count : throw new EndOfStreamException();
    }
}
