using static Chorus.Client.Cluster.ProcessScripts;

namespace Chorus.Client.Cluster;

/// <summary>
/// Servers as systemd services: the units of <c>deploy/systemd</c>, and for each server a drop-in with its command
/// line. The scripts run as root.
/// </summary>
internal sealed class SystemdControl(ClusterFolder folder) : IServerControl
{
    public const string DataFolder = "/var/lib/chorus";
    public const string UnitFolder = "/etc/systemd/system";

    /// <summary>What a probe prints for a service that has ended, and that systemd will start again.</summary>
    public const string Restarting = "restarting";

    /// <summary>What a probe prints for a service whose start waits for other units.</summary>
    public const string Queued = "queued";

    // The data directory may be an empty volume.
    private const string Functions = """
        umask 022
        look() { state=$(systemctl show -p MainPID -p SubState -p Job "$1") || exit 1; }
        is() { printf '%s\n' "$state" | grep -q "^$1"; }
        has_data() { ls -A "$1" 2>/dev/null | grep -qvxF lost+found; }
        put() { cat >"$1.new" && sync "$1.new" && mv -f "$1.new" "$1" || exit 1; }
        """;

    /// <summary>Makes a text one argument of <c>ExecStart</c>, in which systemd expands nothing.</summary>
    public static string QuoteArgument(string text)
    {
        IEnumerable<string> escaped = text.Select(letter => letter switch
        {
            '%' or '$' => $"{letter}{letter}",
            '"' or '\\' => $"\\{letter}",
            < ' ' or '\x7f' => $"\\x{(int)letter:x2}",
            _ => $"{letter}",
        });
        return $"\"{string.Concat(escaped)}\"";
    }

    public static string UnitOf(ServerProcess process) => $"{TemplateOf(process)}{process.Name}.service";

    /// <summary>Lets the nodes of a new cluster found it, and those of a cluster that was wiped on purpose.</summary>
    public static async Task AllowFoundingAsync(LaunchContext context, ClusterPlan plan, bool isNew)
    {
        Task<string[]> RunAsync(ServerProcess node, string script) => context.ShellOf(plan, plan.HostOf(node))
            .RunAsync($"{EmbeddedFile.Read("volumes.sh")}\n{script}", null, context.Stop);
        foreach (ServerProcess node in isNew ? [] : plan.Nodes)
        {
            if (await RunAsync(node, $"! was_wiped {node.Name} || echo '{Mark}{Done}'").ConfigureAwait(false) is [])
                return;
        }
        if (!isNew)
            context.Warn("no node has data, so they found an empty cluster. If volumes are missing, run shutdown now");
        foreach (ServerProcess node in plan.Nodes)
            await RunAsync(node, $"rm -f $founded/{node.Name}").ConfigureAwait(false);
    }

    public string DataOf(ServerProcess process) => $"{DataFolder}/{process.Name}";

    public string Probe(IEnumerable<ServerProcess> processes) => $$"""
        {{Functions}}
        probe() {
          look "$1"
          if is 'MainPID=[1-9]'; then printf '%s\n' "$state" | sed -n 's/^MainPID=/{{Mark}}/p'
          elif is 'Job=[1-9]'; then echo "{{Mark}}{{Queued}}"
          elif is SubState=auto-restart; then echo "{{Mark}}{{Restarting}}"
          elif has_data "$2"; then echo "{{Mark}}{{Stopped}}"
          else echo "{{Mark}}{{Absent}}"; fi
        }
        {{string.Join('\n', processes.Select(process => $"probe {UnitOf(process)} {DataOf(process)}"))}}
        """;

    // The drop-in names the folder to which the link "current" leads now, and is written only while the server is
    // stopped. Otherwise a server that crashed during an upgrade would get the new programs or flags out of turn.
    public string Start(ClusterPlan plan, ServerProcess process, string executable, IEnumerable<string> flags)
    {
        string unit = UnitOf(process);
        string template = $"{TemplateOf(process)}.service";
        List<string> settings =
        [
            "# Client cluster rewrites this file. Put your own settings into another one, with systemctl edit.",
            "[Service]",
            .. ServerFlags.EnvironmentOf(plan, process).Skip(1).Select(variable => $"Environment={variable}"),
            "EnvironmentFile=",
        ];
        if (process.IsLogger)
            settings.Add($"EnvironmentFile=-{ServiceFiles.Folder}/{LoggerVariables.FileName}");
        settings.Add("ExecStart=");
        string arguments = ShellWords.Quote(string.Join(' ', flags.Select(QuoteArgument)));
        return $"""
            {Functions}
            look {unit}
            if ! is 'MainPID=[1-9]'; then
              program=$(readlink -e {ShellWords.Quote(executable)}) && mkdir -p {UnitFolder}/{unit}.d || exit 1
              printf %s {ShellWords.Quote(EmbeddedFile.Read(template))} | put {UnitFolder}/{template} || exit 1
              printf '%s\n' {ShellWords.Join(settings)} "ExecStart=$program "{arguments} |
                put {DropInOf(process)} || exit 1
              systemctl daemon-reload || exit 1
            fi
            systemctl enable {unit} || exit 1
            is 'MainPID=[1-9]' || systemctl restart --no-block {unit} || exit 1
            echo "{Mark}{Done}"
            """;
    }

    public string Stop(ServerProcess process, StopKind kind)
    {
        string command = kind switch
        {
            // Some versions of systemd report a failure when they are asked to kill the whole control group.
            StopKind.Kill => $"[ $result = {Stopped} ] || systemctl kill --kill-who=main --signal=KILL",
            StopKind.ForRestart => "systemctl stop",
            _ => "systemctl disable --now",
        };
        return $"""
            {Functions}
            [ -e {DropInOf(process)} ] || exec echo "{Mark}{Stopped}"
            look {UnitOf(process)}
            if is 'MainPID=[1-9]'; then result={Done}; else result={Stopped}; fi
            {command} {UnitOf(process)} || exit 1
            echo "{Mark}$result"
            """;
    }

    // The script travels on standard input, so the key of the bucket shows in no command line. systemd gives the
    // directory to the service's user at the start. That user may have left a link in place of the log.
    public string Restore(ServerProcess process, IEnumerable<string> command) => $"""
        umask 022
        set -a
        {LoggerVariables.StoredIn(folder)}
        set +a
        [ ! -d {DataOf(process)} ] || chown -h root:root {DataOf(process)} || exit 1
        rm -f {DataOf(process)}.restore.log
        {Fill(DataOf(process), command)}
        """;

    // A mount point cannot be renamed.
    public string SetAside(ServerProcess process, string suffix) => $$"""
        {{Functions}}
        data={{DataOf(process)}}
        has_data "$data" || exec echo "{{Mark}}{{Absent}}"
        mkdir -m 700 "$data{{suffix}}" &&
          find "$data/" -mindepth 1 -maxdepth 1 ! -name lost+found -exec mv -t "$data{{suffix}}" {} + &&
          echo "{{Mark}}{{Done}}"
        """;

    // With -u, systemd's own remarks about the exit would displace the server's error.
    public string LastOutput(ServerProcess process) =>
        $"journalctl -q -n 5 -o cat _SYSTEMD_UNIT={UnitOf(process)} | sed 's/^/{Mark}/'";

    private static string TemplateOf(ServerProcess process) => process.IsLogger ? "chorus-logger@" : "chorus@";

    private static string DropInOf(ServerProcess process) => $"{UnitFolder}/{UnitOf(process)}.d/10-launch.conf";
}
