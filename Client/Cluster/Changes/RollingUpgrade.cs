using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Client.Cluster;

/// <summary>A process after its restart. Only nodes report a version.</summary>
internal sealed record RestartedProcess(string Name, string? Version);

/// <summary>
/// Restarts all processes of a cluster, one group after the other. A running process is stopped only while every other
/// voter of its group is healthy and has caught up, and every process restarted before it is back.
/// </summary>
internal sealed class RollingUpgrade(Launcher launcher)
{
    private const string Cure = "No further server was stopped. Fix that and repeat the upgrade, or go back by "
        + "upgrading to the previous programs, image or flags";

    private readonly List<string> _notUpgraded = [];

    private LaunchContext Context => launcher.Context;

    private ClusterTarget Target => launcher.Target;

    private ClusterPlan Plan => launcher.Plan.InService();

    /// <summary>Restarts the pods of manifests that were applied without this tool.</summary>
    public static async Task<IReadOnlyList<RestartedProcess>> OfAppliedAsync(LaunchContext context, ClusterPlan place)
    {
        await using var kubernetes = new KubernetesTarget(context);
        await using var launcher = new Launcher(context, await kubernetes.DiscoverAsync(place).ConfigureAwait(false));
        var upgrade = new RollingUpgrade(launcher);
        await upgrade.CheckAsync().ConfigureAwait(false);
        return await upgrade.RunAsync(switchesVersion: true).ConfigureAwait(false);
    }

    /// <summary>Checks and stores a changed plan, and restarts all servers with it. Needs exclusive access.</summary>
    public async Task<IReadOnlyList<RestartedProcess>> ApplyAsync(UpgradeRequest request)
    {
        ClusterPlan wanted = request.Apply(launcher.Plan);
        Target.Validate(wanted);
        ConfirmLosses(request, wanted);
        await Target.RequireOwnAsync(launcher.Plan).ConfigureAwait(false);
        if (Observation.HasLeader(await launcher.TryLookAsync().ConfigureAwait(false), 0))
            await new GroupLauncher(launcher).RecordJoinedAsync().ConfigureAwait(false);
        await CheckAsync().ConfigureAwait(false);
        var rollout = new Rollout(RolloutKind.Upgrade, launcher.Plan, request.Apply(launcher.Plan), [.. Plan.Processes])
        {
            LoggerEnvironment = request.LoggerEnvironment,
        };
        await Target.CheckAsync(rollout).ConfigureAwait(false);
        bool installsOwnRelease = (request.Image ?? request.Manifests) is not null;
        if (Target is MachineTarget machines)
        {
            string version = await machines.AskVersionAsync(rollout.Plan, Plan.Nodes.First()).ConfigureAwait(false);
            await ReleaseCheck.RunAsync(launcher, version).ConfigureAwait(false);
            installsOwnRelease = !ReleaseCheck.IsEarlier(version);
        }
        if (installsOwnRelease)
            await RightsCheck.RunAsync(launcher).ConfigureAwait(false);

        launcher.WarnOfIdleServers();
        await Target.InstallAsync(rollout).ConfigureAwait(false);
        launcher.Store(rollout.Plan with { IsAbandoned = false });
        IReadOnlyList<RestartedProcess> restarted = await RunAsync(installsOwnRelease).ConfigureAwait(false);
        launcher.Store(launcher.Plan with { HasFormed = true });
        // A server that was left out may still run the old programs.
        ClusterHost?[] busy = [.. launcher.Plan.Servers.Except(Plan.Servers).Select(server => server.Host)];
        await Target.EndUpgradeAsync(Plan.Where(server => !busy.Contains(server.Host))).ConfigureAwait(false);
        if (_notUpgraded.Count > 0)
        {
            throw ChorusException.Failed(
                "not_upgraded", $"the plan's servers are upgraded, but not {string.Join(", ", _notUpgraded)}",
                "Restart each of those with the same programs, one after the other");
        }
        return restarted;
    }

    /// <summary>Moves the Logger that the others follow to the end: they must be upgraded before it.</summary>
    public static IEnumerable<ServerProcess> WithUpstreamLast(ClusterPlan plan, IEnumerable<ServerProcess> processes)
    {
        string? upstream = FlagList.ValueOf(FlagList.ForLoggers(plan.Flags), "upstream");
        return processes.OrderBy(process => process.IsLogger && process.Name == upstream);
    }

