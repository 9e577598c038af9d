using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Keeps several pages of one partition under way from a distant server. Only a page names the offset of the next, so
/// the backlog is divided into ranges by the size of the last messages, and each range is read in order. They overlap
/// by up to a batch. It returns only messages, and leaves every other case to its caller. For one reader.
/// </summary>
/// <param name="open">Makes the reader of a range.</param>
/// <param name="rangeBytes">What a range should hold; it ends early at twice as much.</param>
internal sealed class PagesAhead(Func<TieredPartition> open, int rangeBytes)
{
    /// <summary>Most ranges under way or unused.</summary>
    public const int RangesMax = 4;

    private const int SlowRangesMax = 2;

    private readonly Queue<Range> _ranges = [];
    private ulong _until;

    /// <summary>Begins ranges after a page with messages, as far as there is room and a backlog.</summary>
    public void Extend(TopicFetch fetch, ReadResult read, CancellationToken cancellation)
    {
        if (read.Page.Batches is not [{ } first, ..] || read.Logger is not null)
            return;
        double messageBytes = (double)read.Page.Bytes / (read.Next - first.Offset);
        ulong messages = (ulong)Math.Max(1, rangeBytes / messageBytes);
        int batchBytes = read.Page.Batches.Max(batch => batch.Stored.Length);
        // A page passes all ranges if they lie in a hole.
        if (_ranges.Count == 0 || read.Next > _until)
            _until = read.Next;
        // Pages are small while the link has not proved fast, and there more ranges would only delay the first.
        int rangesMax = read.Page.Bytes < rangeBytes / 4 ? SlowRangesMax : RangesMax;
        while (_ranges.Count < rangesMax && _until < read.End)
        {
            var from = new TopicFetch(fetch) { Offset = _until, WaitMs = 0 };
            _until = Math.Min(read.End, _until + messages);
            var range = new Range(open(), _until, messageBytes, batchBytes);
            range.Next = ReadAsync(range, from, bytesLeft: 2L * rangeBytes, cancellation);
            _ranges.Enqueue(range);
        }
    }

    /// <summary>The messages from an offset on; null if the caller must fetch them itself.</summary>
    public async ValueTask<ReadResult?> TakeAsync(ulong offset)
    {
        while (_ranges.TryPeek(out Range? range))
        {
            if (await range.Next!.ConfigureAwait(false) is not { } link || link.Read.Offset > offset)
            {
                _ranges.Clear();
                return null;
            }
            range.Next = link.Next;
            if (link.Next is null)
                _ranges.Dequeue();
            if (link.Read.Next > offset)
                return link.Read with { Offset = offset };
        }
        return null;
    }

    // Null unless it finds messages.
    private static async Task<Link?> ReadAsync(
        Range range, TopicFetch fetch, long bytesLeft, CancellationToken cancellation)
    {
        // The last batch reaches into the next range, and would take a round trip of its own if it did not fit.
        double bytes = ((range.Until - fetch.Offset) * range.MessageBytes) + range.BatchBytes;
        fetch.BytesMax = (uint)Math.Min(bytes, TopicLimits.PageBytesMax);
        ReadResult read;
        try
        {
            read = await range.Partition.ReadAsync(fetch, cancellation).ConfigureAwait(false);
        }
        // Nobody may ever await this task. The caller's own fetch meets the same error.
        catch (Exception error) when (error is OperationCanceledException or InvalidOperationException
            or ChorusClientException)
        {
            return null;
        }
        if (read.Outcome != ReadOutcome.Messages)
            return null;
        bytesLeft -= read.Page.Bytes;
        if (read.Next >= range.Until || bytesLeft <= 0)
            return new Link(read, Next: null);
        return new Link(read, ReadAsync(range, new TopicFetch(fetch) { Offset = read.Next }, bytesLeft, cancellation));
    }

    private sealed record Link(ReadResult Read, Task<Link?>? Next);

    private sealed record Range(TieredPartition Partition, ulong Until, double MessageBytes, int BatchBytes)
    {
        public Task<Link?>? Next { get; set; }
    }
}
