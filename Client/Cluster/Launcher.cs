using Chorus.Bucket;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>The steps of the commands, the same on every target, for the cluster in one folder.</summary>
internal sealed class Launcher : IAsyncDisposable
{
    private readonly LaunchContext _context;
    private IDisposable? _lock;

    /// <summary>Takes a plan as it is. <see cref="OpenAsync"/> is for a stored one.</summary>
    public Launcher(LaunchContext context, ClusterPlan plan) =>
        (_context, Plan, Target) = (context, plan, context.TargetOf(plan));

    public ClusterPlan Plan { get; private set; }

    public IClusterTarget Target { get; }

    private ClusterFolder Folder => _context.Folder;

    private ServiceGuard Guard => new(_context, Plan);

    private bool IsSystemd => Plan.Target == TargetKind.Systemd;

    /// <summary>The plan of a folder in which a cluster was started.</summary>
    public static ClusterPlan PlanOf(ClusterFolder folder) => folder.Read() ?? throw ChorusException.Failed(
        "no_cluster", $"nothing was started in {folder.Path}", "Start a cluster with up or boot, or name another -dir");

    public static bool HasLeader(IEnumerable<Observation> seen, int group) =>
        seen.Any(one => one.ShowsLeader && one.Process.Group == group);

    /// <summary>Opens the cluster of a folder.</summary>
    public static async Task<Launcher> OpenAsync(LaunchContext context)
    {
        ClusterPlan stored = PlanOf(context.Folder);
        var launcher = new Launcher(context, stored);
        launcher.Plan = await launcher.Target.ResolveAsync(stored).ConfigureAwait(false);
        if (launcher.Plan != stored)
            (await launcher.LockAsync().ConfigureAwait(false)).Dispose();
        return launcher;
    }

    /// <summary>Opens the cluster of a folder, and keeps other commands from changing it until disposal.</summary>
    public static async Task<Launcher> OpenExclusiveAsync(LaunchContext context)
    {
        var launcher = new Launcher(context, PlanOf(context.Folder));
        launcher._lock = await launcher.LockAsync().ConfigureAwait(false);
        return launcher;
    }

    /// <summary>Starts a new cluster, or continues the one in the folder. Waits until all of it is ready.</summary>
    public static async Task<Launcher> BootAsync(LaunchContext context, BootRequest request)
    {
        Launcher launcher;
        bool isNew;
        using (await context.Folder.LockAsync(context.Warn, context.Stop).ConfigureAwait(false))
        {
            ClusterPlan? kept = await KeptPlanAsync(context, request).ConfigureAwait(false);
            isNew = kept is null;
            launcher = new Launcher(context, kept ?? request.NewPlan());
            await launcher.StartAllAsync(isNew, request).ConfigureAwait(false);
        }
        try
        {
            // The other nodes join a restored one, and vote only once they have its state.
            await launcher.WaitAsync(
                launcher.Plan.Processes, one => one.IsReady && (request.Restore is null || !IsLearner(one)))
                .ConfigureAwait(false);
        }
        catch (ChorusException error) when (isNew && error.Code == "process_ended")
        {
            await launcher.AbandonAsync().ConfigureAwait(false);
            throw;
        }
        catch (ChorusException error) when (error.Code == "not_ready")
        {
            // It has a leader, so it may be used.
            await launcher.MarkFormedAsync().ConfigureAwait(false);
            throw;
        }
        await launcher.MarkFormedAsync().ConfigureAwait(false);
        if (launcher.Plan.HasUnjoinedGroup)
        {
            using IDisposable held = await launcher.LockAsync().ConfigureAwait(false);
            await new GroupLauncher(context, launcher).JoinAllAsync(isNew).ConfigureAwait(false);
        }
        return launcher;
    }

    /// <summary>Looks at all processes.</summary>
    public async Task<IReadOnlyList<Observation>> ObserveAsync()
    {
        IReadOnlyList<Observation> seen = await Target.ObserveAsync(Plan).ConfigureAwait(false);
        if (seen.Any(one => one.ShowsLeader))
            await MarkFormedAsync().ConfigureAwait(false);
        return seen;
    }

