using Chorus.Simulation.Disk;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Health;

/// <summary>What is wrong with one machine for as long as an episode lasts.</summary>
internal sealed record LastingFault(LastingFaultKind Kind, Machine Victim)
{
    /// <summary>Whether the victim cannot store a single write meanwhile.</summary>
    public bool Disables => Kind is LastingFaultKind.Dead or LastingFaultKind.CutOff or LastingFaultKind.Mute
        or LastingFaultKind.Deaf;

    /// <summary>Faults of up to three different machines. Often they are alike, as when a rack fails.</summary>
    public static LastingFault[] Draw(SeededRandom random, Cluster cluster)
    {
        LastingFaultKind[] kinds = Enum.GetValues<LastingFaultKind>();
        List<Machine> machines = [.. cluster.Nodes.Where(node => node.IsRunning), .. cluster.Loggers];
        bool areAlike = random.Chance(0.5);
        LastingFaultKind kind = random.Pick(kinds);
        var faults = new LastingFault[Math.Min(machines.Count, 1 + random.Next(3))];
        for (int i = 0; i < faults.Length; i++)
        {
            Machine victim = random.Pick(machines);
            machines.Remove(victim);
            faults[i] = new LastingFault(areAlike ? kind : random.Pick(kinds), victim);
        }
        return faults;
    }

    /// <summary>Ends all faults but hanging disks, which end by themselves.</summary>
    public static void HealAll(Cluster cluster)
    {
        cluster.Context.Network.HealAll();
        foreach (Machine machine in cluster.All)
        {
            machine.Storage.CapacityBytes = SimulatedStorage.UsualCapacityBytes;
            machine.Pace.SteadyFlushMicros = 0;
            machine.Start();
        }
    }

    public void Strike(Cluster cluster, long micros)
    {
        cluster.Context.Trace.Add(Victim.Name, $"is {Kind}");
        if (Kind == LastingFaultKind.Dead)
            Victim.Kill();
        if (Kind == LastingFaultKind.HungDisk)
            Victim.HangDisk(micros);
        if (Kind == LastingFaultKind.SlowDisk)
            Victim.Pace.SteadyFlushMicros = 400_000;
        if (Kind == LastingFaultKind.FullDisk)
            Victim.Storage.ShrinkTo(Victim.Storage.CapacityBytes - Victim.Storage.FreeBytes);
        foreach (Machine other in cluster.All.Where(other => other != Victim))
        {
            if (Kind is LastingFaultKind.CutOff or LastingFaultKind.Mute)
                cluster.Context.Network.Block(Victim.Name, other.Name);
            if (Kind is LastingFaultKind.CutOff or LastingFaultKind.Deaf)
                cluster.Context.Network.Block(other.Name, Victim.Name);
        }
    }

    public override string ToString() => $"{Victim.Name} {Kind}";
}

internal enum LastingFaultKind
{
    Dead,

    /// <summary>It and the other servers cannot reach each other. Clients and the operator still reach it.</summary>
    CutOff,

    /// <summary>What it sends to other servers is lost.</summary>
    Mute,

    /// <summary>What other servers send to it is lost.</summary>
    Deaf,
    HungDisk,
    SlowDisk,
    FullDisk,
}
