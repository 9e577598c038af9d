using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Cluster;

/// <summary><c>boot</c> and <c>up</c>: starts a new cluster, or continues the one in the folder.</summary>
internal sealed class ClusterBoot(LaunchContext context, BootRequest request)
{
    private ClusterFolder Folder => context.Folder;

    /// <summary>Returns when all servers are ready.</summary>
    public async Task RunAsync()
    {
        Rollout rollout;
        using (await Folder.LockAsync(context.Warn, context.Stop).ConfigureAwait(false))
            rollout = await StartAsync(await KeptPlanAsync().ConfigureAwait(false)).ConfigureAwait(false);
        await using var launcher = new Launcher(context, rollout.Plan);
        await WaitAsync(launcher, rollout).ConfigureAwait(false);
        await StartFormerOutsidersAsync(launcher, rollout).ConfigureAwait(false);
        if (!launcher.Plan.HasUnjoinedGroup)
            return;
        await launcher.LockAsync().ConfigureAwait(false);
        var groups = new GroupLauncher(launcher);
        if (JoinsGroups(rollout.Plan))
            await groups.JoinAllAsync(isNew: rollout.Before is null).ConfigureAwait(false);
        else
            await groups.ContinueIfShardedAsync().ConfigureAwait(false);
    }

    private static bool IsLearner(Observation seen) => seen.Status is { } status
        && !status.Members.Any(one => one.Member.Id == status.Id && one.Member.Kind == Member.Types.Kind.Voter);

    // Sharding cannot be undone, so a plain boot does not shard a cluster whose add-group has failed.
    private bool JoinsGroups(ClusterPlan plan) =>
        !plan.HasFormed || plan.HasGroupsFromBoot || request.Groups == plan.Groups.Count;

    // The plan to continue with; null if the folder is free for a new one.
    private async Task<ClusterPlan?> KeptPlanAsync()
    {
        if (Folder.Read() is not { } stored)
            return null;
        await using ClusterTarget target = context.TargetOf(stored);
        // Opening it would store the resolved plan, even if this boot is refused.
        await using var launcher = new Launcher(context, await target.ResolveAsync(stored).ConfigureAwait(false));
        IReadOnlyList<Observation> seen = await launcher.TryLookAsync().ConfigureAwait(false);
        ClusterPlan plan = launcher.Plan;
        ChorusException? conflict = request.Conflict(plan, Folder);
        if (!plan.HasFormed && (plan.IsAbandoned || conflict is not null))
        {
            await DiscardAsync(target, plan).ConfigureAwait(false);
            return null;
        }
        if (conflict is not null)
            throw conflict;
        context.Report($"continuing with the data in {Folder.Path}");
        return request.Continue(target.IsSupervised ? plan : WithFoundersIfEmpty(plan, seen));
    }

    // Only a leader shows that the data is that of another cluster, from which no server was removed.
    private async Task StartFormerOutsidersAsync(Launcher launcher, Rollout first)
    {
        await launcher.LookAsync().ConfigureAwait(false);
        if (!launcher.Plan.InService().Processes.Except(first.Servers).Any())
            return;
        await launcher.LockAsync().ConfigureAwait(false);
        Rollout second = await StartAsync(launcher.Plan).ConfigureAwait(false);
        launcher.Unlock();
        await WaitAsync(launcher, second).ConfigureAwait(false);
    }

    // With -inmem or without any data, a group begins a new cluster with all its servers. After the removal of a
    // founder, nodes can only join, so they would wait for ever.
    private static ClusterPlan WithFoundersIfEmpty(ClusterPlan plan, IReadOnlyList<Observation> seen)
    {
        foreach (var nodes in seen.Where(one => !one.Process.IsLogger).GroupBy(one => one.Process.Group))
        {
            if (!nodes.All(one => one is { State: ProcessState.Stopped, HasData: false }))
                continue;
            plan = plan.WithOtherCluster(nodes.Key, id: "");
            GroupPlan group = plan.Groups[nodes.Key];
            if (group.Founders == 0)
                plan = plan.WithGroup(nodes.Key, group with { Founders = plan.NextNumber(nodes.First().Process) });
        }
        return plan;
    }

    private async Task DiscardAsync(ClusterTarget target, ClusterPlan failed)
    {
        // Wrong options must be refused before anything is stopped.
        ClusterPlan wanted = request.NewPlan();
        await using ClusterTarget next = context.TargetOf(wanted);
        next.Validate(wanted);
        IReadOnlyList<Observation> seen = await target.FindAsync(failed).ConfigureAwait(false);
        if (seen.Any(one => one.HasData || one.State != ProcessState.Stopped))
            target.Confirm("sets aside the data of its failed first boot");
        await target.RequireOwnAsync(failed).ConfigureAwait(false);
        await next.RequireOwnAsync(wanted).ConfigureAwait(false);
        await next.CheckFlagsAsync(RolloutOf(wanted, kept: null) with { DiscardsData = true }).ConfigureAwait(false);
        await target.StopAllAsync(failed).ConfigureAwait(false);
        if (!failed.FoundData)
            await target.SetDataAsideAsync(failed, failed.Processes).ConfigureAwait(false);
        Folder.DeletePlan();
    }

