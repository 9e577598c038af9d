using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Client.Cluster;

/// <summary><c>launch</c> and <c>remove</c>, which concern one server. The caller has exclusive access.</summary>
internal sealed class ServerChanges(Launcher launcher)
{
    private LaunchContext Context => launcher.Context;

    private ClusterPlan Plan => launcher.Plan;

    private ClusterTarget Target => launcher.Target;

    private Admissions Applications => new(Context.Folder);

    /// <summary>
    /// Restarts, adds or moves a server. Then gives up the exclusive access, and waits until the server responds.
    /// </summary>
    /// <param name="server">The server.</param>
    /// <param name="host">The machine of a service; null for the one that it has.</param>
    /// <param name="programs">Where the programs for a new machine are; null for the place in the plan.</param>
    /// <returns>False if it was running.</returns>
    public async Task<bool> LaunchAsync(ServerProcess server, ClusterHost? host, string? programs)
    {
        string name = Target.NameOf(server);
        ServerProcess next = server with { Number = Plan.NextNumber(server) };
        FlagChecks.Require(
            server.Number <= next.Number, $"{name} would leave a gap: the next new node is {Target.NameOf(next)}");
        if (host is not null && Target is SystemdTarget services
            && await services.IsNewAddressAsync(Plan, server, host).ConfigureAwait(false))
        {
            await ChangeAddressAsync(services, server, host).ConfigureAwait(false);
            Applications.WarnOfOutdated(Plan, Context.Warn);
            return true;
        }
        IReadOnlyList<Observation> seen = await launcher.LookAsync().ConfigureAwait(false);
        bool isPlaced = Plan.Find(server) is { } known && (host is null || host == known.Host);
        Observation? state = isPlaced ? seen.First(one => one.Process == server) : null;
        if (state is { State: ProcessState.Unreachable })
            throw ChorusException.Failed("machine_unreachable", $"{name} was not started: {state.Reason}");
        bool joins = !isPlaced || Plan.Find(server)!.Standing == ServerStanding.Outside;
        bool starts = joins || state is not { State: ProcessState.Running };
        if (starts)
        {
            ClusterPlan plan = isPlaced ? Plan : await PlaceAsync(server, host, seen).ConfigureAwait(false);
            plan = plan with { IsAbandoned = false, Programs = programs ?? plan.Programs };
            await StartAsync(plan, server, joins, state).ConfigureAwait(false);
        }
        // The server may be waiting for another one, whose launch needs the lock.
        launcher.Unlock();
        // Only the leader tells of a Logger.
        bool IsUp(Observation one) => server.IsLogger ? one.IsReady : one.Responds;
        if (starts || Target.IsSupervised)
            await launcher.WaitAsync([server], IsUp, needsLeader: server.IsLogger).ConfigureAwait(false);
        if (joins)
        {
            await launcher.UpdateAsync(plan => plan.WithStanding(server, ServerStanding.Expected))
                .ConfigureAwait(false);
            await launcher.LookAsync().ConfigureAwait(false);
            Applications.WarnOfOutdated(Plan, Context.Warn);
            foreach (GuestRecording guest in Plan.GuestsOf(server))
            {
                Context.Warn($"if {name} has lost its data, {guest.Name} records nothing until you run attach {name} "
                    + $"-of {ShellWord.Of(Context.Folder.Path)} -dir {ShellWord.Of(guest.OtherFolder)}");
            }
        }
        return starts;
    }

