using System.Runtime.InteropServices;
using System.Text;
using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

/// <summary>A socket of the system's libzmq, in a context of its own. Calls block, up to a deadline.</summary>
internal sealed class LibzmqSocket : IDisposable
{
    private const string Library = "libzmq.so.5";

    private readonly nint _context = NewContext();
    private readonly nint _socket;
    private readonly SocketKeys? _keys;

    public LibzmqSocket(Common.Messaging.SocketType type, SocketKeys? keys)
    {
        (_socket, _keys) = (NewSocket(_context, (int)type), keys);
        Set(Option.Linger, 0);
        Set(Option.ReceiveTimeout, Waiting.PatienceMs);
        Set(Option.SendTimeout, Waiting.PatienceMs);
    }

    internal enum Option
    {
        Identity = 5,
        Subscribe = 6,
        Unsubscribe = 7,
        ReceivesMore = 13,
        Linger = 17,
        ReceiveTimeout = 27,
        SendTimeout = 28,
        LastEndpoint = 32,
        CurveServer = 47,
        CurvePublicKey = 48,
        CurveSecretKey = 49,
        CurveServerKey = 50,
        HeartbeatInterval = 75,
        HeartbeatTimeout = 77,
    }

    public void Set(Option option, int value) => Set(option, BitConverter.GetBytes(value));

    public void Set(Option option, byte[] value) =>
        Assert.Equal(0, SetOption(_socket, option, value, (nuint)value.Length));

    /// <summary>Listens on loopback. With keys it admits every client.</summary>
    public Endpoint Bind()
    {
        if (_keys is not null)
        {
            Set(Option.CurveServer, 1);
            Set(Option.CurveSecretKey, _keys.Server.Secret);
        }
        Assert.Equal(0, Bind(_socket, "tcp://127.0.0.1:*\0"u8.ToArray()));
        return Endpoint.Parse(Encoding.ASCII.GetString(Get(Option.LastEndpoint, 100)).TrimEnd('\0'));
    }

    public void Connect(Endpoint server)
    {
        if (_keys is not null)
        {
            Set(Option.CurveServerKey, _keys.Server.Public);
            Set(Option.CurvePublicKey, _keys.Member.Public);
            Set(Option.CurveSecretKey, _keys.Member.Secret);
        }
        Assert.Equal(0, Connect(_socket, Encoding.ASCII.GetBytes(server.Address + '\0')));
    }

    public void Send(params byte[][] frames)
    {
        const int More = 2;
        foreach ((int i, byte[] frame) in frames.Index())
        {
            int flags = i < frames.Length - 1 ? More : 0;
            Assert.Equal(frame.Length, Uninterrupted(() => Send(_socket, frame, (nuint)frame.Length, flags)));
        }
    }

    public byte[][] Receive()
    {
        List<byte[]> frames = [];
        byte[] buffer = new byte[4 << 20];
        do
        {
            int length = Uninterrupted(() => Receive(_socket, buffer, (nuint)buffer.Length, 0));
            Assert.InRange(length, 0, buffer.Length);
            frames.Add(buffer[..length]);
        }
        while (BitConverter.ToInt32(Get(Option.ReceivesMore, sizeof(int))) != 0);
        return [.. frames];
    }

    public void Dispose()
    {
        _ = Close(_socket);
        _ = Terminate(_context);
    }

    // The end of another test's child process is a signal.
    private static int Uninterrupted(Func<int> call)
    {
        int result;
        do
            result = call();
        while (result < 0 && Marshal.GetLastPInvokeError() == Errno.Interrupted);
        return result;
    }

    private byte[] Get(Option option, int bytesMax)
    {
        byte[] value = new byte[bytesMax];
        nuint length = (nuint)bytesMax;
        Assert.Equal(0, GetOption(_socket, option, value, ref length));
        return value;
    }

    [DllImport(Library, EntryPoint = "zmq_ctx_new")]
    private static extern nint NewContext();

    [DllImport(Library, EntryPoint = "zmq_ctx_term")]
    private static extern int Terminate(nint context);

    [DllImport(Library, EntryPoint = "zmq_socket")]
    private static extern nint NewSocket(nint context, int type);

    [DllImport(Library, EntryPoint = "zmq_close")]
    private static extern int Close(nint socket);

    [DllImport(Library, EntryPoint = "zmq_setsockopt")]
    private static extern int SetOption(nint socket, Option option, byte[] value, nuint length);

    [DllImport(Library, EntryPoint = "zmq_getsockopt")]
    private static extern int GetOption(nint socket, Option option, byte[] value, ref nuint length);

    [DllImport(Library, EntryPoint = "zmq_bind")]
    private static extern int Bind(nint socket, byte[] address);

    [DllImport(Library, EntryPoint = "zmq_connect")]
    private static extern int Connect(nint socket, byte[] address);

    [DllImport(Library, EntryPoint = "zmq_send", SetLastError = true)]
    private static extern int Send(nint socket, byte[] frame, nuint length, int flags);

    [DllImport(Library, EntryPoint = "zmq_recv", SetLastError = true)]
    private static extern int Receive(nint socket, byte[] buffer, nuint length, int flags);
}
