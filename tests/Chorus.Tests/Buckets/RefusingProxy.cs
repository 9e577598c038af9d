using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Chorus.Tests.Buckets;

/// <summary>Forwards connections to an S3 server on loopback, but refuses to store the keys that hold a text.</summary>
internal sealed class RefusingProxy : IDisposable
{
    private static readonly byte[] Refusal =
        "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"u8.ToArray();

    private readonly TcpListener _listener = new(IPAddress.Loopback, FreePorts.Take(1)[0]);
    private readonly string _refused;

    public RefusingProxy(int port, string refused)
    {
        _refused = refused;
        _listener.Start();
        _ = AcceptAsync(port);
    }

    public string Endpoint => $"http://{_listener.LocalEndpoint}";

    public void Dispose() => _listener.Dispose();

    private async Task AcceptAsync(int port)
    {
        while (true)
            _ = ForwardAsync(await _listener.AcceptTcpClientAsync(), port);
    }

    private async Task ForwardAsync(TcpClient accepted, int port)
    {
        using TcpClient near = accepted;
        using var far = new TcpClient();
        await far.ConnectAsync(IPAddress.Loopback, port);
        Task responses = far.GetStream().CopyToAsync(near.GetStream());
        await Task.WhenAny(FilterAsync(near.GetStream(), far.GetStream()), responses);
    }

    // A client sends a request only after the response to the last, so each request begins a read.
    private async Task FilterAsync(NetworkStream near, NetworkStream far)
    {
        byte[] buffer = new byte[64 << 10];
        bool isRefused = false;
        for (int length; (length = await near.ReadAsync(buffer)) > 0;)
        {
            if (isRefused)
                continue;
            string line = Encoding.ASCII.GetString(buffer, 0, length).Split('\r')[0];
            isRefused = line.StartsWith("PUT ", StringComparison.Ordinal) && line.Contains(_refused);
            await (isRefused ? near.WriteAsync(Refusal) : far.WriteAsync(buffer.AsMemory(0, length)));
        }
    }
}
