using System.Text.Json.Nodes;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Starts further groups, and joins them to the sharded store. The caller has exclusive access.</summary>
internal sealed class GroupLauncher(Launcher launcher)
{
    // A new leader refuses the commands of sharding until it has heard the versions of all members.
    private const int AttemptsMax = 5;

    /// <summary>Whether to shard the cluster although its programs would break.</summary>
    public bool Forces { get; init; }

    /// <summary>Whether <see cref="AddAsync"/> ends after its checks.</summary>
    public bool IsDryRun { get; init; }

    private LaunchContext Context => launcher.Context;

    private ClusterTarget Target => launcher.Target;

    private ClusterPlan Plan => launcher.Plan;

    private GroupClient Home => launcher.ClientOf(0);

    /// <summary>Adds a group, or continues with the one that has not joined yet. Returns its number.</summary>
    /// <param name="count">Its number of nodes; null for as many as the first group has.</param>
    /// <param name="hosts">Its machines; empty for those of the first group.</param>
    public async Task<int> AddAsync(int? count, IReadOnlyList<ClusterHost> hosts)
    {
        if (hosts.Count > 0 && !Plan.UsesSsh)
            throw ChorusException.Usage("-hosts applies only to a cluster with -on ssh:FILE or systemd:FILE");
        IReadOnlyList<Observation> seen = await launcher.LookAsync().ConfigureAwait(false);
        bool continues = Plan.HasUnjoinedGroup;
        int group = continues ? Plan.Groups.Count - 1 : Plan.Groups.Count;
        int usualCount = continues ? Plan.NodesOf(group).Count() : Plan.InService().NodesOf(0).Count();
        IReadOnlyList<ClusterHost> usualHosts = continues ? Plan.Groups[group].Hosts : [];
        int nodes = count ?? usualCount;
        hosts = hosts.Count > 0 ? hosts : usualHosts;
        bool replaces = continues && (nodes != usualCount || !hosts.SequenceEqual(usualHosts));
        ClusterPlan plan =
            continues && !replaces ? Plan : Before(group).WithNewGroup(nodes, hosts) with { HasGroupsFromBoot = false };

        Target.Validate(plan.WithLoggersApart());
        PlanRules.CheckUnplannedPorts(plan, plan.Flags);
        Observation.RequireLeader(seen, 0, "the first group has no leader that could add another one");
        JsonArray? map = await MapAsync().ConfigureAwait(false);
        if (Lists(map, group) && (replaces || !continues))
        {
            throw ChorusException.Failed(
                "other_cluster", $"the store already has a group {GroupPlan.NameOf(group)}",
                continues ? "Repeat add-group without options" : "Add groups with Client shards join instead");
        }
        if (map is null)
            await RetryAsync(CheckInitAsync).ConfigureAwait(false);
        ServerProcess[] pending = [.. plan.Nodes.Where(node => node.Group > plan.JoinedGroups)];
        if (Plan.JoinedGroups == 0)
            await Target.CheckAsync(RestartOfLoggers(plan)).ConfigureAwait(false);
        if (IsDryRun || replaces)
            await Target.CheckAsync(new Rollout(RolloutKind.Launch, Plan, plan, pending)).ConfigureAwait(false);
        if (IsDryRun)
            return group;

        if (map is null)
            Target.Confirm("shards it, which cannot be undone");
        if (replaces)
            await DiscardAsync(group).ConfigureAwait(false);
        await StartAsync(plan, pending).ConfigureAwait(false);
        await JoinAllAsync(isNew: false).ConfigureAwait(false);
        await launcher.LookAsync().ConfigureAwait(false);
        return group;
    }

    /// <summary>Gives up the last group, which must not have joined.</summary>
    public async Task RemoveAsync(int group)
    {
        await RecordJoinedAsync().ConfigureAwait(false);
        string name = GroupPlan.NameOf(group);
        FlagChecks.Require(
            group > Plan.JoinedGroups, $"{name} is part of the store",
            "remove takes single servers, or a group that has not joined");
        FlagChecks.Require(group == Plan.Groups.Count - 1, $"{name} is not the last group", "Remove that one first");
        await DiscardAsync(group).ConfigureAwait(false);
        await Target.PublishAsync(Plan).ConfigureAwait(false);
    }

