using Chorus.Common.KeyValue;
using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Nodes;

/// <summary>A machine on which a replica may run.</summary>
internal sealed class SimulatedNode(SimulationContext context, string name) : Machine(context, name)
{
    private Configuration _known = Configuration.Empty;

    /// <summary>The first configuration, when this node starts a cluster.</summary>
    public Configuration? Bootstrap { get; set; }

    /// <summary>The data directory of which the node knows that it belongs to the cluster; 0: none.</summary>
    public ulong EnteredWith { get; set; }

    /// <summary>Whether it first has to find out where it belongs.</summary>
    public bool MustMeet => Context.Plan.FoundersMeet && Bootstrap is not null && EnteredWith != Incarnation;

    /// <summary>What its next process needs for writes to a sharded store; null: nothing.</summary>
    public ShardPermit? Permit { get; set; }

    /// <summary>Whether its next start skips no segments, because the last process found one damaged.</summary>
    public bool ReadsWholeLog { get; set; }

    /// <summary>By how much the election timeout of its next process is longer than the plan's.</summary>
    public int ElectionFactor { get; set; } = 1;

    /// <summary>Whether the machine has time zone data.</summary>
    public bool HasTimeZones { get; set; } = true;

    /// <summary>The running process; null while there is none.</summary>
    public Process? Process => (Process?)Running;

    /// <summary>Where the other members serve Transfer, as the node has last seen them; survives everything.</summary>
    public IReadOnlyList<string> KnownPeers => PeersOf(_known.Members.Count > 0 ? _known : Bootstrap);

    public bool IsLeader => Process is { IsUp: true } process && process.Replica.Node.Role == Role.Leader;

    /// <summary>How the configuration names it.</summary>
    public Member AsMember(MemberKind kind, ulong incarnation) =>
        new(new NodeId(Name), incarnation, kind, PeerAddress, ClientAddress);

    /// <summary>The process has seen a configuration.</summary>
    public void Know(Configuration configuration) =>
        _known = configuration.Members.Count > 0 ? configuration : _known;

    protected override IMachineProcess Launch(SeededRandom random)
    {
        // A node that never heard the newest state, such as a new one, would count the copy.
        if (Context.OldCopy is { IsOldCopy: true } copy && copy != this && !copy.IsKnownAsOldBy(this))
            copy.GiveCopyUp();
        return new Process(Context, this, random);
    }

    private IReadOnlyList<string> PeersOf(Configuration? configuration) =>
    [
        .. (configuration ?? Configuration.Empty).Members
            .Where(member => member.Kind != MemberKind.Observer && member.Id.Value != Name)
            .Select(MemberAddresses.TransferOf),
    ];
}
