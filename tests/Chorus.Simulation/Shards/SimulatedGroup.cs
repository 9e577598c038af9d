using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Google.Protobuf;

namespace Chorus.Simulation.Shards;

/// <summary>A cluster that may be a group of the store. It has all checks of a cluster that runs alone.</summary>
internal sealed class SimulatedGroup
{
    /// <param name="world">Time, chance and the network.</param>
    /// <param name="name">Each cluster of a run begins with another letter, unless it is restored.</param>
    /// <param name="voters">Its size.</param>
    /// <param name="backup">Loads the state on which its log builds; null: it begins empty.</param>
    public SimulatedGroup(SimulationContext world, string name, int voters, Action<KvStateMachine>? backup = null)
    {
        Name = name;
        string prefix = backup is null ? name : $"{name}r";
        var id = new Guid(name[0], (short)prefix.Length, 0x4000, 0x80, 0, 0, 0, 0, 0, 0xC0, 0xC0);
        id = ClusterIds.WithVersion(id, world.Features.FoundingVersion);
        ClusterId = ByteString.CopyFrom(id.ToByteArray());
        Context = new SimulationContext(world, id) { Records = new CommittedRecords(), Backup = backup };
        if (backup is not null)
            Context.Applied.Load(backup);
        Nodes = [.. Enumerable.Range(1, voters).Select(i => new SimulatedNode(Context, $"{prefix}{i}"))];
        Addresses = [.. Nodes.Select(node => node.ClientAddress)];
        Configuration first = new([.. Nodes.Select(node => node.AsMember(MemberKind.Voter, node.Incarnation))]);
        foreach (SimulatedNode node in Nodes)
            node.Bootstrap = first;
    }

    public string Name { get; }

    public ByteString ClusterId { get; }

    public SimulationContext Context { get; }

    public IReadOnlyList<SimulatedNode> Nodes { get; }

    /// <summary>The client addresses of its nodes.</summary>
    public IReadOnlyList<string> Addresses { get; }

    /// <summary>The state after the last command that any of its replicas has applied.</summary>
    public KvStateMachine State => Context.Applied.Store;

    /// <summary>The table of that state; null while it is not sharded.</summary>
    public ShardTable? Table => State.Shards.Table;

    /// <summary>The leader of the highest term; null if there is none.</summary>
    public SimulatedNode? Leader => Nodes.Where(node => node.IsLeader).MaxBy(node => node.Process!.Replica.Node.Term);

    /// <summary>Whether all its replicas have applied all that is committed.</summary>
    public bool HasConverged => Leader is not null && Nodes.All(node => node.Process is { IsUp: true } process
        && process.Replica.AppliedIndex.Value == Context.Invariants.Committed.Last);

    /// <summary>The commands that it has applied.</summary>
    public List<(ulong Index, long TimeMicros, byte[] Command)> Commands { get; } = [];

    /// <summary>Makes a new cluster of all that this one has applied.</summary>
    public SimulatedGroup Restore(SimulationContext world) => new(world, Name, Nodes.Count, state =>
    {
        foreach ((ulong index, long timeMicros, byte[] command) in Commands)
            state.Apply(new LogIndex(index), timeMicros, command, new ArrayBufferWriter<byte>());
        state.Shards.BeginNewCluster(new LogIndex(Commands[^1].Index), timeMicros: 0);
    });

    /// <summary>Starts the nodes that do not run.</summary>
    public void SwitchOn()
    {
        foreach (SimulatedNode node in Nodes)
        {
            node.IsRetired = false;
            node.Start();
        }
    }

    /// <summary>All nodes lose power, and stay down.</summary>
    public void SwitchOff()
    {
        foreach (SimulatedNode node in Nodes)
        {
            node.IsRetired = true;
            node.LosePower();
        }
    }
}
