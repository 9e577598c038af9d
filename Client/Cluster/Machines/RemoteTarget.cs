using System.Collections.Concurrent;
using System.Formats.Tar;
using System.Security.Cryptography;
using System.Text.RegularExpressions;

namespace Chorus.Client.Cluster;

/// <summary>Servers on machines that ssh reaches, to which the programs must be copied.</summary>
/// <param name="context">The command.</param>
/// <param name="root">The folder on each machine that has a folder for each version, and the link to one.</param>
internal abstract class RemoteTarget(LaunchContext context, string root) : MachineTarget(context)
{
    private const string Current = "current";

    // The programs that the check has copied to each machine, and that the installation makes the current ones.
    private readonly ConcurrentDictionary<string, string> _staged = [];

    public override TimeSpan PollInterval => TimeSpan.FromMilliseconds(500);

    // By default, sshd takes ten logins at once, and as many sessions on one connection.
    protected override int CallsMax => 8;

    public override async Task InstallAsync(Rollout rollout)
    {
        foreach (ClusterHost host in rollout.Machines)
        {
            if (_staged.TryRemove(host.Host, out string? folder))
                await ShellOf(rollout.Plan, host).CallAsync(["use_programs", root, folder]).ConfigureAwait(false);
        }
    }

    public override async Task EndUpgradeAsync(ClusterPlan plan)
    {
        foreach (ClusterHost host in plan.Machines)
            await ShellOf(plan, host).CallAsync(["remove_old_programs", root]).ConfigureAwait(false);
    }

    public override async Task<ProgramResult> RestoreAsync(ClusterPlan plan, BootRestore restore)
    {
        if (!restore.IsDirectory)
            return await base.RestoreAsync(plan, restore).ConfigureAwait(false);
        if (restore.HeirIn(plan) is { } heir)
            return await RestoreHereAsync(plan, restore, heir).ConfigureAwait(false);
        ServerProcess first = plan.Nodes.First();
        MachineShell shell = ShellOf(plan, plan.HostOf(first));
        string copy = $"{DataOf(first)}.restore-source";
        Context.Report($"copying the backup to {copy} on {shell.Name}");
        try
        {
            await SendFolderAsync(shell, restore.From, ["receive_backup", copy]).ConfigureAwait(false);
            ProgramResult result = await base.RestoreAsync(plan, restore with { From = copy }).ConfigureAwait(false);
            // The copy is about to be deleted, so no advice may name it.
            string copyPattern = $@"[^\s']*{Regex.Escape(copy)}";
            return result with { Output = Regex.Replace(result.Output, copyPattern, _ => restore.From) };
        }
        finally
        {
            await shell.CleanUpAsync("remove_backup", copy).ConfigureAwait(false);
        }
    }

    /// <summary>Whether machines that are in use get other programs. Otherwise they keep theirs.</summary>
    protected abstract bool ReplacesPrograms(Rollout rollout);

    protected override string PathOf(ClusterPlan plan, string program) => $"{root}/{Current}/{program}";

    protected override string NextProgramOf(ClusterPlan plan, ServerProcess server) =>
        $"{root}/{_staged.GetValueOrDefault(plan.HostOf(server)!.Host, Current)}/{ProgramOf(plan, server)}";