    /// <summary>Restarts a server, or adds the next node, and waits until it responds. False if it ran.</summary>
    /// <param name="node">The server.</param>
    /// <param name="host">The machine of a service; null for the one that it has.</param>
    /// <param name="programs">Where the programs for a new machine are; null for the place in the plan.</param>
    public async Task<bool> LaunchAsync(ServerProcess node, ClusterHost? host = null, string? programs = null)
    {
        FlagChecks.Require(
            IsSystemd || (host is null && programs is null), "-host and -programs apply only to -on systemd:FILE");
        string name = Target.NameOf(node);
        int count = Plan.Groups[node.Group].Count;
        if (!node.IsLogger && node.Number > count)
        {
            throw ChorusException.Usage(
                $"{name} would leave a gap: the next new node is {Target.NameOf(node with { Number = count })}");
        }
        bool isNew = !Plan.Processes.Contains(node);
        FlagChecks.Require(!IsSystemd || !isNew || host is not null, $"{name} needs a machine", "Name it with -host");
        ClusterHost? newHost = isNew || host != Plan.HostOf(node) ? host : null;
        IReadOnlyList<Observation> seen = await ObserveAsync().ConfigureAwait(false);
        Observation? known = newHost is null ? seen.FirstOrDefault(one => one.Process == node) : null;
        if (known is { State: ProcessState.Unreachable })
            throw ChorusException.Failed("machine_unreachable", $"{name} was not started: {known.Reason}");
        if (known is null && !HasLeader(seen, node.Group))
        {
            throw new ChorusException(
                ExitCodes.Unreachable, "no_leader", $"the cluster has no leader that could add {name}",
                "Start the stopped nodes first");
        }
        bool wasRunning = known is { State: ProcessState.Running };
        if (!wasRunning)
        {
            using IDisposable held = await LockAsync().ConfigureAwait(false);
            count = Math.Max(Plan.Groups[node.Group].Count, node.IsLogger ? 0 : node.Number + 1);
            ClusterPlan plan = newHost is null
                ? Plan.WithCount(node.Group, count)
                : await ServerPlacement.PrepareAsync(_context, this, node, newHost, seen).ConfigureAwait(false);
            await StartAsync(plan with { IsAbandoned = false, Programs = programs ?? plan.Programs }, [node])
                .ConfigureAwait(false);
        }
        // Only the leader tells of a Logger.
        bool IsUp(Observation one) => node.IsLogger ? one.IsReady : one.Responds;
        if (!wasRunning || Plan.Target is TargetKind.Kubernetes or TargetKind.Systemd)
            await WaitAsync([node], IsUp, needsLeader: node.IsLogger).ConfigureAwait(false);
        return !wasRunning;
    }

    /// <summary>Takes the last node of a group out of the cluster, then stops it. Needs exclusive access.</summary>
    public async Task RemoveAsync(ServerProcess node)
    {
        int count = Plan.Groups[node.Group].Count;
        string name = Target.NameOf(node);
        if (count == 1)
            throw ChorusException.Usage($"{name} is the only node", "Use shutdown to stop it");
        if (node.Number != count - 1)
        {
            throw ChorusException.Usage(
                $"removing {name} would leave a gap", $"Remove the highest number first, which is {count - 1}");
        }
        await Guard.ConfirmAsync($"removes {name}").ConfigureAwait(false);
        var group = new GroupClient(Target, Plan, node.Group);
        await group.RemoveMemberAsync(name).ConfigureAwait(false);
        try
        {
            if (IsSystemd)
                await ServerPlacement.RetireAsync(_context, this, node).ConfigureAwait(false);
            else
                await Target.RetireAsync(Plan, node).ConfigureAwait(false);
        }
        catch (ChorusException error) when (error.Code == "machine_unreachable")
        {
            throw ChorusException.Failed(
                error.Code, $"{name} is no longer a member, but may still run: {error.Message}",
                "Repeat the command when the machine is back");
        }
        // A node that restarted in between has been readmitted.
        await group.RemoveMemberAsync(name).ConfigureAwait(false);
        // The plan is stored last, so that the command can be repeated until the node's key is revoked everywhere.
        ClusterPlan smaller = Plan.WithCount(node.Group, count - 1);
        await CopyPlanAsync(smaller).ConfigureAwait(false);
        Store(smaller);
    }

