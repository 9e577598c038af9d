using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Google.Protobuf;

namespace Chorus.Client.Shards;

/// <summary>Keeps a group out of a store whose Logger would miss its writes.</summary>
internal static class LoggerCoverage
{
    /// <param name="store">The connection to the store.</param>
    /// <param name="name">That of the joining group.</param>
    /// <param name="addresses">Its client addresses.</param>
    /// <param name="warn">Takes a warning.</param>
    /// <exception cref="ShardException">A Logger cannot record the group, which has none of its own.</exception>
    public static async Task CheckAsync(ClusterAccess store, string name, string[] addresses, Action<string> warn)
    {
        ClusterStatus own = await store.AskClusterAsync().ConfigureAwait(false);
        LoggerStatus[] loggers = [.. own.Loggers.Where(logger => ShardsOf(logger) != RecordedShards.OwnOnly)];
        if (loggers.Length == 0 || store.Groups!.Connect(RebindSurvey.At(name, addresses)) is not { } client)
            return;
        await using ChorusClient closed = client;
        ClusterStatus joining = await ClusterStatus
            .AskAsync(address => ClusterProbe.AskStatusAsync(client, address, store.Stop), addresses, only: false)
            .ConfigureAwait(false);
        joining = await joining.WithLoggersAsync(store.Describe).ConfigureAwait(false);
        // The join itself explains why nobody answers.
        if (!joining.Answered.Any() || joining.Loggers.Count > 0)
            return;
        if (Array.Find(loggers, logger => ShardsOf(logger) == RecordedShards.ListedOnly) is { } listing)
        {
            throw new ShardException(
                $"Logger {listing.Id} records several clusters, so it would miss the writes of group {name}",
                "Give this store a Logger process of its own, or first add the new cluster to that Logger's lists");
        }
        if (joining.Answered.All(node => node.Status!.JoinAddress.Length == 0))
        {
            throw new ShardException(
                $"no member of that cluster accepts joins, so Logger {loggers[0].Id} would miss its writes",
                "Start at least one of its members with -hjoin");
        }
        CheckUnknown(loggers, name, warn);
    }

    /// <summary>Judges the Loggers that do not say which shards they record.</summary>
    /// <remarks>
    /// One of an earlier release would never report that it misses a shard. A silent one does when it is back, so it
    /// need not keep the store from growing.
    /// </remarks>
    internal static void CheckUnknown(IEnumerable<LoggerStatus> loggers, string name, Action<string> warn)
    {
        foreach (LoggerStatus logger in loggers.Where(logger => ShardsOf(logger) == RecordedShards.Unknown))
        {
            if (logger.Following is { Details.IsEmpty: false })
            {
                throw new ShardException(
                    $"Logger {logger.Id} runs an earlier release, which may miss the writes of group {name}",
                    "Upgrade that Logger first");
            }
            warn($"Logger {logger.Id ?? logger.Address} does not say whether it will record group {name}. "
                + "Once it runs, see Client status -check");
        }
    }

    private static RecordedShards ShardsOf(LoggerStatus logger) =>
        ServerDetails.Parser.ParseOrNull((logger.Following?.Details ?? ByteString.Empty).Span)?.Shards ?? default;
}
