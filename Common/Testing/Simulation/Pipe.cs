using Chorus.Simulation.World;

namespace Chorus.Simulation.Network;

/// <summary>
/// One direction of a TCP connection: nothing overtakes, nothing is lost but with the whole connection. While the
/// machines are apart, messages wait; after a while the heartbeats of the connection give it up.
/// </summary>
internal sealed class Pipe(EventQueue world, SimulatedNetwork network, SeededRandom random, string from, string to)
{
    private const long RetransmissionMicros = 20_000;
    private readonly Queue<(long At, byte[][] Frames)> _onTheWay = new();
    private readonly IBottleneck? _bottleneck = network.Bottlenecks.GetValueOrDefault((from, to));
    private int _inBottleneck;
    private long _lastArrival;
    private long _stuckSince = -1;
    private bool _isClosed;

    /// <summary>How long machines are apart before a connection between them breaks.</summary>
    public const long TimeoutMicros = 1_000_000;

    /// <summary>The end that receives.</summary>
    public required IConnectionEnd Receiver { get; init; }

    /// <summary>The connection that this is one half of.</summary>
    public required Connection Connection { get; init; }

    /// <summary>Messages on their way.</summary>
    public int Count => _onTheWay.Count + _inBottleneck;

    /// <summary>Whether its connection has ended.</summary>
    public bool IsClosed => _isClosed;

    /// <summary>When part of a long message last arrived; 0: none has since the last whole one.</summary>
    public long PartArrivedAt { get; private set; }

    /// <summary>Sends a message.</summary>
    public void Send(byte[][] frames)
    {
        if (_bottleneck is not null)
        {
            _inBottleneck++;
            _bottleneck.Carry(this, frames);
            return;
        }
        _lastArrival = network.SlowLinks.TryGetValue((from, to), out SlowLink? link)
            ? link.Carry(world, _lastArrival, frames[^1].Length, () => PartArrivedAt = world.Now)
            : Math.Max(world.Now + network.Delay(random), _lastArrival + 1);
        Enqueue(_lastArrival, frames);
    }

    /// <summary>A packet has passed the bottleneck.</summary>
    /// <param name="messages">Those that it completes.</param>
    /// <param name="endsInPart">Whether it ends within a message.</param>
    public void Arrive(List<byte[][]> messages, bool endsInPart)
    {
        if (_isClosed)
            return;
        if (!network.Passes(from, to))
        {
            Connection.Break();
            return;
        }
        if (endsInPart)
            PartArrivedAt = world.Now;
        _inBottleneck -= messages.Count;
        foreach (byte[][] frames in messages)
            Enqueue(world.Now, frames);
    }

    /// <summary>What is on its way is lost.</summary>
    public void Close() => _isClosed = true;

    /// <inheritdoc/>
    public override string ToString() => $"{Connection.Address} to {to}";

    private void Enqueue(long at, byte[][] frames)
    {
        _onTheWay.Enqueue((at, frames));
        if (_onTheWay.Count == 1)
            world.At(at, Deliver);
    }

    private void Deliver()
    {
        if (_isClosed)
            return;
        if (!network.Passes(from, to))
        {
            _stuckSince = _stuckSince < 0 ? world.Now : _stuckSince;
            if (world.Now - _stuckSince > TimeoutMicros)
                Connection.Break();
            else
                world.After(RetransmissionMicros, Deliver);
            return;
        }
        _stuckSince = -1;
        if (!Receiver.HasRoom)
        {
            world.After(RetransmissionMicros, Deliver);
            return;
        }
        if (random.Chance(network.Rules.ConnectionBreaks))
        {
            Connection.Break();
            return;
        }
        byte[][] frames = _onTheWay.Dequeue().Frames;
        PartArrivedAt = 0;
        if (_onTheWay.TryPeek(out (long At, byte[][] Frames) next))
            world.At(next.At, Deliver);
        Receiver.Arrive(Connection, frames);
    }
}

/// <summary>A link that decides when the bytes of its connections arrive.</summary>
internal interface IBottleneck
{
    /// <summary>Takes a message, and calls <see cref="Pipe.Arrive"/> for each packet, in order.</summary>
    void Carry(Pipe pipe, byte[][] frames);
}
