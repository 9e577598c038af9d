namespace Chorus.Client.Cluster;

/// <summary>
/// Creates the keys, certificates and settings that a launch folder lacks, and brings them to the machines. The caller
/// has exclusive access.
/// </summary>
internal sealed class CredentialCopier(LaunchContext context, MachineTarget target, ClusterPlan plan)
{
    private readonly ClusterKeys _keys = new(context.Folder.Keys);
    private IReadOnlyList<MachineFailure> _leftOut = [];
    private string? _clockError;

    /// <summary>
    /// The machines on which the command may create the cluster's folder. Any other machine without one has been erased
    /// or freed, and may serve another cluster by now, so it gets no secrets.
    /// </summary>
    public IEnumerable<ClusterHost> NewMachines { get; init; } = [];

    /// <summary>Checks that the folder is whole and current, and that some machines can be asked.</summary>
    public async Task CheckAsync(IEnumerable<ClusterHost> needed)
    {
        if (plan.HasFormed || File.Exists(context.Folder.PathOf(FolderRevisions.FileName)))
            _keys.RequireExisting();
        IReadOnlyList<MachineFailure> failures = await target.InspectKeysAsync(plan).ConfigureAwait(false);
        _leftOut = [.. failures.Where(failure => !(failure.LacksFolder && NewMachines.Contains(failure.Host)))];
        _keys.RequireReadable(plan);
        _keys.RequireTrustedClient();
        MachineFailure.ThrowIfAmong(_leftOut, needed);
        if (plan.MakesCertificates)
            _clockError = await CompareClocksAsync().ConfigureAwait(false);
    }

    /// <summary>Creates what the folder lacks, after <see cref="CheckAsync"/>. Changes no machine.</summary>
    /// <param name="renews">Whether to replace all certificates of machines.</param>
    public void Complete(bool renews = false)
    {
        _keys.EnsureAll(plan);
        if (!plan.IsSecure)
            return;
        if (plan.MakesCertificates)
        {
            // A folder that was collected by hand lacks the certificate of a shared Logger, which then keeps its own.
            IEnumerable<ClusterHost> shared = plan.Attachments.Select(one => one.Host).Where(host => renews
                || NewMachines.Contains(host)
                || File.Exists(context.Folder.PathOf(ClusterCertificates.FileOf(host.Address))));
            IEnumerable<string> addresses =
                plan.Processes.Select(plan.AddressOf).Union(shared.Select(one => one.Address));
            var certificates = new ClusterCertificates(context, DateTimeOffset.UtcNow) { ClockError = _clockError };
            certificates.Ensure(addresses, renews);
            if (_clockError is not null)
                context.Warn($"{_clockError}, so no certificate is renewed");
        }
        PrometheusFolder.Write(context.Folder, plan.InService());
        // An operator's commands, such as members, concern the group that responds.
        new ConnectionFiles(plan, _keys.Folder, plan.InService().NodesOf(0)).WriteAddresses();
    }

    /// <summary>Copies to all machines, after <see cref="Complete"/>. Returns those where that failed.</summary>
    public async Task<IReadOnlyList<MachineFailure>> CopyAsync() =>
    [
        .. _leftOut,
        .. await target.CopyKeysAsync(plan, _leftOut.Select(failure => failure.Host)).ConfigureAwait(false),
    ];

    /// <summary>Does all three steps for a command that needs only some machines, and warns of the others.</summary>
    public async Task UpdateAsync(IEnumerable<ClusterHost> needed)
    {
        await CheckAsync(needed).ConfigureAwait(false);
        Complete();
        IReadOnlyList<MachineFailure> failures = await CopyAsync().ConfigureAwait(false);
        MachineFailure.ThrowIfAmong(failures, needed);
        MachineFailure.WarnOfOldKeys(failures, context);
    }

    // One machine that agrees is enough, because any other may have the wrong clock itself.
    private async Task<string?> CompareClocksAsync()
    {
        string? error = null;
        foreach (ClusterHost host in plan.Machines.Except(_leftOut.Select(failure => failure.Host)))
        {
            if (await target.ReadClockAsync(plan, host).ConfigureAwait(false) is not { } time)
                continue;
            if ((DateTimeOffset.UtcNow - time).Duration() <= ClusterCertificates.ClockErrorMax)
                return null;
            error = $"the clock of this machine says {DateTimeOffset.UtcNow:u}, and that of {host.Host} {time:u}";
        }
        return error;
    }
}
