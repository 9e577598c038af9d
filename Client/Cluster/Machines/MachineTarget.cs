using System.Globalization;
using System.Net.Sockets;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;

namespace Chorus.Client.Cluster;

/// <summary>Servers on this machine, or on machines that ssh reaches: plain processes, or services.</summary>
internal sealed class MachineTarget(LaunchContext context, TargetKind kind) : IClusterTarget
{
    // By default, sshd drops connections when more than ten are logging in.
    private const int ConnectionsMax = 8;

    private static readonly TimeSpan ClientTimeout = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan RestoreTimeMax = TimeSpan.FromDays(7);
    private static readonly TimeSpan StatusTimeout = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan StopTimeMax = TimeSpan.FromSeconds(3 * ProcessScripts.StopSeconds);

    private readonly Dictionary<int, ChorusClient> _clients = [];
    private readonly IServerControl _control = kind switch
    {
        TargetKind.Systemd => new SystemdControl(context.Folder),
        TargetKind.Ssh => new ProcessControl(MachineInstaller.Home),
        _ => new ProcessControl(context.Folder.Path),
    };

    public TimeSpan PollInterval => TimeSpan.FromMilliseconds(IsRemote ? 500 : 200);

    private bool IsRemote => kind != TargetKind.Local;

    /// <summary>The console of the first node that responds, or else of one that runs; null if none does.</summary>
    public static string? PageOf(ClusterPlan plan, IEnumerable<Observation> seen)
    {
        Observation? node = seen.Where(one => one is { Process.IsLogger: false, State: ProcessState.Running })
            .OrderByDescending(one => one.Responds).FirstOrDefault();
        if (node is null)
            return null;
        string endpoint = plan.EndpointOf(node.Process, plan.PortsOf(node.Process).Http ?? 0);
        return $"{(plan.HasTls ? "https" : "http")}://{endpoint}/";
    }

    public string NameOf(ServerProcess process) => process.Name;

    public string AddressOf(ClusterPlan plan, ServerProcess process) =>
        plan.EndpointOf(process, plan.PortsOf(process).Client ?? plan.PortsOf(process).Transfer);

    public string DataPlace(ClusterPlan plan) => kind switch
    {
        TargetKind.Systemd => $"{SystemdControl.DataFolder} on each machine",
        TargetKind.Ssh => $"{MachineInstaller.Home} on each machine",
        _ => context.Folder.Path,
    };

    public async Task<ClusterPlan> ResolveAsync(ClusterPlan plan)
    {
        if (OperatingSystem.IsWindows())
        {
            throw ChorusException.Failed(
                "unsupported_platform", "starting servers on this machine or by ssh needs Linux or macOS, not Windows");
        }
        if (!IsRemote || plan.LoggerHosts.Count == plan.Loggers)
            return plan;
        List<int> places = [];
        foreach (ServerProcess logger in plan.Processes.Where(process => process.IsLogger))
        {
            if (await FindLoggerAsync(plan, logger).ConfigureAwait(false) is not { } place)
                return plan;
            places.Add(place);
        }
        return plan with { LoggerHosts = places };
    }

    public async Task PrepareAsync(ClusterPlan plan, IReadOnlyList<ServerProcess>? only)
    {
        if (IsRemote)
            await InstallerOf(plan).CopyProgramsAsync(ProgramsOf(plan), only).ConfigureAwait(false);
        if (plan.IsSecure)
            await new CredentialCopier(context, plan).UpdateAsync(only ?? plan.Processes).ConfigureAwait(false);
        // A restart must not depend on the other machines. A new node does: they must trust it.
        if (kind == TargetKind.Ssh && plan.MakesKeys
            && (only is null || only.Except(context.Folder.Read()?.Processes ?? []).Any()))
            await CopyKeysAsync(plan).ConfigureAwait(false);
        ClusterPlan stored = context.Folder.Read() ?? plan;
        foreach (Observation seen in await ProbeAsync(plan, only ?? plan.Processes).ConfigureAwait(false))
        {
            _ = ExecutableOf(plan, seen.Process);
            ServerPorts ports = plan.PortsOf(seen.Process);
            if (seen.State == ProcessState.Stopped)
                await CheckPortsAsync(plan, seen.Process, ports.All).ConfigureAwait(false);
            // An upgrade must not stop a server that could not start again.
            else if (plan.Kafka != stored.Kafka && ports.Kafka is { } kafka)
                await CheckPortsAsync(plan, seen.Process, [kafka]).ConfigureAwait(false);
        }
        _ = ClientOf(plan, 0);
    }

