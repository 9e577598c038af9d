using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>
/// The cluster that a restore replaces, as the file <c>plan.old</c> describes it. The new cluster has the same keys, so
/// whatever the former one has left on other machines is still this folder's concern.
/// </summary>
internal sealed class FormerCluster(LaunchContext context, ClusterPlan former)
{
    private const string PlanFile = "plan.old";

    private readonly ClusterKeys _keys = new(context.Folder.Keys);
    private PlannedServer[] _left = [];
    private PlannedServer[] _running = [];

    /// <summary>Its id; empty if the plan does not know it, or is left over from an earlier restore.</summary>
    public string Id => former.Groups is [{ ClusterId: var id }] && id == context.Folder.LastClusterId ? id : "";

    /// <summary>The recordings that the new plan keeps, after <see cref="LookAsync"/>.</summary>
    /// <remarks>
    /// A shared Logger goes on serving the former history, so a later revocation must still reach it. But if a former
    /// node runs, this may be a drill with a copy of the folder, which must not change a machine of the real cluster.
    /// </remarks>
    public IReadOnlyList<GuestRecording> Attachments { get; private set; } = [];

    /// <summary>Null if the folder has no such plan. A damaged one must not hold up a restore.</summary>
    public static FormerCluster? Find(LaunchContext context)
    {
        try
        {
            return context.Folder.Read(PlanFile) is { } former ? new FormerCluster(context, former) : null;
        }
        catch (ChorusException error)
        {
            context.Warn($"{error.Message}, so the restore ignores it");
            return null;
        }
    }

    /// <summary>Looks at the machines that the new plan does not have.</summary>
    public async Task LookAsync(ClusterTarget target, ClusterPlan plan)
    {
        if (target is not SystemdTarget services || former.Target != TargetKind.Systemd
            || !Directory.Exists(_keys.TrustedFolder))
            return;
        bool Stays(ClusterHost machine) => plan.Machines.Any(host => ServerPlacement.IsSame(host, machine));
        _left = [.. former.Servers.Where(server => !Stays(server.Host!))];
        bool[] runs = await Task.WhenAll(_left.Select(server => RunsAsync(services, server))).ConfigureAwait(false);
        _running = [.. _left.Where((_, index) => runs[index])];
        if (_running.All(server => server.Process.IsLogger))
            Attachments = [.. former.Attachments.Where(one => File.Exists(_keys.TrustedOf(one.Name)))];
    }

    /// <summary>Revokes the keys of the servers that have left and do not run, and names what remains.</summary>
    /// <remarks>
    /// The new servers then start with new keys. If the restore is abandoned, a boot with the former plan brings new
    /// keys to the former machines in the same way.
    /// </remarks>
    /// <returns>Whether it has revoked any.</returns>
    public bool Retire()
    {
        foreach (PlannedServer server in _left.Except(_running))
            _keys.Discard(server.Process.Name);
        if (_left.Except(_running).Select(server => server.Host!.Host).Distinct().ToArray() is [_, ..] hosts)
        {
            context.Warn($"the keys of the former servers on {string.Join(", ", hosts)} are revoked. Once you have "
                + "checked the restored data, erase those machines: if their nodes return, they acknowledge writes "
                + "that are sent to the old addresses");
        }
        foreach ((ServerProcess process, ClusterHost? host, _) in _left.Where(server => server.Process.IsLogger))
        {
            context.Warn($"keep the data of the former {process.Name} on {host!.Host}, unless a bucket has it: it may "
                + "be the only copy of trimmed messages, which a backup in a directory lacks");
        }
        foreach ((ServerProcess process, ClusterHost? host, _) in _running)
            context.Warn($"the former {process.Name} still runs on {host!.Host}, so its key stays valid");
        foreach (GuestRecording one in former.Attachments)
        {
            context.Warn($"{one.Name} on {one.Host.Host} has recorded the former cluster, and still serves that. Keep "
                + "its data, which may be the only copy of trimmed messages. Run "
                + $"attach {one.Logger.Name} -of {ShellWord.Of(one.OtherFolder)}, or remove {one.Name}");
        }
        foreach (GuestRecording one in former.Guests)
            context.Warn($"{one.Name} records nothing until you attach it with -dir {ShellWord.Of(one.OtherFolder)}");
        return _left.Length > _running.Length;
    }

    private async Task<bool> RunsAsync(SystemdTarget services, PlannedServer server)
    {
        try
        {
            await services.RequireMachineAsync(former, server.Process).ConfigureAwait(false);
        }
        catch (ChorusException error)
        {
            // Another copy of the folder has changed that machine, so the former cluster is still in use.
            return error.Code == "stale_folder";
        }
        ClusterPlan alone = former.Where(other => other == server);
        return await services.FindAsync(alone).ConfigureAwait(false) is [{ State: ProcessState.Running }];
    }
}