    /// <summary>Stores a plan, starts some of its nodes, and waits until they are ready.</summary>
    private async Task StartAsync(ClusterPlan plan, ServerProcess[] nodes)
    {
        var rollout = new Rollout(RolloutKind.Launch, Plan, plan, nodes);
        await Target.CheckAsync(rollout).ConfigureAwait(false);
        launcher.Store(plan);
        await Target.InstallAsync(rollout).ConfigureAwait(false);
        await Target.StartAsync(rollout).ConfigureAwait(false);
        await launcher.WaitAsync(nodes, one => one.IsReady).ConfigureAwait(false);
    }

    /// <summary>Starts and joins the groups that have not joined, unless that would shard the cluster.</summary>
    public async Task ContinueIfShardedAsync()
    {
        if (await MapAsync().ConfigureAwait(false) is null)
            return;
        await RecordJoinedAsync().ConfigureAwait(false);
        await StartAsync(Plan, [.. Plan.WithoutOutsiders().Nodes]).ConfigureAwait(false);
        await JoinAllAsync(isNew: false).ConfigureAwait(false);
    }

    /// <summary>Records the joins that an interrupted command has made.</summary>
    public async Task RecordJoinedAsync()
    {
        JsonArray? map = Plan.HasUnjoinedGroup ? await MapAsync().ConfigureAwait(false) : null;
        while (Plan.HasUnjoinedGroup && Lists(map, Plan.JoinedGroups + 1))
            launcher.Store(Plan with { JoinedGroups = Plan.JoinedGroups + 1 });
    }

    /// <summary>Joins the groups that have not joined yet. They must be running. A group that left stays out.</summary>
    /// <param name="isNew">Whether the cluster was started with its groups, so that its loggers expect them.</param>
    public async Task JoinAllAsync(bool isNew)
    {
        while (Plan.HasUnjoinedGroup)
        {
            int group = Plan.JoinedGroups + 1;
            try
            {
                await RetryAsync(InitAsync).ConfigureAwait(false);
                if (!isNew && group == 1)
                    await RestartLoggersAsync().ConfigureAwait(false);
                await RetryAsync(() => JoinAsync(group)).ConfigureAwait(false);
            }
            catch (ChorusException error)
            {
                throw new ChorusException(
                    error.ExitCode, error.Code,
                    $"{GroupPlan.NameOf(group)} is running, but has not joined the store: {error.Message}",
                    $"{error.Cure.TrimEnd('.')}. Then continue with add-group".TrimStart('.', ' '));
            }
            launcher.Store(Plan with { JoinedGroups = group });
            Context.Report($"{GroupPlan.NameOf(group)} has joined the store");
        }
        await Target.PublishAsync(Plan).ConfigureAwait(false);
    }

    // The operator may have joined the group by hand, under another name.
    private bool Lists(JsonArray? map, int group)
    {
        string[] addresses = [.. Plan.NodesOf(group).Select(node => Target.AddressOf(Plan, node))];
        return (map ?? []).Any(one => (string?)one?["name"] == GroupPlan.NameOf(group)
            || one?["addresses"]?.AsArray().Any(server => addresses.Contains($"{server}")) == true);
    }

