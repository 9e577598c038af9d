using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Which machine a service runs on.</summary>
internal static class ServerPlacement
{
    /// <summary>Refuses services that would lose two votes with one machine.</summary>
    public static void Check(ClusterPlan plan)
    {
        ClusterPlan members = plan.WithoutOutsiders();
        foreach (ServerProcess node in members.Nodes)
        {
            ClusterHost host = plan.HostOf(node)!;
            ServerProcess first = members.NodesOf(node.Group).First(other => IsSame(plan.HostOf(other)!, host));
            FlagChecks.Require(
                first == node, $"{first.Name} and {node.Name} would both run on {host.Address}, and fail together",
                "Give each node a machine of its own");
        }
        foreach (ClusterHost host in plan.Machines)
        {
            ClusterHost first = plan.Machines.First(other => IsSame(other, host));
            FlagChecks.Require(
                first == host, $"'{first.Host} {first.Address}' and '{host.Host} {host.Address}' are one machine",
                "Write it in the same way everywhere");
            FlagChecks.Require(
                plan.Machines.Count() == 1 || !new HostEndpoint(host.Address, plan.Port).IsLoopback,
                $"the other machines cannot reach {host.Host} at {host.Address}", "Add its address after a space");
        }
    }

    /// <summary>A plan in which one server, which may be new, is on a machine. No other moves.</summary>
    public static ClusterPlan With(ClusterPlan plan, ServerProcess server, ClusterHost host)
    {
        plan = plan.With(server);
        plan = plan.With(plan.Find(server)! with { Host = host });
        ClusterHost[] hosts = [.. plan.Where(other => other.Process.Group == server.Group).Machines];
        // The founders' addresses may no longer hold, so from now on an empty node can only join.
        return plan.WithGroup(server.Group, plan.Groups[server.Group] with { Founders = 0, Hosts = hosts });
    }

    public static bool IsSame(ClusterHost one, ClusterHost other) =>
        one.Host == other.Host || one.Address.Equals(other.Address, StringComparison.OrdinalIgnoreCase);
}
