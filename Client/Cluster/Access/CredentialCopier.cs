namespace Chorus.Client.Cluster;

/// <summary>
/// Creates the keys, certificates and settings that a launch folder lacks, and brings them to the machines. The caller
/// has exclusive access.
/// </summary>
internal sealed class CredentialCopier(LaunchContext context, MachineTarget target, ClusterPlan plan)
{
    private readonly ClusterKeys _keys = new(context.Folder.Keys);
    private IReadOnlyList<MachineFailure> _unreachable = [];

    /// <summary>Checks that the folder is whole and current. Returns the machines that could not be asked.</summary>
    public async Task<IReadOnlyList<MachineFailure>> CheckAsync()
    {
        if (plan.HasFormed || File.Exists(context.Folder.PathOf(FolderRevisions.FileName)))
            _keys.RequireExisting();
        _unreachable = await target.InspectKeysAsync(plan).ConfigureAwait(false);
        _keys.RequireReadable(plan);
        _keys.RequireTrustedClient();
        return _unreachable;
    }

    /// <summary>Checks the folder, and completes it. Changes no machine.</summary>
    /// <param name="renews">Whether to replace all certificates of machines.</param>
    public async Task PrepareAsync(bool renews = false)
    {
        await CheckAsync().ConfigureAwait(false);
        _keys.EnsureAll(plan);
        if (!plan.IsSecure)
            return;
        if (plan.MakesCertificates)
        {
            IEnumerable<string> addresses =
                plan.Processes.Select(plan.AddressOf).Union(plan.Attachments.Select(one => one.Host.Address));
            new ClusterCertificates(context, DateTimeOffset.UtcNow).Ensure(addresses, renews);
        }
        PrometheusFolder.Write(context.Folder, plan.InService());
        // An operator's commands, such as members, concern the group that responds.
        new ConnectionFiles(plan, _keys.Folder, plan.InService().NodesOf(0)).WriteAddresses();
    }

    /// <summary>Copies to all machines, after <see cref="PrepareAsync"/>. Returns those where that failed.</summary>
    public async Task<IReadOnlyList<MachineFailure>> CopyAsync() =>
    [
        .. _unreachable,
        .. await target.CopyKeysAsync(plan, _unreachable.Select(failure => failure.Host)).ConfigureAwait(false),
    ];

    /// <summary>Does both steps for a command that needs only some machines, and warns of the others.</summary>
    public async Task UpdateAsync(IEnumerable<ClusterHost> needed)
    {
        await PrepareAsync().ConfigureAwait(false);
        MachineFailure.ThrowIfAmong(_unreachable, needed);
        IReadOnlyList<MachineFailure> failures = await CopyAsync().ConfigureAwait(false);
        MachineFailure.ThrowIfAmong(failures, needed);
        MachineFailure.WarnOfOldKeys(failures, context);
    }
}
