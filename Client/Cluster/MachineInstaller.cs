using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Brings programs and CURVE keys to the machines of a plan.</summary>
internal sealed class MachineInstaller(LaunchContext context, ClusterPlan plan)
{
    /// <summary>The folder on each machine, below the home directory.</summary>
    public const string Home = "chorus-launch";

    public const string KeyFolder = $"{Home}/keys";

    private const string ServiceHome = "/opt/chorus-launch";

    // Lists of revocations stay, so that an old copy of the launch folder cannot bring a revoked key back.
    private const string Revoke = $"""
        cd {KeyFolder} && touch copied || exit 1
        while IFS= read -r name; do
          case $name in *{Revocations.End}) continue ;; esac
          grep -qxF -e "$name" copied.new || rm -f "{Keyring.TrustFolder}/$name" || exit 1
        done <copied
        mv copied.new copied
        """;

    private const string Unfit =
        "These programs do not run on this machine (docs/platforms.md). Name others with -programs.";

    /// <summary>
    /// A link to the folder of the newest programs. A running server loads assemblies when it first needs them, so its
    /// own folder must stay as it is.
    /// </summary>
    public string ProgramFolder => $"{Root}/current";

    private bool IsForServices => plan.Target == TargetKind.Systemd;

    private string Root => IsForServices ? ServiceHome : Home;

    private string RemoveOld => $"""
        cd {Root} || exit 1
        for old in programs/* bin; do [ "$old" -ef current ] || rm -rf "$old"; done
        [ -e bin ] || ln -s current bin
        """;

    // 0.2.0 kept its programs in bin. That name leads to the current ones when no process uses it any more.
    private string Installed => $"""
        [ -e {ProgramFolder} ] || [ ! -d {Root}/bin ] || ln -s bin {ProgramFolder}
        {ProcessScripts.Tail($"{ProgramFolder}/{ServerPrograms.FingerprintFile}")}
        """;

    /// <summary>Copies the programs to each machine that has other ones.</summary>
    /// <param name="programs">The programs of this machine.</param>
    /// <param name="only">Some processes. Their machines keep the programs that they have, as their peers do.</param>
    public async Task CopyProgramsAsync(ServerPrograms programs, IReadOnlyList<ServerProcess>? only)
    {
        Lazy<(string Fingerprint, FileArchive Files)> package =
            new(() => programs.Pack(plan.Loggers > 0 ? [plan.Program, ClusterPlan.Logger] : [plan.Program]));
        foreach (ClusterHost host in HostsOf(only ?? plan.Processes))
        {
            string[] installed = await RunAsync(host, Installed).ConfigureAwait(false);
            // A machine that joins the services may still have programs from before their last upgrade.
            bool joins = IsForServices && context.Folder.Read()?.Machines.Contains(host) != true;
            if (only is null || joins ? installed.Contains(package.Value.Fingerprint) : installed.Length > 0)
                continue;
            context.Report($"copying the programs to {host.Host}");
            string folder = $"programs/{package.Value.Fingerprint[..16]}";
            string[] steps =
            [
                $"mkdir -p {Root}/programs",
                $"cd {Root}",
                "rm -rf programs/new",
                "mkdir programs/new",
                "tar -C programs/new -xzf -",
                // A service runs as another user, and must find whole files after a power failure.
                .. IsForServices ? ["chmod -R a+rX,go-w .", "find programs/new -exec sync {} +"] : (string[])[],
                // Programs that cannot run on this machine must not replace those that can.
                $"{{ programs/new/{plan.Program} -version || {{ echo '{Unfit}' >&2; false; }}; }}",
                $"if [ -d {folder} ]; then rm -rf programs/new; else mv programs/new {folder}; fi",
                $"ln -sfn {folder} current",
                "if [ ! -e bin ]; then ln -s current bin; fi",
            ];
            await SendAsync(host, package.Value.Files, string.Join(" && ", steps)).ConfigureAwait(false);
        }
    }

    /// <summary>Removes all programs but the current ones. No process may be running them.</summary>
    public async Task RemoveOldProgramsAsync()
    {
        foreach (ClusterHost host in HostsOf(plan.Processes))
            await RunAsync(host, RemoveOld).ConfigureAwait(false);
    }

    /// <summary>
    /// Gives a machine the keys for its plain processes. A grant that an earlier call copied and that is no longer
    /// trusted here is revoked there too.
    /// </summary>
    public async Task CopyKeysAsync(ClusterKeys keys, ClusterHost host)
    {
        var archive = new FileArchive();
        foreach (string file in keys.FilesFor(plan.ProcessesOn(host)))
            archive.AddFile(Path.GetRelativePath(keys.Folder, file), file);
        string[] trusted = Directory.GetFiles(keys.TrustedFolder);
        archive.AddText("copied.new", string.Concat(trusted.Select(file => $"{Path.GetFileName(file)}\n")));
        await SendAsync(host, archive, $"mkdir -p {KeyFolder} && tar -C {KeyFolder} -xzf -").ConfigureAwait(false);
        await RunAsync(host, Revoke).ConfigureAwait(false);
    }

    private Task<string[]> RunAsync(ClusterHost host, string script) =>
        context.ShellOf(plan, host).RunAsync(script, null, context.Stop);

    private Task SendAsync(ClusterHost host, FileArchive files, string command) =>
        context.ShellOf(plan, host).SendAsync(files, command, context.Stop);

    private IEnumerable<ClusterHost> HostsOf(IEnumerable<ServerProcess> processes) =>
        processes.Select(process => plan.HostOf(process)!).DistinctBy(host => host.Host);
}