    private Rollout RolloutOf(ClusterPlan plan, ClusterPlan? kept)
    {
        ClusterPlan starting = (JoinsGroups(plan) ? plan with { JoinedGroups = plan.Groups.Count } : plan).InService();
        RolloutKind kind = request.Restore is null ? RolloutKind.Boot : RolloutKind.Restore;
        return new Rollout(kind, kept, plan, [.. starting.Processes])
        {
            LoggerEnvironment = request.LoggerEnvironment,
        };
    }

    private async Task<Rollout> StartAsync(ClusterPlan? kept)
    {
        ClusterPlan plan = kept ?? request.NewPlan();
        await using ClusterTarget target = context.TargetOf(plan);
        if (kept is null)
            plan = await LookAtPlaceAsync(target, plan).ConfigureAwait(false);
        FormerCluster? former = request.Restore is null ? null : FormerCluster.Find(context);
        if (former is not null)
            await former.LookAsync(target, plan).ConfigureAwait(false);
        Rollout rollout = RolloutOf(plan, kept);
        await target.CheckAsync(rollout).ConfigureAwait(false);
        await target.InstallAsync(rollout).ConfigureAwait(false);
        if (request.Restore is { } restore)
        {
            // The next boot sets aside whatever a failure leaves.
            Folder.Write(plan with { IsAbandoned = true });
            plan = await restore.RunAsync(context, target, plan, former?.Id ?? "").ConfigureAwait(false);
            rollout = rollout with { Plan = plan };
            // Until here, the former machines may have had the only sound copy of the data.
            if (former?.Retire() == true)
                await target.InstallAsync(rollout).ConfigureAwait(false);
        }
        // Stored before the first process starts, so that shutdown finds every one. The restore itself does not
        // depend on the machine of a shared Logger, and leaves it alone.
        Folder.Write(former is null ? plan : plan with { Attachments = former.Attachments });
        try
        {
            await target.StartAsync(rollout).ConfigureAwait(false);
        }
        catch (ChorusException) when (kept is null)
        {
            Folder.Write(plan with { IsAbandoned = true });
            throw;
        }
        return rollout;
    }

    // Machines and namespaces have one place for a cluster, whichever folder its plan is in.
    private async Task<ClusterPlan> LookAtPlaceAsync(ClusterTarget target, ClusterPlan plan)
    {
        target.Validate(plan);
        plan = await target.ResolveAsync(plan).ConfigureAwait(false);
        await target.RequireOwnAsync(plan).ConfigureAwait(false);
        IReadOnlyList<Observation> seen = await target.FindAsync(plan).ConfigureAwait(false);
        Observation.RequireReachable(seen, "Nothing was started");
        if (seen.FirstOrDefault(one => one.State != ProcessState.Stopped) is { } other)
        {
            throw ChorusException.Failed(
                "place_in_use",
                $"{target.NameOf(other.Process)} of another cluster runs with its data in {target.DataPlace(plan)}",
                "Shut that cluster down with its own -dir, or start this one elsewhere");
        }
        bool hasData = seen.Any(one => one.HasData);
        if (hasData && request.Restore is not null)
        {
            IEnumerable<string> holders = seen.Where(one => one.HasData).Select(
                one => target.NameOf(one.Process) + (plan.HostOf(one.Process) is { } host ? $" on {host.Host}" : ""));
            throw ChorusException.Failed(
                "place_in_use",
                $"-from: there is data of an earlier cluster in {target.DataPlace(plan)}: that of "
                    + string.Join(", ", holders),
                "Move it away; nothing was changed");
        }
        // Data that this boot did not make is never set aside.
        return plan with { FoundData = hasData };
    }

    private async Task WaitAsync(Launcher launcher, Rollout rollout)
    {
        Task MarkFormedAsync() => launcher.UpdateAsync(stored => stored with { HasFormed = true });
        try
        {
            // The other nodes join a restored one, and vote only once they have its state.
            bool IsUp(Observation one) => one.IsReady && (request.Restore is null || !IsLearner(one));
            await launcher.WaitAsync(rollout.Servers, IsUp).ConfigureAwait(false);
        }
        catch (ChorusException error) when (rollout.Before is null && error.Code == "process_ended")
        {
            await AbandonAsync(launcher).ConfigureAwait(false);
            throw;
        }
        catch (ChorusException error) when (error.Code == "no_leader" && rollout.Plan.HasFormed)
        {
            // A node may have become a voter after its launch was interrupted.
            launcher.WarnOfIdleServers();
            throw;
        }
        catch (ChorusException error) when (error.Code == "not_ready")
        {
            // It has a leader, so it may be used.
            await MarkFormedAsync().ConfigureAwait(false);
            throw;
        }
        await MarkFormedAsync().ConfigureAwait(false);
    }

    // Half a new cluster is of no use, and would keep the ports that the corrected command needs.
    private async Task AbandonAsync(Launcher launcher)
    {
        try
        {
            await launcher.Target.StopAllAsync(launcher.Plan).ConfigureAwait(false);
            await launcher.UpdateAsync(stored => stored with { IsAbandoned = true }).ConfigureAwait(false);
            context.Warn("the boot failed, and all its processes were stopped; boot accepts other options now");
        }
        catch (ChorusException error)
        {
            context.Warn(error.Message);
        }
    }
}
