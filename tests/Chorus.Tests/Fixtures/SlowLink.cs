using System.Net;
using System.Net.Sockets;

namespace Chorus.Tests.Fixtures;

/// <summary>Forwards connections to a port on loopback, each at a limited rate in each direction.</summary>
internal sealed class SlowLink : IDisposable
{
    private const int TicksPerSecond = 50;

    private readonly TcpListener _listener = new(IPAddress.Loopback, FreePorts.Take(1)[0]);
    private readonly CancellationTokenSource _stop = new();
    private readonly int _tickBytes;
    private long _bytes;

    public SlowLink(int port, int bytesPerSecond)
    {
        _tickBytes = bytesPerSecond / TicksPerSecond;
        // Unsent bytes then wait at the sender, as they do before a real link.
        _listener.Server.ReceiveBufferSize = _tickBytes;
        _listener.Start();
        _ = AcceptAsync(port, _stop.Token);
    }

    public string Address => $"{_listener.LocalEndpoint}";

    /// <summary>What it has carried in both directions.</summary>
    public long Bytes => Interlocked.Read(ref _bytes);

    public void Dispose()
    {
        _stop.Cancel();
        _listener.Dispose();
        _stop.Dispose();
    }

    private async Task AcceptAsync(int port, CancellationToken stop)
    {
        while (true)
            _ = ForwardAsync(await _listener.AcceptSocketAsync(stop), port, stop);
    }

    private async Task ForwardAsync(Socket accepted, int port, CancellationToken stop)
    {
        using Socket near = accepted;
        using var far = new Socket(SocketType.Stream, ProtocolType.Tcp);
        await far.ConnectAsync(IPAddress.Loopback, port, stop);
        await Task.WhenAny(CopyAsync(near, far, stop), CopyAsync(far, near, stop));
    }

    private async Task CopyAsync(Socket from, Socket to, CancellationToken stop)
    {
        byte[] buffer = new byte[_tickBytes];
        using var ticks = new PeriodicTimer(TimeSpan.FromSeconds(1) / TicksPerSecond);
        while (await ticks.WaitForNextTickAsync(stop))
        {
            int length = await from.ReceiveAsync(buffer, stop);
            if (length == 0)
                return;
            Interlocked.Add(ref _bytes, length);
            await to.SendAsync(buffer.AsMemory(0, length), stop);
        }
    }
}