    public async Task<ProgramResult> RestoreAsync(ClusterPlan plan, BootRestore restore)
    {
        if (!IsRemote || !restore.IsDirectory)
            return await FillAsync(plan, restore.Arguments(plan)).ConfigureAwait(false);
        MachineShell shell = ShellOf(plan, plan.HostOf(ServerProcess.Node(0)));
        string copy = $"{DataOf(ServerProcess.Node(0))}.restore-source";
        string unpack = $"umask 022 && rm -rf {copy} && mkdir -p -m 700 {copy} && tar -C {copy} -xf -";
        await shell.SendAsync(restore.From, unpack, context.Stop).ConfigureAwait(false);
        ProgramResult result = await FillAsync(plan, (restore with { From = copy }).Arguments(plan))
            .ConfigureAwait(false);
        await shell.RunAsync($"rm -rf {copy}", 0, context.Stop).ConfigureAwait(false);
        return result;
    }

    private async Task<ProgramResult> FillAsync(ClusterPlan plan, IReadOnlyList<string> arguments)
    {
        ServerProcess first = ServerProcess.Node(0);
        string[] command =
        [
            IsRemote ? $"{InstallerOf(plan).ProgramFolder}/Client" : ProgramsOf(plan).PathOf("Client"), .. arguments,
            "-id", first.Name, "-data", DataOf(first), "-port", AddressOf(plan, first),
            "-raft", plan.EndpointOf(first, plan.PortsOf(first).Raft),
        ];
        context.Report($"its progress is in {DataOf(first)}.restore.log");
        string[] lines = await ShellOf(plan, plan.HostOf(first))
            .RunAsync(_control.Restore(first, command), null, context.Stop, RestoreTimeMax)
            .ConfigureAwait(false);
        return new ProgramResult(lines is [.., "0"] ? 0 : 1, string.Join('\n', lines.SkipLast(1)), "");
    }

    public async Task StartAsync(ClusterPlan plan, IReadOnlyList<ServerProcess>? only)
    {
        IReadOnlyList<Observation> seen = await ProbeAsync(plan, plan.Processes).ConfigureAwait(false);
        HashSet<ServerProcess> running =
            [.. seen.Where(one => one.State == ProcessState.Running).Select(one => one.Process)];
        foreach (ServerProcess process in only ?? plan.Processes)
        {
            ServerProcess contact = plan.NodesOf(process.Group).Where(node => node != process)
                .OrderByDescending(running.Contains).FirstOrDefault(process);
            List<string> flags = FlagsOf(plan, process, contact);
            await ShellOf(plan, plan.HostOf(process))
                .RunAsync(_control.Start(plan, process, ExecutableOf(plan, process), flags), 1, context.Stop)
                .ConfigureAwait(false);
            running.Add(process);
        }
    }

    // A program that cannot run must not cost a node. On other machines, the installer has tried it.
    public async Task BeginUpgradeAsync(ClusterPlan plan)
    {
        foreach (string program in IsRemote ? [] : plan.Processes.Select(one => ExecutableOf(plan, one)).Distinct())
            await ShellOf(plan, null).RunAsync(ProcessScripts.TryOut(program), 1, context.Stop).ConfigureAwait(false);
    }

    public async Task RestartAsync(ClusterPlan plan, ServerProcess process)
    {
        await SignalAsync(plan, process, StopKind.ForRestart).ConfigureAwait(false);
        await StartAsync(plan, [process]).ConfigureAwait(false);
    }

    public Task EndUpgradeAsync(ClusterPlan plan) =>
        IsRemote ? InstallerOf(plan).RemoveOldProgramsAsync() : Task.CompletedTask;

    public Task RetireAsync(ClusterPlan plan, ServerProcess node) => SignalAsync(plan, node, StopKind.ForGood);

    public Task<ProgramResult> RunClientAsync(ClusterPlan plan, int group, IReadOnlyList<string> arguments) =>
        new ExternalProgram([new ServerPrograms("", context.SearchPath).PathOf("Client")])
        {
            // The variables may have been exported for another cluster.
            Variables = new Dictionary<string, string?>
            {
                [Keyring.FolderVariable] = KeyringOf(plan) ?? (IsRemote ? null : Keyring.ChosenFolder),
                [Keyring.NameVariable] = IsRemote || plan.IsSecure ? null : context.Variable(Keyring.NameVariable),
            },
        }.RunAsync(arguments, default, ClientTimeout, context.Stop);

    public Task<IReadOnlyList<Observation>> FindAsync(ClusterPlan plan) => ProbeAsync(plan, plan.Processes);

