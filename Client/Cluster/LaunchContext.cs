namespace Chorus.Client.Cluster;

/// <summary>What a command gives the launcher and its targets.</summary>
/// <param name="Folder">The folder of the cluster.</param>
/// <param name="Variable">Looks up an environment variable.</param>
/// <param name="Report">Prints a step that was done.</param>
/// <param name="Warn">Prints a line on standard error.</param>
/// <param name="Stop">Cancelled by Ctrl-C.</param>
internal sealed record LaunchContext(
    ClusterFolder Folder, Func<string, string?> Variable, Action<string> Report, Action<string> Warn,
    CancellationToken Stop)
{
    /// <summary>The default of <see cref="Wait"/>: opening a large state or pulling an image takes minutes.</summary>
    public const int WaitSecondsDefault = 600;

    /// <summary>How long to wait for processes that run but are not ready.</summary>
    public TimeSpan Wait { get; init; } = TimeSpan.FromSeconds(WaitSecondsDefault);

    /// <summary>Whether <see cref="Folder"/> is the one that commands use without -dir.</summary>
    public bool IsDefaultFolder { get; init; }

    /// <summary>Whether -yes was given.</summary>
    public bool IsConfirmed { get; init; }

    public string? SearchPath => Variable("PATH");

    public IClusterTarget TargetOf(ClusterPlan plan) => plan.Target == TargetKind.Kubernetes
        ? new KubernetesTarget(this)
        : new MachineTarget(this, plan.Target);

    /// <summary>The shell of a machine of a plan, or with null of this machine.</summary>
    public MachineShell ShellOf(ClusterPlan plan, ClusterHost? host) =>
        new(host, plan.Rsh, SearchPath, asRoot: plan.Target == TargetKind.Systemd);
}
