using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Reads one <see cref="MessagePage{T}"/>.</summary>
internal sealed class BackwardPaging(TopicClient client, ReadOptions options)
{
    private const int CountMax = 10_000;
    private const long BytesMax = 64 << 20;

    private readonly TopicReading _reading =
        new(client.Requests, client.Name, options with { StopAtEnd = true }) { Filter = options.ToFilter() };

    public async ValueTask<MessagePage<T>> ReadAsync<T>(int count, string? before, CancellationToken cancellation)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(count);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, CountMax);
        TopicCursor? given = before is null ? null : Parse(before);
        TopicInfo topic = await _reading.FindAsync(mayWait: false, cancellation).ConfigureAwait(false);
        return await _reading
            .AcrossGrowthAsync(topic, current => SearchAsync<T>(current, count, given, cancellation), cancellation)
            .ConfigureAwait(false);
    }

    private async ValueTask<MessagePage<T>> SearchAsync<T>(
        TopicInfo topic, int count, TopicCursor? given, CancellationToken cancellation)
    {
        SearchedPartition[] partitions =
            _reading.RangesOf(topic, options.Partition, given is null ? TopicPosition.End : PositionOf(topic, given));
        LastMatches found = await _reading
            .SearchAsync(topic, partitions, count, BytesMax, hasFixedEnds: given is not null, cancellation)
            .ConfigureAwait(false);
        ReportGaps(partitions, found);
        var end = new TopicCursor(topic.Id, options.Partition, found.Ends);
        ulong[]? earlier = EarlierOf(partitions, found);
        // The next page asks for skipped history again, but a loop must end while the Loggers stay down.
        bool isStuck = given is not null && earlier?.SequenceEqual(found.Ends) == true;
        return new MessagePage<T>(
            [.. found.Messages.Select(message => new ReceivedMessage<T>(client, message))],
            earlier is null || isStuck ? null : TextOf(topic, end.At(earlier)),
            TextOf(topic, end), PositionOf(topic, end));
    }

    private static TopicPosition PositionOf(TopicInfo topic, TopicCursor cursor)
    {
        IEnumerable<ulong> offsets = cursor.Only is null
            ? cursor.Offsets
            : topic.Partitions.Select((range, number) => number == cursor.Only ? cursor.Offsets[0] : range.End);
        return TopicPosition.At(cursor.TopicId, [.. offsets.Select(offset => (long)offset)]);
    }

    // A Logger must refuse to continue where compaction may have removed messages; see CursorOrigin.
    private static string TextOf(TopicInfo topic, TopicCursor cursor)
    {
        bool isBelowHorizon = cursor.Offsets
            .Where((offset, i) => offset > 0 && offset < topic.Partitions[cursor.PartitionAt(i)].Horizon).Any();
        // A Logger reports no command version.
        bool isReplica = topic.CommandVersion > 0;
        cursor.Origin = isBelowHorizon && isReplica ? CursorOrigin.Replica : CursorOrigin.Any;
        return cursor.ToString();
    }

    // A partition ends at a gap that was reported. Otherwise every further page would meet it again.
    private static ulong[]? EarlierOf(SearchedPartition[] partitions, LastMatches found)
    {
        if (found.Earlier is null)
            return null;
        ulong[] earlier = [.. found.Earlier.Select((offset, i) => offset <= found.Gaps[i]?.Until ? 0 : offset)];
        return earlier.Where((offset, i) => offset > partitions[i].Floor).Any() ? earlier : null;
    }

    private TopicCursor Parse(string before)
    {
        TopicCursor? cursor = TopicCursor.Parse(before);
        if (cursor is null || cursor.Only != options.Partition)
            throw new ArgumentException("before must be the Earlier of a page with the same Partition", nameof(before));
        if (cursor.Origin == CursorOrigin.Logger)
        {
            throw new ArgumentException(
                "before is from a Logger's copy of a compacted topic; continue at a Logger", nameof(before));
        }
        return cursor;
    }

    private void ReportGaps(SearchedPartition[] partitions, LastMatches found)
    {
        foreach ((SearchedPartition partition, OffsetRange? offsets) in partitions.Zip(found.Gaps))
        {
            if (offsets is null)
                continue;
            var gap = new TopicGapException(client.Name, partition.Number, (long)offsets.From, (long)offsets.Until, "");
            if (options.OnGap is null)
                throw gap;
            options.OnGap(gap);
        }
    }
}
