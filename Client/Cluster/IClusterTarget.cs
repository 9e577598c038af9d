using Chorus.Common.Protocol;

namespace Chorus.Client.Cluster;

/// <summary>What is known about a process.</summary>
internal enum ProcessState
{
    Running,

    /// <summary>Its machine or Kubernetes reported that it does not run.</summary>
    Stopped,

    /// <summary>Kubernetes or systemd is about to start it.</summary>
    Pending,

    /// <summary>Kubernetes or systemd keeps trying to start it, without success.</summary>
    Failing,

    /// <summary>Its machine did not respond, so it may or may not run.</summary>
    Unreachable,
}

/// <summary>What was seen of a process at one moment.</summary>
internal sealed record Observation(ServerProcess Process, ProcessState State)
{
    public int? ProcessId { get; init; }

    /// <summary>Whether it is stopped and has a data directory.</summary>
    public bool HasData { get; init; }

    /// <summary>The node's response; null if there was none, or the target cannot ask.</summary>
    public Status? Status { get; init; }

    /// <summary>Whether it responds to requests.</summary>
    public bool Responds { get; init; }

    /// <summary>Whether it responds, and takes part in a cluster with a leader.</summary>
    public bool IsReady { get; init; }

    /// <summary>Whether it shows that its group has a leader.</summary>
    public bool ShowsLeader { get; init; }

    /// <summary>Why it is unreachable, pending or failing.</summary>
    public string Reason { get; init; } = "";
}

/// <summary>
/// Controls the processes of a plan where they run. Every call takes the plan and a target keeps no other state of the
/// cluster, so a sequence over single processes needs nothing more from it.
/// </summary>
internal interface IClusterTarget : IAsyncDisposable
{
    /// <summary>How long to pause between two observations.</summary>
    TimeSpan PollInterval { get; }

    /// <summary>The name of a process in the cluster.</summary>
    string NameOf(ServerProcess process);

    /// <summary>The client address of a node, or the transfer address of a Logger.</summary>
    string AddressOf(ClusterPlan plan, ServerProcess process);

    /// <summary>Where the data is, for messages.</summary>
    string DataPlace(ClusterPlan plan);

    /// <summary>Completes a plan with what only the target knows, and with what has changed there.</summary>
    Task<ClusterPlan> ResolveAsync(ClusterPlan plan);

    /// <summary>Checks that processes can start, and brings programs and CURVE keys to them. Starts nothing.</summary>
    /// <param name="plan">The cluster.</param>
    /// <param name="only">The processes that are about to be added or restarted; null for all of them.</param>
    Task PrepareAsync(ClusterPlan plan, IReadOnlyList<ServerProcess>? only);

    /// <summary>Runs <c>Client restore</c> where the first node has its data. The output includes its errors.</summary>
    /// <param name="plan">The cluster, which is prepared and does not run.</param>
    /// <param name="restore">What to restore.</param>
    Task<ProgramResult> RestoreAsync(ClusterPlan plan, BootRestore restore);

    /// <summary>Starts the processes that do not run, and does not wait for them.</summary>
    /// <param name="plan">The cluster.</param>
    /// <param name="only">The processes to start; null for all of them.</param>
    Task StartAsync(ClusterPlan plan, IReadOnlyList<ServerProcess>? only);

    /// <summary>Has every later start use the programs and flags of a changed plan. Stops no node.</summary>
    Task BeginUpgradeAsync(ClusterPlan plan);

    /// <summary>Stops a process in an orderly way, sees it end, and starts it again.</summary>
    Task RestartAsync(ClusterPlan plan, ServerProcess process);

    /// <summary>Removes the programs that no process uses after an upgrade.</summary>
    Task EndUpgradeAsync(ClusterPlan plan);

    /// <summary>Stops a server for good, and sees it end. On Kubernetes, only the last node of a group.</summary>
    Task RetireAsync(ClusterPlan plan, ServerProcess node);

    /// <summary>Runs <c>Client</c> where it reaches the nodes of a group, with their keyring.</summary>
    Task<ProgramResult> RunClientAsync(ClusterPlan plan, int group, IReadOnlyList<string> arguments);

    /// <summary>Finds out which processes run, in the order of the plan, without a request to them.</summary>
    Task<IReadOnlyList<Observation>> FindAsync(ClusterPlan plan);

    /// <summary>Like <see cref="FindAsync"/>, and also finds out whether they are ready.</summary>
    Task<IReadOnlyList<Observation>> ObserveAsync(ClusterPlan plan);

    /// <summary>Ends a process as a crash does. Returns false if it did not run.</summary>
    Task<bool> KillAsync(ClusterPlan plan, ServerProcess process);

    /// <summary>Stops all processes in an orderly way. Returns only when it has seen that all have ended.</summary>
    Task StopAllAsync(ClusterPlan plan);

    /// <summary>Moves away what a failed first boot has stored, where that is possible. Deletes nothing.</summary>
    Task SetDataAsideAsync(ClusterPlan plan, IEnumerable<ServerProcess> processes);

    /// <summary>The last lines that a process wrote, as one line.</summary>
    Task<string> LastOutputAsync(ClusterPlan plan, ServerProcess process);

    /// <summary>The table of <c>list</c>.</summary>
    Task<string> TableAsync(ClusterPlan plan, IReadOnlyList<Observation> seen);
}
