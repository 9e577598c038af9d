using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>The cluster of one folder while a command works on it: its plan, its lock and its target.</summary>
/// <param name="context">The command.</param>
/// <param name="plan">A plan, which is taken as it is. <see cref="OpenAsync"/> is for a stored one.</param>
internal sealed class Launcher(LaunchContext context, ClusterPlan plan) : IAsyncDisposable
{
    private IDisposable? _lock;

    public ClusterPlan Plan { get; private set; } = plan;

    public ClusterTarget Target { get; } = context.TargetOf(plan);

    public LaunchContext Context => context;

    /// <summary>The plan of a folder in which a cluster was started.</summary>
    public static ClusterPlan PlanOf(ClusterFolder folder) => folder.Read() ?? throw ChorusException.Failed(
        "no_cluster", $"nothing was started in {folder.Path}", "Start a cluster with up or boot, or name another -dir");

    /// <summary>Opens the cluster of a folder.</summary>
    public static async Task<Launcher> OpenAsync(LaunchContext context)
    {
        var launcher = new Launcher(context, PlanOf(context.Folder));
        if (await launcher.Target.ResolveAsync(launcher.Plan).ConfigureAwait(false) != launcher.Plan)
        {
            await launcher.LockAsync().ConfigureAwait(false);
            launcher.Unlock();
        }
        return launcher;
    }

    /// <summary>Opens the cluster of a folder, and keeps other commands from changing it until disposal.</summary>
    public static async Task<Launcher> OpenExclusiveAsync(LaunchContext context)
    {
        var launcher = new Launcher(context, PlanOf(context.Folder));
        await launcher.LockAsync().ConfigureAwait(false);
        return launcher;
    }

    public GroupClient ClientOf(int group) => new(Target, Plan, group);

    /// <summary>Refuses to stop servers without <c>-yes</c> in production, or those of another folder.</summary>
    public Task ConfirmStopAsync(string effect)
    {
        Target.Confirm(effect);
        return Target.RequireOwnAsync(Plan);
    }

    /// <summary>Gets exclusive access, and reads the plan again, because another command may have changed it.</summary>
    public async Task LockAsync()
    {
        _lock = await context.Folder.LockAsync(context.Warn, context.Stop).ConfigureAwait(false);
        try
        {
            ClusterPlan stored = PlanOf(context.Folder);
            Plan = await Target.ResolveAsync(stored).ConfigureAwait(false);
            if (Plan != stored)
                Store(Plan);
        }
        catch
        {
            Unlock();
            throw;
        }
    }

    public void Unlock()
    {
        _lock?.Dispose();
        _lock = null;
    }

    /// <summary>Replaces the plan. Needs exclusive access.</summary>
    public void Store(ClusterPlan changed)
    {
        context.Folder.Write(changed);
        Plan = changed;
    }

    /// <summary>Changes the plan as it is stored now, with or without exclusive access.</summary>
    public async Task UpdateAsync(Func<ClusterPlan, ClusterPlan> change)
    {
        using IDisposable? held = await context.Folder.LockAsync(context.Warn, context.Stop).ConfigureAwait(false);
        context.Folder.Write(change(PlanOf(context.Folder)));
        Plan = change(Plan);
    }

    /// <summary>Looks at all servers, and records whether the cluster has formed and which are its members.</summary>
    /// <param name="adoptsOther">See <see cref="Standings.Update"/>.</param>
    public async Task<IReadOnlyList<Observation>> LookAsync(bool adoptsOther = true)
    {
        IReadOnlyList<Observation> seen = await Target.ObserveAsync(Plan).ConfigureAwait(false);
        try
        {
            if (Standings.Update(Plan, seen, adoptsOther) != Plan)
                await UpdateAsync(stored => Standings.Update(stored, seen, adoptsOther)).ConfigureAwait(false);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // Looking at a cluster, and stopping it, must work from a read-only folder and with a full disk.
            context.Warn($"the plan in {context.Folder.Path} was not updated: {error.Message}");
            Plan = Standings.Update(Plan, seen, adoptsOther);
        }
        return seen;
    }

    /// <summary>The same for a command that must work without the operator's key, or that replaces it.</summary>
    public async Task<IReadOnlyList<Observation>> TryLookAsync(bool adoptsOther = true)
    {
        try
        {
            return await LookAsync(adoptsOther).ConfigureAwait(false);
        }
        catch (KeyringException) when (Plan.HasFormed)
        {
            return [];
        }
    }