    /// <summary>Stores a changed plan, and restarts all processes with it. Needs exclusive access.</summary>
    public async Task<IReadOnlyList<RestartedProcess>> UpgradeAsync(UpgradeRequest request)
    {
        ClusterPlan plan = request.Apply(Plan);
        string[] dropped = ServerFlags.Dropped(Plan.Flags, plan.Flags);
        if (dropped.Length > 0)
            await Guard.ConfirmAsync($"drops the flags {string.Join(' ', dropped)}").ConfigureAwait(false);
        else if (Plan.Kafka > 0 && plan.Kafka != Plan.Kafka)
            await Guard.ConfirmAsync("closes the present Kafka ports").ConfigureAwait(false);
        else
            await Guard.CheckMachinesAsync().ConfigureAwait(false);
        if (dropped.Length > 0)
            _context.Warn($"the flags after -- replace the present ones, so these end: {string.Join(' ', dropped)}");
        if (ServerFlags.ValueOf(Plan.Flags, "bucket") is { } bucket && !ServerFlags.Has(plan.Flags, "bucket"))
            _context.Warn($"this ends the backup. To keep it, upgrade again with -bucket {bucket} among the flags");
        var upgrade = new RollingUpgrade(_context, this);
        await upgrade.CheckAsync().ConfigureAwait(false);
        LoggerVariables.Store(request.LoggerEnvironment, Folder);
        await Target.PrepareAsync(plan, null).ConfigureAwait(false);
        await Target.BeginUpgradeAsync(plan).ConfigureAwait(false);
        Store(plan with { IsAbandoned = false });
        IReadOnlyList<RestartedProcess> restarted = await upgrade.RunAsync().ConfigureAwait(false);
        await MarkFormedAsync().ConfigureAwait(false);
        await Target.EndUpgradeAsync(Plan).ConfigureAwait(false);
        return restarted;
    }

    /// <summary>Stores a plan, and starts some of its processes. Needs exclusive access.</summary>
    public async Task StartAsync(ClusterPlan plan, IReadOnlyList<ServerProcess> processes)
    {
        BootRequest.CheckSize(plan);
        await Target.PrepareAsync(plan, processes).ConfigureAwait(false);
        Store(plan);
        await Target.StartAsync(Plan, processes).ConfigureAwait(false);
    }

    /// <summary>Replaces the plan. Needs exclusive access.</summary>
    public void Store(ClusterPlan plan) => Folder.Write(Plan = plan);

    /// <summary>Brings a changed plan to the machines of services. Needs exclusive access.</summary>
    public Task CopyPlanAsync(ClusterPlan plan) =>
        IsSystemd ? new CredentialCopier(_context, plan).UpdateAsync(needed: []) : Task.CompletedTask;

    /// <summary>Stops all processes and keeps their data.</summary>
    public async Task ShutdownAsync()
    {
        await Guard.ConfirmAsync("stops and disables all of them").ConfigureAwait(false);
        // A cluster that formed after its boot timed out may hold data: a later boot must not set that aside.
        if (!Plan.HasFormed)
            await ObserveAsync().ConfigureAwait(false);
        await Target.StopAllAsync(Plan).ConfigureAwait(false);
        // Kubernetes keeps no log of a pod that is gone.
        if (Target is not MachineTarget || !Plan.HasFormed)
            return;
        foreach (ServerProcess logger in Plan.Processes.Where(process => process.IsLogger))
            await WarnOfUnfinishedUploadAsync(logger).ConfigureAwait(false);
    }

