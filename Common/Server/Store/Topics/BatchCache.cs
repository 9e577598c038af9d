using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Store;

/// <summary>
/// The newest batches of all partitions: they wait here for the disk, and stay for readers until their memory is
/// needed. A batch that has left is in its file.
/// </summary>
internal sealed class BatchCache(int blockBytes, long bytesMax)
{
    private readonly Dictionary<ExtentKey, List<Block>> _byExtent = [];
    private readonly Queue<Block> _byAge = new();
    private readonly List<Block> _unwritten = [];
    private readonly HashSet<ExtentKey> _unwrittenExtents = [];
    private readonly SpareArrays _spares = new(bytesMax / 16);
    private long _bytes;
    private long _loanBytes;
    private int _lastWrittenExtents;

    /// <summary>Memory of all blocks, and of the arrays that wait for the next ones, without the log's.</summary>
    public long HeldBytes => _bytes - _loanBytes + _spares.HeldBytes;

    /// <summary>Memory of the blocks that wait for the disk.</summary>
    public long UnwrittenBytes { get; private set; }

    /// <summary>Whether anything waits for the disk.</summary>
    public bool HasUnwritten => _unwritten.Count > 0;

    /// <summary>The source of the batch that has waited longest.</summary>
    public BatchSource FirstUnwritten => HasUnwritten ? _unwritten[0].Source : default;

    /// <summary>The number of files that it belongs into.</summary>
    public int UnwrittenExtents => _unwrittenExtents.Count;

    /// <summary>Adds the next batch of an extent. It may keep the offered memory instead of copying it.</summary>
    /// <remarks>
    /// A batch whose source is known may stay in the log, and gets a block of its own. It may come with a loan of its
    /// messages, which is returned when the block leaves. By then the thread of the files is done with the block, and
    /// readers only ever copy from it while they hold the lock of the state.
    /// </remarks>
    public void Add(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages,
        ReadOnlyMemory<byte> offered, BatchSource source, LogLoan? loan)
    {
        int length = header.Length + messages.Length;
        Block? block = _byExtent.GetValueOrDefault(key) is [.., { } last] ? last : null;
        if (block is null || block.Position + block.Used != position || block.Used + length > block.Capacity
            || source.IsKnown || block.Source.IsKnown)
        {
            // Blocks begin small, so that thousands of quiet partitions do not fill the cache.
            int usual = Math.Min(blockBytes, 4 * (block?.Capacity ?? length));
            // A block waits for the disk as a whole, so the last ones of active partitions must stay a small share.
            int active = Math.Max(_unwrittenExtents.Count, _lastWrittenExtents);
            usual = (int)Math.Min(usual, bytesMax / 8 / Math.Max(1, active));
            ReadOnlyMemory<byte> borrowed = loan?.Bytes ?? (IsWorthBorrowing(length) ? offered : default);
            CountLoan(loan, sign: 1);
            block = Begin(key, position, borrowed.IsEmpty ? Math.Max(length, usual) : length, borrowed);
            block.Source = source;
            block.Loan = loan;
        }
        if (block.Written == block.Used)
        {
            _unwritten.Add(block);
            _unwrittenExtents.Add(key);
            UnwrittenBytes += block.Capacity;
        }
        header.CopyTo(block.Buffer.AsSpan(block.Used));
        if (block.Borrowed.IsEmpty)
            messages.CopyTo(block.Buffer.AsSpan(block.Used + header.Length));
        (block.Used, block.End) = (block.Used + length, new BatchFrame(header).End);
    }

    /// <summary>All that waits for the disk; the memory does not change before <see cref="NoteWritten"/>.</summary>
    public Piece[] TakeUnwritten() => [.. _unwritten.Select(block => new Piece(block, block.Written, block.Used))];

