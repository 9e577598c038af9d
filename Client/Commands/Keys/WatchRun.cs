using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Client.Commands;

/// <summary>
/// One run of <c>watch</c>. It reads at the client ports. Changes that the leader no longer has may still be at another
/// replica or at a Logger, so a caller that may read the whole log then follows that.
/// </summary>
/// <param name="network">The cluster or store.</param>
/// <param name="request">What to watch, and for how long.</param>
/// <param name="output">Prints the changes.</param>
/// <param name="replica">The status of one of its replicas.</param>
internal sealed class WatchRun(IShardNetwork network, WatchRequest request, WatchOutput output, Status replica)
{
    private const double TimerSecondsMax = 4e6;

    private readonly PrefixChanges _changes = new(network, request.Prefix, request.Timeout);
    private readonly Guid _clusterId = new(replica.ClusterId.Span);
    private long _printed;

    /// <summary>The client addresses that the user has named.</summary>
    public required IReadOnlyList<string> Servers { get; init; }

    /// <summary>Whether the cluster had a leader a moment ago.</summary>
    public required bool HasLeader { get; init; }

    /// <summary>Whether the store is sharded, as far as that is known yet.</summary>
    public bool IsSharded { get; private set; } = replica.IsSharded;

    private bool MayReadLog => replica.LogRefusal.Length == 0;

    private bool WantsMore => _printed < request.Count;

    /// <summary>Prints changes until the time is over, there were enough, or it is stopped.</summary>
    /// <param name="from">The first index; 0 if none was named.</param>
    /// <param name="after">The position after which to begin; null if none was named.</param>
    /// <param name="stop">Ends it.</param>
    public async Task RunAsync(ulong from, FeedCursor? after, CancellationToken stop)
    {
        bool beginsNow = from == 0 && after is null;
        ShardedStore? store = null;
        if (beginsNow)
        {
            (output.Cursor, store) = await _changes.FindEndAsync(_clusterId, stop).ConfigureAwait(false);
            IsSharded |= store is not null;
            output.NoteStart();
        }
        else
        {
            if (replica.MayBeSharded || after?.Others is not null)
                store = await ShardedStore.FindAsync(network, stop).ConfigureAwait(false);
            IsSharded |= store is not null;
            output.Cursor = after ?? new FeedCursor(store?.Id ?? _clusterId, new LogIndex(from - 1), 0);
            if (store?.Objection(output.Cursor) is { } objection)
                throw objection;
        }
        using var end = CancellationTokenSource.CreateLinkedTokenSource(stop);
        if (double.IsFinite(request.Seconds))
            end.CancelAfter(TimeSpan.FromSeconds(Math.Min(request.Seconds, TimerSecondsMax)));
        try
        {
            await FollowAsync(store?.Layout, beginsNow, end.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (end.IsCancellationRequested)
        {
            // The changes of the last moments may have been held up, by an outage or by a slow reader of the output.
            if (beginsNow && !stop.IsCancellationRequested && output.Outage is null)
                await CatchUpAsync(stop).ConfigureAwait(false);
        }
        output.NoteEnd();
    }

    private async Task FollowAsync(ShardLayout? layout, bool beginsNow, CancellationToken end)
    {
        // The client port is asked only at the leader, but the log of a cluster without one can still be read.
        bool needsLog = MayReadLog && !beginsNow && !HasLeader;
        try
        {
            if (!needsLog)
                await PrintAsync(_changes.FollowAsync(output.Cursor, layout, EndResponse, end)).ConfigureAwait(false);
        }
        catch (HistoryGapException) when (MayReadLog)
        {
            needsLog = true;
        }
        if (needsLog)
            await FollowLogAsync(end).ConfigureAwait(false);
    }

    private void EndResponse(ChangesUnavailableException? outage)
    {
        output.Flush();
        output.Note(outage);
    }

    private async Task CatchUpAsync(CancellationToken stop)
    {
        ChangesEnd end = await _changes.FindEndAsync(_clusterId, stop).ConfigureAwait(false);
        await PrintAsync(_changes.ReadUntilAsync(output.Cursor, end, stop)).ConfigureAwait(false);
    }

    private async Task PrintAsync(IAsyncEnumerable<ChangeRecord> records)
    {
        try
        {
            await foreach (ChangeRecord record in records.ConfigureAwait(false))
            {
                Print(record);
                if (!WantsMore)
                    return;
            }
        }
        finally
        {
            output.Flush();
        }
    }

    private async Task FollowLogAsync(CancellationToken end)
    {
        var log = new KeyChangeLog(string.Join(',', Servers))
        {
            UnavailableAfter = _changes.OutageAfter,
            Unavailable = output.Note,
            RoundEnded = output.Note,
        };
        List<KeyChange> command = [];
        while (WantsMore)
        {
            try
            {
                await foreach (KeyChange change in log.ReadAsync(output.Cursor, end).ConfigureAwait(false))
                {
                    command.Add(change);
                    if (change.HasMore)
                        continue;
                    Print(new ChangeRecord(change.Cursor, [.. command]));
                    output.Flush();
                    command.Clear();
                    if (!WantsMore)
                        return;
                }
            }
            catch (UnknownOutcomeException unknown)
            {
                Print(new ChangeRecord(unknown.Change.Cursor, [.. unknown.Changes], IsCertain: false));
            }
        }
    }

    private void Print(in ChangeRecord record)
    {
        KeyChange[] wanted = Array.FindAll(record.Changes, request.Wants);
        if (wanted.Length > 0 && !record.IsCertain)
        {
            throw ChorusException.Failed(
                "outcome_unknown",
                $"the log does not say whether the conditional write at index {wanted[0].Index} took place",
                $"Read the keys again, and continue with -cursor {record.Cursor}");
        }
        output.Tell(wanted, record.Cursor);
        _printed += wanted.Length;
    }
}

/// <summary>What a user wants to watch, and for how long.</summary>
internal sealed record WatchRequest(byte[] Prefix, bool IsExact, double Seconds, double Count, TimeSpan Timeout)
{
    public bool Wants(KeyChange change) =>
        IsExact ? change.Key.Span.SequenceEqual(Prefix) : change.Key.Span.IsShownUnder(Prefix);
}
