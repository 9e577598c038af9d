using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;

namespace Chorus.Doors;

/// <summary>What <c>stats</c> and <c>flush_all</c> must know about a store that may be sharded.</summary>
internal static class StoreFacts
{
    private static readonly TimeSpan CountTimeout = TimeSpan.FromSeconds(2);

    /// <summary>The keys of all groups; null if one does not respond in time.</summary>
    /// <param name="store">The door's client.</param>
    /// <param name="countOwn">Counts the keys of this replica, which are all keys of a store without shards.</param>
    public static async Task<long?> CountKeysAsync(KvClient store, Func<int> countOwn)
    {
        using var timeout = new CancellationTokenSource(CountTimeout);
        var calls = new ShardCalls(store.Routed.Groups, timeout.Token);
        try
        {
            ShardReport own = await calls.ReportAsync(null, isStale: true).ConfigureAwait(false);
            if (own.State is null || ShardLayout.Parse(own.State.Map) is not { } layout)
                return countOwn();
            ShardOverview overview =
                await ShardOverview.AskAsync(calls, layout, checksWrites: false).ConfigureAwait(false);
            GroupOverview[] groups = [.. overview.Groups.Where(group => group.Slots > 0)];
            return groups.All(group => group.Keys is not null) ? groups.Sum(group => (long)group.Keys!.Value) : null;
        }
        catch (Exception error) when (error is ShardException or OperationCanceledException)
        {
            return store.Routed.IsSharded ? null : countOwn();
        }
    }

    /// <summary>The highest version that a value which was written before a write can have.</summary>
    /// <param name="store">The door's client.</param>
    /// <param name="written">The version of that write.</param>
    /// <exception cref="ClientException">The cluster did not respond.</exception>
    public static async Task<ulong> VersionBeforeAsync(KvClient store, ulong written)
    {
        // The client may not know yet that the store is sharded, where each slot counts versions of its own.
        ClientResult report = await store.Client.ReadAsync(ShardCommand.Report(), ReadMode.Index).ConfigureAwait(false);
        if (!report.IsAnswer && report.Code != Code.BadRequest)
            throw new ClientException(report);
        return report.IsOk && ShardReport.Parser.ParseOrNull(report.Payload.Span)?.State is not null
            ? ulong.MaxValue
            : written;
    }
}
