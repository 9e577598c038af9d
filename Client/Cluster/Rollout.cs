using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Why servers are started.</summary>
internal enum RolloutKind
{
    /// <summary>The whole cluster starts or continues.</summary>
    Boot,

    /// <summary>A new cluster starts from a backup.</summary>
    Restore,

    /// <summary>Single servers start, with the programs that their peers have.</summary>
    Launch,

    /// <summary>Servers restart with other flags.</summary>
    Reconfigure,

    /// <summary>Servers restart with other flags and programs.</summary>
    Upgrade,
}

/// <summary>The start or restart of some servers, which a target first checks and then installs.</summary>
/// <param name="Kind">Why they start.</param>
/// <param name="Before">The plan in force; null for a new cluster.</param>
/// <param name="Plan">The plan with which they start.</param>
/// <param name="Servers">The servers.</param>
internal sealed record Rollout(
    RolloutKind Kind, ClusterPlan? Before, ClusterPlan Plan, IReadOnlyList<ServerProcess> Servers)
{
    /// <summary>The content of -logger-env; null if it stays as it is.</summary>
    public string? LoggerEnvironment { get; init; }

    /// <summary>Whether the present data will be set aside, so that the flags need not fit it.</summary>
    public bool DiscardsData { get; init; }

    /// <summary>Nodes that are known to be at their addresses, and that the servers should therefore join.</summary>
    public IReadOnlyList<ServerProcess> Contacts { get; init; } = [];

    public bool Restarts => Kind is RolloutKind.Reconfigure or RolloutKind.Upgrade;

    public IEnumerable<ClusterHost> Machines => Servers.Select(Plan.HostOf).OfType<ClusterHost>().Distinct();

    /// <summary>The machines on which it may create the cluster's folder.</summary>
    public IEnumerable<ClusterHost> NewMachines => Restarts ? [] : Machines;

    /// <summary>The error for a server whose <c>-check-flags</c> has failed with some output.</summary>
    public static ChorusException Refusal(ServerProcess server, string who, string output) => ChorusException.Failed(
        "process_ended", $"{who} would not start: {ProgramResult.LastLines(output).TrimEnd('.')}",
        server.IsLogger
            ? "These settings were not stored. A flag for the Loggers alone needs the prefix logger-"
            : "These settings were not stored");

    /// <summary>
    /// The servers whose settings have never run in their place. Only these are tried out, because a server that cannot
    /// start again must not keep the others down.
    /// </summary>
    public IEnumerable<ServerProcess> Untried()
    {
        ClusterPlan? tried = Restarts ? null : Before?.InService();
        return Servers.Where(server => tried?.Find(server) is not { } known || known.Host != Plan.HostOf(server));
    }
}
