using System.Net;
using System.Net.Sockets;

namespace Chorus.Tests.Fixtures;

/// <summary>Hands out TCP ports of the loopback address that no other instance gets, in any process.</summary>
/// <remarks>
/// It is not enough that a port is free: it stays free until its server starts, and is so again after each kill. So an
/// instance first claims a whole block, by binding the UDP port with the block's first number. The system ends that
/// claim with the process.
/// </remarks>
/// <param name="first">The first port of the range.</param>
/// <param name="end">The port after its last one.</param>
internal sealed class PortBlocks(int first, int end) : IDisposable
{
    public const int BlockSize = 100;

    private readonly List<Socket> _claims = [];
    private int _next;
    private int _blockEnd;

    /// <summary>Returns the first of some consecutive ports. Thread-safe.</summary>
    public int Take(int count)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, BlockSize);
        lock (_claims)
        {
            for (; ; _next++)
            {
                if (_next + count > _blockEnd)
                    ClaimBlock();
                int port = _next;
                if (Enumerable.Range(port, count).All(IsFree))
                {
                    _next += count;
                    return port;
                }
            }
        }
    }

    public void Dispose()
    {
        lock (_claims)
            _claims.ForEach(claim => claim.Dispose());
    }

    private void ClaimBlock()
    {
        for (int block = first; block + BlockSize <= end; block += BlockSize)
        {
            if (TryBind(block, SocketType.Dgram) is not { } claim)
                continue;
            _claims.Add(claim);
            (_next, _blockEnd) = (block, block + BlockSize);
            return;
        }
        throw new InvalidOperationException($"the ports from {first} to {end} are used up; run fewer tests at once");
    }

    private static bool IsFree(int port)
    {
        using Socket? probe = TryBind(port, SocketType.Stream);
        return probe is not null;
    }

    private static Socket? TryBind(int port, SocketType type)
    {
        ProtocolType protocol = type == SocketType.Stream ? ProtocolType.Tcp : ProtocolType.Udp;
        var socket = new Socket(AddressFamily.InterNetwork, type, protocol);
        try
        {
            socket.Bind(new IPEndPoint(IPAddress.Loopback, port));
            return socket;
        }
        catch (SocketException)
        {
            socket.Dispose();
            return null;
        }
    }
}
