using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Keeps a command from starting founders whose volumes are missing.</summary>
/// <remarks>
/// They would found an empty cluster, whose writes vanish when the volumes return. <c>-founded</c> does not help plain
/// processes, whose whole home directory may be the volume. So the launch folder notes each node's mount point, which
/// stays the same when the data is deleted on purpose.
/// </remarks>
internal sealed class VolumeGuard(LaunchContext context, MachineTarget target)
{
    public const string FoundsAnew =
        "no node has data, so they found a new, empty cluster. If their volumes are only missing, run shutdown now";

    // The later nodes of groups whose founders are empty, and whether each is known to have data.
    private readonly Dictionary<ServerProcess, bool> _holders = [];

    private string Folder => context.Folder.PathOf("volumes");

    public async Task CheckAsync(Rollout rollout)
    {
        if (rollout.Before is not { HasFormed: true } || FlagList.IsOn(rollout.Plan.Flags, "inmem"))
            return;
        ClusterPlan plan = rollout.Plan.InService();
        foreach (ServerProcess founder in plan.Founders.Intersect(rollout.Servers).DistinctBy(node => node.Group))
            await CheckGroupAsync(plan, founder, rollout.Kind).ConfigureAwait(false);
    }

    /// <summary>After the check: the plan in which empty founders can only join, if a later node has data.</summary>
    /// <remarks>
    /// It is not enough that such a node runs. Without a leader it admits nobody, and the founders may find each other
    /// before it calls one of them.
    /// </remarks>
    public ClusterPlan Restrict(ClusterPlan plan) => _holders.Keys.Aggregate(
        plan, (restricted, node) => restricted.WithGroup(node.Group, plan.Groups[node.Group] with { Founders = 0 }));

    /// <summary>After the check: whether this is a node with data, through which empty founders must join.</summary>
    public bool IsHolder(ServerProcess node) => _holders.GetValueOrDefault(node);

    /// <summary>Notes the mount point of a node on another machine, unless its volume may be missing now.</summary>
    /// <param name="plan">The cluster.</param>
    /// <param name="server">A server that is about to start, or has stopped.</param>
    /// <param name="isNew">Whether it has never started, and so has no data yet.</param>
    public async Task NoteAsync(ClusterPlan plan, ServerProcess server, bool isNew)
    {
        if (server.IsLogger || plan.HostOf(server) is null)
            return;
        DataDirectory? seen = await LookAsync(plan, server, isNeeded: isNew).ConfigureAwait(false);
        if (seen is null || !(isNew || seen.IsMember))
            return;
        try
        {
            Directory.CreateDirectory(Folder);
            KeyFile.Write(PathOf(server), $"{seen.Volume}\n", isPrivate: false);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            context.Warn($"cannot note the volume of {server.Name}: {error.Message}");
        }
    }

    private async Task CheckGroupAsync(ClusterPlan plan, ServerProcess starting, RolloutKind kind)
    {
        ServerProcess[] founders = [.. plan.Founders.Where(node => node.Group == starting.Group)];
        List<string> signs = [];
        // A node that has its data must start without waiting for other machines.
        foreach (ServerProcess node in founders.OrderBy(node => node != starting))
        {
            if (await LookAsync(plan, node, isNeeded: node == starting).ConfigureAwait(false) is not { } seen)
                continue;
            // A new cluster needs all founders.
            if (seen.IsMember || seen.State == "guarded")
                return;
            string noted = NotedVolumeOf(node);
            // A new disk below the noted mount point is no sign, because that one is still there.
            bool isOnVolume = $"{seen.Volume}/".StartsWith($"{noted.TrimEnd('/')}/", StringComparison.Ordinal);
            if (!isOnVolume && plan.HostOf(node) is { } host)
                signs.Add($"{node.Name} on {host.Host} had its data on {noted}");
        }
        List<string> holders = [];
        foreach (ServerProcess node in plan.NodesOf(starting.Group).Except(founders))
        {
            // A node whose machine does not respond may have the data too.
            DataDirectory? seen = await LookAsync(plan, node, isNeeded: false).ConfigureAwait(false);
            if (seen is { IsMember: false })
                continue;
            _holders[node] = seen is not null;
            if (seen is { Runs: true })
                return;
            holders.Add(node.Name);
        }
        if (signs.Count > 0)
        {
            throw ChorusException.Failed(
                "data_missing", $"nodes without data would found a new, empty cluster: {string.Join("; ", signs)}",
                "Nothing was started. Mount their volumes, launch the nodes that have data, or restore a backup. To "
                    + $"begin an empty cluster instead, delete {Folder} and repeat the command");
        }
        // Services keep their files of -founded while any node has data, and get the warning when those are deleted.
        if (target.IsSupervised)
            return;
        if (holders.Count == 0)
        {
            context.Warn(FoundsAnew);
            return;
        }
        string names = string.Join(", ", holders);
        const string Otherwise =
            "Without a majority they need Client force-recovery. To begin an empty cluster, delete their data too";
        if (kind == RolloutKind.Launch)
        {
            throw ChorusException.Failed(
                "data_missing", $"{starting.Name} has no data, and no node that has data is known to run",
                $"Nothing was started. First launch the nodes that have data: {names}. {Otherwise}");
        }
        context.Warn($"the first nodes are empty, and can only join those that have data: {names}. {Otherwise}");
    }

    // Null if a machine that is not needed does not respond.
    private async Task<DataDirectory?> LookAsync(ClusterPlan plan, ServerProcess node, bool isNeeded)
    {
        try
        {
            string[] lines =
                await target.CallAsync(plan, node, "look_at_data", NotedVolumeOf(node)).ConfigureAwait(false);
            return lines is [.., var process, var state, var volume]
                ? new DataDirectory(state, volume, Runs: int.TryParse(process, out _))
                : null;
        }
        catch (ChorusException) when (!isNeeded)
        {
            return null;
        }
    }

    private string PathOf(ServerProcess node) => Path.Combine(Folder, node.Name);

    private string NotedVolumeOf(ServerProcess node) =>
        File.Exists(PathOf(node)) ? SettingsFile.Read(PathOf(node)).TrimEnd('\n') : "";

    /// <summary>The result of <c>look_at_data</c>.</summary>
    private sealed record DataDirectory(string State, string Volume, bool Runs)
    {
        public bool IsMember => State == "member";
    }
}
