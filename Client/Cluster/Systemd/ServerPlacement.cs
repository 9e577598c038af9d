using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Cluster;

/// <summary>Which machine a service runs on, and <c>launch -host</c>, which changes that.</summary>
internal static class ServerPlacement
{
    /// <summary>Refuses services that would lose two votes with one machine.</summary>
    public static void Check(ClusterPlan plan)
    {
        if (plan.Target != TargetKind.Systemd)
            return;
        foreach (ServerProcess node in plan.Nodes)
        {
            ClusterHost host = plan.HostOf(node)!;
            ServerProcess first = plan.NodesOf(node.Group).First(other => IsSame(plan.HostOf(other)!, host));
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

    /// <summary>A plan in which one server, which may be the next new one, is on a machine. No other moves.</summary>
    public static ClusterPlan With(ClusterPlan plan, ServerProcess server, ClusterHost host)
    {
        ClusterHost HostOf(ServerProcess process) => process == server ? host : plan.HostOf(process)!;
        ServerProcess[] servers = [.. plan.Processes.Union([server]).Where(process => process.Group == server.Group)];
        ClusterHost[] nodes = [.. servers.Where(process => !process.IsLogger).Select(HostOf)];
        ClusterHost[] loggers = [.. servers.Where(process => process.IsLogger).Select(HostOf)];
        List<ClusterHost> hosts = [.. nodes, .. loggers.Except(nodes)];
        // The founders' addresses no longer hold, so from now on an empty node can only join.
        var group = new GroupPlan(nodes.Length, Founders: 0, hosts);
        return plan with
        {
            Groups = [.. plan.Groups.Select((other, number) => number == server.Group ? group : other)],
            Loggers = Math.Max(plan.Loggers, loggers.Length),
            LoggerHosts = server.Group == 0 ? [.. loggers.Select(logger => hosts.IndexOf(logger))] : plan.LoggerHosts,
        };
    }

    /// <summary>
    /// Checks that a server may start on a machine, and shuts out its predecessor. Returns the plan with which to start
    /// it. Needs exclusive access.
    /// </summary>
    public static async Task<ClusterPlan> PrepareAsync(
        LaunchContext context, Launcher launcher, ServerProcess server, ClusterHost host, IEnumerable<Observation> seen)
    {
        ClusterPlan plan = With(launcher.Plan, server, host);
        BootRequest.CheckSize(plan);
        bool moves = launcher.Plan.Processes.Contains(server);
        if (moves)
            RequireVacancy(server, seen);
        IReadOnlyList<MachineFailure> failures =
            await new ServiceGuard(context, plan).CheckMachinesAsync().ConfigureAwait(false);
        MachineFailure.ThrowIfAmong(failures, [host]);
        await RequireNoDataAsync(context, plan, server).ConfigureAwait(false);
        if (moves)
            await RetireAsync(context, launcher, server).ConfigureAwait(false);
        return plan;
    }

    /// <summary>Disables a service. Its key ends too, so that a machine that is down now cannot rejoin later.</summary>
    public static async Task RetireAsync(LaunchContext context, Launcher launcher, ServerProcess server)
    {
        try
        {
            await launcher.Target.RetireAsync(launcher.Plan, server).ConfigureAwait(false);
        }
        catch (ChorusException error)
        {
            context.Warn($"{error.Message}. If that machine returns, run there: systemctl disable --now "
                + SystemdControl.UnitOf(server));
        }
        new ClusterKeys(context.Folder.Keys).Discard(server.Name);
    }

    private static bool IsSame(ClusterHost one, ClusterHost other) =>
        one.Host == other.Host || one.Address.Equals(other.Address, StringComparison.OrdinalIgnoreCase);

    // Such data may be another cluster's, whose server would then start and respond under this name.
    private static async Task RequireNoDataAsync(LaunchContext context, ClusterPlan plan, ServerProcess server)
    {
        var control = new SystemdControl(context.Folder);
        ClusterHost host = plan.HostOf(server)!;
        string[] state =
            await context.ShellOf(plan, host).RunAsync(control.Probe([server]), 1, context.Stop).ConfigureAwait(false);
        if (state is [ProcessScripts.Absent])
            return;
        throw ChorusException.Failed(
            "place_in_use", $"{host.Host} has an earlier {server.Name}, or its data",
            $"Stop {SystemdControl.UnitOf(server)} there, and move the contents of {control.DataOf(server)} away");
    }

    // Only the operator can say that the data on the old machine is given up.
    private static void RequireVacancy(ServerProcess server, IEnumerable<Observation> seen)
    {
        Status leader = seen.Where(one => one.ShowsLeader && one.Process.Group == server.Group)
            .Select(one => one.Status!).MaxBy(status => status.Term)!;
        Member? member = leader.Members.FirstOrDefault(one => one.Member.Id == server.Name)?.Member;
        if (member is null or { Incarnation: 0, Kind: Member.Types.Kind.Learner })
            return;
        string verb = server.IsLogger ? "remove" : "replace";
        string group = server.Group > 0 ? $" -group {GroupPlan.NameOf(server.Group)}" : "";
        throw ChorusException.Failed(
            "refused", $"{server.Name} is a member at {member.PeerAddress}, and its data does not move with it",
            $"Stop it if it runs, give up that data with Client members {verb} {server.Name}{group}, and repeat this");
    }
}