    public async Task<IReadOnlyList<Observation>> ObserveAsync(ClusterPlan plan)
    {
        IReadOnlyList<Observation> seen = await ProbeAsync(plan, plan.Processes).ConfigureAwait(false);
        seen = await Task.WhenAll(seen.Select(one => AskAsync(plan, one)).ToArray()).ConfigureAwait(false);
        Status? LeaderOf(int group) => seen.Where(one => one.ShowsLeader && one.Process.Group == group)
            .Select(one => one.Status).MaxBy(status => status!.Term);
        bool IsReady(Observation one) => one.State == ProcessState.Running && LeaderOf(one.Process.Group) is { } leader
            && (one.Process.IsLogger
                ? leader.Members.Any(member => member.Member.Id == one.Process.Name && member.RecentlyActive)
                : one.Status is { Leader.Length: > 0 });
        return [.. seen.Select(one => one with { IsReady = IsReady(one) })];
    }

    public Task<bool> KillAsync(ClusterPlan plan, ServerProcess process) => SignalAsync(plan, process, StopKind.Kill);

    // All at once, so that no node waits to hand the leadership to one that is stopping too.
    public async Task StopAllAsync(ClusterPlan plan)
    {
        async Task<(string Name, string? Failure)> StopAsync(ServerProcess process)
        {
            try
            {
                await SignalAsync(plan, process, StopKind.ForGood).ConfigureAwait(false);
                return (process.Name, null);
            }
            catch (ChorusException error)
            {
                return (process.Name, error.Message);
            }
        }
        List<(string Name, string? Failure)> results = [];
        foreach (IEnumerable<ServerProcess> batch in plan.Processes.GroupBy(plan.HostOf)
            .SelectMany(machine => machine.Index())
            .GroupBy(one => IsRemote ? one.Index / ConnectionsMax : 0, one => one.Item))
            results.AddRange(await Task.WhenAll(batch.Select(StopAsync)).ConfigureAwait(false));
        string[] failures =
        [
            .. results.Where(one => one.Failure is not null).GroupBy(one => one.Failure, one => one.Name)
                .Select(same => $"{string.Join(", ", same)} may still run: {same.Key}"),
        ];
        if (failures.Length > 0)
            throw ChorusException.Failed("not_stopped", string.Join("; ", failures), "Fix that and repeat the command");
    }

    public async Task SetDataAsideAsync(ClusterPlan plan, IEnumerable<ServerProcess> processes)
    {
        string suffix = string.Create(CultureInfo.InvariantCulture, $".failed-{DateTime.UtcNow:yyyyMMdd-HHmmss.fff}");
        foreach (ServerProcess process in processes)
        {
            string[] result = await ShellOf(plan, plan.HostOf(process))
                .RunAsync(_control.SetAside(process, suffix), 1, context.Stop).ConfigureAwait(false);
            if (result is [ProcessScripts.Done])
                context.Warn($"what {process.Name} stored during the failed boot is now in {DataOf(process)}{suffix}");
        }
    }

    public async Task<string> LastOutputAsync(ClusterPlan plan, ServerProcess process)
    {
        string[] lines = await ShellOf(plan, plan.HostOf(process))
            .RunAsync(_control.LastOutput(process), null, context.Stop).ConfigureAwait(false);
        // The log continues over restarts, so an error that ended the process says more than the lines before it.
        return ProgramResult.LastLines(
            lines is [.., var last] && last.StartsWith("error: ", StringComparison.Ordinal)
                ? last
                : string.Join('\n', lines));
    }

    public Task<string> TableAsync(ClusterPlan plan, IReadOnlyList<Observation> seen)
    {
        int width = Math.Max(8, seen.Max(one => one.Process.Name.Length));
        string Row(string node, string address, string process, string role, string applied) =>
            $"{node.PadRight(width)} {address,-22} {process,-11} {role,-10} {applied}";
        IEnumerable<string> kafka = plan.NodesOf(0).Select(node => plan.EndpointOf(node, plan.Kafka + node.Number));
        string users = plan.IsSecure ? "operators" : "clients";
        string[] lines =
        [
            Row("NODE", "ADDRESS", "PROCESS", "ROLE", "APPLIED"),
            .. seen.Select(one => Row(
                one.Process.Name,
                AddressOf(plan, one.Process),
                one.State switch
                {
                    ProcessState.Running => $"{one.ProcessId}",
                    ProcessState.Stopped => "not running",
                    ProcessState.Unreachable => "unreachable",
                    _ => "restarting",
                },
                one.Process.IsLogger ? "logger"
                    : one.Status?.Role.ToLowerInvariant() ?? (one.State == ProcessState.Stopped ? "-" : "no answer"),
                $"{one.Status?.AppliedIndex as object ?? "-"}")),
            PageOf(plan, seen) is { } page
                ? $"console: {page}{ServerFlags.PageNeeds(plan)}"
                : "console: none, because no node runs",
            .. plan.Kafka > 0 ? [$"Kafka's clients: {string.Join(',', kafka)}"] : (string[])[],
            .. KeyringOf(plan) is { } keys ? [$"{users} need: export {Keyring.FolderVariable}={keys}"] : (string[])[],
        ];
        return Task.FromResult(string.Join('\n', lines));
    }

