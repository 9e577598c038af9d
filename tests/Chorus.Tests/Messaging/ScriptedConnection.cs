using System.Buffers.Binary;
using System.Net.Sockets;
using Chorus.Common.Messaging;
using Chorus.Tests.Curve;

namespace Chorus.Tests.Messaging;

/// <summary>One end of a TCP connection that speaks ZMTP by hand, with or without keys.</summary>
internal sealed class ScriptedConnection : IDisposable
{
    public const int More = 1;
    public const int Command = 4;

    /// <summary>The steps of an introduction with keys: the greeting, and two commands of this side.</summary>
    public const int Steps = 3;

    private readonly Socket _socket;
    private readonly NetworkStream _stream;
    private readonly SocketKeys? _keys;
    private readonly bool _isServer;

    private ScriptedConnection(Socket socket, SocketKeys? keys, bool isServer, string type)
    {
        (_socket, _keys, _isServer) = (socket, keys, isServer);
        socket.NoDelay = true;
        socket.ReceiveTimeout = socket.SendTimeout = Waiting.PatienceMs;
        _stream = new NetworkStream(socket, ownsSocket: true);
        Peer = new ScriptedPeer((isServer ? keys?.Server : keys?.Member) ?? new ScriptedKeys([], []), type);
    }

    /// <summary>Can be replaced before the handshake.</summary>
    public ScriptedPeer Peer { get; set; }

    public static ScriptedConnection Connect(Endpoint server, SocketKeys? keys, string type = "DEALER")
    {
        var socket = new Socket(AddressFamily.InterNetwork, System.Net.Sockets.SocketType.Stream, ProtocolType.Tcp)
        {
            ReceiveBufferSize = 1 << 16,
        };
        socket.Connect(server.Host, server.Port);
        return new ScriptedConnection(socket, keys, isServer: false, type);
    }

    public static ScriptedConnection Accept(TcpListener listener, SocketKeys? keys, string type = "ROUTER")
    {
        Assert.True(listener.Server.Poll(Waiting.Patience, SelectMode.SelectRead), "nobody connects");
        return new ScriptedConnection(listener.AcceptSocket(), keys, isServer: true, type);
    }

    public static ScriptedConnection Introduce(Endpoint server, SocketKeys? keys, string type = "DEALER") =>
        Connect(server, keys, type).Introduce();

    public void Greet()
    {
        Write(ScriptedPeer.Greeting(_keys is null ? "NULL" : "CURVE"));
        _stream.ReadExactly(new byte[64]);
    }

    /// <summary>Greets and shakes hands. With fewer steps it stops where this side's next command is due.</summary>
    public ScriptedConnection Introduce(int steps = Steps)
    {
        Greet();
        if (_keys is null)
        {
            SendUnsealed(ScriptedPeer.Command("READY", Peer.Metadata));
            Assert.Equal(Command, ReadFrame().Flags);
        }
        else if (_isServer)
        {
            LastCommand = ReadFrame().Body;
            if (steps > 1)
                Ask(Peer.Welcome(LastCommand));
            if (steps > 2)
                SendUnsealed(Peer.Ready(LastCommand));
        }
        else
        {
            if (steps > 1)
                Ask(Peer.Hello(_keys.Server.Public));
            if (steps > 2)
                Peer.TakeReady(Ask(Peer.Initiate(LastCommand)));
        }
        return this;
    }

    /// <summary>The other side's last command of the handshake.</summary>
    public byte[] LastCommand { get; private set; } = [];

    /// <summary>Sends a command of the handshake, and reads the reply.</summary>
    public byte[] Ask(byte[] command)
    {
        SendUnsealed(command);
        return LastCommand = ReadFrame().Body;
    }

    public void SendUnsealed(byte[] command) => Write(ScriptedPeer.Frame(command, Command));

    /// <summary>The next frame as it travels.</summary>
    public byte[] Frame(byte[] body, int flags = 0) => _keys is null
        ? ScriptedPeer.Frame(body, flags)
        : ScriptedPeer.Frame(Peer.Seal(body, flags == Command ? 2 : flags));

    public void SendMessage(params byte[][] frames) =>
        Write([.. frames.SelectMany((frame, i) => Frame(frame, i < frames.Length - 1 ? More : 0))]);

    public void Write(byte[] bytes) => _stream.Write(bytes);

    /// <summary>Writes, unless the other side has closed the connection.</summary>
    public void TryWrite(byte[] bytes) => _socket.Send(bytes, SocketFlags.None, out _);

    public (int Flags, byte[] Body) Receive()
    {
        if (_keys is null)
            return ReadFrame();
        (int flags, byte[] body) = Peer.Open(ReadFrame().Body);
        return (flags == 2 ? Command : flags, body);
    }

    public byte[] Receive(int flags)
    {
        (int actual, byte[] body) = Receive();
        Assert.Equal(flags, actual);
        return body;
    }

    /// <summary>Waits until the other side closes the connection.</summary>
    /// <returns>The number of bytes that came before.</returns>
    public int AwaitEnd()
    {
        byte[] buffer = new byte[4096];
        for (int total = 0; ;)
        {
            int count = _socket.Receive(buffer, SocketFlags.None, out SocketError error);
            Assert.NotEqual(SocketError.TimedOut, error);
            if (count == 0)
                return total;
            total += count;
        }
    }

    public void EndSending()
    {
        try
        {
            _socket.Shutdown(SocketShutdown.Send);
        }
        catch (SocketException)
        {
            // The other side was quicker.
        }
    }

    /// <summary>Has the disposal end the connection as a killed process with unread input does.</summary>
    public void Reset() => _socket.LingerState = new LingerOption(true, 0);

    public void Dispose() => _stream.Dispose();

    private (int Flags, byte[] Body) ReadFrame()
    {
        byte[] header = new byte[9];
        _stream.ReadExactly(header, 0, 2);
        bool isLong = (header[0] & 2) != 0;
        if (isLong)
            _stream.ReadExactly(header, 2, 7);
        byte[] body = new byte[isLong ? BinaryPrimitives.ReadInt64BigEndian(header.AsSpan(1)) : header[1]];
        _stream.ReadExactly(body);
        return (header[0] & ~2, body);
    }
}
