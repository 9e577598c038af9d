using System.Net;
using System.Net.Sockets;

namespace Chorus.Tests.Hosting;

/// <summary>A TCP load balancer on loopback that picks the next port for each connection.</summary>
internal sealed class Balancer : IDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly List<TcpClient> _open = [];

    public Balancer(params int[] ports)
    {
        _listener.Start();
        _ = AcceptAsync(ports);
    }

    public string Address => _listener.LocalEndpoint.ToString()!;

    /// <summary>Closes all connections.</summary>
    public void Cut()
    {
        lock (_open)
        {
            _open.ForEach(client => client.Dispose());
            _open.Clear();
        }
    }

    public void Dispose()
    {
        _listener.Dispose();
        Cut();
    }

    private async Task AcceptAsync(int[] ports)
    {
        for (int turn = 0; ; turn++)
            _ = ServeAsync(await _listener.AcceptTcpClientAsync(), ports[turn % ports.Length]);
    }

    private async Task ServeAsync(TcpClient front, int port)
    {
        using TcpClient owned = front, back = new() { NoDelay = true };
        front.NoDelay = true;
        lock (_open)
            _open.Add(front);
        await back.ConnectAsync(IPAddress.Loopback, port);
        (NetworkStream near, NetworkStream far) = (front.GetStream(), back.GetStream());
        await Task.WhenAny(near.CopyToAsync(far), far.CopyToAsync(near));
    }
}