    private void ConfirmLosses(UpgradeRequest request, ClusterPlan wanted)
    {
        string dropped = string.Join(' ', FlagList.Dropped(Plan.Flags, wanted.Flags));
        if (dropped.Length > 0)
            Target.Confirm($"drops the flags {dropped}");
        if (Plan.Kafka > 0 && wanted.Kafka != Plan.Kafka)
            Target.Confirm("closes the present Kafka ports");
        if (FlagList.ValueOf(Plan.Flags, "bucket") is { } bucket && !FlagList.Has(wanted.Flags, "bucket"))
            Context.Warn($"this ends the backup. To keep it, upgrade again with -set bucket={bucket}");
        // No error, because an interrupted upgrade is repeated with the same options.
        foreach (string name in request.Unset.Where(name => !FlagList.Has(Plan.Flags, name)))
            Context.Warn($"-unset: -{name} is not set");
    }

    // Refuses an upgrade that cannot succeed, before anything is changed.
    private async Task CheckAsync()
    {
        IReadOnlyList<Observation> seen = await Target.FindAsync(Plan).ConfigureAwait(false);
        Observation.RequireReachable(seen, "Nothing was changed");
        foreach (int group in seen.Where(one => one.State == ProcessState.Running)
            .Select(one => one.Process.Group).Distinct())
        {
            GroupStatus status = await launcher.ClientOf(group).StatusAsync().ConfigureAwait(false);
            if (status.KeyRefusal is { } refusal)
            {
                throw ChorusException.Failed(
                    refusal.Code, refusal.Message,
                    "Use the cluster's keyring. An upgrade cannot turn encryption on or off");
            }
            if (status.InMemory.FirstOrDefault() is { } node)
                throw ChorusException.Failed("in_memory", $"{node} runs with -inmem: a restart loses its data");
            // An upgraded leader would refuse publishes in the middle of the upgrade.
            if (status.LogLag.TotalMicroseconds > TimeLimits.ServedLagMicrosMax)
            {
                throw ChorusException.Failed(
                    "log_lags",
                    $"nothing was changed: the time of the log is {status.LogLag.TotalHours:0} h behind the clocks",
                    "If a clock is wrong, correct it. Otherwise run Client accept-clocks; for servers of 0.12.0, run "
                        + "cluster upgrade -set trust-clock with the Client of 0.12.0");
            }
        }
    }

    // Returns the processes in the order of their restarts.
    private async Task<IReadOnlyList<RestartedProcess>> RunAsync(bool switchesVersion)
    {
        // What is down already goes first and at once: a majority may depend on it, as after a failed upgrade.
        IReadOnlyList<Observation> seen = await Target.FindAsync(Plan).ConfigureAwait(false);
        List<ServerProcess> done = [.. seen.Where(one => one.IsDown).Select(one => one.Process)];
        foreach (ServerProcess process in done)
            await RestartAsync(process, ", which does not run").ConfigureAwait(false);
        Dictionary<int, GroupStatus> last = [];
        int[] groups = [.. Plan.Nodes.Select(node => node.Group).Distinct()];
        foreach (int group in switchesVersion ? groups : [])
            await SwitchVersionAsync(group).ConfigureAwait(false);
        foreach (int group in groups)
        {
            while (true)
            {
                (ServerProcess? next, GroupStatus status) = await NextAsync(group, done).ConfigureAwait(false);
                last[group] = status;
                if (next is not { } process)
                    break;
                string name = Target.NameOf(process);
                if (status.Voters.Count() < 3 && status.Voters.Contains(name))
                    Context.Warn($"with fewer than three voters, clients must wait until {name} is back");
                await RestartAsync(process, name == status.Leader ? ", the leader" : "").ConfigureAwait(false);
                done.Add(process);
            }
            string? version = last[group].VersionOf(Target.NameOf(Plan.NodesOf(group).First()));
            foreach (string other in last[group].Voters.Except(Plan.Nodes.Select(Target.NameOf)))
            {
                Context.Warn($"{other} was not restarted: it is a voter, but was started in another way");
                if (last[group].VersionOf(other) != version)
                    _notUpgraded.Add(other);
            }
        }
        foreach (GuestRecording attachment in Plan.Attachments.Where(one => last[0].IsLoggerOlder(one.Name)))
        {
            Context.Warn($"{attachment.Name} runs an older version. Its owner upgrades it: Client cluster upgrade "
                + $"-dir {ShellWord.Of(attachment.OtherFolder)} -programs FOLDER");
        }
        return [.. done.Select(
            one => new RestartedProcess(Target.NameOf(one), last[one.Group].VersionOf(Target.NameOf(one))))];
    }

