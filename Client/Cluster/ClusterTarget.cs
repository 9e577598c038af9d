using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>
/// Controls the processes of a plan where they run. Every call takes the plan and a target keeps no other state of the
/// cluster, so a sequence over single processes needs nothing more from it.
/// </summary>
internal abstract class ClusterTarget : IAsyncDisposable
{
    /// <summary>How long to pause between two observations.</summary>
    public abstract TimeSpan PollInterval { get; }

    /// <summary>Whether something other than this tool restarts a server that has ended.</summary>
    public abstract bool IsSupervised { get; }

    /// <summary>The name of a process in the cluster.</summary>
    public abstract string NameOf(ServerProcess process);

    /// <summary>The client address of a node, or the transfer address of a Logger.</summary>
    public abstract string AddressOf(ClusterPlan plan, ServerProcess process);

    /// <summary>Where the data is, for messages.</summary>
    public abstract string DataPlace(ClusterPlan plan);

    /// <summary>Completes a plan with what only the target knows, and with what has changed there.</summary>
    public abstract Task<ClusterPlan> ResolveAsync(ClusterPlan plan);

    /// <summary>Refuses a plan that breaks <see cref="PlanRules"/> or the target's own. Asks no machine.</summary>
    public virtual void Validate(ClusterPlan plan) => PlanRules.Check(plan);

    /// <summary>Where servers are in production, requires <c>-yes</c>.</summary>
    /// <param name="effect">What the command does, as in "stops all servers".</param>
    public virtual void Confirm(string effect)
    {
    }

    /// <summary>Refuses servers that are not this folder's to stop.</summary>
    /// <param name="plan">The cluster.</param>
    /// <param name="needed">The machines that no other cluster may have taken; null for all.</param>
    public virtual Task RequireOwnAsync(ClusterPlan plan, IEnumerable<ClusterHost>? needed = null) =>
        Task.CompletedTask;

    /// <summary>The plan with a new or moved server, after a look at its place. Changes nothing.</summary>
    /// <param name="plan">The cluster.</param>
    /// <param name="server">The server.</param>
    /// <param name="host">The machine that the operator has named, if any.</param>
    public virtual Task<ClusterPlan> PlaceAsync(ClusterPlan plan, ServerProcess server, ClusterHost? host)
    {
        FlagChecks.Require(host is null, "-host applies only to -on systemd:FILE");
        return Task.FromResult(plan.With(server));
    }

    /// <summary>Tries the machines, ports, programs and flags. Changes nothing that a server uses.</summary>
    public abstract Task CheckAsync(Rollout rollout);

    /// <summary>The part of that check that works while another cluster is in the way.</summary>
    public virtual Task CheckFlagsAsync(Rollout rollout) => Task.CompletedTask;

    /// <summary>After the check, puts programs and keys in place for the next starts. Stops no node.</summary>
    public abstract Task InstallAsync(Rollout rollout);

    /// <summary>Updates the files that follow from the plan, here and on the machines.</summary>
    public virtual Task PublishAsync(ClusterPlan plan) => Task.CompletedTask;

    /// <summary>Runs <c>Client restore</c> where the first node has its data. The output includes its errors.</summary>
    /// <param name="plan">The cluster, which is installed and does not run.</param>
    /// <param name="restore">What to restore.</param>
    public abstract Task<ProgramResult> RestoreAsync(ClusterPlan plan, BootRestore restore);

    /// <summary>Starts those of the servers that do not run, and does not wait for them.</summary>
    public abstract Task StartAsync(Rollout rollout);

    /// <summary>Stops a process in an orderly way, sees it end, and starts it again.</summary>
    public abstract Task RestartAsync(ClusterPlan plan, ServerProcess process);

    /// <summary>Removes the programs that no process uses after an upgrade.</summary>
    public virtual Task EndUpgradeAsync(ClusterPlan plan) => Task.CompletedTask;

    /// <summary>Stops a server that leaves its place, and sees it end.</summary>
    /// <returns>False if its machine had to be left as it is.</returns>
    public abstract Task<bool> RetireAsync(ClusterPlan plan, ServerProcess server);

    /// <summary>Runs <c>Client</c> where it reaches the nodes of a group, with their keyring.</summary>
    public abstract Task<ProgramResult> RunClientAsync(ClusterPlan plan, int group, IReadOnlyList<string> arguments);

    /// <summary>Finds out which processes run, in the order of the plan, without a request to them.</summary>
    public abstract Task<IReadOnlyList<Observation>> FindAsync(ClusterPlan plan);

    /// <summary>Like <see cref="FindAsync"/>, and also finds out whether they are ready.</summary>
    public abstract Task<IReadOnlyList<Observation>> ObserveAsync(ClusterPlan plan);

    /// <summary>Ends a process as a crash does. Returns false if it did not run.</summary>
    public abstract Task<bool> KillAsync(ClusterPlan plan, ServerProcess process);

    /// <summary>Stops all processes in an orderly way. Returns only when it has seen that all have ended.</summary>
    public abstract Task StopAllAsync(ClusterPlan plan);

    /// <summary>Moves away what a failed first boot has stored, where that is possible. Deletes nothing.</summary>
    public abstract Task SetDataAsideAsync(ClusterPlan plan, IEnumerable<ServerProcess> processes);

    /// <summary>The error with which a process has ended, or else its last output, as one line.</summary>
    public abstract Task<string> LastOutputAsync(ClusterPlan plan, ServerProcess process);

    /// <summary>The address of a console that this machine reaches; null if there is none.</summary>
    public abstract string? PageOf(ClusterPlan plan, IReadOnlyList<Observation> seen);

    /// <summary>The table of <c>list</c>.</summary>
    public abstract Task<string> TableAsync(ClusterPlan plan, IReadOnlyList<Observation> seen);

    public abstract ValueTask DisposeAsync();
}
