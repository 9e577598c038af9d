using System.Net;
using System.Net.Sockets;

namespace Chorus.Common.Messaging;

/// <summary>
/// The channel of a <see cref="Wakeup"/> on Windows, which cannot wait for pipes and sockets in one call: a TCP
/// connection of the process to itself.
/// </summary>
internal sealed class LoopbackChannel : IWakeupChannel
{
    private readonly Socket _reader;
    private readonly Socket _writer;

    internal LoopbackChannel()
    {
        Socket? writer = null;
        try
        {
            using Socket listener = Open();
            listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
            listener.Listen();
            _writer = writer = Open();
            writer.NoDelay = true;
            // Closing resets the connection, so that short-lived clients leave no ports in TIME_WAIT.
            writer.LingerState = new LingerOption(enable: true, seconds: 0);
            writer.Connect(listener.LocalEndPoint!);
            // Another process may have connected first.
            while (!(_reader = listener.Accept()).RemoteEndPoint!.Equals(writer.LocalEndPoint))
                _reader.Dispose();
        }
        catch (SocketException error)
        {
            writer?.Dispose();
            throw new ZmqException($"opening a connection over loopback failed: {error.Message}", error.ErrorCode);
        }

        Descriptor = (int)_reader.SafeHandle.DangerousGetHandle();
    }

    public int Descriptor { get; }

    public void WriteByte() => _writer.Send([1], SocketFlags.None, out _);

    public bool TryReadByte()
    {
        try
        {
            _reader.Receive(stackalloc byte[1], SocketFlags.None, out SocketError error);
            return error != SocketError.Interrupted;
        }
        catch (ObjectDisposedException)
        {
            return true;
        }
    }

    public void Dispose()
    {
        _writer.Dispose();
        _reader.Dispose();
    }

    private static Socket Open() =>
        new(AddressFamily.InterNetwork, System.Net.Sockets.SocketType.Stream, ProtocolType.Tcp);
}