    private async Task WarnOfUnfinishedUploadAsync(ServerProcess logger)
    {
        try
        {
            string output = await Target.LastOutputAsync(Plan, logger).ConfigureAwait(false);
            if (output.Contains(BucketLog.Unfinished, StringComparison.Ordinal))
                _context.Warn($"the bucket lacks writes of {logger.Name}. Keep its data: the next boot uploads them");
        }
        catch (ChorusException error)
        {
            _context.Warn($"{logger.Name} has stopped, but its log cannot be read: {error.Message}");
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
        var waiter = new Waiter(_context, Target.PollInterval);
        while (true)
        {
            IReadOnlyList<Observation> seen = await Target.ObserveAsync(Plan).ConfigureAwait(false);
            Observation[] open = [.. seen.Where(one => wanted.Contains(one.Process) && !isDone(one))];
            if (open.Length == 0)
                return;
            if (open.FirstOrDefault(one => one.State is ProcessState.Stopped or ProcessState.Failing) is { } ended)
                throw await EndedAsync(ended).ConfigureAwait(false);
            string state = string.Join("; ", open.Select(Describe));
            if (await waiter.PauseAsync(state).ConfigureAwait(false))
                continue;
            const string Cure = "Nothing was stopped: see list and the servers' output, or wait longer with -wait";
            state = $"after {waiter.Passed}, {state}";
            throw needsLeader && open.Any(one => !HasLeader(seen, one.Process.Group))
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
        _lock?.Dispose();
        return Target.DisposeAsync();
    }

    // The plan to continue with; null if the folder is free for a new one. The caller holds the lock.
    private static async Task<ClusterPlan?> KeptPlanAsync(LaunchContext context, BootRequest request)
    {
        if (context.Folder.Read() is not { } plan)
            return null;
        await using IClusterTarget target = context.TargetOf(plan);
        plan = await target.ResolveAsync(plan).ConfigureAwait(false);
        if (!plan.HasFormed)
        {
            // Wrong options must be refused before anything is stopped.
            _ = request.NewPlan();
            IReadOnlyList<Observation> seen = await target.ObserveAsync(plan).ConfigureAwait(false);
            if (seen.Any(one => one.ShowsLeader))
            {
                context.Folder.Write(plan = plan with { HasFormed = true });
            }
            else if (plan.IsAbandoned || request.Conflict(plan, context.Folder) is not null)
            {
                var guard = new ServiceGuard(context, plan);
                if (seen.Any(one => one.HasData || one.State != ProcessState.Stopped))
                    await guard.ConfirmAsync("sets aside the data of its failed first boot").ConfigureAwait(false);
                else
                    await guard.CheckMachinesAsync().ConfigureAwait(false);
                await target.StopAllAsync(plan).ConfigureAwait(false);
                if (!plan.FoundData)
                    await target.SetDataAsideAsync(plan, plan.Processes).ConfigureAwait(false);
                context.Folder.DeletePlan();
                return null;
            }
        }
        if (request.Conflict(plan, context.Folder) is { } conflict)
            throw conflict;
        context.Report($"continuing with the data in {context.Folder.Path}");
        return request.Continue(plan);
    }

    // The plan is read again under the lock, because another command may have changed it.
    private async Task<IDisposable> LockAsync()
    {
        IDisposable held = await Folder.LockAsync(_context.Warn, _context.Stop).ConfigureAwait(false);
        try
        {
            ClusterPlan stored = PlanOf(Folder);
            Plan = await Target.ResolveAsync(stored).ConfigureAwait(false);
            if (Plan != stored)
                Folder.Write(Plan);
            return held;
        }
        catch
        {
            held.Dispose();
            throw;
        }
    }

    private async Task StartAllAsync(bool isNew, BootRequest request)
    {
        MachineFailure.ThrowIfAmong(await Guard.CheckMachinesAsync().ConfigureAwait(false), Plan.Machines);
        if (isNew)
        {
            Plan = await Target.ResolveAsync(Plan).ConfigureAwait(false);
            await CheckUnusedAsync().ConfigureAwait(false);
            LoggerVariables.Store(request.LoggerEnvironment, Folder);
        }
        // A machine keeps its programs when its servers are named. Only upgrade may change those of services.
        await Target.PrepareAsync(Plan, IsSystemd && Plan.HasFormed ? [.. Plan.Processes] : null).ConfigureAwait(false);
        if (request.Restore is { } restore)
            await RestoreAsync(restore).ConfigureAwait(false);
        else if (IsSystemd)
            await SystemdControl.AllowFoundingAsync(_context, Plan, isNew).ConfigureAwait(false);
        // Stored before the first process starts, so that shutdown finds every one.
        Folder.Write(Plan);
        try
        {
            await Target.StartAsync(Plan, null).ConfigureAwait(false);
        }
        catch (ChorusException) when (isNew)
        {
            Folder.Write(Plan with { IsAbandoned = true });
            throw;
        }
    }

    private static bool IsLearner(Observation seen) => seen.Status is { } status && !status.Members.Any(
        one => one.Member.Id == status.Id && one.Member.Kind == Common.Protocol.Member.Types.Kind.Voter);

    private async Task RestoreAsync(BootRestore restore)
    {
        if (Plan.FoundData)
        {
            throw ChorusException.Failed(
                "place_in_use", $"-from: there is data of an earlier cluster in {Target.DataPlace(Plan)}",
                "Move it away; nothing was changed");
        }
        // The next boot sets aside whatever a failure leaves.
        Folder.Write(Plan with { IsAbandoned = true });
        _context.Report($"restoring {Target.NameOf(ServerProcess.Node(0))} from {restore.From}");
        BootRestore.Report(await Target.RestoreAsync(Plan, restore).ConfigureAwait(false), _context);
    }

    // Machines and namespaces have one place for a cluster, whichever folder its plan is in.
    private async Task CheckUnusedAsync()
    {
        IReadOnlyList<Observation> seen = await Target.FindAsync(Plan).ConfigureAwait(false);
        if (seen.FirstOrDefault(one => one.State == ProcessState.Unreachable) is { } unknown)
            throw ChorusException.Failed("machine_unreachable", unknown.Reason, "Nothing was started");
        if (seen.FirstOrDefault(one => one.State != ProcessState.Stopped) is { } other)
        {
            throw ChorusException.Failed(
                "place_in_use",
                $"{Target.NameOf(other.Process)} of another cluster runs with its data in {Target.DataPlace(Plan)}",
                "Shut that cluster down with its own -dir, or start this one elsewhere");
        }
        // Data that this boot did not make is never set aside.
        Plan = Plan with { FoundData = seen.Any(one => one.HasData) };
    }

    // Half a new cluster is of no use, and would keep the ports that the corrected command needs.
    private async Task AbandonAsync()
    {
        try
        {
            await Target.StopAllAsync(Plan).ConfigureAwait(false);
            await UpdateAsync(stored => stored with { IsAbandoned = true }).ConfigureAwait(false);
            _context.Warn("the boot failed, and all its processes were stopped; boot accepts other options now");
        }
        catch (ChorusException error)
        {
            _context.Warn(error.Message);
        }
    }

    private async Task MarkFormedAsync()
    {
        if (Plan.HasFormed)
            return;
        Plan = Plan with { HasFormed = true };
        await UpdateAsync(stored => stored with { HasFormed = true }).ConfigureAwait(false);
    }

    private async Task UpdateAsync(Func<ClusterPlan, ClusterPlan> change)
    {
        using IDisposable? held =
            _lock is null ? await Folder.LockAsync(_context.Warn, _context.Stop).ConfigureAwait(false) : null;
        Folder.Write(change(PlanOf(Folder)));
    }

    private string Describe(Observation seen) => $"{Target.NameOf(seen.Process)} " + seen switch
    {
        { Reason.Length: > 0 } => $"is not ready ({seen.Reason})",
        _ when Plan.Target == TargetKind.Kubernetes => "has not passed its readiness probe",
        { Process.IsLogger: true } => "has not joined",
        { Responds: false } => $"does not respond at {Target.AddressOf(Plan, seen.Process)}",
        { IsReady: false } => "has no leader",
        _ => "is not a voter yet",
    };
}
