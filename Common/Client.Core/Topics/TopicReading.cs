using System.Runtime.CompilerServices;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Reads a topic from a position.</summary>
internal sealed class TopicReading(TopicRequests requests, string name, DeliveryOptions options)
{
    /// <summary>What has happened to a topic whose offsets no longer fit.</summary>
    public const string GoneText = "was deleted or restored";

    private const int SearchedPartitionsAtOnce = 16;
    private const uint SearchPageBytes = 256 << 10;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);

    private readonly TopicSources _sources = new(requests.Client, name);

    /// <summary>What <see cref="ReadAsync"/> returns; null for all messages.</summary>
    public KeyFilter? Filter { get; init; }

    /// <summary>Whether <see cref="FindAsync"/> had to wait for the topic.</summary>
    public bool WasMissing { get; private set; }

    /// <summary>Whether an outage at the start is reported and waited out, instead of thrown.</summary>
    public bool WaitsAtStart => options is { WaitsForCluster: true, StopAtEnd: false, OnUnavailable: not null };

    private Moment? To => options is ReadOptions { To: { } time } ? Moment.FromDateTimeOffset(time) : null;

    private bool StopsAtEnd => options.StopAtEnd || options is ReadOptions { To: not null };

    private FetchHints? Hints => field ??= KeyHints.Of(Filter?.Patterns ?? []);

    /// <summary>Describes the topic, and waits for it unless reading stops at the end; then it throws.</summary>
    public async ValueTask<TopicInfo> FindAsync(bool mayWait, CancellationToken cancellation)
    {
        while (true)
        {
            if (await PersistAsync(() => requests.PollAsync(name, cancellation), cancellation).ConfigureAwait(false)
                is { } topic)
                return topic;
            if (!mayWait)
                throw new TopicException(TopicError.NoTopic, $"there is no topic {name}");
            if (!WasMissing)
                options.OnMissing?.Invoke();
            WasMissing = true;
            await PauseAsync(cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Converts a time to that of the log. Only a later description has all messages before it.</summary>
    public async ValueTask<TopicPosition> ResolveAsync(TopicPosition position, CancellationToken cancellation)
    {
        if (position.Since is not { } time)
            return position;
        MessageCut cut = await PersistAsync(() => requests.Past.FindCutAsync(name, time, cancellation), cancellation)
            .ConfigureAwait(false);
        return position with { Since = null, NotBeforeMicros = cut.LogMicros };
    }

    /// <summary>Whether the replicas run with <c>-history</c>; true if unknown, so that nothing is skipped.</summary>
    public async ValueTask<bool> HasHistoryAsync(CancellationToken cancellation) =>
        await _sources.LoggersAsync(cancellation).ConfigureAwait(false) is null || _sources.ExpectsLogger;

    /// <summary>Makes the reader of a partition; without a position, that of a consumer.</summary>
    public PartitionReader ReaderOf(TopicInfo topic, int partition, ulong offset, TopicPosition? from = null) => new(
        name, _sources,
        new TopicFetch
        {
            TopicId = topic.Id,
            Partition = (uint)partition,
            Offset = offset,
            NotBeforeMicros = from?.NotBeforeMicros ?? 0,
            BytesMax = (uint)Math.Clamp((4 << 20) / topic.Partitions.Count, 64 << 10, TopicLimits.DefaultPageBytes),
            WaitMs = StopsAtEnd ? 0 : (uint)Math.Min(1_000, requests.Timeout.TotalMilliseconds / 8),
        },
        options, from?.IsBeginning ?? (offset == 0 && options is ConsumeOptions { IncludesHistory: true }))
    {
        IsConsumer = from is null,
        Hints = Hints,
        Until = StopsAtEnd ? topic.Partitions.ElementAtOrDefault(partition)?.End ?? 0 : ulong.MaxValue,
        DistantPageBytes = (uint)(TopicLimits.PageBytesMax / topic.Partitions.Count),
        ReadsAhead = topic.Partitions.Count == 1,
    };

    /// <summary>Makes the reader of a member's partition, which the topic may have got after its description.</summary>
    public PartitionReader ReaderOf(TopicInfo topic, OwnedPartition owned)
    {
        PartitionReader reader = ReaderOf(topic, (int)owned.Number, owned.FirstOffset);
        reader.Owned = owned;
        return reader;
    }

    /// <summary>The offset of a position in a partition; 0 for one that the reader finds.</summary>
    public ulong OffsetOf(TopicInfo topic, int partition, TopicPosition from)
    {
        if ((uint)partition >= topic.Partitions.Count)
            throw new TopicException(TopicError.NoPartition, $"topic {name} has no partition {partition}");
        if (from.Offsets is { } offsets && !topic.Fits(from.TopicId, offsets.Count))
            throw new TopicException(TopicError.NoTopic, $"the position is of a topic {name} that {GoneText}");
        ulong end = topic.Partitions[partition].End;
        ulong offset = (ulong?)(from.Offsets?.ElementAtOrDefault(partition) ?? from.Offset)
            ?? (from.IsBeginning || WasMissing ? 0 : end);
        if (offset <= end)
            return offset;
        string hint = Moment.UnixTimeHint(offset) is { } cure ? $". {cure}" : "";
        throw new TopicException(
            TopicError.WrongOffset,
            $"partition {partition} of topic {name} ends at offset {end}, before {offset}{hint}");
    }

    /// <summary>
    /// The messages of one partition or all, page by page; an empty page now and then while none come.
    /// </summary>
    public async IAsyncEnumerable<List<StoredMessage>> ReadAsync(
        TopicPosition from, int? partition, [EnumeratorCancellation] CancellationToken cancellation)
    {
        if (options is ReadOptions { IsHistoryOptional: true } && from.LastCount is null)
            throw new ArgumentException("IsHistoryOptional needs TopicPosition.Last", nameof(from));
        long untilMicros = long.MaxValue;
        if (To is { } to)
        {
            if (from == TopicPosition.End || from.LastCount is not null)
                throw new ArgumentException("To needs the beginning, a time or an offset", nameof(from));
            Moment.CheckOrder(from.Since, to);
            untilMicros = (await requests.Past.FindCutAsync(name, to, cancellation).ConfigureAwait(false)).LogMicros;
        }
        from = await ResolveAsync(from, cancellation).ConfigureAwait(false);
        TopicInfo topic =
            await FindAsync(!StopsAtEnd && from.Offsets is null, cancellation).ConfigureAwait(false);
        PartitionReader[]? readers = null;
        // All messages of a topic that was awaited are new, however many the first description shows.
        if (from.LastCount is { } count && !WasMissing)
        {
            readers = await AcrossGrowthAsync(
                topic, current => FindLastAsync(topic = current, partition, count, cancellation), cancellation)
                .ConfigureAwait(false);
        }
        int[] numbers = NumbersOf(topic, partition);
        readers ??= [.. numbers.Select(number => ReaderOf(topic, number, OffsetOf(topic, number, from), from))];
        var progress = new ReadingProgress(this, topic, from, numbers, readers);
        for (int passed = 0; ;)
        {
            // A single partition has its order without waiting for others.
            TopicBoundary? boundary = partition is null ? topic.Boundaries.ElementAtOrDefault(passed) : null;
            var poll = new PartitionPoll(cancellation);
            await using ConfiguredAsyncDisposable polling = poll.ConfigureAwait(false);
            progress.Begin(poll, boundary);
            TopicInfo? grown = null;
            while (poll.Count > 0 && grown is null)
            {
                List<StoredMessage> page;
                try
                {
                    page = await progress.NextPageAsync(poll, untilMicros).ConfigureAwait(false);
                }
                catch (TopicException error) when (error.Error == TopicError.NoTopic)
                {
                    grown = await FindGrownAsync(topic.Id, cancellation).ConfigureAwait(false);
                    if (grown is null)
                        throw;
                    continue;
                }
                if (Filter is not null)
                    page.RemoveAll(message => !Filter.Matches(message));
                yield return page;
            }
            if (grown is not null)
                progress.Follow(topic = grown, addsPartitions: partition is null && !StopsAtEnd);
            else if (boundary is not null)
                passed++;
            else
                yield break;
        }
    }

    /// <summary>Describes the topic if it has got more partitions since it had an id; otherwise null.</summary>
    public async ValueTask<TopicInfo?> FindGrownAsync(ulong id, CancellationToken cancellation)
    {
        TopicInfo? topic =
            await PersistAsync(() => requests.PollAsync(name, cancellation), cancellation).ConfigureAwait(false);
        return topic?.Boundaries.HasFormerId(id) == true ? topic : null;
    }

    /// <summary>Runs a search, and begins it again if the topic gets more partitions meanwhile.</summary>
    public async ValueTask<T> AcrossGrowthAsync<T>(
        TopicInfo topic, Func<TopicInfo, ValueTask<T>> search, CancellationToken cancellation)
    {
        while (true)
        {
            try
            {
                return await search(topic).ConfigureAwait(false);
            }
            catch (TopicException error) when (error.Error == TopicError.NoTopic)
            {
                if (await FindGrownAsync(topic.Id, cancellation).ConfigureAwait(false) is not { } grown)
                    throw;
                topic = grown;
            }
        }
    }

    /// <summary>Runs a step of the start, and repeats it in an outage if the options say so.</summary>
    public async ValueTask<T> PersistAsync<T>(Func<ValueTask<T>> step, CancellationToken cancellation)
    {
        for (long reportMs = long.MinValue; ; await PauseAsync(cancellation).ConfigureAwait(false))
        {
            try
            {
                return await step().ConfigureAwait(false);
            }
            catch (ChorusClientException error) when (WaitsAtStart
                && error is WriteOutcomeUnknownException or TopicException { Error: TopicError.Unavailable }
                    or PastException { Error: PastError.Unavailable }
                    or ClientException { Result.Code: not (Code.BadRequest or Code.Refused or Code.TooLarge) })
            {
                if (requests.Time.NowMs() < reportMs)
                    continue;
                reportMs = requests.Time.NowMs() + (long)options.Patience.TotalMilliseconds;
                options.OnUnavailable!(
                    new TopicException(TopicError.Unavailable, $"topic {name} cannot be read: {error.Message}"));
            }
        }
    }

    /// <summary>The offsets before a position, in one partition or all.</summary>
    public SearchedPartition[] RangesOf(TopicInfo topic, int? partition, TopicPosition end) =>
    [
        .. from number in NumbersOf(topic, partition)
           let offset = OffsetOf(topic, number, end)
           select new SearchedPartition(number, floor: 0, topic.Partitions[number].First, offset),
    ];

    /// <summary>Runs a <see cref="BackwardSearch"/>, and reports the optional history that it has skipped.</summary>
    public async ValueTask<LastMatches> SearchAsync(
        TopicInfo topic, SearchedPartition[] partitions, int count, long? resultBytesMax, bool hasFixedEnds,
        CancellationToken cancellation)
    {
        Dictionary<uint, PartitionReader> searchers = partitions.ToDictionary(
            one => (uint)one.Number, one => ReaderOf(topic, one.Number, 0, TopicPosition.Beginning));
        OptionalHistory? history = options is ReadOptions { IsHistoryOptional: true } ? new(requests.Time) : null;
        var search = new BackwardSearch(
            partitions, count, fetch => searchers[fetch.Partition].ReadForSearchAsync(fetch, history, cancellation))
        {
            Filter = Filter is null ? null : Filter.Matches,
            Hints = Hints,
            PageBytes = SearchPageBytes,
            Boundaries = topic.Boundaries,
            PartitionsAtOnce = SearchedPartitionsAtOnce,
            ResultBytesMax = resultBytesMax,
            HasFixedEnds = hasFixedEnds,
        };
        LastMatches found = await search.RunAsync().ConfigureAwait(false);
        foreach ((SearchedPartition partition, OffsetRange? skipped) in partitions.Zip(found.Skipped))
        {
            if (skipped is not null)
                ReportSkipped(partition.Number, skipped);
        }
        return found;
    }

    private static int[] NumbersOf(TopicInfo topic, int? partition) =>
        partition is { } one ? [one] : [.. Enumerable.Range(0, topic.Partitions.Count)];

    // Returns readers that begin before the newest matches.
    private async ValueTask<PartitionReader[]> FindLastAsync(
        TopicInfo topic, int? partition, int count, CancellationToken cancellation)
    {
        SearchedPartition[] ranges = RangesOf(topic, partition, TopicPosition.End);
        LastMatches found =
            await SearchAsync(topic, ranges, count, null, hasFixedEnds: false, cancellation).ConfigureAwait(false);
        var readers = new PartitionReader[ranges.Length];
        for (int i = 0; i < readers.Length; i++)
        {
            readers[i] = ReaderOf(topic, ranges[i].Number, found.Starts[i], TopicPosition.At((long)found.Starts[i]));
            readers[i].Until = Math.Max(readers[i].Until, found.Ends[i]);
        }
        return readers;
    }

    private void ReportSkipped(int partition, OffsetRange offsets)
    {
        const string Remark = " by the replicas, and no Logger serves them now";
        var gap = new TopicGapException(name, partition, (long)offsets.From, (long)offsets.Until, Remark)
        {
            IsLoggerUnavailable = true,
        };
        (options.OnGap ?? options.OnSkipped)?.Invoke(gap);
    }

    private Task PauseAsync(CancellationToken cancellation) => Task.Delay(Pause, requests.Time, cancellation);
}
