using System.Runtime.CompilerServices;
using Chorus.Common.Feed;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>
/// Reads every change of the keys with a prefix at the client ports of a cluster, or of all groups of a sharded store.
/// It needs only the right to read those keys, and reaches back as far as the replicas keep their logs. One reading at
/// a time.
/// </summary>
/// <param name="network">The cluster or store.</param>
/// <param name="prefix">What the keys begin with.</param>
/// <param name="timeout">The client's timeout.</param>
internal sealed class PrefixChanges(IShardNetwork network, byte[] prefix, TimeSpan timeout)
{
    private const long WaitMsMax = 500;
    private const long RetryMs = 100;

    // Shorter outages are elections, or the time that connecting takes.
    private const long OutageMsMin = 2_000;

    /// <summary>How long a log may be unavailable before that counts as an outage.</summary>
    public TimeSpan OutageAfter { get; } =
        TimeSpan.FromMilliseconds(Math.Max(timeout.TotalMilliseconds, OutageMsMin));

    /// <summary>The latest time of the log that a replica has named, in microseconds since 1970.</summary>
    public long TimeMicros { get; private set; }

    /// <summary>Finds the present end of the log, or of each group's log, linearizably.</summary>
    /// <param name="clusterId">The cluster, in case it is not sharded.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <exception cref="ChorusClientException">The cluster, or one of its groups, does not answer.</exception>
    public async Task<ChangesEnd> FindEndAsync(Guid clusterId, CancellationToken cancellation)
    {
        // DiskStorage takes only numbers as keys, and a caller with a prefix limit only its own keys.
        ClientResult now = await ReadIndexAsync("0"u8.ToArray(), cancellation).ConfigureAwait(false);
        if (now.IsDenied && prefix.Length > 0)
            now = await ReadIndexAsync(prefix, cancellation).ConfigureAwait(false);
        cancellation.ThrowIfCancellationRequested();
        if (now.IsDenied || now.Code == Code.NotLeader)
            throw new ClientException(now);
        // This comes second, so that the index of a cluster that is being sharded is not taken for the store's.
        if (await ShardedStore.FindAsync(network, cancellation).ConfigureAwait(false) is { } store)
            return new ChangesEnd(store.End, store);
        return new ChangesEnd(new FeedCursor(clusterId, new LogIndex(now.EnsureAnswered().Index), 0), null);
    }

    /// <summary>Yields the commands after a cursor, and each advance of the cursor, until it is cancelled.</summary>
    /// <param name="after">The position after which to read.</param>
    /// <param name="layout">The map, if the store is known to be sharded.</param>
    /// <param name="noteOutage">Gets the outage, or null, after each response. The reading keeps trying.</param>
    /// <param name="cancellation">Ends it.</param>
    /// <exception cref="HistoryGapException">The replica no longer keeps the next changes.</exception>
    /// <exception cref="WrongClusterException">The cursor belongs to another log.</exception>
    /// <exception cref="ClientException">The servers refuse the query.</exception>
    public IAsyncEnumerable<ChangeRecord> FollowAsync(
        FeedCursor after, ShardLayout? layout, Action<ChangesUnavailableException?> noteOutage,
        CancellationToken cancellation) => ReadAsync(after, layout, null, noteOutage, cancellation);

    /// <summary>The same, but it ends at or soon after an end, and throws an outage.</summary>
    public IAsyncEnumerable<ChangeRecord> ReadUntilAsync(
        FeedCursor after, ChangesEnd end, CancellationToken cancellation) =>
        ReadAsync(after, end.Store?.Layout, end, ThrowOutage, cancellation);

    private static void ThrowOutage(ChangesUnavailableException? outage)
    {
        if (outage is not null)
            throw outage;
    }

    private ValueTask<ClientResult> ReadIndexAsync(byte[] key, CancellationToken cancellation) => network.ReadAsync(
        null, KvClient.Encode(KvCommand.Types.Operation.Get, key, default),
        new ShardCall(ReadMode.Index, null, cancellation));

    private async IAsyncEnumerable<ChangeRecord> ReadAsync(
        FeedCursor after, ShardLayout? layout, ChangesEnd? end, Action<ChangesUnavailableException?> noteOutage,
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        var merged = new ShardedChanges(after);
        if (layout is not null)
            merged.Learn(layout);
        else if (after.Others is not null)
            throw new WrongClusterException(after.ClusterId, "the cursor is of a sharded store, and this is none");
        Dictionary<Guid, Task<Reply>> asked = [];
        Dictionary<Guid, Trouble> troubles = [];
        using var abandon = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        try
        {
            while (end?.IsReachedBy(merged.Cursor) != true)
            {
                foreach (FeedCursor log in merged.Logs)
                {
                    Guid id = log.ClusterId;
                    if (asked.ContainsKey(id) || merged.IsWaiting(id))
                        continue;
                    ulong until = end?.Cursor.In(id)?.Index.Value ?? 0;
                    asked[id] = AskAsync(merged.GroupOf(id), log, until, troubles.ContainsKey(id), abandon.Token);
                }
                Task<Reply> first = await Task.WhenAny(asked.Values).ConfigureAwait(false);
                Reply reply = await first.ConfigureAwait(false);
                cancellation.ThrowIfCancellationRequested();
                asked.Remove(reply.After.ClusterId);
                if (Take(reply, merged) is { } cause)
                {
                    troubles.TryAdd(reply.After.ClusterId, new Trouble(reply.AskedAtMs, cause));
                    await LookForLeaverAsync(merged, reply.After, cancellation).ConfigureAwait(false);
                }
                else
                {
                    troubles.Remove(reply.After.ClusterId);
                }
                while (merged.TryTake(out ChangeRecord record))
                    yield return record;
                noteOutage(OutageAmong(troubles, merged));
            }
        }
        finally
        {
            await abandon.CancelAsync().ConfigureAwait(false);
        }
    }

