using Chorus.Simulation.Disk;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Slow;

/// <summary>What is slow in a run, and where.</summary>
internal sealed class SlowCondition
{
    private const int LargestEntryBytes = 1_000;

    public SlowCondition(SeededRandom random)
    {
        // One very slow disk would be too rare otherwise.
        if (random.Chance(0.1))
        {
            FlushMicros = random.Between(1_000_000, 3_000_000);
            return;
        }
        int kind = random.Next(4);
        FlushMicros = kind is 0 or 3 ? Draw(random) : 0;
        RoundTripMicros = kind is 1 or 3 ? Draw(random) : 0;
        TravelMicros = kind == 2 || (kind == 1 && random.Chance(0.5)) ? Draw(random) : 0;
        IsEverywhere = random.Chance(0.65);
        IsFromStart = random.Chance(0.4);
    }

    public long FlushMicros { get; }

    public long RoundTripMicros { get; }

    /// <summary>How long the largest entry occupies a link.</summary>
    public long TravelMicros { get; }

    /// <summary>Whether all machines are slow, or only one.</summary>
    public bool IsEverywhere { get; }

    /// <summary>Whether the cluster is founded under this condition, or meets it under load.</summary>
    public bool IsFromStart { get; }

    /// <summary>Makes the disks of some machines slow, and their links to all servers.</summary>
    public void Apply(Cluster cluster, IEnumerable<Machine> machines)
    {
        var link = new SlowLink(RoundTripMicros / 2, TravelMicros / LargestEntryBytes);
        foreach (Machine machine in machines)
        {
            machine.Pace.SteadyFlushMicros = FlushMicros;
            foreach (Machine other in cluster.All)
            {
                cluster.Context.Network.SlowLinks[(machine.Name, other.Name)] = link;
                cluster.Context.Network.SlowLinks[(other.Name, machine.Name)] = link;
            }
        }
    }

    public static void Heal(Cluster cluster)
    {
        cluster.Context.Network.SlowLinks.Clear();
        foreach (Machine machine in cluster.All)
            (machine.Pace.SteadyFlushMicros, machine.Pace.ReadMicros, machine.HungFiles) = (0, 0, HungFiles.None);
    }

    public override string ToString() =>
        $"flush {FlushMicros / 1000} ms, round trip {RoundTripMicros / 1000} ms, travel {TravelMicros / 1000} ms, "
        + $"{(IsEverywhere ? "everywhere" : "at one node")}{(IsFromStart ? ", from the start" : "")}";

    private static long Draw(SeededRandom random) =>
        random.Between(1_000, random.Pick([100_000, 500_000, 1_500_000, 3_000_000]));
}
