using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Fills the page of a compacted topic from an extent of its companion, whose offsets are the numbers of blocks. The
/// extent may also hold blocks that a pass or a trim has removed, so only the listed ones are served.
/// </summary>
internal sealed class BlockTarget(NarrowedPage page, IReadOnlyList<BlockInfo> blocks) : ISearchTarget
{
    private int _passed;

    public ulong Next => _passed < blocks.Count ? blocks[_passed].Number : ulong.MaxValue;

    public void SkipTo(ulong offset)
    {
        while (Next < offset)
            page.SkipTo(blocks[_passed++].End);
    }

    public void AddBatch(ReadOnlyMemory<byte> frame)
    {
        if (page.IsFull || new BatchFrame(frame.Span).First != Next)
            return;
        BlockInfo block = blocks[_passed++];
        ByteString stored = UnsafeByteOperations.UnsafeWrap(frame[BatchFrame.HeaderBytes..]);
        foreach (TopicBatch batch in BlockBuilder.Decode(block, stored))
            page.AddMessages(batch.Offset, batch.TimeMicros, batch.Messages.Span);
        page.Charge(block.PlainBytes);
    }
}