    /// <summary>Pieces are in their files.</summary>
    public void NoteWritten(Piece[] pieces)
    {
        foreach (Piece piece in pieces)
        {
            piece.Block.Written = piece.Until;
            UnwrittenBytes -= piece.Until == piece.Block.Used ? piece.Block.Capacity : 0;
        }
        _unwritten.RemoveAll(block => block.Written == block.Used);
        _lastWrittenExtents = _unwrittenExtents.Count;
        _unwrittenExtents.Clear();
        _unwrittenExtents.UnionWith(_unwritten.Select(block => block.Key));
        if (_bytes > 2 * bytesMax)
            Shrink();
    }

    /// <summary>Adds the batches of an extent to a page, as long as they are here.</summary>
    public void Fill(ExtentKey key, PageBuilder page)
    {
        foreach (Block block in _byExtent.GetValueOrDefault(key) ?? [])
        {
            if (block.End <= page.Next)
                continue;
            if (new BatchFrame(block.Buffer).First > page.Next)
                return;
            for (int at = 0; at < block.Used; at += new BatchFrame(block.Buffer.AsSpan(at)).Length)
            {
                var batch = new BatchFrame(block.Buffer.AsSpan(at));
                if (!page.TryAdd(batch, block.Borrowed.IsEmpty ? batch.Messages : block.Borrowed.Span))
                    return;
            }
        }
    }

    /// <summary>How much of an extent a reader at an offset must get from the file; null: all of it.</summary>
    public int? PositionAfter(ExtentKey key, ulong offset) =>
        _byExtent.GetValueOrDefault(key)?.Find(block => block.End > offset)?.Position;

    /// <summary>Where in an extent the batches begin that wait for the disk; null if none does.</summary>
    public int? UnwrittenFrom(ExtentKey key) =>
        _byExtent.GetValueOrDefault(key)?.Find(block => block.Written < block.Used) is { } first
            ? first.Position + first.Written
            : null;

    /// <summary>Reads a piece for another node, if it begins at a batch that waits for the disk; else null.</summary>
    public ExtentPiece? ReadUnwritten(ExtentRead read)
    {
        var key = ExtentKey.Of(read.Extent);
        if (UnwrittenFrom(key) is not { } unwritten || read.Position < unwritten)
            return null;
        ReadOnlyMemory<byte> piece = Copy(key, read.Position, (int)Math.Min(read.BytesMax, TopicLimits.PieceBytesMax));
        return piece.IsEmpty ? null : new() { Data = UnsafeByteOperations.UnsafeWrap(piece) };
    }

    /// <summary>Copies a part of an extent that has batches here, up to the first byte that is missing.</summary>
    public ReadOnlyMemory<byte> Copy(ExtentKey key, long start, int bytesWanted)
    {
        Block last = _byExtent[key][^1];
        byte[] piece = new byte[Math.Clamp(last.Position + last.Used - start, 0, bytesWanted)];
        return piece.AsMemory(0, CopyTo(key, start, piece));
    }

    /// <summary>The same for any extent, into the caller's memory.</summary>
    /// <returns>The length that was copied.</returns>
    public int CopyTo(ExtentKey key, long start, Span<byte> into)
    {
        int copied = 0;
        foreach (Block block in _byExtent.GetValueOrDefault(key) ?? [])
        {
            int ownBytes = block.Used - block.Borrowed.Length;
            copied += CopyPart(block.Buffer.AsSpan(0, ownBytes), start + copied - block.Position, into[copied..]);
            copied += CopyPart(block.Borrowed.Span, start + copied - block.Position - ownBytes, into[copied..]);
        }
        return copied;
    }

    private static int CopyPart(ReadOnlySpan<byte> part, long from, Span<byte> into)
    {
        if (from < 0 || from >= part.Length)
            return 0;
        int length = Math.Min(part.Length - (int)from, into.Length);
        part.Slice((int)from, length).CopyTo(into);
        return length;
    }

    // Readers search the blocks of an extent, so short batches usually share one. But the commit of a large
    // transaction would need new memory for its copies, and the page faults would hold up the loop.
    private bool IsWorthBorrowing(int length) => length >= blockBytes / (UnwrittenBytes < bytesMax / 4 ? 4 : 64);

