using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>The checks that protect a cluster of systemd services from a mistaken command. Others pass them.</summary>
internal sealed class ServiceGuard(LaunchContext context, ClusterPlan plan)
{
    private const string ByHand = "by hand";

    // Prints the first and the last revision, ByHand, or nothing for a free machine.
    private const string Inspect = $$"""
        command -v systemctl >/dev/null || { echo 'systemd is not installed' >&2; exit 1; }
        revisions={{ServiceFiles.Folder}}/{{FolderRevisions.FileName}}
        if [ -e $revisions ]; then
          sed -n -e 's/^/{{ProcessScripts.Mark}}/' -e 1p -e '$p' $revisions
        elif [ ! -d {{ServiceFiles.Folder}} ] && ls {{SystemdControl.UnitFolder}}/chorus*@.service >/dev/null 2>&1; then
          echo '{{ProcessScripts.Mark}}{{ByHand}}'
        fi
        """;

    private bool Applies => plan.Target == TargetKind.Systemd;

    /// <summary>Requires <c>-yes</c> and a current folder.</summary>
    /// <param name="effect">What the command does, as in "stops all servers".</param>
    public async Task ConfirmAsync(string effect)
    {
        if (Applies && !context.IsConfirmed)
        {
            throw ChorusException.Usage(
                $"{context.Folder.Path} is a cluster of systemd services, and this command {effect}",
                "If you mean that, repeat it with -yes (before any --)");
        }
        await CheckMachinesAsync().ConfigureAwait(false);
    }

    /// <summary>Refuses machines that are not this folder's to change. Returns those that could not be asked.</summary>
    public async Task<IReadOnlyList<MachineFailure>> CheckMachinesAsync()
    {
        if (!Applies)
            return [];
        // A command without -dir is meant for a trial cluster.
        FlagChecks.Require(
            !context.IsDefaultFolder, "a cluster of systemd services cannot use the default folder",
            "Give it a folder of its own, as in -dir prod");
        MachineFailure?[] failures = await Task.WhenAll(plan.Machines.Select(CheckAsync)).ConfigureAwait(false);
        return [.. failures.OfType<MachineFailure>()];
    }

    private async Task<MachineFailure?> CheckAsync(ClusterHost host)
    {
        string[] lines;
        try
        {
            lines = await context.ShellOf(plan, host).RunAsync(Inspect, null, context.Stop).ConfigureAwait(false);
        }
        catch (ChorusException error)
        {
            return new MachineFailure(host, error);
        }
        if (lines is [ByHand])
        {
            throw ChorusException.Failed(
                "place_in_use", $"{host.Host} has Chorus services that were installed by hand",
                $"Choose another machine, or disable them and remove their units from {SystemdControl.UnitFolder}");
        }
        if (lines is [var first, var last])
            new FolderRevisions(context.Folder).Check(host, first, last);
        return null;
    }
}
