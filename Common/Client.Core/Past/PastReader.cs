using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Answers questions about the past of keys. Each answer is whole, or a <see cref="PastException"/> says what is
/// missing. docs/design/past.md explains it. Thread-safe.
/// </summary>
internal sealed class PastReader(IPastServers servers)
{
    /// <summary>As many changes as fit into the pages of the servers.</summary>
    public const int WholePages = int.MaxValue;

    // A question begins again if the shard map has changed, and fails after so many maps.
    private const int MapsMax = 20;

    /// <summary>The entry of a key at a moment; null if there was none.</summary>
    public Task<KvEntry?> GetAsync(byte[] key, Moment at, CancellationToken cancellation) =>
        AskAsync(new PastKeys(key, IsExact: true), at, needsState: true, FindEntryAsync, cancellation);

    /// <summary>The entries with a prefix at a moment, in the order of their keys. It holds all in memory.</summary>
    public Task<List<KvEntry>> ListAsync(byte[] prefix, Moment at, CancellationToken cancellation) => AskAsync(
        new PastKeys(prefix, IsExact: false), at, needsState: true, question => new PastState(question).ReadAsync(),
        cancellation);

    /// <summary>Begins to read a history.</summary>
    /// <param name="keys">Of which keys.</param>
    /// <param name="from">The first index or time; null: the beginning of the cluster.</param>
    /// <param name="to">The last index, or the time before which it ends; null: now.</param>
    /// <param name="isNewestFirst">The order.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public Task<PastChanges> OpenAsync(
        PastKeys keys, Moment? from, Moment? to, bool isNewestFirst, CancellationToken cancellation) =>
        AskAsync(keys, to ?? Moment.Now, needsState: false, async question =>
        {
            Moment.CheckOrder(from, to);
            question.Check(from);
            List<PastRange> ranges = [];
            foreach (ShardGroup? group in await question.FindGroupsAsync(from).ConfigureAwait(false))
            {
                PastEnd end = await question.EndOfAsync(group).ConfigureAwait(false);
                MomentResolver resolver = await question.ResolverOfAsync(group).ConfigureAwait(false);
                ulong after =
                    from is null ? group?.JoinIndex ?? 0 : await resolver.FindStartAsync(from).ConfigureAwait(false);
                ranges.Add(new PastRange(end.Log, Math.Min(after, end.Index), end.Index));
            }
            return new PastChanges(keys, ranges, isNewestFirst) { Explain = question.WithLatestBeginningAsync };
        }, cancellation);

    /// <summary>The index of the first write at or after a moment, for a watch of a prefix.</summary>
    public Task<ulong> FindIndexAsync(byte[] prefix, Moment from, CancellationToken cancellation) =>
        AskAsync(new PastKeys(prefix, IsExact: false), Moment.Now, needsState: false, async question =>
        {
            if (question.Home is not null)
            {
                throw new PastException(
                    PastError.InvalidMoment, "a watch of a sharded store can begin in the past only if it also ends",
                    "Name a time, and add -to; or continue with -cursor");
            }
            MomentResolver resolver = await question.ResolverOfAsync(null).ConfigureAwait(false);
            return await resolver.FindStartAsync(from).ConfigureAwait(false) + 1;
        }, cancellation);

    /// <summary>Continues a history at its <see cref="PastChanges.Cursor"/>.</summary>
    public async Task<PastChanges> ResumeAsync(PastKeys keys, string cursor, CancellationToken cancellation)
    {
        if (!PastChanges.TryParseCursor(cursor, out bool isNewestFirst, out var left))
            throw new PastException(PastError.InvalidMoment, "the cursor is malformed", "Send it unchanged");
        (ShardLayout? layout, PastSources? only) = await servers.FindStoreAsync(cancellation).ConfigureAwait(false);
        List<PastRange> ranges = [];
        foreach ((Guid cluster, (ulong after, ulong last)) in left.Where(one => one.Value.After < one.Value.Last))
        {
            ShardGroup? group = layout?.Map.Groups.FirstOrDefault(one => new Guid(one.ClusterId.Span) == cluster);
            PastSources log = only ?? await servers.OpenAsync(group, keys.Bytes, cancellation).ConfigureAwait(false);
            if (log.ClusterId != cluster)
            {
                throw new PastException(
                    PastError.InvalidMoment, "the cursor is of another cluster", "Begin again without it");
            }
            ranges.Add(new PastRange(log, after, last));
        }
        return new PastChanges(keys, ranges, isNewestFirst);
    }

    private static async Task<KvEntry?> FindEntryAsync(PastQuestion question)
    {
        CancellationToken cancellation = question.Cancellation;
        int slot = ShardSlots.Of(question.Keys.Bytes);
        PastEnd end = await question.EndOfAsync(question.OwnerOf(slot)).ConfigureAwait(false);
        if (await FindReplacementAsync(question, end, slot, cancellation).ConfigureAwait(false) is not var (from, next))
            return (await new PastState(question).ReadAsync().ConfigureAwait(false)).SingleOrDefault();
        var entries = new PastEntries();
        entries.Apply(from);
        PastChanges later = question.ChangesIn([new PastRange(end.Log, next, end.Index)]);
        while (later.HasMore)
            (await later.NextAsync(WholePages, true, cancellation).ConfigureAwait(false)).ForEach(entries.Apply);
        return entries.At(end.TimeMicros).SingleOrDefault();
    }

    // Reads backward to the last change that replaces the whole entry. Returns it with the index after which later
    // changes begin; null if this log has none since the key last came here.
    private static async Task<(PastChange Change, ulong Next)?> FindReplacementAsync(
        PastQuestion question, PastEnd end, int slot, CancellationToken cancellation)
    {
        PastChanges earlier = Backward(question.Keys, end.Log, end.Index);
        bool isLatest = true;
        try
        {
            while (earlier.HasMore)
            {
                int limit = isLatest ? 1 : WholePages;
                foreach (PastChange change in await earlier.NextAsync(limit, true, cancellation).ConfigureAwait(false))
                {
                    if (!question.IsPresentEpoch(slot, change.Command.Epoch))
                        return null;
                    if (change.ReplacesEntry)
                        return (change, isLatest ? end.Index : change.Command.Index);
                    // If the slot has moved, another log may have changes between two of this one.
                    if (isLatest && question.IsPresentEpoch(slot, 0) && !change.Command.OutcomeUnknown
                        && PastChange.IsPlainIncrement(change.Change))
                    {
                        question.Skipped = await FindIncrementsAsync(question, end.Log, change.Command.Index - 1)
                            .ConfigureAwait(false);
                        earlier = Backward(question.Keys, end.Log, question.Skipped.After);
                    }
                    isLatest = false;
                }
            }
        }
        catch (PastException error) when (error.Error == PastError.NotKept)
        {
            // A snapshot may have the key.
        }
        return null;
    }

    // Finds the range up to an index in which the key was only incremented. An increment carries its sum, and keeps the
    // flags and the expiry, so the last of a run has the same effect as the whole run.
    private static async Task<PastRange> FindIncrementsAsync(PastQuestion question, PastSources log, ulong last)
    {
        PastChanges others = Backward(question.Keys with { WithoutIncrements = true }, log, last);
        try
        {
            while (others.HasMore)
            {
                if (await others.NextAsync(1, true, question.Cancellation).ConfigureAwait(false) is [var other, ..])
                    return new PastRange(log, other.Command.Index, last);
            }
        }
        catch (PastException error) when (error.Error == PastError.NotKept)
        {
            // The run reaches back as far as the record.
        }
        return new PastRange(log, others.Left.Single().Last, last);
    }

    private static PastChanges Backward(PastKeys keys, PastSources log, ulong last) =>
        new(keys, [new PastRange(log, 0, last)], isNewestFirst: true);

    private async Task<T> AskAsync<T>(
        PastKeys keys, Moment until, bool needsState, Func<PastQuestion, Task<T>> answer,
        CancellationToken cancellation)
    {
        for (int attempt = 1; attempt <= MapsMax; attempt++)
        {
            (ShardLayout? layout, PastSources? only) = await servers.FindStoreAsync(cancellation).ConfigureAwait(false);
            var question = new PastQuestion(servers, layout, only, keys, until, cancellation)
            {
                NeedsState = needsState,
            };
            question.Check(until);
            try
            {
                if (await question.IsMapFinalAsync().ConfigureAwait(false))
                    return await answer(question).ConfigureAwait(false);
            }
            catch (PastException failure) when (failure.KeptFrom?.Time is not null)
            {
                throw await question.WithLatestBeginningAsync(failure).ConfigureAwait(false);
            }
        }
        throw new PastException(PastError.Unavailable, "slots keep moving between the groups", "Try again later");
    }
}