    // Frees the memory of a large commit as soon as it is written, since open transactions may need it again.
    private void Shrink()
    {
        List<ExtentKey> evicted = [];
        while (_bytes > bytesMax && _byAge.TryPeek(out Block? oldest) && oldest.Written == oldest.Used)
            evicted.Add(DequeueOldest().Key);
        foreach ((ExtentKey key, int count) in evicted.CountBy(key => key))
            RemoveOldest(key, count);
    }

    private Block DequeueOldest()
    {
        Block oldest = _byAge.Dequeue();
        _bytes -= oldest.Capacity;
        CountLoan(oldest.Loan, sign: -1);
        oldest.Loan?.Return();
        return oldest;
    }

    // A loan keeps a whole chunk of the log, so that is counted in place of its messages: by the first loan of the
    // chunk when it begins, and by the last one when it ends.
    private void CountLoan(LogLoan? loan, int sign)
    {
        if (loan is null)
            return;
        _loanBytes += sign * loan.SoleBytes;
        _bytes += sign * (loan.SoleBytes - loan.Bytes.Length);
    }

    private void RemoveOldest(ExtentKey key, int count)
    {
        List<Block> blocks = _byExtent[key];
        blocks.RemoveRange(0, count);
        if (blocks.Count == 0)
            _byExtent.Remove(key);
    }

    private Block Begin(ExtentKey key, int position, int length, ReadOnlyMemory<byte> borrowed)
    {
        byte[]? buffer = borrowed.IsEmpty ? null : new byte[BatchFrame.HeaderBytes];
        while (_bytes + length > bytesMax && _byAge.TryPeek(out Block? oldest) && oldest.Written == oldest.Used)
        {
            RemoveOldest(DequeueOldest().Key, count: 1);
            if (IsLong(oldest.Buffer.Length))
                _spares.Add(oldest.Buffer);
            else if (oldest.Buffer.Length >= length && oldest.Buffer.Length <= 2 * length)
                buffer ??= oldest.Buffer;
        }
        buffer ??= IsLong(length) ? _spares.Take(length) : GC.AllocateUninitializedArray<byte>(length);
        var block = new Block(key, position, buffer) { Borrowed = borrowed };
        if (!_byExtent.TryGetValue(key, out List<Block>? blocks))
            _byExtent[key] = blocks = [];
        blocks.Add(block);
        _byAge.Enqueue(block);
        _bytes += block.Capacity;
        return block;
    }

    // Long batches differ in length, so the block that has just left seldom fits the next one.
    private bool IsLong(int length) => length > 2 * blockBytes;

    /// <summary>A part of a block.</summary>
    internal readonly record struct Piece(Block Block, int From, int Until)
    {
        /// <summary>Where it belongs in the file.</summary>
        public int Position => Block.Position + From;

        /// <summary>Where the log has its one batch; null if it is to be written.</summary>
        public LogPosition? InLog { get; init; }

        public int Length => Until - From;

        /// <summary>Its content, up to the <see cref="Block.Borrowed"/> messages if there are any.</summary>
        public ReadOnlySpan<byte> OwnBytes => Block.Buffer.AsSpan(From, Length - Block.Borrowed.Length);
    }

    /// <summary>Consecutive batches of an extent, from a position of its file on.</summary>
    internal sealed class Block(ExtentKey key, int position, byte[] buffer)
    {
        public ExtentKey Key => key;

        public int Position => position;

        public byte[] Buffer => buffer;

        /// <summary>If not empty, the messages of its only batch. The buffer then has just their header.</summary>
        public ReadOnlyMemory<byte> Borrowed { get; init; }

        public int Capacity => buffer.Length + Borrowed.Length;

        public BatchSource Source { get; set; }

        /// <summary>Set if the borrowed messages belong to the log.</summary>
        public LogLoan? Loan { get; set; }

        public int Used { get; set; }

        public int Written { get; set; }

        public ulong End { get; set; }
    }
}
