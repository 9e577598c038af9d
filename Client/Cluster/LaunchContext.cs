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

    /// <summary>Whether a server may be removed although it may hold the last copy of messages.</summary>
    public bool AcceptsDataLoss { get; init; }

    /// <summary>The connections of this command, which closes them at its end.</summary>
    public SshConnections Connections { get; } = new();

    public string? SearchPath => Variable("PATH");

    public ClusterTarget TargetOf(ClusterPlan plan) => plan.Target switch
    {
        TargetKind.Local => new LocalTarget(this),
        TargetKind.Ssh => new SshTarget(this),
        TargetKind.Systemd => new SystemdTarget(this),
        _ => new KubernetesTarget(this),
    };
}
