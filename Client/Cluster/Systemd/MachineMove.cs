namespace Chorus.Client.Cluster;

/// <summary>How the servers find each other after a machine has got a new address.</summary>
/// <remarks>
/// A member that has moved tells any other node, and the rest learn it from the log. But the other machines may have
/// moved too, and their processes may still run, at addresses that are gone. So only a response counts.
/// </remarks>
/// <param name="Plan">The plan with the new address.</param>
/// <param name="Moved">The servers of that machine.</param>
/// <param name="Others">All other servers.</param>
internal sealed record MachineMove(ClusterPlan Plan, ServerProcess[] Moved, IReadOnlyList<Observation> Others)
{
    /// <summary>The servers that are known to be at the addresses of the plan.</summary>
    public ServerProcess[] Contacts => [.. Responding, .. Moved];

    /// <summary>Whether a Logger may know the present address of no node.</summary>
    public bool IsOnlyContact => Moved.Any(IsOfHome) && !Responding.Any(IsOfHome);

    /// <summary>The Loggers that then need a restart. One that shares a machine with a node must have moved.</summary>
    public IEnumerable<ServerProcess> StrandedLoggers => Others
        .Where(one => IsOnlyContact && one.State != ProcessState.Unreachable).Select(one => one.Process)
        .Where(one => Plan.ProcessesOn(Plan.HostOf(one)!).All(other => other.IsLogger));

    private IEnumerable<ServerProcess> Responding => Others.Where(one => one.Responds).Select(one => one.Process);

    private static bool IsOfHome(ServerProcess server) => server is { IsLogger: false, Group: 0 };
}
