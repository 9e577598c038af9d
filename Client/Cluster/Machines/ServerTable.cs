using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>What <c>list</c> prints of servers on machines.</summary>
internal static class ServerTable
{
    /// <summary>The console of the first node that responds, or else of one that runs; null if none does.</summary>
    public static string? PageOf(ClusterPlan plan, IEnumerable<Observation> seen)
    {
        Observation? node = seen.Where(one => one is { Process.IsLogger: false, State: ProcessState.Running })
            .OrderByDescending(one => one.Responds).FirstOrDefault();
        return node is null ? null : PageOf(plan, node.Process);
    }

    public static string Of(ClusterPlan plan, IReadOnlyList<Observation> seen, string? keyring)
    {
        int width = Math.Max(8, seen.Max(one => one.Process.Name.Length));
        string Row(string node, string address, string process, string role, string applied) =>
            $"{node.PadRight(width)} {address,-22} {process,-11} {role,-10} {applied}";
        List<string> lines = [Row("NODE", "ADDRESS", "PROCESS", "ROLE", "APPLIED")];
        foreach (Observation one in seen)
        {
            string address = ServerQueries.AddressOf(plan, one.Process);
            string applied = one.Status is { } status ? $"{status.AppliedIndex}" : "-";
            lines.Add(Row(one.Process.Name, address, ProcessOf(one), RoleOf(one), applied));
        }
        lines.AddRange(plan.Guests.Select(one => $"guest of {one.Logger.Name}: {one.Name}, for {one.OtherFolder}"));
        lines.AddRange(plan.Attachments.Select(one =>
            $"attached: {one.Name} at {one.EndpointOf(one.Ports.Transfer)} in {one.Logger.Name} of {one.OtherFolder}"));
        lines.Add(
            PageOf(plan, seen) is { } page ? $"console: {page}{NeedsOf(plan)}" : "console: none, because no node runs");
        lines.AddRange(plan.InService().Loggers.Select(logger => $"archive of {logger.Name}: {PageOf(plan, logger)}"));
        if (plan.Kafka > 0)
        {
            IEnumerable<string> kafka =
                plan.InService().NodesOf(0).Select(node => plan.EndpointOf(node, ports => ports.Kafka));
            lines.Add($"Kafka's clients: {string.Join(',', kafka)}");
        }
        if (keyring is not null)
            lines.Add($"{(plan.IsSecure ? "operators" : "clients")} need: export {Keyring.FolderVariable}={keyring}");
        return string.Join('\n', lines);
    }

    private static string PageOf(ClusterPlan plan, ServerProcess server) =>
        $"{(plan.HasTls ? "https" : "http")}://{plan.EndpointOf(server, ports => ports.Http)}/";

    private static string ProcessOf(Observation seen) => seen.State switch
    {
        ProcessState.Running => $"{seen.ProcessId}",
        ProcessState.Stopped => "not running",
        ProcessState.Unreachable => "unreachable",
        _ => "restarting",
    };

    private static string RoleOf(Observation seen) => seen switch
    {
        { Process.IsLogger: true } => "logger",
        { Status: { } status } => status.Role.ToLowerInvariant(),
        { State: ProcessState.Stopped } => "-",
        _ => "no answer",
    };

    private static string NeedsOf(ClusterPlan plan)
    {
        if (!ServerFlags.NeedsTokens(plan))
            return "";
        return plan.MakesKeys && !plan.HasTls ? " (needs a token, and -tls-cert on the servers)" : " (needs a token)";
    }
}
