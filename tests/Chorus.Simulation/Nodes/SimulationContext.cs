using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Clients;
using Chorus.Simulation.Network;
using Chorus.Simulation.Topics;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Nodes;

/// <summary>What all actors of one simulation share.</summary>
internal sealed class SimulationContext
{
    public SimulationContext(RunId run, TextWriter? live)
    {
        Run = run;
        Features = new TopicFeatures(run);
        Random = run.Random("actors");
        Events = new EventQueue();
        Trace = new Trace(Events, live);
        Network = new SimulatedNetwork(Events, run.Random("network"));
        Plan = Plan.Of(run);
        Invariants = new Invariants(new LeasePromises(Plan.PromiseMicros));
        History = new History(Events, Invariants.Committed);
        Applied = new AppliedLog(History);
        ClusterId = ClusterIds.WithVersion(ClusterId, Features.FoundingVersion);
        if (run.Kind is RunKind.Topics or RunKind.Compaction)
            Topics = new TopicLedger(this);
        Files = Topics?.Files;
        if (run.Kind is RunKind.Timers or RunKind.Site)
            Files = new FileLedger(this);
    }

    /// <summary>A further cluster in the same world, with checks of its own.</summary>
    public SimulationContext(SimulationContext world, Guid clusterId)
    {
        (Random, Events, Trace, Network) = (world.Random.Fork(), world.Events, world.Trace, world.Network);
        Run = world.Run;
        Features = world.Features;
        Plan = world.Plan;
        ClusterId = clusterId;
        Invariants = new Invariants(new LeasePromises(Plan.PromiseMicros)) { Situations = world.Invariants.Situations };
        History = new History(Events, Invariants.Committed);
        Applied = new AppliedLog(History);
    }

    public RunId Run { get; }

    public TopicFeatures Features { get; }

    public SeededRandom Random { get; }

    public EventQueue Events { get; }

    public Trace Trace { get; }

    public SimulatedNetwork Network { get; }

    public History History { get; }

    public AppliedLog Applied { get; }

    public Invariants Invariants { get; }

    public Plan Plan { get; }

    /// <summary>Whether a fault has filled the disk of a log, so that this log may have been cut for space.</summary>
    public bool HasFilledDisk { get; set; }

    /// <summary>The model of the topics; null except in runs of a single cluster with topics.</summary>
    public TopicLedger? Topics { get; }

    /// <summary>What the message files must hold; null in runs that do not check them.</summary>
    public FileLedger? Files { get; }

    /// <summary>The committed records; null except in sharded runs.</summary>
    public CommittedRecords? Records { get; init; }

    /// <summary>Loads the state on which the log of a restored cluster builds; null: it begins empty.</summary>
    public Action<KvStateMachine>? Backup { get; init; }

    /// <summary>Whether a process is stopped in the middle of a round: one at a time.</summary>
    public bool IsStoppedInRound { get; set; }

    /// <summary>The machine whose node runs on an older copy of its data; null while there is none.</summary>
    public Machine? OldCopy { get; set; }

    /// <summary>The cluster of the nodes that share this.</summary>
    public Guid ClusterId { get; } = new("c0c0c0c0-0000-4000-8000-00000000c0c0");

    /// <summary>Whether founders that meet have begun the cluster.</summary>
    public bool HasBegun { get; private set; }

    /// <summary>The id that founders give their cluster. They may do so once.</summary>
    public Guid BeginCluster()
    {
        if (HasBegun)
            throw new Violation("no second cluster begins", "founders draw an id, and the cluster has one");
        HasBegun = true;
        return ClusterId;
    }
}