    private async Task<Reply> AskAsync(
        ShardGroup? group, FeedCursor after, ulong until, bool isRetry, CancellationToken cancellation)
    {
        if (isRetry)
            await network.DelayAsync(RetryMs, cancellation).ConfigureAwait(false);
        var query = new ChangesQuery
        {
            ClusterId = ByteString.CopyFrom(after.ClusterId == Guid.Empty ? [] : after.ClusterId.ToByteArray()),
            AfterIndex = after.Index.Value,
            AfterChain = after.Chain,
            WaitMs = (uint)Math.Min(WaitMsMax, timeout.TotalMilliseconds / 2),
            UntilIndex = until > after.Index.Value ? until : 0,
        };
        byte[] command = ChangesCodec.EncodeQuery(prefix, query);
        long askedAtMs = network.NowMs;
        ClientResult result =
            await network.ReadAsync(group, command, new ShardCall(Cancellation: cancellation)).ConfigureAwait(false);
        return new Reply(after, Math.Max(after.Index.Value, until), askedAtMs, result);
    }

    // Returns why the log cannot be read at present; null if it can.
    private ChangesUnavailableException? Take(Reply reply, ShardedChanges merged)
    {
        (ClientResult result, Guid clusterId) = (reply.Result, reply.After.ClusterId);
        if (result.IsOtherCluster)
            throw new WrongClusterException(clusterId, result.Message);
        if (result.IsDenied || result.Code == Code.BadRequest)
            throw new ClientException(result);
        string place = merged.GroupOf(clusterId) is { } group ? $"group {group.Name}: " : "";
        if (!result.IsOk)
            return new ChangesUnavailableException(place + result.Message, result.Cure);
        ChangesPage page = ChangesPage.Parser.ParseFrom(result.Payload.Span);
        if (page.State == ChangesPage.Types.State.Gap)
        {
            var gap = new FollowerGap(reply.After.Index.Next, new LogIndex(page.FirstIndex), "");
            throw new HistoryGapException(clusterId, gap);
        }
        if (page.State != ChangesPage.Types.State.Read)
        {
            throw new WrongClusterException(
                clusterId, $"{place}the servers have another log than that of the cursor {reply.After}");
        }
        TimeMicros = Math.Max(TimeMicros, page.TimeMicros);
        foreach (ChangeRecord record in ChangesCodec.Decode(page, reply.After))
            merged.Add(record);
        if (page.AppliedIndex >= reply.NeededIndex)
            return null;
        return new ChangesUnavailableException(
            $"{place}index {reply.NeededIndex} is beyond the end of the log, which is {page.AppliedIndex}",
            "Check the position; Client status shows how far each replica is");
    }

    // A group that has left may be switched off, and only the home's map says that it has left.
    private async Task LookForLeaverAsync(ShardedChanges merged, FeedCursor silent, CancellationToken cancellation)
    {
        if (merged.Layout is not { } known)
            return;
        try
        {
            var calls = new ShardCalls(network, cancellation);
            ShardLayout layout = (await calls.MapAsync(known.Home).ConfigureAwait(false)).Layout;
            network.Learn(layout);
            merged.Learn(layout);
        }
        catch (ShardException)
        {
            // The reading of the home's log reports its outages.
        }
        if (merged.GroupOf(silent.ClusterId) is { Gone: true } gone && silent.Index.Value < gone.ReleaseIndex)
        {
            var gap = new FollowerGap(silent.Index.Next, new LogIndex(gone.ReleaseIndex + 1), "");
            throw new HistoryGapException(silent.ClusterId, gap);
        }
    }

    private ChangesUnavailableException? OutageAmong(Dictionary<Guid, Trouble> troubles, ShardedChanges merged)
    {
        foreach (FeedCursor log in merged.Logs)
        {
            if (troubles.TryGetValue(log.ClusterId, out Trouble? trouble)
                && network.NowMs - trouble.SinceMs >= OutageAfter.TotalMilliseconds)
                return trouble.Cause;
        }
        return null;
    }

    /// <param name="After">The position of the query.</param>
    /// <param name="NeededIndex">An index that the log must have.</param>
    /// <param name="AskedAtMs">When the query was sent.</param>
    /// <param name="Result">The response.</param>
    private sealed record Reply(FeedCursor After, ulong NeededIndex, long AskedAtMs, ClientResult Result);

    /// <summary>The first of an unbroken run of failed queries for one log.</summary>
    private sealed record Trouble(long SinceMs, ChangesUnavailableException Cause);
}

/// <summary>Where the log of a cluster, or the logs of a store's groups, ended at one time.</summary>
/// <param name="Cursor">That position.</param>
/// <param name="Store">The store, if it is sharded.</param>
internal sealed record ChangesEnd(FeedCursor Cursor, ShardedStore? Store)
{
    /// <summary>Whether a reader at a position has seen every change up to this end.</summary>
    public bool IsReachedBy(FeedCursor position) => Store?.IsReachedBy(position) ?? position.Index >= Cursor.Index;
}
