using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Brings programs and CURVE keys to the machines of a plan.</summary>
internal sealed class MachineInstaller(
    ClusterPlan plan, Func<ClusterHost, MachineShell> shellOf, Action<string> report, CancellationToken stop)
{
    /// <summary>The folder on each machine, below the home directory.</summary>
    public const string Home = "chorus-launch";

    /// <summary>
    /// A link to the folder of the newest programs. A running server loads assemblies when it first needs them, so its
    /// own folder must stay as it is.
    /// </summary>
    public const string ProgramFolder = $"{Home}/current";

    public const string KeyFolder = $"{Home}/keys";

    private const string RemoveOld = $"""
        cd {Home} || exit 1
        for old in programs/* bin; do [ "$old" -ef current ] || rm -rf "$old"; done
        [ -e bin ] || ln -s current bin
        """;

    private const string Revoke = $"""
        cd {KeyFolder} && touch copied || exit 1
        while IFS= read -r name; do
          grep -qxF -e "$name" copied.new || rm -f "{Keyring.TrustFolder}/$name" || exit 1
        done <copied
        mv copied.new copied
        """;

    private const string Unfit =
        "These programs do not run on this machine (docs/platforms.md). Name others with -programs.";

    // 0.2.0 kept its programs in bin. That name leads to the current ones when no process uses it any more.
    private static readonly string Installed = $"""
        [ -e {ProgramFolder} ] || [ ! -d {Home}/bin ] || ln -s bin {ProgramFolder}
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
            string[] installed = await shellOf(host).RunAsync(Installed, null, stop).ConfigureAwait(false);
            if (only is null ? installed.Contains(package.Value.Fingerprint) : installed.Length > 0)
                continue;
            report($"copying the programs to {host.Host}");
            string folder = $"programs/{package.Value.Fingerprint[..16]}";
            string[] steps =
            [
                $"mkdir -p {Home}/programs",
                $"cd {Home}",
                "rm -rf programs/new",
                "mkdir programs/new",
                "tar -C programs/new -xzf -",
                // Programs that cannot run on this machine must not replace those that can.
                $"{{ programs/new/{plan.Program} -version || {{ echo '{Unfit}' >&2; false; }}; }}",
                $"if [ -d {folder} ]; then rm -rf programs/new; else mv programs/new {folder}; fi",
                $"ln -sfn {folder} current",
                "if [ ! -e bin ]; then ln -s current bin; fi",
            ];
            await shellOf(host).SendAsync(package.Value.Files, string.Join(" && ", steps), stop).ConfigureAwait(false);
        }
    }

    /// <summary>Removes all programs but the current ones. No process may be running them.</summary>
    public async Task RemoveOldProgramsAsync()
    {
        foreach (ClusterHost host in HostsOf(plan.Processes))
            await shellOf(host).RunAsync(RemoveOld, null, stop).ConfigureAwait(false);
    }

    /// <summary>
    /// Gives each machine the secret keys of its own processes only, and all trusted public keys. One that an earlier
    /// call copied and that is no longer trusted here is revoked there too.
    /// </summary>
    public async Task CopyKeysAsync(ClusterKeys keys)
    {
        foreach ((string name, KeyRole? role) in ClusterKeys.Of(plan, process => process.Name))
            keys.Ensure(name, role);
        string[] trusted = Directory.GetFiles(keys.TrustedFolder);
        foreach (ClusterHost host in HostsOf(plan.Processes))
        {
            string[] files =
            [
                .. Directory.GetFiles(keys.Folder, $"{Keyring.ServerName}*{KeyFile.PublicEnd}"),
                keys.SecretOf(Keyring.ServerName),
                .. plan.Processes.Where(process => plan.HostOf(process)!.Host == host.Host)
                    .Select(process => keys.SecretOf(process.Name)),
                .. trusted,
            ];
            var archive = new FileArchive();
            foreach (string file in files)
                archive.AddFile(Path.GetRelativePath(keys.Folder, file), file);
            archive.AddScript("copied.new", string.Concat(trusted.Select(file => $"{Path.GetFileName(file)}\n")));
            await shellOf(host).SendAsync(archive, $"mkdir -p {KeyFolder} && tar -C {KeyFolder} -xzf -", stop)
                .ConfigureAwait(false);
            await shellOf(host).RunAsync(Revoke, null, stop).ConfigureAwait(false);
        }
    }

    private IEnumerable<ClusterHost> HostsOf(IEnumerable<ServerProcess> processes) =>
        processes.Select(process => plan.HostOf(process)!).DistinctBy(host => host.Host);
}
