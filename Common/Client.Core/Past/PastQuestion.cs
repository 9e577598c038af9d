using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Where a moment lies in one log.</summary>
/// <param name="Log">The log.</param>
/// <param name="Index">The last index that counts.</param>
/// <param name="TimeMicros">The time by which keys have expired.</param>
internal sealed record PastEnd(PastSources Log, ulong Index, long TimeMicros);

/// <summary>One question about the past: the logs that it concerns, and where it ends in each.</summary>
/// <param name="servers">The store.</param>
/// <param name="layout">Its present map; null if it is not sharded. A null group then stands for its one log.</param>
/// <param name="onlyLog">See <see cref="PastStore.OnlyLog"/>.</param>
/// <param name="keys">What it is about.</param>
/// <param name="until">Where it ends; null for now.</param>
/// <param name="cancellation">Ends all waits.</param>
internal sealed class PastQuestion(
    IPastServers servers, ShardLayout? layout, PastSources? onlyLog, PastKeys keys, Moment? until,
    CancellationToken cancellation)
{
    private readonly Dictionary<uint, PastEnd> _ends = [];

    public PastKeys Keys => keys;

    public CancellationToken Cancellation => cancellation;

    /// <summary>The slots that its keys may be in.</summary>
    public int[] Slots => keys.IsExact ? [ShardSlots.Of(keys.Bytes)] : [.. Enumerable.Range(0, ShardSlots.Count)];

    /// <summary>The group whose log begins with the whole store.</summary>
    public ShardGroup? Home => layout?.Home;

    /// <summary>A range whose changes make no difference to the answer; null if none is known.</summary>
    public PastRange? Skipped { get; set; }

    /// <summary>Reads the changes in some ranges, the oldest first, without <see cref="Skipped"/>.</summary>
    public PastChanges ChangesIn(IEnumerable<PastRange> ranges) =>
        new(keys, ranges.SelectMany(WithoutSkipped), isNewestFirst: false);

    public ShardGroup? OwnerOf(int slot) => layout?.Group(layout[slot].Owner);

    /// <summary>Whether a slot has stayed with its owner ever since an epoch.</summary>
    public bool IsPresentEpoch(int slot, ulong epoch) =>
        layout is null || (layout[slot].Epoch == epoch && layout.Map.Move?.Slots.Contains((uint)slot) != true);

    /// <summary>The groups that may have changed its keys since a moment; with null, ever.</summary>
    public async Task<ShardGroup?[]> FindGroupsAsync(Moment? from)
    {
        if (layout is null || Slots.All(slot => IsPresentEpoch(slot, 0)))
            return [Home];
        // A group that has left may be switched off, so it is asked only if it must be.
        bool needsAll = from is null || !layout.Map.Groups.Any(group => group.Gone)
            || await HasMovesSinceAsync(from).ConfigureAwait(false);
        return [.. needsAll ? layout.Map.Groups : layout.Present];
    }

    /// <exception cref="PastException">The moment is an index, and the store has several logs.</exception>
    public void Check(Moment? moment)
    {
        if (moment?.Index is not null && layout is not null)
        {
            throw new PastException(
                PastError.InvalidMoment, "the groups of a sharded store have no index in common", "Name a time");
        }
    }

    /// <summary>Finds where the question ends in the log of a group.</summary>
    public async ValueTask<PastEnd> EndOfAsync(ShardGroup? group)
    {
        if (_ends.TryGetValue(group?.Number ?? 0, out PastEnd? known))
            return known;
        PastSources log =
            onlyLog ?? await servers.OpenAsync(group, keys.Bytes, until, cancellation).ConfigureAwait(false);
        if (until?.Index > log.End)
        {
            throw new PastException(
                PastError.InvalidMoment, $"index {until} has not come yet; the log ends at {log.End}",
                until.Index >= 1_000_000_000 ? "For a Unix time, write @ and its seconds" : "Name an earlier one");
        }
        PastEnd end = until is null
            ? new PastEnd(log, log.End, 0)
            : await LocateAsync(log, until, until.Index ?? log.End).ConfigureAwait(false);
        return _ends[group?.Number ?? 0] = end;
    }

    /// <summary>Finds a moment in a log, at or before an index.</summary>
    public async ValueTask<PastEnd> LocateAsync(PastSources log, Moment moment, ulong last)
    {
        var query = new PastQuery
        {
            Kind = PastQuery.Types.Kind.Locate,
            LastIndex = last,
            BeforeMicros = moment.TimeMicros,
        };
        PastPage page = await log.AskAsync(keys.Bytes, query, cancellation).ConfigureAwait(false);
        return new PastEnd(log, page.Index, Math.Max(page.TimeMicros, moment.TimeMicros));
    }

    private PastRange[] WithoutSkipped(PastRange range)
    {
        if (range.Log != Skipped?.Log)
            return [range];
        return
        [
            range with { Last = Math.Min(range.Last, Skipped.After) },
            range with { After = Math.Max(range.After, Skipped.Last) },
        ];
    }

    // A group that had slots at that moment and has none now has handed them to a present group since.
    private async Task<bool> HasMovesSinceAsync(Moment from)
    {
        foreach (ShardGroup group in layout!.Present)
        {
            PastSources log = (await EndOfAsync(group).ConfigureAwait(false)).Log;
            ulong after = (await LocateAsync(log, from, log.End).ConfigureAwait(false)).Index;
            while (after < log.End)
            {
                var query = new PastQuery { Exact = true, AfterIndex = after, LastIndex = log.End };
                PastPage page = await log.AskAsync(keys.Bytes, query, cancellation).ConfigureAwait(false);
                if (page.HasMoves)
                    return true;
                after = page.AfterIndex;
            }
        }
        return false;
    }
}