    /// <summary>Names the nodes that belong to another cluster than the plan's.</summary>
    public void WarnOfOtherClusters(IEnumerable<Observation> seen)
    {
        foreach (Observation one in seen.Where(one => one.ClusterId.Length > 0))
        {
            if (Plan.Groups[one.Process.Group].ClusterId is not { Length: > 0 } known || known == one.ClusterId)
                continue;
            context.Warn($"{Target.NameOf(one.Process)} belongs to cluster {one.ClusterId}, and not to {known}. If its "
                + "data is missing, stop it. If you have restored it, run boot");
        }
    }

    /// <summary>Names the servers of the plan that <c>boot</c> and <c>upgrade</c> leave out.</summary>
    public void WarnOfIdleServers()
    {
        foreach (PlannedServer server in Plan.Servers.Where(server => server.Standing == ServerStanding.Outside))
        {
            string name = Target.NameOf(server.Process);
            context.Warn($"{name} is not a member, and is left out. Add it with launch {name}, or retire it with "
                + $"remove {name}");
        }
        if (Plan.HasUnjoinedGroup)
        {
            string name = GroupPlan.NameOf(Plan.Groups.Count - 1);
            context.Warn($"{name} has not joined the store, and is left out. Continue with add-group, or give it up "
                + $"with remove {name}");
        }
    }

    /// <summary>Waits until some processes meet a condition. Fails at once when one of them ends.</summary>
    /// <param name="processes">The processes to wait for.</param>
    /// <param name="isDone">The condition.</param>
    /// <param name="needsLeader">Whether a timeout without a leader has the exit code for that.</param>
    public async Task WaitAsync(
        IEnumerable<ServerProcess> processes, Func<Observation, bool> isDone, bool needsLeader = true)
    {
        HashSet<ServerProcess> wanted = [.. processes];
        ClusterPlan serving = Plan.InService();
        ClusterPlan watched = Plan.Where(one => wanted.Contains(one.Process) || serving.Servers.Contains(one));
        var waiter = new Waiter(context, Target.PollInterval);
        while (true)
        {
            IReadOnlyList<Observation> seen = await Target.ObserveAsync(watched).ConfigureAwait(false);
            Observation[] open = [.. seen.Where(one => wanted.Contains(one.Process) && !isDone(one))];
            if (open.Length == 0)
                return;
            if (open.FirstOrDefault(one => one.HasEnded) is { } ended)
                throw await EndedAsync(ended).ConfigureAwait(false);
            string state = string.Join("; ", open.Select(Describe));
            if (await waiter.PauseAsync(state).ConfigureAwait(false))
                continue;
            const string Cure = "Nothing was stopped: see list and the servers' output, or wait longer with -wait";
            state = $"after {waiter.Passed}, {state}";
            throw needsLeader && open.Any(one => !Observation.HasLeader(seen, one.Process.Group))
                ? new ChorusException(ExitCodes.Unreachable, "no_leader", $"the nodes have no leader {state}", Cure)
                : ChorusException.Failed("not_ready", state, Cure);
        }
    }

    /// <summary>The error for a process that should run and does not.</summary>
    public async Task<ChorusException> EndedAsync(Observation seen, string cure = "")
    {
        string output = await Target.LastOutputAsync(Plan, seen.Process).ConfigureAwait(false);
        string what = seen.State == ProcessState.Failing ? $"does not start ({seen.Reason})" : "has ended";
        return ChorusException.Failed(
            "process_ended",
            $"{Target.NameOf(seen.Process)} {what}{(output.Length > 0 ? $"; its last output: {output}" : "")}", cure);
    }

    public ValueTask DisposeAsync()
    {
        Unlock();
        return Target.DisposeAsync();
    }

    private string Describe(Observation seen) => $"{Target.NameOf(seen.Process)} " + seen switch
    {
        { Reason.Length: > 0 } => $"is not ready ({seen.Reason})",
        { Process.IsLogger: true } => "has not joined",
        { Responds: false } => $"does not respond at {Target.AddressOf(Plan, seen.Process)}",
        { IsReady: false } => "has no leader",
        _ => "is not a voter yet",
    };
}
