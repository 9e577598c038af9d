using Chorus.Client.Load;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Client.Commands;

/// <summary>
/// The keys with a prefix as they were at one position of the log. It lists them page by page while writes go on, and
/// then reads the changes from the first page to the last. Only the keys that have changed meanwhile take memory.
/// </summary>
/// <param name="cluster">The cluster or store.</param>
/// <param name="prefix">What the keys begin with.</param>
/// <param name="keysOnly">Whether the values are not needed.</param>
internal sealed class ConsistentListing(ClusterAccess cluster, byte[] prefix, bool keysOnly) : IDisposable
{
    // Small enough that a page delays the replica's other work by about a millisecond.
    private const int PageBytes = 256 << 10;
    private const int PageEntries = 4_000;

    private readonly SortedDictionary<ByteString, List<KeyChange>> _changes =
        new(Comparer<ByteString>.Create((one, other) => one.Span.SequenceCompareTo(other.Span)));

    private ListingSpool _spool = new();
    private long _timeMs;

    /// <summary>The index whose state it has; null in a sharded store, where each group has an index of its own.
    /// </summary>
    public ulong? Index { get; private set; }

    /// <summary>Whether a sharded store is refused.</summary>
    public bool NeedsOneIndex { get; init; }

    /// <summary>Reads the keys and their changes.</summary>
    /// <returns>The refusal of a store that cannot list its keys at all; otherwise null.</returns>
    /// <exception cref="ChorusException">A page or the changes cannot be read.</exception>
    public async Task<ClientResult?> FillAsync()
    {
        try
        {
            return await FillFromClusterAsync().ConfigureAwait(false);
        }
        catch (ChorusClientException error)
        {
            cluster.Stop.ThrowIfCancellationRequested();
            throw Explain(error);
        }
    }

    /// <summary>The keys in their order.</summary>
    public IEnumerable<KvEntry> ReadAll() =>
        Merge().OfType<KvEntry>().Where(entry => entry.ExpiresMs == 0 || (long)entry.ExpiresMs > _timeMs);

    public void Dispose() => _spool.Dispose();

    private static ChorusException Explain(ChorusClientException error) => error switch
    {
        ClientException refused => Answer.Explain(refused.Result),
        HistoryGapException gap => ChorusException.Failed(
            "gap", $"the log from index {gap.LostFrom} on was deleted during the listing",
            "Name longer prefixes, one after the other, or start the replicas with a higher -keep"),
        ChangesUnavailableException outage =>
            new ChorusException(ExitCodes.Unreachable, "unavailable", outage.Why, outage.Cure),
        WrongClusterException other => ChorusException.Failed("other_log", other.Why, "Check -servers, and try again"),
        _ => ChorusException.Failed("failed", error.Message),
    };

    private static ChorusException NoCommonIndex() => ChorusException.Failed(
        "refused", "the groups of a sharded store have no common point in time",
        "Export without -consistent, which still has every transaction whole");

    private static ByteString NextAfter(in ClientResult page) =>
        ByteString.CopyFrom(TopicCommand.FieldOf(page.Payload.Span, KvEntries.NextAfterFieldNumber));

    private static KvEntry? Apply(KvEntry? listed, List<KeyChange> changes) =>
        changes.Aggregate(listed is null ? null : KeyEntry.From(listed), StoreListing.Apply) is { } entry
            ? EntryJson.MessageOf(entry)
            : null;

    private async Task<ClientResult?> FillFromClusterAsync()
    {
        (ulong lowest, ulong highest) = (ulong.MaxValue, 0);
        Guid? clusterId = null;
        await foreach (ClientResult page in ListAsync(cluster.Send).ConfigureAwait(false))
        {
            if (page is { Code: Code.BadRequest, IsDenied: false })
                return page;
            Keep(page);
            if (cluster.IsSharded())
            {
                if (NeedsOneIndex)
                    throw NoCommonIndex();
                // One read of each group needs no changes, and therefore no group that has none of these keys.
                bool isOneRead = lowest == ulong.MaxValue && NextAfter(page).IsEmpty && !page.IsPieced;
                if (!isOneRead)
                    await FillFromGroupsAsync().ConfigureAwait(false);
                return null;
            }
            // Stale reads may come from several replicas, so a later page can be the older one.
            (lowest, highest) = (Math.Min(lowest, page.Index), Math.Max(highest, page.Index));
            clusterId ??= cluster.Routed?.First.ClusterId;
        }
        if (clusterId is { } first && first != cluster.Routed!.First.ClusterId)
            throw new WrongClusterException(first, "the cluster was replaced during the listing");
        Index = highest;
        if (lowest == highest)
            return null;
        var start = new FeedCursor(clusterId ?? Guid.Empty, new LogIndex(lowest), 0);
        var end = new ChangesEnd(start with { Index = new LogIndex(highest) }, null);
        FeedCursor reached = await ReadChangesAsync(start, end).ConfigureAwait(false);
        Index = reached.Others is null ? reached.Index.Value : null;
        if (Index is null && NeedsOneIndex)
            throw NoCommonIndex();
        return null;
    }