    public async ValueTask DisposeAsync()
    {
        foreach (ChorusClient client in _clients.Values)
            await client.DisposeAsync().ConfigureAwait(false);
    }

    private ServerPrograms ProgramsOf(ClusterPlan plan) => new(plan.Programs, context.SearchPath);

    private MachineInstaller InstallerOf(ClusterPlan plan) => new(context, plan);

    private string DataOf(ServerProcess process) => _control.DataOf(process);

    private List<string> FlagsOf(ClusterPlan plan, ServerProcess process, ServerProcess contact)
    {
        string home = kind switch
        {
            TargetKind.Systemd => ServiceFiles.Folder,
            TargetKind.Ssh => MachineInstaller.Home,
            _ => context.Folder.Path,
        };
        string keyring = plan.MakesKeys ? $"{home}/keys" : plan.Keyring;
        List<string> flags = ServerFlags.Of(plan, process, DataOf(process), keyring, contact);
        if (plan.MakesCertificates)
        {
            string file = $"{home}/{ClusterCertificates.FileOf(plan.AddressOf(process))}";
            flags.AddRange("-tls-cert", file, "-tls-key", file);
        }
        return flags;
    }

    // Plain processes can all get new keys, but only while none of them runs.
    private async Task CopyKeysAsync(ClusterPlan plan)
    {
        var keys = new ClusterKeys(context.Folder.Keys);
        if (!File.Exists(keys.SecretOf(Keyring.ServerName)) && plan.HasFormed
            && (await FindAsync(plan).ConfigureAwait(false)).Any(one => one.State != ProcessState.Stopped))
            keys.RequireExisting();
        keys.EnsureAll(plan);
        foreach (ClusterHost host in plan.Machines)
            await InstallerOf(plan).CopyKeysAsync(keys, host).ConfigureAwait(false);
    }

    private string ExecutableOf(ClusterPlan plan, ServerProcess process)
    {
        string name = process.IsLogger ? ClusterPlan.Logger : plan.Program;
        return IsRemote ? $"{InstallerOf(plan).ProgramFolder}/{name}" : ProgramsOf(plan).PathOf(name);
    }

    private MachineShell ShellOf(ClusterPlan plan, ClusterHost? host) => context.ShellOf(plan, host);

    private string? KeyringOf(ClusterPlan plan) =>
        plan.MakesKeys ? context.Folder.Keys : plan.Keyring.Length > 0 ? plan.Keyring : null;

    private ChorusClient ClientOf(ClusterPlan plan, int group)
    {
        if (_clients.TryGetValue(group, out ChorusClient? client))
            return client;
        // A client without keys of its own would take those that the user has exported for another cluster.
        if (IsRemote && !plan.MakesKeys && Keyring.IsChosen)
        {
            Keyring.Choose(null, null);
            Environment.SetEnvironmentVariable(Keyring.FolderVariable, null);
        }
        return _clients[group] = new ChorusClient(new ChorusClientOptions
        {
            Servers = [AddressOf(plan, ServerProcess.Node(0, group))],
            Timeout = StatusTimeout,
            WaitsForSlowLinks = true,
            UseSession = false,
            Keys = KeyringOf(plan) is { } keys && (plan.MakesKeys || !Keyring.IsChosen)
                ? Keyring.Open(keys, Keyring.ClientName)
                : null,
        });
    }

    private async Task<bool> SignalAsync(ClusterPlan plan, ServerProcess process, StopKind how) =>
        await ShellOf(plan, plan.HostOf(process))
            .RunAsync(_control.Stop(process, how), 1, context.Stop, StopTimeMax)
            .ConfigureAwait(false) is [ProcessScripts.Done];