    // The ports of upgraded nodes need this version, and a leader of the previous release does not switch by itself.
    private async Task SwitchVersionAsync(int group)
    {
        GroupClient client = launcher.ClientOf(group);
        if (!await client.CanSwitchToAsync(CommandVersions.Automatic).ConfigureAwait(false))
            return;
        Context.Report($"switching command version {CommandVersions.Automatic} on");
        try
        {
            await client.RunAsync("command-version", $"{CommandVersions.Automatic}", "-yes").ConfigureAwait(false);
        }
        catch (ChorusException refusal)
        {
            // No error, because the upgrade may be the cure, and an upgraded leader makes the switch.
            Context.Warn($"Kafka's clients at upgraded nodes may wait until the leader is upgraded: {refusal.Message}");
        }
    }

    private Task RestartAsync(ServerProcess process, string remark)
    {
        Context.Report($"restarting {Target.NameOf(process)}{remark}");
        return Target.RestartAsync(launcher.Plan, process);
    }

    // Waits until the group can do without its next process, or is healthy if none is left.
    private async Task<(ServerProcess? Next, GroupStatus Status)> NextAsync(int group, List<ServerProcess> done)
    {
        var waiter = new Waiter(Context, Target.PollInterval);
        GroupClient client = launcher.ClientOf(group);
        // Under load a follower never has the newest entry, so it must reach the index at which this wait began.
        ulong? index = null;
        while (true)
        {
            Observation[] all = [.. await Target.ObserveAsync(Plan).ConfigureAwait(false)];
            if (all.FirstOrDefault(one => done.Contains(one.Process) && one.HasEnded) is { } ended)
                throw await launcher.EndedAsync(ended, Cure).ConfigureAwait(false);
            Observation[] seen = [.. all.Where(one => one.Process.Group == group)];
            Observation[] back = [.. seen.Where(one => done.Contains(one.Process))];
            if (back.FirstOrDefault(one => one.State != ProcessState.Running) is { } starting)
            {
                await PauseAsync(waiter, [NotReady(starting)]).ConfigureAwait(false);
                continue;
            }
            GroupStatus status = await client.StatusAsync().ConfigureAwait(false);
            foreach (Observation restarted in back)
            {
                if (status.BucketRefusalOf(Target.NameOf(restarted.Process)) is { } refusal)
                    throw ChorusException.Failed("bucket_refused", refusal, Cure);
            }
            index ??= status.CommitIndex;
            ServerProcess? next = WithUpstreamLast(Plan, seen.Except(back).Select(one => one.Process))
                .OrderBy(one => Rank(one, status)).Cast<ServerProcess?>().FirstOrDefault();
            IEnumerable<string> needed = status.Voters
                .Union(back.Where(one => !one.Process.IsLogger).Select(one => Target.NameOf(one.Process)))
                .Where(name => next is null || name != Target.NameOf(next.Value));
            string[] problems = [.. status.Problems(needed, index ?? 0)];
            // A Logger that could not record before is never ready, so it only has to respond.
            if (problems.Length == 0)
            {
                problems =
                [
                    .. back.Where(one => one.Process.IsLogger
                        ? !status.LoggerResponds(Target.NameOf(one.Process))
                        : !one.IsReady).Select(NotReady),
                ];
            }
            if (problems.Length == 0)
                return (next, status);
            await PauseAsync(waiter, problems).ConfigureAwait(false);
        }
    }

    // An unhealthy node would hold up all others. A Logger tries the new programs without risk to the majority.
    private int Rank(ServerProcess process, GroupStatus status) => Target.NameOf(process) switch
    {
        _ when process.IsLogger => 2,
        var name when name == status.Leader => 4,
        var name when status.IsInTrouble(name) => 0,
        var name when status.HasBrokenLink(name) => 1,
        _ => 3,
    };

    private string NotReady(Observation seen) =>
        $"{Target.NameOf(seen.Process)} is not ready{(seen.Reason.Length > 0 ? $" ({seen.Reason})" : "")}";

    private static Task PauseAsync(Waiter waiter, string[] problems) =>
        waiter.PauseOrFailAsync(string.Join("; ", problems), "not_healthy", Cure);
}