    /// <summary>Takes a server out of the cluster, stops it, and takes it out of the plan.</summary>
    /// <returns>Whether it was seen to stop.</returns>
    public async Task<bool> RemoveAsync(ServerProcess server)
    {
        string name = Target.NameOf(server);
        bool endsBackup = FlagList.Has(Plan.Flags, "bucket") && Plan.Loggers.SequenceEqual([server]);
        await launcher.LookAsync().ConfigureAwait(false);
        CheckRemoval(server);
        Target.Confirm($"removes {name}{(endsBackup ? ", which ends its backup" : "")}");
        // A machine that belongs to another cluster by now is left alone.
        await Target.RequireOwnAsync(Plan, needed: []).ConfigureAwait(false);
        bool wasMember = Plan.Find(server)!.Standing != ServerStanding.Outside;

        await RemoveMembersAsync(server).ConfigureAwait(false);
        launcher.Store(Plan.WithStanding(server, ServerStanding.Outside));
        bool hasStopped = false;
        try
        {
            hasStopped = await Target.RetireAsync(Plan, server).ConfigureAwait(false);
        }
        catch (ChorusException error) when (error.Code == "machine_unreachable")
        {
            string state = $"{name} is no longer a member, but may still run: {error.Message}";
            if (wasMember)
                throw ChorusException.Failed(error.Code, state, "Repeat the command when the machine is back, or lost");
            Context.Warn(state);
        }
        // A server that restarted in between has been readmitted.
        await RemoveMembersAsync(server).ConfigureAwait(false);
        // The plan is stored last, so that the command can be repeated until the server's key is revoked everywhere.
        await Target.PublishAsync(Plan.Without(server)).ConfigureAwait(false);
        launcher.Store(Plan.Without(server));
        Applications.WarnOfOutdated(Plan, Context.Warn);
        if (endsBackup && Plan.Attachments is [var attached, ..])
            Context.Warn($"{attached.Name} continues the backup only if {attached.OtherFolder} has a bucket");
        else if (endsBackup)
            Context.Warn("no Logger is left, so nothing is uploaded to the bucket until you launch one");
        return hasStopped;
    }

    // The members announce their new addresses themselves. This needs no leader, because all machines may have moved.
    private async Task ChangeAddressAsync(SystemdTarget services, ServerProcess server, ClusterHost host)
    {
        ServerProcess[] moving = [.. Plan.ProcessesOn(Plan.HostOf(server)!)];
        Array.ForEach(moving, RequireNoGuests);
        ClusterPlan plan = moving.Aggregate(Plan, (next, one) => ServerPlacement.With(next, one, host));
        ServerProcess[] moved = [.. plan.InService().Processes.Intersect(moving)];
        ClusterPlan staying = plan.InService().Where(one => !moving.Contains(one.Process));
        var move = new MachineMove(plan, moved, await services.ObserveAsync(staying).ConfigureAwait(false));
        var rollout = new Rollout(RolloutKind.Reconfigure, Plan, plan, [.. moved, .. move.StrandedLoggers]);
        await services.CheckAsync(rollout).ConfigureAwait(false);
        await services.InstallAsync(rollout).ConfigureAwait(false);
        foreach (ServerProcess one in rollout.Servers)
        {
            Context.Report($"restarting {one.Name}");
            await services.StopAsync(plan, one, StopKind.ForRestart).ConfigureAwait(false);
            var start = new Rollout(RolloutKind.Launch, plan, plan, [one]) { Contacts = move.Contacts };
            await services.StartAsync(start).ConfigureAwait(false);
        }
        // The plan is stored last, so that a repeated command restarts them too.
        launcher.Store(plan);
        launcher.Unlock();
        static bool IsUp(Observation one) => one.Process.IsLogger ? !one.IsDown : one.Responds;
        await launcher.WaitAsync(rollout.Servers, IsUp, needsLeader: false).ConfigureAwait(false);
        foreach (ServerProcess one in move.IsOnlyContact ? staying.Loggers.Except(rollout.Servers) : [])
            Context.Warn($"{one.Name} finds the cluster only after you give it its new address, or kill and launch it");
        foreach (GuestRecording one in move.IsOnlyContact ? plan.Attachments : [])
        {
            Context.Warn($"{one.Name} records nothing until you run attach {one.Logger.Name} "
                + $"-of {ShellWord.Of(one.OtherFolder)}");
        }
    }

