namespace Chorus.Common.Log;

/// <summary>
/// Keeps a few blocks of the records that memory no longer holds, for readers here and there. A loop has them read by
/// another thread (<see cref="TryLoad"/>); a start or a tool waits for them (<see cref="Get"/>).
/// </summary>
internal sealed class ColdReader(SegmentCatalog catalog, int blockBytes)
{
    // At this limit a reader asks again when a read has ended.
    private const int ReadsMax = 3;

    // More than can arrive at once, so each block stays for the round in which it arrives.
    private const int BlocksMax = 4;

    private readonly List<ColdBlock> _blocks = [];
    private readonly List<ColdRead> _reads = [];
    private ColdBlock? _spare;
    private SegmentCheck.Job? _check;
    private long _uses;

    /// <summary>A block that holds an index, and records up to a second one as far as a block reaches.</summary>
    /// <param name="from">Index that the block must hold.</param>
    /// <param name="until">Where the caller wants to get.</param>
    /// <param name="end">Index behind the last one on disk that may be read.</param>
    public ColdBlock Get(ulong from, ulong until, ulong end)
    {
        if (Find(from, until) is { } found)
            return found;
        Segment segment = catalog.Find(from);
        if (segment.IsSkipped)
            SegmentCheck.Run(catalog, segment);
        ColdRead read = Prepare(segment, from, end);
        DiskWork.Run(read);
        Keep(read);
        return read.Block;
    }

    /// <summary>Whether <see cref="Get"/> needs no file. If it does, an executor begins to read the block.</summary>
    public bool TryLoad(ulong from, ulong until, ulong end, IDiskExecutor executor)
    {
        if (Find(from, until) is not null)
            return true;
        Segment segment = catalog.Find(from);
        if (segment.IsSkipped && !TryVerify(segment, executor))
            return false;
        if (_reads.Count == ReadsMax || IsBeingRead(from))
            return false;
        ColdRead read = Prepare(segment, from, end);
        executor.Post(read);
        if (read.IsFinished)
        {
            Keep(read);
            return true;
        }
        _reads.Add(read);
        return false;
    }

    /// <summary>Takes the blocks that the executor has read.</summary>
    /// <exception cref="LogCorruptionException">A record is not what was written.</exception>
    /// <exception cref="SkippedSegmentException">A segment that the start has skipped is damaged.</exception>
    public void TakeFinished()
    {
        TakeCheck();
        while (_reads.Count > 0 && _reads[0].IsFinished)
        {
            Keep(_reads[0]);
            _reads.RemoveAt(0);
        }
    }

    /// <summary>
    /// Forgets everything, because the log was truncated or cut. A read under way may bring dropped records, or find
    /// its file gone, so its result is ignored.
    /// </summary>
    public void Clear()
    {
        _blocks.Clear();
        _reads.Clear();
        _check = null;
    }

    private ColdBlock? Find(ulong from, ulong until)
    {
        foreach (ColdBlock block in _blocks)
        {
            // A block that begins at the index itself reaches as far as any can.
            if (block.Contains(from) && (block.Until >= until || block.First == from))
            {
                block.LastUse = ++_uses;
                return block;
            }
        }
        return null;
    }

    private bool IsBeingRead(ulong from)
    {
        foreach (ColdRead read in _reads)
        {
            if (read.Block.First == from)
                return true;
        }
        return false;
    }

    // Where the records of a skipped segment stand is known only after it was verified.
    private bool TryVerify(Segment segment, IDiskExecutor executor)
    {
        if (_check is not null)
            return false;
        _check = new SegmentCheck.Job(catalog, segment);
        executor.Post(_check);
        TakeCheck();
        return !segment.IsSkipped;
    }

    private void TakeCheck()
    {
        if (_check is not { IsFinished: true })
            return;
        _check.Complete();
        _check = null;
    }

    private ColdRead Prepare(Segment segment, ulong from, ulong end)
    {
        ColdBlock block = _spare ?? new ColdBlock(blockBytes);
        _spare = null;
        block.Begin(from);
        return new ColdRead(catalog.Storage, segment, block, end);
    }

    private void Keep(ColdRead read)
    {
        read.ThrowIfFailed();
        if (_blocks.Count == BlocksMax)
        {
            _spare = _blocks.MinBy(block => block.LastUse)!;
            _blocks.Remove(_spare);
        }
        read.Block.LastUse = ++_uses;
        _blocks.Add(read.Block);
    }
}
