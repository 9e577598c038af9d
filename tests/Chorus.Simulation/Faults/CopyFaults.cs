using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Faults;

/// <summary>
/// Copies a data directory, and later puts the copy in the place of the newest one. The copy is then started repeatedly
/// while the leader is down and the other nodes restart, or it is started with <c>-restored</c>.
/// </summary>
/// <param name="cluster">The nodes.</param>
/// <param name="operator">Knows which node the cluster can do without.</param>
/// <param name="random">Chance.</param>
/// <param name="isOver">Whether faults are off.</param>
internal sealed class CopyFaults(Cluster cluster, Operator @operator, SeededRandom random, Func<bool> isOver)
{
    private const int RestartsMax = 24;

    /// <summary>Takes the next step with a node's directory.</summary>
    public void Strike(SimulatedNode victim)
    {
        if (victim.CopiedHistory is not { } history)
        {
            // A node that was the only voter then asks no peer before it leads.
            if (victim.Process is { IsUp: true } now && now.Replica.Node.Configuration.Voters.Count > 1)
                victim.CopyDirectory();
            return;
        }
        // Only if all others have stored a newer state: a node that has not heard one cannot tell.
        if (cluster.Nodes.Any(node => node.IsImpaired) || !@operator.MayLose(victim)
            || cluster.Nodes.Any(node => node != victim && !node.IsRetired
                && !(node.Process is { IsUp: true } process && victim.IsRefutedBy(process.DurableStarts, history))))
            return;
        victim.BringCopyBack();
        if (random.Chance(0.4))
        {
            victim.StartRestored();
            return;
        }
        SimulatedNode leader = cluster.Leader!;
        if (random.Chance(0.7))
            leader.Kill();
        Restart(victim, leader, (int)random.Between(1, RestartsMax));
    }

    private void Restart(SimulatedNode copy, SimulatedNode leader, int times)
    {
        if (times == 0 || isOver() || !copy.IsOldCopy || copy.IsCorrupt)
        {
            leader.Start();
            return;
        }
        copy.Kill();
        copy.Start();
        if (random.Pick(cluster.Nodes) is { IsRunning: true } witness && witness != copy)
        {
            witness.Kill();
            witness.Start();
        }
        cluster.Context.Events.After(
            1_000 + random.Exponential(cluster.Context.Plan.ElectionMicros / 2.0),
            () => Restart(copy, leader, times - 1));
    }
}