    // One command for each machine.
    private async Task<IReadOnlyList<Observation>> ProbeAsync(ClusterPlan plan, IEnumerable<ServerProcess> processes)
    {
        Observation[][] machines = await Task.WhenAll(processes.GroupBy(plan.HostOf).Select(async machine =>
        {
            try
            {
                string[] states = await ShellOf(plan, machine.Key)
                    .RunAsync(_control.Probe(machine), machine.Count(), context.Stop)
                    .ConfigureAwait(false);
                return machine.Zip(states, ObservationOf).ToArray();
            }
            catch (ChorusException error)
            {
                return [.. machine.Select(
                    process => new Observation(process, ProcessState.Unreachable) { Reason = error.Message })];
            }
        })).ConfigureAwait(false);
        return
        [
            .. machines.SelectMany(seen => seen)
                .OrderBy(one => (one.Process.IsLogger, one.Process.Group, one.Process.Number)),
        ];
    }

    private static Observation ObservationOf(ServerProcess process, string state) => state switch
    {
        SystemdControl.Queued => new(process, ProcessState.Pending) { Reason = "systemd waits for other units" },
        SystemdControl.Restarting => new(process, ProcessState.Failing) { Reason = "its process has exited" },
        _ when int.TryParse(state, out int id) => new(process, ProcessState.Running) { ProcessId = id },
        _ => new(process, ProcessState.Stopped) { HasData = state == ProcessScripts.Stopped },
    };

    // A node may respond although ssh does not reach its machine.
    private async Task<Observation> AskAsync(ClusterPlan plan, Observation seen)
    {
        if (seen.Process.IsLogger || seen.State == ProcessState.Stopped)
            return seen;
        try
        {
            Status? status = await ClusterProbe.AskStatusAsync(
                ClientOf(plan, seen.Process.Group), AddressOf(plan, seen.Process), context.Stop).ConfigureAwait(false);
            return status?.Id != seen.Process.Name ? seen : seen with
            {
                Status = status,
                Responds = true,
                ShowsLeader = status.Role.Equals("leader", StringComparison.OrdinalIgnoreCase),
            };
        }
        catch (ChorusException error)
        {
            return seen with { Reason = error.Message };
        }
    }

    // Otherwise the node of another cluster could respond in place of one that is about to fail.
    private async Task CheckPortsAsync(ClusterPlan plan, ServerProcess process, IEnumerable<int> ports)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(context.Stop);
        deadline.CancelAfter(ConnectTimeout);
        int[] used = await Task.WhenAll(ports.Select(async port =>
        {
            using var socket = new Socket(System.Net.Sockets.SocketType.Stream, ProtocolType.Tcp);
            await socket.ConnectAsync(plan.AddressOf(process), port, deadline.Token).AsTask()
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return socket.Connected && !Equals(socket.LocalEndPoint, socket.RemoteEndPoint) ? port : 0;
        })).ConfigureAwait(false);
        if (used.FirstOrDefault(port => port > 0) is > 0 and var taken)
        {
            throw ChorusException.Failed(
                "address_in_use", $"port {taken} is in use on {plan.AddressOf(process)}, and {process.Name} needs it",
                plan.HasCompactPorts ? "Choose another port_start with -config"
                    : taken == plan.PortsOf(process).Kafka
                        ? "Stop the program that listens there, or give "
                            + $"{(plan.HasFormed ? "upgrade" : "this command")} another -kafka; 0 means none"
                    : plan.HasFormed ? "Stop the program that listens there"
                    : "Stop the program that listens there, or choose other ports with -port");
        }
    }

    // 0.2.0 put Logger L on machine (L + number of nodes at the last boot) and did not store that. Returns null
    // while a machine that may have it is unreachable.
    private async Task<int?> FindLoggerAsync(ClusterPlan plan, ServerProcess logger)
    {
        GroupPlan group = plan.Groups[0];
        int[] candidates =
        [
            .. Enumerable.Range(group.Founders, Math.Max(1, group.Count - group.Founders + 1))
                .Select(count => (count + logger.Number) % group.Hosts.Count).Distinct(),
        ];
        int? withData = null;
        foreach (int index in candidates.Length > 1 ? candidates : [])
        {
            try
            {
                string[] state = await ShellOf(plan, group.Hosts[index])
                    .RunAsync(_control.Probe([logger]), 1, context.Stop).ConfigureAwait(false);
                if (state is [not (ProcessScripts.Stopped or ProcessScripts.Absent)])
                    return index;
                withData ??= state is [ProcessScripts.Stopped] ? index : null;
            }
            catch (ChorusException)
            {
                return null;
            }
        }
        return withData ?? candidates[0];
    }
}
