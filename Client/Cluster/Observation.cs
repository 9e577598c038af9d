using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;

namespace Chorus.Client.Cluster;

/// <summary>What is known about a process.</summary>
internal enum ProcessState
{
    Running,

    /// <summary>Its machine or Kubernetes reported that it does not run.</summary>
    Stopped,

    /// <summary>Kubernetes or systemd is about to start it.</summary>
    Pending,

    /// <summary>Kubernetes or systemd keeps trying to start it, without success.</summary>
    Failing,

    /// <summary>Its machine did not respond, so it may or may not run.</summary>
    Unreachable,
}

/// <summary>What was seen of a process at one moment.</summary>
internal sealed record Observation(ServerProcess Process, ProcessState State)
{
    public int? ProcessId { get; init; }

    /// <summary>Whether it is stopped and has a data directory.</summary>
    public bool HasData { get; init; }

    /// <summary>The node's response; null if there was none, or the target cannot ask.</summary>
    public Status? Status { get; init; }

    /// <summary>The id of the node's cluster; empty if it has not responded, or has none yet.</summary>
    public string ClusterId => ClusterStatus.HasCluster(Status) ? StatusJson.ClusterIdText(Status!.ClusterId) : "";

    /// <summary>Whether it responds to requests.</summary>
    public bool Responds { get; init; }

    /// <summary>Whether it responds, and takes part in a cluster with a leader.</summary>
    public bool IsReady { get; init; }

    /// <summary>Whether it shows that its group has a leader.</summary>
    public bool ShowsLeader { get; init; }

    /// <summary>The status of the leader if it is not an observed node, such as one that was started by hand.
    /// </summary>
    public Status? OtherLeader { get; init; }

    /// <summary>The status of the leader that it shows; null if it shows none, or the target cannot ask.</summary>
    public Status? Leader => ShowsLeader ? OtherLeader ?? Status : null;

    /// <summary>Why it is unreachable, pending or failing.</summary>
    public string Reason { get; init; } = "";

    /// <summary>Whether it is known not to run.</summary>
    public bool IsDown => State is not (ProcessState.Running or ProcessState.Unreachable);

    /// <summary>Whether it is down, and waiting for it is of no use.</summary>
    public bool HasEnded => State is ProcessState.Stopped or ProcessState.Failing;

    /// <summary>The status of a group's newest leader; null without one, or if the target cannot ask.</summary>
    public static Status? LeaderOf(IEnumerable<Observation> seen, int group) =>
        seen.Where(one => one.Process.Group == group).Select(one => one.Leader).MaxBy(leader => leader?.Term);

    public static bool HasLeader(IEnumerable<Observation> seen, int group) =>
        seen.Any(one => one.ShowsLeader && one.Process.Group == group);

    /// <summary>Refuses a change that needs all machines.</summary>
    public static void RequireReachable(IEnumerable<Observation> seen, string cure)
    {
        if (seen.FirstOrDefault(one => one.State == ProcessState.Unreachable) is { } unknown)
            throw ChorusException.Failed("machine_unreachable", unknown.Reason, cure);
    }

    /// <summary>Refuses a change that needs a leader.</summary>
    public static void RequireLeader(IEnumerable<Observation> seen, int group, string message)
    {
        if (!HasLeader(seen, group))
            throw new ChorusException(ExitCodes.Unreachable, "no_leader", message, "Start the stopped nodes first");
    }
}
