using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Plain processes on other machines, with all their files in one folder of the home directory.</summary>
internal sealed class SshTarget(LaunchContext context) : RemoteTarget(context, Home)
{
    private const string Home = "chorus-launch";

    private ClusterKeys Keys => new(Context.Folder.Keys);

    public override string DataPlace(ClusterPlan plan) => $"{Home} on each machine";

    public override async Task<ClusterPlan> ResolveAsync(ClusterPlan plan)
    {
        ClusterPlan found = await base.ResolveAsync(plan).ConfigureAwait(false);
        if (!plan.GuessesLoggerHosts)
            return plan;
        foreach (ServerProcess logger in plan.Loggers)
        {
            if (await FindLoggerAsync(plan, logger).ConfigureAwait(false) is not { } host)
                return plan;
            found = found.With(plan.Find(logger)! with { Host = host });
        }
        return found with { GuessesLoggerHosts = false };
    }

    public override async Task InstallAsync(Rollout rollout)
    {
        await base.InstallAsync(rollout).ConfigureAwait(false);
        if (!CopiesKeys(rollout))
            return;
        Keys.EnsureAll(rollout.Plan);
        IReadOnlyList<MachineFailure> failures = await CopyKeysAsync(rollout.Plan, except: []).ConfigureAwait(false);
        MachineFailure.ThrowIfAmong(failures, NeededFor(rollout));
        MachineFailure.WarnOfOldKeys(failures, Context);
    }

    // A new cluster may take over the machines of another, so only an old copy of this cluster's folder is refused.
    // One from before 0.10.0 has no revisions, and is known by the cluster's key.
    public override async Task<IReadOnlyList<MachineFailure>> InspectKeysAsync(ClusterPlan plan)
    {
        var revisions = new FolderRevisions(Context.Folder);
        string keyFile = Keys.PublicOf(Keyring.ServerName);
        string[] keyLines = File.Exists(keyFile) ? File.ReadAllLines(keyFile) : [];
        string[] files = Directory.Exists(Keys.TrustedFolder) ? Keys.FilesFor(plan.Processes) : [];
        return await MachineFailure.CollectAsync(plan.Machines, async host =>
        {
            string[] result = await ShellOf(plan, host).CallAsync(["look_at_keys", Home]).ConfigureAwait(false);
            if (!plan.HasFormed || result is not [var first, var last, var key])
                return;
            bool isOwn = revisions.Has(first) || keyLines.Contains(key);
            // Equal copies of such a folder each write a first revision of their own.
            bool isUnchanged = first == last && revisions.BeginsLike(first, files.Where(File.Exists));
            if (isOwn && !isUnchanged)
                revisions.RequireCurrent(host, last, $"If that is lost, delete {Home}/keys/revisions on each machine");
        }).ConfigureAwait(false);
    }

    // One after the other, because machines may share their home directory.
    public override async Task<IReadOnlyList<MachineFailure>> CopyKeysAsync(
        ClusterPlan plan, IEnumerable<ClusterHost> except)
    {
        new FolderRevisions(Context.Folder).Record("", Keys.FilesFor(plan.Processes));
        List<MachineFailure> failures = [];
        foreach (ClusterHost host in plan.Machines.Except(except).DistinctBy(host => host.Host))
        {
            failures.AddRange(
                await MachineFailure.CollectAsync([host], _ => CopyAsync(plan, host)).ConfigureAwait(false));
        }
        return failures;
    }

    protected override bool ReplacesPrograms(Rollout rollout) =>
        rollout.Kind is RolloutKind.Boot or RolloutKind.Upgrade;

    protected override ServerPaths PathsOf(ServerProcess process) => new($"{Home}/{process.Name}", Home);

    protected override async Task CheckFolderAsync(Rollout rollout)
    {
        ClusterPlan plan = rollout.Plan;
        if (!CopiesKeys(rollout))
            return;
        // Plain processes can all get new keys, but only while none of them runs.
        if (!File.Exists(Keys.SecretOf(Keyring.ServerName)) && plan.HasFormed
            && (await FindAsync(plan.InService()).ConfigureAwait(false)).Any(one => one.State != ProcessState.Stopped))
            Keys.RequireExisting();
        Keys.RequireReadable(plan);
        MachineFailure.ThrowIfAmong(await InspectKeysAsync(plan).ConfigureAwait(false), NeededFor(rollout));
    }

    // A restart must not depend on the other machines. A new server does: they must trust it.
    private static bool CopiesKeys(Rollout rollout) =>
        rollout.Plan.MakesKeys && (rollout.Kind != RolloutKind.Launch || rollout.Untried().Any());

    private static IEnumerable<ClusterHost> NeededFor(Rollout rollout) =>
        rollout.Machines.Union(rollout.Plan.InService().Machines);

    private Task<string[]> CopyAsync(ClusterPlan plan, ClusterHost host)
    {
        var archive = new FileArchive();
        string revisions = Context.Folder.PathOf(FolderRevisions.FileName);
        foreach (string file in Keys.FilesFor(plan.ProcessesOn(host)).Prepend(revisions))
            archive.AddFile(Path.GetRelativePath(Keys.Folder, file), file);
        string[] trusted = Directory.GetFiles(Keys.TrustedFolder);
        archive.AddText("copied.new", string.Concat(trusted.Select(file => $"{Path.GetFileName(file)}\n")));
        return ShellOf(plan, host).SendAsync(["install_keys", $"{Home}/keys"], archive);
    }

    // 0.2.0 put Logger L on machine (L + number of nodes at the last boot) and did not store that. Returns null
    // while a machine that may have it is unreachable.
    private async Task<ClusterHost?> FindLoggerAsync(ClusterPlan plan, ServerProcess logger)
    {
        GroupPlan group = plan.Groups[0];
        ClusterHost?[] candidates =
        [
            .. Enumerable.Range(group.Founders, Math.Max(1, plan.NodesOf(0).Count() - group.Founders + 1))
                .Select(count => group.HostAt(count + logger.Number)).Distinct(),
        ];
        ClusterHost? withData = null;
        foreach (ClusterHost? host in candidates.Length > 1 ? candidates : [])
        {
            Observation seen = (await ProbeAsync(plan, host, [logger]).ConfigureAwait(false))[0];
            if (seen.State != ProcessState.Stopped)
                return seen.State == ProcessState.Running ? host : null;
            if (seen.HasData)
                withData ??= host;
        }
        return withData ?? candidates[0];
    }
}
