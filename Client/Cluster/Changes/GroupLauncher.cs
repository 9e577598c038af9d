using System.Text.Json.Nodes;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Starts further groups, and joins them to the sharded store. The caller has exclusive access.</summary>
internal sealed class GroupLauncher(LaunchContext context, Launcher launcher)
{
    // A new leader refuses the commands of sharding until it has heard the versions of all members.
    private const int AttemptsMax = 5;

    private ClusterPlan Plan => launcher.Plan;

    private GroupClient Home => new(launcher.Target, Plan, 0);

    /// <summary>Adds a group, or continues with the one that has not joined yet. Returns its number.</summary>
    /// <param name="count">Its number of nodes; null for as many as the first group has.</param>
    /// <param name="hosts">Its machines; empty for those of the first group.</param>
    public async Task<int> AddAsync(int? count, IReadOnlyList<ClusterHost> hosts)
    {
        if (hosts.Count > 0 && !Plan.UsesSsh)
            throw ChorusException.Usage("-hosts applies only to a cluster with -on ssh:FILE or systemd:FILE");
        bool continues = Plan.HasUnjoinedGroup;
        GroupPlan last = Plan.Groups[^1];
        bool replaces = continues
            && ((count ?? last.Count) != last.Count || (hosts.Count > 0 && !hosts.SequenceEqual(last.Hosts)));
        ClusterPlan plan = replaces
            ? WithoutLast().WithGroup(count ?? last.Count, hosts.Count > 0 ? hosts : last.Hosts)
            : continues ? Plan : Plan.WithGroup(count ?? Plan.Groups[0].Count, hosts);
        BootRequest.CheckSize(plan);
        if (!Launcher.HasLeader(await launcher.ObserveAsync().ConfigureAwait(false), 0))
        {
            throw new ChorusException(
                ExitCodes.Unreachable, "no_leader", "the first group has no leader that could add another one",
                "Start the stopped nodes first");
        }
        int group = plan.Groups.Count - 1;
        string name = GroupPlan.NameOf(group);
        bool isTaken = (await MapAsync().ConfigureAwait(false))?.Any(one => (string?)one?["name"] == name) == true;
        if (isTaken && (replaces || !continues))
        {
            throw ChorusException.Failed(
                "other_cluster", $"the store already has a group {name}",
                continues ? "Repeat add-group without options" : "Add groups with Client shards join instead");
        }
        if (replaces)
            await DiscardLastAsync().ConfigureAwait(false);
        ServerProcess[] nodes = [.. plan.NodesOf(group)];
        await launcher.StartAsync(plan with { HasFormed = true }, nodes).ConfigureAwait(false);
        await launcher.WaitAsync(nodes, one => one.IsReady).ConfigureAwait(false);
        await JoinAllAsync(isNew: false).ConfigureAwait(false);
        return group;
    }

    /// <summary>Joins the groups that have not joined yet. They must be running. A group that left stays out.</summary>
    /// <param name="isNew">Whether the cluster was started with its groups, so that its loggers expect them.</param>
    public async Task JoinAllAsync(bool isNew)
    {
        if (!isNew && Plan is { JoinedGroups: 0, Loggers: > 0 })
            await RestartLoggersAsync().ConfigureAwait(false);
        while (Plan.HasUnjoinedGroup)
        {
            int group = Plan.JoinedGroups + 1;
            for (int attempt = 1; ; attempt++)
            {
                try
                {
                    await JoinAsync(group).ConfigureAwait(false);
                    break;
                }
                catch (ChorusException) when (attempt < AttemptsMax)
                {
                    await Task.Delay(launcher.Target.PollInterval * attempt, context.Stop).ConfigureAwait(false);
                }
                catch (ChorusException error)
                {
                    throw new ChorusException(
                        error.ExitCode, error.Code,
                        $"{GroupPlan.NameOf(group)} is running, but has not joined the store: {error.Message}",
                        $"{error.Cure.TrimEnd('.')}. Then continue with add-group".TrimStart('.', ' '));
                }
            }
            launcher.Store(Plan with { JoinedGroups = group });
            context.Report($"{GroupPlan.NameOf(group)} has joined the store");
        }
        await launcher.CopyPlanAsync(Plan).ConfigureAwait(false);
    }

    // They were started for a single group, and would miss the keys that move to others.
    private async Task RestartLoggersAsync()
    {
        ServerProcess[] loggers = [.. Plan.Processes.Where(process => process.IsLogger)];
        await launcher.Target.BeginUpgradeAsync(Plan).ConfigureAwait(false);
        foreach (ServerProcess logger in loggers)
        {
            context.Report($"restarting {launcher.Target.NameOf(logger)}, so that it records all groups");
            await launcher.Target.RestartAsync(Plan, logger).ConfigureAwait(false);
        }
        await launcher.WaitAsync(loggers, one => one.IsReady).ConfigureAwait(false);
    }

    // May be repeated after a failure at any step.
    private async Task JoinAsync(int group)
    {
        var client = new GroupClient(launcher.Target, Plan, group);
        if (await MapAsync().ConfigureAwait(false) is not { } map)
        {
            JsonObject? done = await Home.RunAsync("shards", "init", GroupPlan.NameOf(0)).ConfigureAwait(false);
            context.Report($"the cluster is now group {GroupPlan.NameOf(0)} of a sharded store:");
            foreach (JsonNode? note in done?["notes"]?.AsArray() ?? [])
                context.Report($"- {note}");
        }
        else if ((await client.StatusAsync().ConfigureAwait(false)).ClusterId is { } id
            && map.Any(one => (string?)one?["cluster_id"] == id))
        {
            return;
        }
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
    private async Task DiscardLastAsync()
    {
        await new ServiceGuard(context, Plan).ConfirmAsync("sets aside the data of the group that has not joined")
            .ConfigureAwait(false);
        ServerProcess[] nodes = [.. Plan.NodesOf(Plan.Groups.Count - 1)];
        foreach (ServerProcess node in Enumerable.Reverse(nodes))
            await launcher.Target.RetireAsync(Plan, node).ConfigureAwait(false);
        await launcher.Target.SetDataAsideAsync(Plan, nodes).ConfigureAwait(false);
        launcher.Store(WithoutLast());
    }

    private ClusterPlan WithoutLast() => Plan with { Groups = [.. Plan.Groups.SkipLast(1)] };
}