    private async IAsyncEnumerable<ClientResult> ListAsync(SendOperation send)
    {
        var query = new KvCommand
        {
            Operation = KvCommand.Types.Operation.List,
            Key = ByteString.CopyFrom(prefix),
            Limit = PageEntries,
            BytesMax = PageBytes,
            KeysOnly = keysOnly,
        };
        do
        {
            ClientResult page = await send(false, query.ToByteArray()).ConfigureAwait(false);
            yield return page;
            query.After = NextAfter(page);
        }
        while (!query.After.IsEmpty);
    }

    private void Keep(in ClientResult page)
    {
        cluster.Stop.ThrowIfCancellationRequested();
        if (!page.IsSuccess)
            throw Answer.Explain(page);
        _spool.Add(page.Payload.Span);
    }

    // A page of a sharded store names no index. So the listing begins again, between two readings of all groups' ends,
    // and is linearizable, so that no page is older than the first of those.
    private async Task FillFromGroupsAsync()
    {
        _spool.Dispose();
        _spool = new ListingSpool();
        ShardedStore before = await FindStoreAsync().ConfigureAwait(false);
        RoutedClient routed = cluster.Routed!;
        await foreach (ClientResult page in
            ListAsync((_, query) => routed.ReadAsync(query, ReadMode.Index, cluster.Stop)).ConfigureAwait(false))
            Keep(page);
        ShardedStore after = await FindStoreAsync().ConfigureAwait(false);
        await ReadChangesAsync(before.End, new ChangesEnd(after.End, after)).ConfigureAwait(false);
    }

    private async Task<ShardedStore> FindStoreAsync() =>
        await ShardedStore.FindAsync(cluster.Groups!, cluster.Stop).ConfigureAwait(false)
        ?? throw new ChangesUnavailableException("the cluster is no longer sharded", "Try again");

    private async Task<FeedCursor> ReadChangesAsync(FeedCursor position, ChangesEnd end)
    {
        var log = new PrefixChanges(cluster.Groups!, prefix, cluster.Routed!.First.Options.Timeout);
        await foreach (ChangeRecord record in log.ReadUntilAsync(position, end, cluster.Stop).ConfigureAwait(false))
        {
            if (!record.IsCertain)
            {
                throw ChorusException.Failed(
                    "outcome_unknown", "the log does not say whether a write during the listing took place",
                    "Try again");
            }
            position = record.Cursor;
            foreach (KeyChange change in record.Changes)
                Note(change);
        }
        _timeMs = log.TimeMicros / 1_000;
        return position;
    }

    private void Note(KeyChange change)
    {
        ByteString key = UnsafeByteOperations.UnsafeWrap(change.Key);
        if (!_changes.TryGetValue(key, out List<KeyChange>? changes))
            _changes[key] = changes = [];
        // Only these two depend on what the key held before.
        if (change.Operation is not (KvCommand.Types.Operation.Edit or KvCommand.Types.Operation.Increment))
            changes.Clear();
        changes.Add(change);
    }

    // Yields null for a key that a change has removed.
    private IEnumerable<KvEntry?> Merge()
    {
        using var changed = _changes.GetEnumerator();
        bool hasChanged = changed.MoveNext();
        foreach (KvEntry listed in _spool.ReadAll())
        {
            while (hasChanged && _changes.Comparer.Compare(changed.Current.Key, listed.Key) < 0)
            {
                yield return Apply(null, changed.Current.Value);
                hasChanged = changed.MoveNext();
            }
            if (!hasChanged || changed.Current.Key != listed.Key)
            {
                yield return listed;
                continue;
            }
            yield return Apply(listed, changed.Current.Value);
            hasChanged = changed.MoveNext();
        }
        for (; hasChanged; hasChanged = changed.MoveNext())
            yield return Apply(null, changed.Current.Value);
    }
}
