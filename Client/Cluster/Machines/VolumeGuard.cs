using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Keeps a command from starting founders whose volumes are missing.</summary>
/// <remarks>
/// They would found an empty cluster, whose writes vanish when the volumes return. <c>-founded</c> does not help plain
/// processes, whose whole home directory may be the volume, or servers before 0.10.0. So the launch folder notes each
/// node's mount point, which stays the same when the data is deleted on purpose.
/// </remarks>
internal sealed class VolumeGuard(LaunchContext context, MachineTarget target)
{
    public const string FoundsAnew =
        "no node has data, so they found a new, empty cluster. If their volumes are only missing, run shutdown now";

    private readonly HashSet<ServerProcess> _firstToStart = [];

    /// <summary>After the check: the nodes that must respond before the empty founders of their group start.</summary>
    public IReadOnlySet<ServerProcess> FirstToStart => _firstToStart;

    private string Folder => context.Folder.PathOf("volumes");

    public async Task CheckAsync(Rollout rollout)
    {
        if (rollout.Before is not { HasFormed: true } || FlagList.IsOn(rollout.Plan.Flags, "inmem"))
            return;
        ClusterPlan plan = rollout.Plan.InService();
        foreach (ServerProcess founder in plan.Founders.Intersect(rollout.Servers).DistinctBy(node => node.Group))
            await CheckGroupAsync(plan, founder, isBoot: rollout.Kind == RolloutKind.Boot).ConfigureAwait(false);
    }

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

    private async Task CheckGroupAsync(ClusterPlan plan, ServerProcess starting, bool isBoot)
    {
        List<string> signs = [];
        List<ServerProcess> stoppedMembers = [];
        // A node that has its data must start without waiting for other machines.
        foreach (ServerProcess node in plan.NodesOf(starting.Group).OrderBy(node => node != starting))
        {
            if (await LookAsync(plan, node, isNeeded: node == starting).ConfigureAwait(false) is not { } seen)
                continue;
            // A new cluster needs all founders. A later member keeps them from founding one only while it runs.
            bool isFounder = plan.Founders.Contains(node);
            if (isFounder ? seen.IsMember || seen.State == "guarded" : seen is { IsMember: true, Runs: true })
                return;
            if (seen.IsMember)
                stoppedMembers.Add(node);
            if (!isFounder || plan.HostOf(node) is not { } host)
                continue;
            string noted = NotedVolumeOf(node);
            // A new disk below the noted mount point is no sign, because that one is still there.
            if (!$"{seen.Volume}/".StartsWith($"{noted.TrimEnd('/')}/", StringComparison.Ordinal))
                signs.Add($"{node.Name} on {host.Host} had its data on {noted}");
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
        if (stoppedMembers.Count == 0)
        {
            context.Warn(FoundsAnew);
            return;
        }
        string names = string.Join(", ", stoppedMembers.Select(node => node.Name));
        const string Otherwise =
            "Without a majority they need Client force-recovery. To begin an empty cluster, delete their data too";
        if (!isBoot)
        {
            throw ChorusException.Failed(
                "data_missing", $"{starting.Name} has no data, and would found a second cluster",
                $"Nothing was started. First launch the nodes that have data: {names}. {Otherwise}");
        }
        context.Warn($"the nodes that have data start first: {names}. {Otherwise}");
        _firstToStart.UnionWith(stoppedMembers);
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
