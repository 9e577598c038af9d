using System.Runtime.InteropServices;
using NetMQ;

namespace Chorus.Common.Messaging;

/// <summary>
/// Brings the events of a socket's relays to its <see cref="SocketMonitor"/>, as messages within the process, so that
/// they wake the thread that waits for them. Thread-safe.
/// </summary>
internal sealed class RelayEvents : IDisposable
{
    private readonly Lock _gate = new();
    private NetMQ.Sockets.PairSocket? _sender;
    private SocketEventKind _watched;

    /// <inheritdoc cref="ISocketDriver.Watch"/>
    public void Watch(string? address, SocketEventKind events)
    {
        lock (_gate)
        {
            _sender?.Dispose();
            _sender = null;
            _watched = events;
            if (address is null)
                return;
            try
            {
                _sender = new NetMQ.Sockets.PairSocket();
                _sender.Options.Linger = TimeSpan.Zero;
                _sender.Bind(address);
            }
            catch (Exception error) when (ManagedSocket.IsExpected(error))
            {
                throw ManagedSocket.Explain("watching a socket", error);
            }
        }
    }

    /// <summary>Sends an event, if it is watched.</summary>
    public void Send(SocketEvent happened)
    {
        lock (_gate)
        {
            // HasOut also makes NetMQ notice that the monitor has connected.
            if ((_watched & happened.Kind) != 0 && _sender is { HasOut: true })
                _sender.TrySendFrame(MemoryMarshal.AsBytes([(int)happened.Kind, happened.Value]).ToArray());
        }
    }

    /// <summary>Takes the next event from the monitor's socket.</summary>
    public static bool TryReceive(ManagedSocket monitor, out SocketEvent happened)
    {
        happened = default;
        if (!monitor.HasMessage)
            return false;
        using var message = new ZmqMessage();
        if (!monitor.Receive(message, waits: false))
            return false;
        ReadOnlySpan<int> fields = MemoryMarshal.Cast<byte, int>(message.Span);
        happened = new SocketEvent((SocketEventKind)fields[0], fields[1]);
        return true;
    }

    public void Dispose() => Watch(null, SocketEventKind.None);
}