    protected override async Task CheckProgramsAsync(Rollout rollout)
    {
        ClusterPlan plan = rollout.Plan;
        ClusterHost[] hosts = [.. rollout.Machines.DistinctBy(host => host.Host)];
        string[] installed = await Task.WhenAll(hosts.Select(host => LookAsync(plan, host))).ConfigureAwait(false);
        // A machine that joins may still have programs from before the last upgrade.
        bool IsInUse(ClusterHost host) => rollout.Before?.InService().ProcessesOn(host).Any() == true;
        bool replaces = ReplacesPrograms(rollout);
        (ClusterHost Host, string Installed)[] open =
            [.. hosts.Zip(installed).Where(one => replaces || one.Second.Length == 0 || !IsInUse(one.First))];
        if (open.Length == 0)
            return;
        (string fingerprint, FileArchive files) = new ServerPrograms(plan.Programs, Context.SearchPath)
            .Pack(plan.Processes.Select(process => ProgramOf(plan, process)).Distinct());
        ClusterHost[] outdated = [.. open.Where(one => one.Installed != fingerprint).Select(one => one.Host)];
        foreach (ClusterHost host in outdated)
            Context.Report($"copying the programs to {host.Host}");
        await Task.WhenAll(outdated.Select(host => StageAsync(plan, host, $"programs/{fingerprint[..16]}", files)))
            .ConfigureAwait(false);
    }

    protected override Task<string[]> TryFlagsAsync(ClusterPlan plan, ServerProcess server, FlagTrial trial)
    {
        ClusterHost host = plan.HostOf(server)!;
        string folder = $"{root}/trial-{RandomNumberGenerator.GetHexString(16, lowercase: true)}";
        string program = NextProgramOf(plan, server);
        string[] arguments =
            [DataOf(server), VariablesOf(plan), program, .. trial.FlagsOf(server, DataOf(server), folder)];
        return plan.MakesKeys
            ? ShellOf(plan, host).SendAsync(["try_flags_with", folder, .. arguments], trial.ArchiveOf(server))
            : ShellOf(plan, host).CallAsync(["try_flags", .. arguments]);
    }

    private static Task<string[]> SendFolderAsync(MachineShell shell, string folder, string[] call) => shell.SendAsync(
        call, (pipe, stop) => TarFile.CreateFromDirectoryAsync(folder, pipe, includeBaseDirectory: false, stop),
        RestoreTimeMax);

    // One restore makes the folders of the node and of the Logger, whose machines need not reach each other by ssh.
    private async Task<ProgramResult> RestoreHereAsync(ClusterPlan plan, BootRestore restore, ServerProcess heir)
    {
        ServerProcess first = plan.Nodes.First();
        var here = new MachineShell(Context, host: null, plan.Rsh, "machine.sh");
        string work = Context.Folder.PathOf("restoring");
        string Made(ServerProcess server) => Path.Combine(work, server.Name);
        try
        {
            await here.CallAsync(["remove_backup", work], RestoreTimeMax).ConfigureAwait(false);
            string[] fill = ["fill", Made(first), new ServerPrograms("", Context.SearchPath).PathOf("Client")];
            ProgramResult result =
                await RestoreAsync(here, fill, plan, restore, Made(first), Made(heir)).ConfigureAwait(false);
            // The node comes last, so that it never has data without the history.
            foreach (ServerProcess server in result.IsOk ? [heir, first] : Array.Empty<ServerProcess>())
            {
                MachineShell shell = ShellOf(plan, plan.HostOf(server));
                Context.Report($"copying the data of {server.Name} to {shell.Name}");
                await SendFolderAsync(shell, Made(server), ["receive_data", DataOf(server)]).ConfigureAwait(false);
            }
            return result;
        }
        finally
        {
            await here.CleanUpAsync("remove_backup", work).ConfigureAwait(false);
        }
    }

    // Returns the fingerprint of the machine's programs; empty if it has none.
    private async Task<string> LookAsync(ClusterPlan plan, ClusterHost host)
    {
        string[] result = await ShellOf(plan, host).CallAsync(["look_at_programs", root]).ConfigureAwait(false);
        return result[0];
    }

    private async Task StageAsync(ClusterPlan plan, ClusterHost host, string folder, FileArchive files)
    {
        MachineShell shell = ShellOf(plan, host);
        if (await shell.CallAsync(["has_programs", $"{root}/{folder}"]).ConfigureAwait(false) is [])
            await shell.SendAsync(["stage_programs", root, folder, plan.Program], files).ConfigureAwait(false);
        _staged[host.Host] = folder;
    }
}
