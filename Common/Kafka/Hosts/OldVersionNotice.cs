using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Microsoft.Extensions.Logging;

namespace Chorus.Kafka.Hosts;

/// <summary>
/// Says at a server's start what an older command version costs Kafka's clients. They may never send a request that
/// switches a newer one on, and nothing else would show that their topics take many times the space.
/// </summary>
internal static partial class OldVersionNotice
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250);

    /// <summary>Waits until the replica knows its cluster's version, and logs at most one line.</summary>
    public static async Task LogAsync(ReplicaView view, ILogger logger, CancellationToken stop)
    {
        while (true)
        {
            await Task.Delay(Pause, stop).ConfigureAwait(false);
            if (view.Newest is not { HasCaughtUp: true, Status: var status })
                continue;
            if (CostsAt(status.EnabledCommandVersion, new Guid(status.ClusterId.Span)) is { } costs)
                LogCosts(logger, status.EnabledCommandVersion, costs, CommandVersions.Newest);
            return;
        }
    }

    /// <summary>What Kafka's clients lack in a cluster; null if nothing.</summary>
    public static string? CostsAt(uint enabled, Guid cluster)
    {
        // The first transaction switches the founding version on, and an eager cluster does not even wait for that.
        uint reachable = Math.Max(enabled, ClusterIds.FoundingVersionOf(cluster));
        List<string> costs = [];
        if (enabled < CommandVersions.Settings && !ClusterIds.IsEager(cluster))
            costs.Add("new topics drop the compression of Kafka's producers");
        if (reachable < CommandVersions.Compaction)
            costs.Add("compacted topics are refused");
        if (reachable < CommandVersions.Transactions)
            costs.Add("transactions and group.protocol=consumer are refused");
        else if (reachable < CommandVersions.LargeTransactions)
            costs.Add($"a Kafka transaction holds only {TransactionRules.Version7BytesMax >> 20} MiB");
        return costs.Count == 0 ? null : string.Join(", and ", costs);
    }

    [LoggerMessage(4490, LogLevel.Information, "-kafka: the cluster has command version {Version}, so {Costs}. "
        + "Run Client command-version {Newest}, or found a new cluster with -init-newest")]
    private static partial void LogCosts(ILogger logger, uint version, string costs, byte newest);
}