    private void CheckRemoval(ServerProcess server)
    {
        ClusterPlan smaller = Plan.Without(server);
        FlagChecks.Require(
            smaller.WithoutOutsiders().NodesOf(server.Group).Any(),
            $"{Target.NameOf(server)} is the only node",
            server.Group > Plan.JoinedGroups
                ? $"Give up its group with remove {GroupPlan.NameOf(server.Group)}"
                : "Use shutdown to stop it");
        RequireNoGuests(server);
        Target.Validate(smaller);
        Applications.RequireAddresses(Plan, smaller);
    }

    // Their keys are only on its present machine, and in their own folders.
    private void RequireNoGuests(ServerProcess server)
    {
        foreach (GuestRecording guest in Plan.GuestsOf(server))
        {
            throw ChorusException.Failed(
                "refused", $"{server.Name} also records the cluster of {guest.OtherFolder}",
                $"First run remove {guest.Name} -of {ShellWord.Of(Context.Folder.Path)} "
                    + $"-dir {ShellWord.Of(guest.OtherFolder)} -yes");
        }
    }

    private async Task RemoveMembersAsync(ServerProcess server)
    {
        string name = Target.NameOf(server);
        foreach (int group in server.IsLogger ? Enumerable.Range(0, Plan.JoinedGroups + 1) : [server.Group])
        {
            bool IsMeant(string id) => group == server.Group ? id == name : server.IsMember(name, id);
            await launcher.ClientOf(group).RemoveMembersAsync(IsMeant, Context.AcceptsDataLoss).ConfigureAwait(false);
        }
    }

    private async Task<ClusterPlan> PlaceAsync(ServerProcess server, ClusterHost? host, IReadOnlyList<Observation> seen)
    {
        RequireNoGuests(server);
        ClusterPlan plan = await Target.PlaceAsync(Plan, server, host).ConfigureAwait(false);
        PlanRules.CheckUnplannedPorts(plan, plan.Flags);
        Observation.RequireLeader(
            seen, server.Group, $"the cluster has no leader that could add {Target.NameOf(server)}");
        if (Plan.Find(server) is not null)
            RequireVacancy(server, Observation.LeaderOf(seen, server.Group)!);
        return plan;
    }

    // Only the operator can say that the data on the old machine is given up.
    private static void RequireVacancy(ServerProcess server, Status leader)
    {
        Member? member = leader.Members.FirstOrDefault(one => one.Member.Id == server.Name)?.Member;
        if (member is null or { Incarnation: 0, Kind: Member.Types.Kind.Learner })
            return;
        string verb = server.IsLogger ? "remove" : "replace";
        string group = server.Group > 0 ? $" -group {GroupPlan.NameOf(server.Group)}" : "";
        throw ChorusException.Failed(
            "refused", $"{server.Name} is a member at {member.PeerAddress}, and its data does not move with it",
            $"Stop it if it runs, give up that data with Client members {verb} {server.Name}{group}, and repeat this");
    }

    private async Task StartAsync(ClusterPlan plan, ServerProcess server, bool joins, Observation? state)
    {
        if (joins)
            plan = plan.WithStanding(server, ServerStanding.Expected);
        var rollout = new Rollout(RolloutKind.Launch, Plan, plan, [server]);
        await Target.CheckAsync(rollout).ConfigureAwait(false);
        if (Plan.Find(server) is { } known && known.Host != plan.HostOf(server))
            await Target.RetireAsync(Plan, server).ConfigureAwait(false);
        // Until it has joined, shutdown and remove must find the server, but boot and upgrade must not depend on it.
        launcher.Store(joins ? plan.WithStanding(server, ServerStanding.Outside) : plan);
        await Target.InstallAsync(rollout).ConfigureAwait(false);
        // A former member asks to be admitted only when it starts.
        if (state is { State: ProcessState.Running })
            await Target.RestartAsync(plan, server).ConfigureAwait(false);
        else
            await Target.StartAsync(rollout).ConfigureAwait(false);
    }
}
