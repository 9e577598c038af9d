using System.Buffers.Binary;
using System.Net.Sockets;
using System.Text;
using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

/// <summary>
/// A subscriber, or another socket, that speaks ZMTP 3.0 by hand, so that it can send what a library never would.
/// </summary>
internal sealed class RawSubscriber : IDisposable
{
    private const byte More = 1;
    private const byte Long = 2;
    private const byte Command = 4;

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

    /// <summary>Reads a frame, and tells whether it is a command such as PING.</summary>
    public bool ReadsCommand()
    {
        int flags = _stream.ReadByte();
        Assert.Equal(0, flags & Long);
        _stream.ReadExactly(new byte[_stream.ReadByte()]);
        return (flags & Command) != 0;
    }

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
