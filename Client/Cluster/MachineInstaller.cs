using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Brings programs and CURVE keys to the machines of a plan.</summary>
internal sealed class MachineInstaller(
    ClusterPlan plan, Func<ClusterHost, MachineShell> shellOf, Action<string> report, CancellationToken stop)
{
    /// <summary>The folder on each machine, below the home directory.</summary>
    public const string Home = "chorus-launch";

    public const string ProgramFolder = $"{Home}/bin";
    public const string KeyFolder = $"{Home}/keys";

    /// <summary>Copies the programs to each machine that has other ones.</summary>
    /// <param name="programs">The programs of this machine.</param>
    /// <param name="only">A single process. Its machine keeps the programs that it has, as its peers do.</param>
    public async Task CopyProgramsAsync(ServerPrograms programs, ServerProcess? only)
    {
        Lazy<(string Fingerprint, FileArchive Files)> package =
            new(() => programs.Pack(plan.Loggers > 0 ? [plan.Program, ClusterPlan.Logger] : [plan.Program]));
        foreach (ClusterHost host in HostsOf(only is { } process ? [process] : plan.Processes))
        {
            string[] installed = await shellOf(host).RunAsync(
                ProcessScripts.Tail($"{ProgramFolder}/{ServerPrograms.FingerprintFile}"), null, stop)
                .ConfigureAwait(false);
            if (only is null ? installed.Contains(package.Value.Fingerprint) : installed.Length > 0)
                continue;
            report($"copying the programs to {host.Host}");
            const string Next = $"{ProgramFolder}.new";
            await shellOf(host).SendAsync(
                package.Value.Files,
                $"rm -rf {Next} && mkdir -p {Next} && tar -C {Next} -xzf - && rm -rf {ProgramFolder} "
                    + $"&& mv {Next} {ProgramFolder}",
                stop).ConfigureAwait(false);
        }
    }

    /// <summary>Gives each machine the secret keys of its own processes only, and all trusted public keys.</summary>
    public async Task CopyKeysAsync(ClusterKeys keys)
    {
        foreach ((string name, KeyRole? role) in ClusterKeys.Of(plan, process => process.Name))
            keys.Ensure(name, role);
        foreach (ClusterHost host in HostsOf(plan.Processes))
        {
            string[] files =
            [
                keys.PublicOf(Keyring.ServerName),
                keys.SecretOf(Keyring.ServerName),
                .. plan.Processes.Where(process => plan.HostOf(process)!.Host == host.Host)
                    .Select(process => keys.SecretOf(process.Name)),
                .. Directory.GetFiles(keys.TrustedFolder),
            ];
            var archive = new FileArchive();
            foreach (string file in files)
                archive.AddFile(Path.GetRelativePath(keys.Folder, file), file);
            await shellOf(host).SendAsync(archive, $"mkdir -p {KeyFolder} && tar -C {KeyFolder} -xzf -", stop)
                .ConfigureAwait(false);
        }
    }

    private IEnumerable<ClusterHost> HostsOf(IEnumerable<ServerProcess> processes) =>
        processes.Select(process => plan.HostOf(process)!).DistinctBy(host => host.Host);
}
