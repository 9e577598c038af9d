using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Takes what a search finds in an extent. Offsets are those of the extent.</summary>
internal interface ISearchTarget
{
    /// <summary>The first offset that it still needs.</summary>
    ulong Next { get; }

    /// <summary>Notes that nothing more matches before an offset.</summary>
    void SkipTo(ulong offset);

    /// <summary>Takes a verified batch with its header, in which something may match.</summary>
    /// <exception cref="InvalidDataException">It cannot be decompressed.</exception>
    void AddBatch(ReadOnlyMemory<byte> frame);
}

/// <summary>Adds the messages that match some hints to a page. Once it is full, it ignores all calls.</summary>
internal sealed class NarrowedPage(PageBuilder page, HintedKeys hints) : ISearchTarget
{
    // A search usually ends between extents, but a compressed one can hold any amount of messages.
    private const long CostBytesMax = 16 << 20;

    private readonly ulong _start = page.Next;
    private bool _isOutOfRoom;

    public ulong Next => page.Next;

    public bool HasAdvanced => Next > _start;

    /// <summary>Whether it has reached its size, the end offset, or the limit of work for one fetch.</summary>
    public bool IsFull =>
        _isOutOfRoom || Next >= hints.EndOffset || (HasAdvanced && page.SearchCostBytes >= CostBytesMax);

    /// <summary>Adds to <see cref="PageBuilder.SearchCostBytes"/>.</summary>
    public void Charge(long bytes) => page.SearchCostBytes += bytes;

    public void SkipTo(ulong offset)
    {
        if (!IsFull)
            page.Next = Math.Clamp(offset, Next, hints.EndOffset);
    }

    public void AddBatch(ReadOnlyMemory<byte> frame)
    {
        var batch = new BatchFrame(frame.Span);
        if (IsFull || batch.End <= Next || batch.TimeMicros < hints.NotBeforeMicros)
        {
            SkipTo(batch.End);
            return;
        }
        ReadOnlySpan<byte> messages = CompressedBatch.Expand(frame[BatchFrame.HeaderBytes..]).Span;
        AddMessages(batch.First, batch.TimeMicros, messages);
        if (CompressedBatch.Begins(batch.Messages))
            Charge(messages.Length);
    }

    /// <summary>Takes consecutive plain messages. Each series of matches becomes a batch of the page.</summary>
    public void AddMessages(ulong first, long timeMicros, ReadOnlySpan<byte> messages)
    {
        if (IsFull)
            return;
        ulong wantedFrom = timeMicros < hints.NotBeforeMicros ? ulong.MaxValue : Next;
        ulong offset = first;
        ulong seriesOffset = first;
        int seriesFrom = 0;
        int position = 0;
        for (var reader = new WireReader(messages); offset < hints.EndOffset && reader.Read(); offset++)
        {
            int end = position + MessageBatch.LengthOf(reader.Bytes);
            if (offset < wantedFrom || !Matches(reader.Bytes))
            {
                page.AddMatches(seriesOffset, timeMicros, messages[seriesFrom..position]);
                seriesOffset = offset + 1;
                seriesFrom = end;
            }
            else if (BatchFrame.HeaderBytes + end - seriesFrom > page.RoomBytes
                && (!page.IsEmpty || position > seriesFrom))
            {
                _isOutOfRoom = true;
                break;
            }
            position = end;
        }
        page.AddMatches(seriesOffset, timeMicros, messages[seriesFrom..position]);
        page.Next = Math.Clamp(offset, Next, hints.EndOffset);
    }

    private bool Matches(ReadOnlySpan<byte> message) =>
        hints.MatchesAll || (MessageBatch.TryGetKey(message, out ReadOnlySpan<byte> key, out _) && hints.Matches(key));
}
