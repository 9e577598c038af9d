using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>One question about the past: the logs that it concerns, and where it ends in each.</summary>
/// <param name="servers">The store.</param>
/// <param name="layout">Its present map; null if it is not sharded. A null group then stands for its one log.</param>
/// <param name="onlyLog">See <see cref="PastStore.OnlyLog"/>.</param>
/// <param name="keys">What it is about.</param>
/// <param name="until">Where it ends.</param>
/// <param name="cancellation">Ends all waits.</param>
internal sealed class PastQuestion(
    IPastServers servers, ShardLayout? layout, PastSources? onlyLog, PastKeys keys, Moment until,
    CancellationToken cancellation)
{
    private readonly Dictionary<uint, PastSources> _logs = [];
    private readonly Dictionary<uint, PastEnd> _ends = [];

    /// <summary>Whether it asks for keys as they were, and not for their changes.</summary>
    public bool NeedsState { get; init; }

    public PastKeys Keys => keys;

    public CancellationToken Cancellation => cancellation;

    /// <summary>The slots that its keys may be in.</summary>
    public int[] Slots => keys.IsExact ? [ShardSlots.Of(keys.Bytes)] : [.. Enumerable.Range(0, ShardSlots.Count)];

    /// <summary>The group whose log begins with the whole store.</summary>
    public ShardGroup? Home => layout?.Home;

    /// <summary>A range whose changes make no difference to the answer; null if none is known.</summary>
    public PastRange? Skipped { get; set; }

    private IEnumerable<ShardGroup?> PresentGroups =>
        layout?.Map.Move is null ? Slots.Select(OwnerOf).DistinctBy(group => group?.Number) : layout.Present;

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
        MomentResolver resolver = await ResolverOfAsync(group).ConfigureAwait(false);
        return _ends[group?.Number ?? 0] = await resolver.FindEndAsync(until).ConfigureAwait(false);
    }

    /// <summary>Finds other moments in that log.</summary>
    public async ValueTask<MomentResolver> ResolverOfAsync(ShardGroup? group)
    {
        if (!_logs.TryGetValue(group?.Number ?? 0, out PastSources? log))
        {
            log = onlyLog ?? await servers.OpenAsync(group, keys.Bytes, cancellation).ConfigureAwait(false);
            _logs[group?.Number ?? 0] = log;
        }
        return new MomentResolver(log, cancellation) { Key = keys.Bytes, NeedsState = NeedsState };
    }

    /// <summary>
    /// Finds the end in the groups that have its keys, and says whether the map is still the same then. A slot that has
    /// moved before its group was closed may have writes before the end in a group that this map does not name.
    /// </summary>
    public async Task<bool> IsMapFinalAsync()
    {
        if (layout is null || until.Time is null)
            return true;
        foreach (ShardGroup? group in PresentGroups)
            await EndOfAsync(group).ConfigureAwait(false);
        PastStore later = await servers.FindStoreAsync(cancellation).ConfigureAwait(false);
        return layout.Map.Equals(later.Layout?.Map);
    }

    /// <summary>Makes a failure name a moment that all groups of the question keep.</summary>
    public async Task<PastException> WithLatestBeginningAsync(PastException failure)
    {
        foreach (ShardGroup? group in PresentGroups)
        {
            if (failure.KeptFrom is not { Time: not null } from)
                break;
            try
            {
                MomentResolver resolver = await ResolverOfAsync(group).ConfigureAwait(false);
                await resolver.FindEndAsync(from).ConfigureAwait(false);
            }
            catch (PastException other)
            {
                failure = other.KeptFrom is null ? failure : other;
            }
        }
        return failure;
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
            MomentResolver resolver = await ResolverOfAsync(group).ConfigureAwait(false);
            ulong after = await resolver.FindStartAsync(from).ConfigureAwait(false);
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
