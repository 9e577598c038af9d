using Chorus.Simulation.World;

namespace Chorus.Simulation.Network;

/// <summary>
/// Carries messages between machines, by rules and partitions that faults change. Machines are known by the part of
/// an address before the colon.
/// </summary>
internal sealed class SimulatedNetwork(EventQueue world, SeededRandom random)
{
    private const int HeldMax = 2_000;

    private readonly Dictionary<string, IEndpoint> _endpoints = new(StringComparer.Ordinal);
    private readonly HashSet<(string From, string To)> _blocked = [];
    private readonly Dictionary<(string From, string To), long> _lastArrival = [];
    private readonly Dictionary<(string From, string To), List<Action>> _held = [];
    private readonly Dictionary<string, IConnectionEnd> _listeners = new(StringComparer.Ordinal);
    private long _connections;

    public LinkRules Rules { get; set; } = new();

    /// <summary>The links that are slow for good. They keep the order of messages.</summary>
    public Dictionary<(string From, string To), SlowLink> SlowLinks { get; } = [];

    /// <summary>The links whose rate several connections share. Each carries those that are made from now on.</summary>
    public Dictionary<(string From, string To), IBottleneck> Bottlenecks { get; } = [];

    /// <summary>How feeds are treated.</summary>
    public FeedRules Feed { get; set; } = new();

    /// <summary>Messages given to the network.</summary>
    public long Sent { get; private set; }

    /// <summary>Messages that did not arrive.</summary>
    public long Lost { get; private set; }

    /// <summary>Opens an address; what arrives there goes to the endpoint.</summary>
    public void Open(string address, IEndpoint endpoint) => _endpoints[address] = endpoint;

    /// <summary>Closes an address, when that endpoint still has it.</summary>
    public void Close(string address, IEndpoint endpoint)
    {
        if (_endpoints.TryGetValue(address, out IEndpoint? there) && there == endpoint)
            _endpoints.Remove(address);
    }

    /// <summary>Opens an address for connections.</summary>
    public void Listen(string address, IConnectionEnd end) => _listeners[address] = end;

    /// <summary>No more connections are taken at an address.</summary>
    public void StopListening(string address, IConnectionEnd end)
    {
        if (ListenerAt(address) == end)
            _listeners.Remove(address);
    }

    /// <summary>Who takes connections at an address; null when nobody does.</summary>
    public IConnectionEnd? ListenerAt(string address) => _listeners.GetValueOrDefault(address);

    /// <summary>A number for a new connection.</summary>
    public long NextConnection() => ++_connections;

    /// <summary>How long a message is under way at the moment.</summary>
    /// <param name="chance">The connection's own chance, so that it does not shift what befalls others.</param>
    public long Delay(SeededRandom chance) => 20 + chance.Exponential(
        chance.Chance(Rules.StragglerChance) ? Rules.StragglerMicros : Rules.DelayMicros);

    /// <summary>Nothing passes from one machine to the other any more.</summary>
    public void Block(string from, string to) => _blocked.Add((from, to));

    /// <summary>What one machine says to another passes again.</summary>
    public void Unblock(string from, string to) => _blocked.Remove((from, to));

    /// <summary>Everything passes again.</summary>
    public void HealAll() => _blocked.Clear();

    /// <summary>What one machine says to another waits until it is released.</summary>
    public void Hold(string from, string to) => _held.TryAdd((from, to), []);

    /// <summary>What has waited arrives now.</summary>
    public void Release(string from, string to)
    {
        if (!_held.Remove((from, to), out List<Action>? waiting))
            return;
        foreach (Action arrival in waiting)
            world.After(random.Exponential(Rules.DelayMicros), arrival);
    }

    /// <summary>Whether the network lets messages through from one machine to another.</summary>
    public bool Passes(string from, string to) => _blocked.Count == 0 || !_blocked.Contains((from, to));

    /// <summary>Carries a message between replicas.</summary>
    public void SendBetweenPeers(string from, string address, byte[] first, byte[] second)
    {
        Send(from, from, address, first, second, Rules.PeerLoss);
        if (random.Chance(Rules.PeerDuplication))
            Send(from, from, address, first, second, Rules.PeerLoss);
    }

    /// <summary>
    /// Carries a message from or to a client: never twice, since a connection does not repeat itself.
    /// </summary>
    public void SendForClient(string from, string replyAddress, string address, byte[] frame) =>
        Send(from, replyAddress, address, frame, [], Rules.ClientLoss);

