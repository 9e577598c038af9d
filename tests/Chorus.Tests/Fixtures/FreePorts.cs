using System.Net;
using System.Net.Sockets;
using Chorus.Common.Hosting;

namespace Chorus.Tests.Fixtures;

/// <summary>Ports of the loopback address at which nobody listens, and which no other test gets.</summary>
internal static class FreePorts
{
    // A member may also listen 2,000 and 4,000 above its port: those are not given out.
    private const int PortCount = 2_000;

    // All of them lie above the programs' defaults, and below 32,768, where the ports of outgoing connections begin.
    private static readonly int FirstPort = Random.Shared.Next(17_000, 32_768 - (3 * PortCount));

    private static int _lastPort;

    public static int[] Take(int count) => [.. Enumerable.Range(0, count).Select(_ => Next())];

    public static HostEndpoint[] Endpoints(int count) =>
        [.. Take(count).Select(port => new HostEndpoint("127.0.0.1", port))];

    // Not the system's choice: what it gives out it may give to an outgoing connection before the port is listened on.
    private static int Next()
    {
        while (true)
        {
            int port = FirstPort + (int)((uint)Interlocked.Increment(ref _lastPort) % PortCount);
            if (IsFree(port) && IsFree(port + PortCount) && IsFree(port + (2 * PortCount)))
                return port;
        }
    }

    // Does not listen: a process that another test is starting would hold the port until it has loaded its program.
    private static bool IsFree(int port)
    {
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        return Record.Exception(() => socket.Bind(new IPEndPoint(IPAddress.Loopback, port))) is not SocketException;
    }
}