    private async Task RetryAsync(Func<Task> step)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                await step().ConfigureAwait(false);
                return;
            }
            catch (ChorusException) when (attempt < AttemptsMax)
            {
                await Task.Delay(Target.PollInterval * attempt, Context.Stop).ConfigureAwait(false);
            }
        }
    }

    private Task<JsonObject?> RunInitAsync(params string[] flags) =>
        Home.RunAsync(["shards", "init", GroupPlan.NameOf(0), .. flags, .. Forces ? ["-force"] : (string[])[]]);

    private async Task CheckInitAsync()
    {
        try
        {
            JsonObject? result = await RunInitAsync("-dry-run").ConfigureAwait(false);
            foreach (JsonNode? warning in result?["warnings"]?.AsArray() ?? [])
                Context.Warn($"warning: {warning}");
            if (IsDryRun)
                ReportNotes(result);
        }
        catch (ChorusException error) when (error.ExitCode == ExitCodes.Usage && !IsDryRun)
        {
            // The Client in a pod may be older than this one.
            Context.Warn($"cannot check beforehand whether sharding breaks a program: {error.Message}");
        }
    }

    private async Task InitAsync()
    {
        if (await MapAsync().ConfigureAwait(false) is not null)
            return;
        JsonObject? result = await RunInitAsync().ConfigureAwait(false);
        Context.Report($"the cluster is now group {GroupPlan.NameOf(0)} of a sharded store:");
        ReportNotes(result);
    }

    private void ReportNotes(JsonObject? result)
    {
        foreach (JsonNode? note in result?["notes"]?.AsArray() ?? [])
            Context.Report($"- {note}");
    }

    private Rollout RestartOfLoggers(ClusterPlan sharded) =>
        new(RolloutKind.Reconfigure, Plan, sharded.WithLoggersApart(), [.. Plan.InService().Loggers]);

    // They were started for a single group, and would miss the keys that move to others. The highest goes first,
    // because log0 is about to take the ports that the others have now.
    private async Task RestartLoggersAsync()
    {
        Rollout rollout = RestartOfLoggers(Plan);
        launcher.Store(rollout.Plan);
        await Target.InstallAsync(rollout).ConfigureAwait(false);
        foreach (ServerProcess logger in rollout.Servers.Reverse())
        {
            Context.Report($"restarting {Target.NameOf(logger)}, so that it records all groups");
            await Target.RestartAsync(Plan, logger).ConfigureAwait(false);
            if (Target.AddressOf(Plan, logger) != Target.AddressOf(rollout.Before!, logger))
                Context.Warn($"{logger.Name} has moved to the ports {string.Join(", ", Plan.PortsOf(logger).All)}");
        }
        await launcher.WaitAsync(rollout.Servers, one => one.IsReady).ConfigureAwait(false);
    }

    private async Task JoinAsync(int group)
    {
        GroupClient client = launcher.ClientOf(group);
        JsonArray map = await MapAsync().ConfigureAwait(false) ?? [];
        string? id = (await client.StatusAsync().ConfigureAwait(false)).ClusterId;
        if (id is null || map.All(one => (string?)one?["cluster_id"] != id))
            await Home.RunAsync("shards", "join", GroupPlan.NameOf(group), client.Servers).ConfigureAwait(false);
    }

    // The groups in the shard map; null if the cluster is not sharded.
    private async Task<JsonArray?> MapAsync()
    {
        try
        {
            return (await Home.RunAsync("shards", "status").ConfigureAwait(false))?["groups"]?.AsArray();
        }
        catch (ChorusException error) when (error.Code == "refused")
        {
            // Only the members of a sharded store name a group.
            JsonObject? status = await Home.RunAsync("status").ConfigureAwait(false);
            if (status?["nodes"]?.AsArray().Any(node => node?["group"] is not null) != false)
                throw;
            return null;
        }
    }

    // The group has never been part of the store, so it has none of its keys.
    private async Task DiscardAsync(int group)
    {
        await launcher.ConfirmStopAsync("sets aside the data of the group that has not joined").ConfigureAwait(false);
        foreach (ServerProcess node in Plan.NodesOf(group).Reverse())
        {
            try
            {
                await Target.RetireAsync(Plan, node).ConfigureAwait(false);
                await Target.SetDataAsideAsync(Plan, [node]).ConfigureAwait(false);
            }
            catch (ChorusException error) when (error.Code == "machine_unreachable")
            {
                Context.Warn($"{node.Name} may still run: {error.Message}");
            }
        }
        launcher.Store(Before(group));
    }

    // The plan with the groups below a number.
    private ClusterPlan Before(int group) =>
        Plan.Where(server => server.Process.Group < group) with { Groups = [.. Plan.Groups.Take(group)] };
}