    /// <summary>The machine that an address belongs to.</summary>
    public static string MachineOf(string address) => address[..address.IndexOf(':')];

    private void Send(string from, string sender, string address, byte[] first, byte[] second, double loss)
    {
        Sent++;
        string to = MachineOf(address);
        if (!Passes(from, to) || random.Chance(loss))
        {
            Lost++;
            return;
        }
        void Arrival() => Arrive(from, to, sender, address, first, second);
        if (_held.TryGetValue((from, to), out List<Action>? waiting) && waiting.Count < HeldMax)
            waiting.Add(Arrival);
        else if (SlowLinks.TryGetValue((from, to), out SlowLink? link))
            world.At(SlowArrivalTime(link, from, address, second.Length), Arrival);
        else
            world.At(ArrivalTime(from, to), Arrival);
    }

    private long SlowArrivalTime(SlowLink link, string from, string address, int bytes)
    {
        (string, string) way = (from, MachineOf(address));
        _lastArrival[way] = link.Carry(
            world, _lastArrival.GetValueOrDefault(way), bytes,
            () => (_endpoints.GetValueOrDefault(address) as PeerPort)?.ArrivePart(from));
        return _lastArrival[way];
    }

    private long ArrivalTime(string from, string to)
    {
        bool late = random.Chance(Rules.StragglerChance);
        long at = world.Now + 20 + random.Exponential(late ? Rules.StragglerMicros : Rules.DelayMicros);
        if (!Rules.KeepsOrder)
            return at;
        _lastArrival.TryGetValue((from, to), out long last);
        at = Math.Max(at, last + 1);
        _lastArrival[(from, to)] = at;
        return at;
    }

    private void Arrive(string from, string to, string sender, string address, byte[] first, byte[] second)
    {
        // A partition kills half of what was already under way: the other half had just passed.
        bool passes = Passes(from, to) || random.Chance(0.5);
        if (passes && _endpoints.TryGetValue(address, out IEndpoint? endpoint))
            endpoint.Arrive(sender, first, second);
        else
            Lost++;
    }
}

/// <summary>What stands behind an address: a socket of a replica, or a client.</summary>
internal interface IEndpoint
{
    /// <summary>A message has arrived.</summary>
    /// <param name="sender">Address to which an answer would go; of a replica's peer, its machine.</param>
    /// <param name="first">First part.</param>
    /// <param name="second">Second part; empty when there is none.</param>
    void Arrive(string sender, byte[] first, byte[] second);
}

/// <summary>How badly the network treats messages at the moment; faults change it while it runs.</summary>
internal sealed class LinkRules
{
    /// <summary>Chance that a message between replicas is lost.</summary>
    public double PeerLoss { get; set; }

    /// <summary>Chance that a message between replicas arrives twice.</summary>
    public double PeerDuplication { get; set; }

    /// <summary>Chance that a message from or to a client is lost.</summary>
    public double ClientLoss { get; set; }

    /// <summary>Chance that a connection of feed or Transfer breaks, for each message.</summary>
    public double ConnectionBreaks { get; set; }

    /// <summary>Mean delay in microseconds.</summary>
    public double DelayMicros { get; set; } = 150;

    /// <summary>Chance that a message is held up for much longer than others.</summary>
    public double StragglerChance { get; set; }

    /// <summary>Mean delay of a held-up message in microseconds.</summary>
    public double StragglerMicros { get; set; } = 500_000;

    /// <summary>Whether messages of one sender to one receiver keep their order, as on one TCP connection.</summary>
    public bool KeepsOrder { get; set; }
}

/// <summary>How badly feeds and transfers are treated at the moment; faults change it while it runs.</summary>
internal sealed class FeedRules
{
    /// <summary>Messages that wait for one subscriber before further ones are dropped.</summary>
    public int HighWaterMark { get; set; } = 512;

    /// <summary>Chance that a publisher drops a message for one subscriber.</summary>
    public double Loss { get; set; }

    /// <summary>Whether no records pass at all, only heartbeats.</summary>
    public bool LosesBatches { get; set; }

    /// <summary>What arrives instead of a message; null: itself.</summary>
    public Func<byte[][], SeededRandom, byte[][]>? Distort { get; set; }

    /// <summary>Messages dropped.</summary>
    public long Lost { get; set; }
}
