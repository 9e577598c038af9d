using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.KafkaClients;

/// <summary>The connections of one client. Like Kafka's clients, it keeps those to former leaders open.</summary>
internal sealed class Connections(KafkaWorld world, SeededRandom random)
{
    private readonly List<DoorConnection> _open = [];

    // The node that its metadata names; null before the first.
    private SimulatedNode? _target;

    /// <summary>Whether a change concerns the client. A pause does only if it is that of its node.</summary>
    public bool IsAffected(SimulatedNode? paused) => paused is null || paused == _target;

    /// <summary>Asks for metadata, which may be outdated.</summary>
    public void Refresh() =>
        _target = random.Chance(0.6) ? world.Cluster.Leader : random.Pick(world.Cluster.Nodes);

    /// <summary>The connection to that node; null if there can be none now.</summary>
    public DoorConnection? Find()
    {
        if (!world.IsReachable || _target is null || world.DoorOf(_target) is not { } door)
        {
            Refresh();
            return null;
        }
        _open.RemoveAll(one => one.IsClosed);
        DoorConnection? connection = _open.Find(one => one.Door == door);
        if (connection is not null)
            return connection;
        // A paused process accepts connections, but does not get through their first exchange.
        if (door.Node.IsPaused)
        {
            Refresh();
            return null;
        }
        connection = new DoorConnection(world, door);
        _open.Add(connection);
        return connection;
    }

    /// <summary>The network breaks them all.</summary>
    public void Break()
    {
        foreach (DoorConnection connection in _open.ToArray())
            connection.Close();
    }
}
