using System.Buffers.Binary;
using System.Net.Sockets;
using System.Text;
using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

/// <summary>
/// A subscriber, or another socket, that speaks ZMTP 3.0 by hand, so that it can send what libzmq never would.
/// </summary>
internal sealed class RawSubscriber : IDisposable
{
    private const byte More = 1;
    private const byte Long = 2;
    private const byte Command = 4;

    private static readonly byte[] PingContext = [.. "sixteen bytes..."u8];

    private readonly TcpClient _tcp = new();
    private readonly NetworkStream _stream;

    public RawSubscriber(Endpoint publisher, int receiveBufferBytes = 1 << 16, string type = "SUB")
    {
        _tcp.ReceiveBufferSize = receiveBufferBytes;
        _tcp.Connect(publisher.Host, publisher.Port);
        _stream = _tcp.GetStream();
        _stream.ReadTimeout = _stream.WriteTimeout = 10_000;
        byte[] greeting = new byte[64];
        (greeting[0], greeting[9], greeting[10]) = (0xff, 0x7f, 3);
        "NULL"u8.CopyTo(greeting.AsSpan(12));
        _stream.Write(greeting);
        _stream.ReadExactly(new byte[64]);
        byte[] socketType = Encoding.ASCII.GetBytes(type);
        Send(Command, [5, .. "READY"u8, 11, .. "Socket-Type"u8, 0, 0, 0, (byte)socketType.Length, .. socketType]);
        ReadFrame(Command);
    }

    /// <summary>Whether the publisher has closed the connection, after what it had sent is read.</summary>
    public bool IsClosedByPublisher
    {
        get
        {
            byte[] buffer = new byte[1 << 16];
            try
            {
                while (_stream.Read(buffer) > 0)
                {
                }
                return true;
            }
            catch (IOException error)
            {
                return error.InnerException is SocketException { SocketErrorCode: not SocketError.TimedOut };
            }
        }
    }

    /// <summary>Whether the kernel at the other end has acknowledged all that was sent.</summary>
    public bool HasDeliveredAll => TcpConnection.Unacknowledged((int)_tcp.Client.Handle) == 0;

    public static bool TryConnect(Endpoint publisher, out RawSubscriber? subscriber)
    {
        try
        {
            subscriber = new RawSubscriber(publisher);
            return true;
        }
        catch (Exception error) when (error is SocketException or IOException)
        {
            subscriber = null;
            return false;
        }
    }

    /// <summary>Subscribes, as long as the connection lasts.</summary>
    public void TrySubscribe(IEnumerable<string> topics)
    {
        try
        {
            foreach (string topic in topics)
                Subscribe(topic);
        }
        catch (IOException)
        {
            // Closed by the publisher; the test looks at that side.
        }
    }

    public void Subscribe(string topic) => Send(0, [1, .. Encoding.UTF8.GetBytes(topic)]);

    public void Unsubscribe(string topic) => Send(0, [0, .. Encoding.UTF8.GetBytes(topic)]);

    /// <summary>Sends frames of one message, as they stand.</summary>
    public void SendMessage(params byte[][] frames)
    {
        for (int i = 0; i < frames.Length; i++)
            Send(i < frames.Length - 1 ? More : (byte)0, frames[i]);
    }

    /// <summary>Sends a frame behind which another one of the same message is to come.</summary>
    /// <returns>False when the connection is broken.</returns>
    public bool TrySendPart(ReadOnlySpan<byte> frame)
    {
        try
        {
            Send(More, frame);
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>Sends pings with the longest context that is sent back, and does not read the answers.</summary>
    public void SendPings(int count)
    {
        byte[] ping = [Command, 23, 4, .. "PING"u8, 0, 0, .. PingContext];
        byte[] pings = new byte[count * ping.Length];
        for (int i = 0; i < pings.Length; i += ping.Length)
            ping.CopyTo(pings, i);
        // The other end works through them slowly on a busy machine.
        _stream.ReadTimeout = _stream.WriteTimeout = Waiting.PatienceMs;
        _stream.Write(pings);
    }

    /// <summary>Reads and checks the answers to <see cref="SendPings"/>, up to and with the next message.</summary>
    public int CountPongsUntilMessage()
    {
        byte[] pong = [4, .. "PONG"u8, .. PingContext];
        for (int count = 0; ; count++)
        {
            int flags = _stream.ReadByte();
            byte[] frame = new byte[_stream.ReadByte()];
            _stream.ReadExactly(frame);
            if (flags != Command)
                return count;
            Assert.Equal(pong, frame);
        }
    }

    public void SendRaw(ReadOnlySpan<byte> frames)
    {
        _tcp.NoDelay = true;
        _stream.Write(frames);
    }

    /// <summary>Ends the connection as a killed process with unread input does.</summary>
    public void Reset() => _tcp.Client.Close(timeout: 0);

    /// <summary>Reads a frame, and tells whether it is a command such as PING.</summary>
    public bool ReadsCommand()
    {
        int flags = _stream.ReadByte();
        Assert.Equal(0, flags & Long);
        _stream.ReadExactly(new byte[_stream.ReadByte()]);
        return (flags & Command) != 0;
    }

    /// <summary>Reads a message of one frame with up to 255 bytes.</summary>
    public byte[] ReadShortMessage() => ReadFrame(0);

    public void Dispose() => _tcp.Dispose();

    private void Send(byte flags, ReadOnlySpan<byte> body)
    {
        byte[] frame = new byte[9 + body.Length];
        frame[0] = (byte)(flags | Long);
        BinaryPrimitives.WriteUInt64BigEndian(frame.AsSpan(1), (ulong)body.Length);
        body.CopyTo(frame.AsSpan(9));
        _stream.Write(frame);
    }

    private byte[] ReadFrame(byte flags)
    {
        Assert.Equal(flags, _stream.ReadByte());
        byte[] frame = new byte[_stream.ReadByte()];
        _stream.ReadExactly(frame);
        return frame;
    }
}
