using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>A machine on which a step has failed, while it went on at the others.</summary>
internal sealed record MachineFailure(ClusterHost Host, ChorusException Error)
{
    /// <summary>Throws the error of a machine without which the command cannot go on.</summary>
    public static void ThrowIfAmong(IEnumerable<MachineFailure> failures, IEnumerable<ClusterHost?> needed)
    {
        if (failures.FirstOrDefault(failure => needed.Contains(failure.Host)) is { } found)
            throw found.Error;
    }
}

/// <summary>
/// Creates the keys, certificates and settings that a launch folder lacks, and brings them to the machines. The caller
/// has exclusive access.
/// </summary>
internal sealed class CredentialCopier(LaunchContext context, ClusterPlan plan)
{
    private readonly ClusterKeys _keys = new(context.Folder.Keys);
    private IReadOnlyList<MachineFailure> _unreachable = [];

    /// <summary>Checks that the folder is current, and completes it. Changes no machine.</summary>
    /// <param name="renews">Whether to replace all certificates of machines.</param>
    public async Task PrepareAsync(bool renews = false)
    {
        if (plan.HasFormed || File.Exists(context.Folder.PathOf(FolderRevisions.FileName)))
            _keys.RequireExisting();
        _unreachable = await new ServiceGuard(context, plan).CheckMachinesAsync().ConfigureAwait(false);
        _keys.EnsureAll(plan);
        _keys.RequireTrustedClient();
        if (!plan.IsSecure)
            return;
        if (plan.MakesCertificates)
        {
            new ClusterCertificates(context, DateTimeOffset.UtcNow)
                .Ensure(plan.Processes.Select(plan.AddressOf).Distinct(), renews);
        }
        PrometheusFolder.Write(context.Folder, plan);
        // An operator's commands, such as members, concern the group that responds.
        new ConnectionFiles(plan, _keys.Folder, plan.NodesOf(0)).WriteAddresses();
    }

    /// <summary>Copies to all machines, after <see cref="PrepareAsync"/>. Returns those where that failed.</summary>
    public async Task<IReadOnlyList<MachineFailure>> CopyAsync()
    {
        if (plan.Target == TargetKind.Systemd)
            new ServiceFiles(context, plan).RecordRevision();
        IEnumerable<ClusterHost> reachable = plan.Machines.Except(_unreachable.Select(failure => failure.Host))
            .DistinctBy(host => host.Host);
        MachineFailure?[] failures = await Task.WhenAll(reachable.Select(CopyToAsync)).ConfigureAwait(false);
        return [.. _unreachable, .. failures.OfType<MachineFailure>()];
    }

    /// <summary>Does both steps for a command that needs only some servers' machines, and warns of others.</summary>
    public async Task UpdateAsync(IEnumerable<ServerProcess> needed)
    {
        await PrepareAsync().ConfigureAwait(false);
        MachineFailure.ThrowIfAmong(_unreachable, needed.Select(plan.HostOf));
        IReadOnlyList<MachineFailure> failures = await CopyAsync().ConfigureAwait(false);
        MachineFailure.ThrowIfAmong(failures, needed.Select(plan.HostOf));
        foreach (MachineFailure failure in failures)
            context.Warn($"{failure.Error.Message}. It keeps its previous keys, so run push if it stays in use");
    }

    private async Task<MachineFailure?> CopyToAsync(ClusterHost host)
    {
        try
        {
            if (plan.Target == TargetKind.Systemd)
                await new ServiceFiles(context, plan).CopyAsync(host).ConfigureAwait(false);
            else
                await new MachineInstaller(context, plan).CopyKeysAsync(_keys, host).ConfigureAwait(false);
            return null;
        }
        catch (ChorusException error)
        {
            return new MachineFailure(host, error);
        }
    }
}
