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
    private readonly Queue<int> _blocks = [];
    private int _next;
    private int _blockEnd;

    /// <summary>A port comes with those at these distances from it. Each is a multiple of a block.</summary>
    public int[] Offsets { get; init; } = [0];

    /// <summary>After so many blocks, the free ports of the oldest one are handed out again.</summary>
    public int BlocksMax { get; init; } = int.MaxValue;

    /// <summary>Returns the first of some consecutive ports. Thread-safe.</summary>
    public int Take(int count)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, BlockSize);
        lock (_claims)
        {
            for (; ; _next++)
            {
                if (_next + count > _blockEnd)
                    BeginBlock();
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

    private void BeginBlock()
    {
        _next = _blocks.Count < BlocksMax ? ClaimBlock() : _blocks.Dequeue();
        _blockEnd = _next + BlockSize;
        _blocks.Enqueue(_next);
    }

    private int ClaimBlock()
    {
        for (int block = first; block + Offsets.Max() + BlockSize <= end; block += BlockSize)
        {
            Socket[] claims = [.. Offsets.Select(offset => TryBind(block + offset, SocketType.Dgram)).OfType<Socket>()];
            if (claims.Length == Offsets.Length)
            {
                _claims.AddRange(claims);
                return block;
            }
            Array.ForEach(claims, claim => claim.Dispose());
        }
        throw new InvalidOperationException($"the ports from {first} to {end} are used up; run fewer tests at once");
    }

    // Does not listen: a process that another test is starting would hold the port until it has loaded its program.
    private bool IsFree(int port) => Offsets.All(offset =>
    {
        using Socket? probe = TryBind(port + offset, SocketType.Stream);
        return probe is not null;
    });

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
