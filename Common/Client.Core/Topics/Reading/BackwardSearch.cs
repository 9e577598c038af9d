using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>What a <see cref="BackwardSearch"/> has found. The arrays follow the order of its partitions.</summary>
/// <param name="Messages">The newest matches, oldest first.</param>
/// <param name="Starts">From where a forward read gets exactly these matches and gaps.</param>
/// <param name="Ends">The ends before which they are the newest.</param>
/// <param name="Earlier">The ends for a search that continues this one; null if nothing is left to search.</param>
/// <param name="Gaps">The missing offsets that could have changed the result.</param>
/// <param name="Skipped">
/// The same for <see cref="OptionalHistory"/>. A forward read would wait there, so the starts lie after them, and the
/// caller reports them.
/// </param>
internal sealed record LastMatches(
    StoredMessage[] Messages, ulong[] Starts, ulong[] Ends, ulong[]? Earlier, OffsetRange?[] Gaps,
    OffsetRange?[] Skipped);

/// <summary>
/// Finds the newest messages that match a filter. Sources read only forwards, so it reads growing ranges of offsets,
/// from the end of each partition towards its beginning. See docs/design/subscriptions.md. For one search.
/// </summary>
/// <param name="partitions">The offsets to search.</param>
/// <param name="count">How many matches are wanted.</param>
/// <param name="readPage">
/// Adds the id of the topic to a fetch, and answers it with messages or a gap. It may also answer with the end of the
/// partition if the fetch names no end. In every other case it waits or throws.
/// </param>
internal sealed class BackwardSearch(
    SearchedPartition[] partitions, int count, Func<TopicFetch, ValueTask<ReadResult>> readPage)
{
    private const int FilteredRangeLengthMin = 256;

    private bool _hasFinishedRound;
    private bool _hasLostLogger;

    /// <summary>Null if all messages match.</summary>
    public Func<StoredMessage, bool>? Filter { get; init; }

    /// <summary>The keys that cover <see cref="Filter"/>.</summary>
    public FetchHints? Hints { get; init; }

    public required uint PageBytes { get; init; }

    /// <summary>Those of the topic.</summary>
    public IReadOnlyList<TopicBoundary> Boundaries { get; init; } = [];

    /// <summary>The size at which the oldest matches are left out. Null: the result has only their places.</summary>
    public long? ResultBytesMax { get; init; }

    /// <summary>Whether it is a gap if a partition begins after its floor.</summary>
    public bool NeedsFloor { get; init; }

    /// <summary>Whether the ends must stay, even if compaction has replaced matches by ones after them.</summary>
    public bool HasFixedEnds { get; init; }

    /// <summary>How many partitions are read at a time. It must be 1 with <see cref="IsTimeUp"/>.</summary>
    public int PartitionsAtOnce { get; init; } = 1;

    /// <summary>Ends the search with the matches that are certain, as soon as it has made any progress.</summary>
    public Func<bool>? IsTimeUp { get; init; }

    /// <summary>Whether it also ends in that way if the trimmed messages cannot be read, instead of failing.</summary>
    public bool MayStopAtLoggers { get; init; }

    /// <summary>Is told after each page how much memory the matches hold, and may throw.</summary>
    public Action<long>? OnHeldBytes { get; init; }

    private NewestMatches Newest => field ??= new NewestMatches(count, ResultBytesMax, Boundaries);

    private ulong FirstRangeLength =>
        (ulong)Math.Max(((count - 1) / partitions.Length) + 1, Filter is null ? 1 : FilteredRangeLengthMin);

    public async Task<LastMatches> RunAsync()
    {
        try
        {
            await ReadRoundsAsync().ConfigureAwait(false);
        }
        catch (ChorusClientException) when (MayStopAtLoggers && NeedsOnlyLoggers() && HasMoved())
        {
            // The search that continues this one meets the problem.
        }
        foreach (SearchedPartition partition in partitions)
        {
            // After an early stop, a partition without matches must not keep those of the others uncertain.
            if (IsOpen(partition) && !partition.IsCeilingExact && Newest.Messages.Any())
                await ProbeAsync(partition).ConfigureAwait(false);
            if (!HasFixedEnds)
                await ExtendAsync(partition).ConfigureAwait(false);
        }
        return Conclude();
    }

    private static long? FirstTimeIn(ReadResult read) => read.Page.HasMessages ? read.Page.Batches[0].TimeMicros : null;

    private async Task ReadRoundsAsync()
    {
        while (ChooseRound() is { Length: > 0 } round && !MustStop())
        {
            foreach (SearchedPartition[] some in round.Chunk(PartitionsAtOnce).TakeWhile(_ => !MustStop()))
            {
                NewestMatches?[] found = await Task.WhenAll(some.Where(IsOpen).Select(StepAsync)).ConfigureAwait(false);
                foreach (NewestMatches matches in found.OfType<NewestMatches>())
                    Newest.Merge(matches);
            }
            _hasFinishedRound = true;
        }
    }

    private bool NeedsOnlyLoggers() => !partitions.Any(partition => IsOpen(partition) && partition.HasKeptOffsets);

    private bool CanChangeResult(SearchedPartition partition) => Newest.Cut.IsBefore(partition.Ceiling(Boundaries));

    private bool IsOpen(SearchedPartition partition) => !partition.IsFinished && CanChangeResult(partition);

    // Trimmed offsets come last, because a Logger may be slow or down, and the kept messages often suffice.
    private SearchedPartition[] ChooseRound()
    {
        SearchedPartition[] open = [.. partitions.Where(IsOpen)];
        // A crowded partition is about to give enough matches, which may spare the others their longest ranges.
        if (open.Any(partition => partition.IsCrowded))
            return [.. open.Where(partition => partition.IsCrowded)];
        return open.Any(partition => partition.HasKeptOffsets)
            ? [.. open.Where(partition => partition.HasKeptOffsets)]
            : [.. open.OrderByDescending(one => one.Ceiling(Boundaries), MessageRank.Order).Take(PartitionsAtOnce)];
    }

    private bool MustStop() => _hasFinishedRound && IsTimeUp?.Invoke() == true && HasMoved();

    // A reader that got its own ends back would repeat the same request for ever.
    private bool HasMoved()
    {
        LastMatches result = Conclude();
        return result.Earlier?.SequenceEqual(result.Ends) != true;
    }

    // Returns the matches of the range by which the partition has advanced; null if it has not.
    private async Task<NewestMatches?> StepAsync(SearchedPartition partition)
    {
        ulong from = partition.NextRangeFrom(FirstRangeLength);
        bool isRestCostly = !partition.HasKeptOffsets || (_hasFinishedRound && from > partition.Floor);
        if (!Newest.IsFull || partition.IsCeilingExact || !isRestCostly)
            return await ReadRangeAsync(partition, from).ConfigureAwait(false);
        await ProbeAsync(partition).ConfigureAwait(false);
        return null;
    }

    private async ValueTask<NewestMatches?> ReadRangeAsync(SearchedPartition partition, ulong from)
    {
        ulong until = partition.SearchedFrom;
        var matches = new NewestMatches(count, ResultBytesMax, Boundaries);
        long? oldestMicros = null;
        bool isNarrowed = false;
        for (ulong next = from; next < until;)
        {
            // The rest of the range may hold any number of newer matches, of which only the last are wanted.
            if (matches.IsFull)
            {
                partition.NoteCrowded(next);
                return null;
            }
            if (MustStop())
                return null;
            ReadResult read = await FetchAsync(partition, next, until).ConfigureAwait(false);
            if (read.Outcome == ReadOutcome.Gap)
            {
                await NoteGapAsync(partition, read).ConfigureAwait(false);
                return null;
            }
            Collect(read, until, matches);
            oldestMicros ??= FirstTimeIn(read);
            isNarrowed |= read.Page.Head.Narrowed;
            next = read.Next;
        }
        partition.Advance(from);
        partition.LowerCeiling(oldestMicros, isExact: !isNarrowed);
        return matches;
    }

    // A narrowed page does not show how old the messages are that it has left out, so this fetch names no keys.
    // Its empty hints let a Logger download one message from its bucket, instead of a whole file.
    private async ValueTask ProbeAsync(SearchedPartition partition)
    {
        TopicFetch probe = new TopicFetch { BytesMax = 1, Hints = new FetchHints() }
            .At(((uint)partition.Number, partition.SearchedFrom));
        partition.LowerCeiling(FirstTimeIn(await readPage(probe).ConfigureAwait(false)), isExact: true);
    }

    private async ValueTask NoteGapAsync(SearchedPartition partition, ReadResult gap)
    {
        // The messages after the gap come first, and may make it irrelevant.
        if (gap.Next < partition.SearchedFrom)
        {
            partition.FirstKept = gap.Next;
            return;
        }
        // An archive can have a hole with older messages before it, which must not pass for its beginning.
        ReadResult oldest = gap.Offset == partition.Floor || gap.IsSkipped
            ? gap
            : await FetchAsync(partition, partition.Floor, partition.Floor + 1).ConfigureAwait(false);
        if (oldest.IsSkipped)
        {
            partition.Gap = new OffsetRange { From = partition.Floor, Until = partition.SearchedFrom };
            partition.IsGapSkipped = true;
            if (oldest.Cause == WaitCause.Silent)
                _hasLostLogger = true;
            return;
        }
        bool isBeginning = oldest.GapEnd >= gap.Offset;
        if (isBeginning && !NeedsFloor)
            partition.Floor = partition.SearchedFrom;
        else
            partition.Gap = new OffsetRange { From = isBeginning ? partition.Floor : gap.Offset, Until = gap.Next };
    }

    // A pass of compaction may have removed a match for a newer message after the end at which the search began.
    // Without that message, the search for the last value of a living key would find nothing.
    private async ValueTask ExtendAsync(SearchedPartition partition)
    {
        while (partition.End < partition.Horizon)
        {
            ulong until = partition.Horizon;
            ReadResult read = await FetchAsync(partition, partition.End, until).ConfigureAwait(false);
            if (read.Outcome == ReadOutcome.Gap)
                partition.Gap = new OffsetRange { From = read.Offset, Until = read.Next };
            var matches = new NewestMatches(count, ResultBytesMax, Boundaries);
            Collect(read, until, matches);
            Newest.Merge(matches);
            partition.End = Math.Min(read.Next, until);
        }
    }

    private async ValueTask<ReadResult> FetchAsync(SearchedPartition partition, ulong from, ulong until)
    {
        var fetch = new TopicFetch
        {
            Partition = (uint)partition.Number,
            Offset = from,
            BytesMax = PageBytes,
            Hints = new FetchHints(Hints ?? new FetchHints()) { EndOffset = until },
        };
        ReadResult read = await readPage(fetch).ConfigureAwait(false);
        partition.Horizon = read.Extend(partition.Horizon);
        return read;
    }

    // The source may have ignored the hints, including their end.
    private void Collect(ReadResult read, ulong until, NewestMatches matches)
    {
        foreach (StoredMessage message in read.Messages().TakeWhile(message => (ulong)message.Offset < until))
        {
            if (Filter is null || Filter(message))
                matches.Add(message);
        }
        OnHeldBytes?.Invoke(Newest.Bytes + matches.Bytes);
    }

    // A match is certain once no partition can have a newer one among the offsets that are not examined yet. The next
    // search must find all other matches again, so it begins after the newest of them in each partition.
    private LastMatches Conclude()
    {
        MessageRank certainFrom = partitions.Where(partition => !partition.IsFinished)
            .Select(partition => partition.Ceiling(Boundaries)).Append(MessageRank.Lowest).Max(MessageRank.Order);
        OffsetRange?[] gaps = RelevantGaps(areSkipped: false);
        ulong[] ends = [.. partitions.Select(partition => partition.End)];
        ulong[] starts = [.. ends.Zip(gaps, (end, gap) => gap?.From ?? end)];
        ulong[] earlier = [.. partitions.Select(one => Math.Max(one.SearchedFrom, Newest.DroppedUntil(one.Number)))];
        Dictionary<int, int> indexes = partitions.Index().ToDictionary(one => one.Item.Number, one => one.Index);
        List<StoredMessage> certain = [];
        foreach (StoredMessage match in Newest.Messages
            .OrderBy(one => MessageRank.Of(one, Boundaries), MessageRank.Order))
        {
            int index = indexes[match.Partition];
            if (MessageRank.Of(match, Boundaries).IsBefore(certainFrom))
            {
                earlier[index] = (ulong)match.Offset + 1;
                continue;
            }
            certain.Add(match);
            starts[index] = Math.Min(starts[index], (ulong)match.Offset);
        }
        bool isAnyLeft = partitions.Where((partition, index) => earlier[index] > partition.Floor).Any();
        OffsetRange?[] skipped = RelevantGaps(areSkipped: true);
        if (ResultBytesMax is null && _hasLostLogger)
            SkipTrimmedStarts(starts, skipped);
        return new LastMatches([.. certain], starts, ends, isAnyLeft ? earlier : null, gaps, skipped);
    }

    // A Logger may have served some matches before it failed. A caller that has only their places would wait there.
    private void SkipTrimmedStarts(ulong[] starts, OffsetRange?[] skipped)
    {
        foreach ((int index, SearchedPartition partition) in partitions.Index())
        {
            ulong first = Math.Min(partition.FirstAtReplicas, partition.End);
            if (starts[index] >= first)
                continue;
            starts[index] = first;
            skipped[index] = new OffsetRange { From = partition.Floor, Until = first };
        }
    }

    private OffsetRange?[] RelevantGaps(bool areSkipped) =>
        [.. partitions.Select(one => CanChangeResult(one) && one.IsGapSkipped == areSkipped ? one.Gap : null)];
}
