using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.KafkaClients;

/// <summary>Pauses, cuts off and restarts the replicas of a <see cref="KafkaWorld"/>, mostly the leader.</summary>
internal sealed class NodeFaults(KafkaWorld world, SeededRandom random)
{
    public int Strikes { get; private set; }

    /// <summary>Strikes at random intervals, until the faults end.</summary>
    public void Begin(double meanMicros) => world.Events.After(1 + random.Exponential(meanMicros), () =>
    {
        if (!world.IsRunning)
            return;
        Strikes++;
        SimulatedNode? leader = random.Chance(0.6) ? world.Cluster.Leader : null;
        Strike(leader ?? random.Pick(world.Cluster.Nodes), random.Between(20_000, 450_000));
        Begin(meanMicros);
    });

    private void Strike(SimulatedNode node, long micros)
    {
        switch (random.Next(6))
        {
            case 0:
                node.Pause(micros);
                break;
            case 1:
                node.HangDisk(micros);
                break;
            case 2:
                CutAllLinks(2 * micros);
                break;
            case 3:
                foreach (SimulatedNode each in world.Cluster.Nodes)
                    Restart(each, each.LosePower, micros / 4);
                break;
            default:
                Restart(node, node.Kill, micros);
                break;
        }
    }

    // The leader loses its majority, and may be elected again afterwards.
    private void CutAllLinks(long micros)
    {
        string[] names = [.. world.Cluster.Nodes.Select(node => node.Name)];
        foreach (string from in names)
        {
            foreach (string to in names.Where(name => name != from))
                world.Store.World.Network.Block(from, to);
        }
        world.Events.After(micros, world.Store.World.Network.HealAll);
    }

    private void Restart(SimulatedNode node, Action stop, long micros)
    {
        stop();
        world.Events.After(micros, node.Start);
    }
}
