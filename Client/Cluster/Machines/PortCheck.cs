using System.Net.Sockets;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>
/// Refuses ports that are in use. The server of another cluster could respond in place of one that is about to fail,
/// and a restart must not stop a server that could not start again.
/// </summary>
internal static class PortCheck
{
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(4);

    /// <summary>Tries the ports that a server will open, and does not have open now.</summary>
    public static async Task RunAsync(Rollout rollout, Observation seen, CancellationToken stop)
    {
        ClusterPlan plan = rollout.Plan;
        ServerProcess process = seen.Process;
        IEnumerable<int> ports = plan.AllPortsOf(process);
        if (seen.State != ProcessState.Stopped)
            ports = rollout.Before?.Find(process) is null ? [] : ports.Except(rollout.Before.AllPortsOf(process));
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(stop);
        deadline.CancelAfter(ConnectTimeout);
        int[] used = await Task.WhenAll(ports.Select(async port =>
        {
            using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
            await socket.ConnectAsync(plan.AddressOf(process), port, deadline.Token).AsTask()
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return socket.Connected && !Equals(socket.LocalEndPoint, socket.RemoteEndPoint) ? port : 0;
        })).ConfigureAwait(false);
        int taken = used.FirstOrDefault(port => port > 0);
        if (taken > 0)
        {
            throw ChorusException.Failed(
                "address_in_use", $"port {taken} is in use on {plan.AddressOf(process)}, and {process.Name} needs it",
                CureOf(plan, isKafka: taken == plan.PortsOf(process).Kafka));
        }
    }

    private static string CureOf(ClusterPlan plan, bool isKafka)
    {
        const string Stop = "Stop the program that listens there";
        if (plan.HasCompactPorts)
            return "Choose another port_start with -config";
        if (isKafka)
            return $"{Stop}, or give {(plan.HasFormed ? "upgrade" : "this command")} another -kafka; 0 means none";
        return plan.HasFormed ? Stop : $"{Stop}, or choose other ports with -port";
    }
}
