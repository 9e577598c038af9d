using System.Runtime.CompilerServices;
using Chorus.Common.Log;
using Chorus.Common.Storage;

namespace Chorus.Common.Past;

/// <summary>
/// Divides a log into <see cref="PastBlock"/>s, and reads them. A segment is summarized when a question first reaches
/// it. The summaries stay in memory; at their limit the least recently used ones go. Used by one thread at a time.
/// </summary>
/// <param name="storage">The directory of the log.</param>
/// <param name="blockBytes">The size of a block, unless a single record is larger.</param>
internal sealed class PastIndex(IStorage storage, int blockBytes)
{
    // Reading ahead needs no more, so only a large record makes the buffer larger.
    private const int KeptBufferBytesMax = 2 << 20;

    private const int NoteBytes = 128;

    private static readonly long BytesMax = MemoryBudget.Share(32, 256 << 20);

    private readonly Dictionary<SegmentPlace, Summary> _summaries = [];
    private readonly HashSet<uint> _hashes = [];
    private RecordCursor _cursor = NewCursor(blockBytes);
    private LogExtent _extent = null!;
    private SegmentFile? _file;
    private long _bytes;
    private long _uses;

    // The blocks of the segment in which the present query has last looked, and the place of that block among them.
    private List<PastBlock> _recent = [];
    private int _place;

    /// <summary>The bytes of the log that were read since <see cref="Begin"/>.</summary>
    public long ReadBytes { get; private set; }

    /// <summary>Begins the work for one query.</summary>
    public void Begin(LogExtent extent) => (_extent, ReadBytes, _recent) = (extent, 0, []);

    /// <summary>Ends it. No file stays open, because it would keep its disk space after a cut.</summary>
    public void End()
    {
        Close();
        if (_cursor.BufferBytes > KeptBufferBytesMax)
            _cursor = NewCursor(blockBytes);
        while (_bytes > BytesMax)
        {
            (SegmentPlace place, Summary oldest) = _summaries.MinBy(pair => pair.Value.LastUse);
            _summaries.Remove(place);
            _bytes -= oldest.SizeBytes;
        }
    }

    /// <summary>Forgets everything, because files were replaced.</summary>
    public void Clear()
    {
        _summaries.Clear();
        _bytes = 0;
    }

    /// <summary>The block that has an index of the extent.</summary>
    /// <exception cref="FileNotFoundException">The log has been cut meanwhile.</exception>
    public PastBlock BlockAt(ulong index)
    {
        // A search for a rare key goes through thousands of neighbours.
        for (int place = Math.Max(0, _place - 1); place <= _place + 1 && place < _recent.Count; place++)
        {
            if (_recent[place].First <= index && index <= _recent[place].Last)
                return _recent[_place = place];
        }
        _recent = BlocksOf(NumberOf(index));
        _place = _recent.FindFloor(index, block => block.First);
        return _recent[_place];
    }

    /// <summary>The first block that has a record of this time or a later one; null if there is none.</summary>
    public PastBlock? BlockAtTime(long timeMicros)
    {
        if (_extent.Limit.TimeMicros < timeMicros)
            return null;
        // Time in the log never goes back.
        (int low, int high) = (0, NumberOf(_extent.Limit.Index.Value));
        while (low < high)
        {
            int middle = (low + high + 1) / 2;
            bool beginsBefore = Open(middle).Header.PreviousTimeMicros < timeMicros;
            (low, high) = beginsBefore ? (middle, high) : (low, middle - 1);
        }
        return BlocksOf(low).First(block => block.LastTimeMicros >= timeMicros);
    }

    /// <summary>The blocks from the one that has an index to one end of the extent, as far as they are taken.</summary>
    public IEnumerable<PastBlock> BlocksFrom(ulong index, bool isBackward)
    {
        while (index >= _extent.First.Value && index <= _extent.Limit.Index.Value && index > 0)
        {
            PastBlock block = BlockAt(index);
            yield return block;
            index = isBackward ? block.First - 1 : block.Last + 1;
        }
    }

    /// <summary>The records of a block; valid until the next call of any method.</summary>
    /// <param name="block">The block.</param>
    /// <param name="last">The last index that is needed.</param>
    public ReadOnlySpan<byte> Read(in PastBlock block, ulong last = ulong.MaxValue)
    {
        MoveTo(NumberOf(block.First), block.First);
        ReadBytes += block.SizeBytes;
        return _cursor.Read(block.First, Math.Min(block.Last, last) + 1, int.MaxValue, _extent.Limit.Index.Value);
    }

    // One read of the disk gets a whole block, with the marks of the batches between its records.
    private static RecordCursor NewCursor(int blockBytes) => new(blockBytes + (blockBytes / 8));

    private static long SizeOf(in PastBlock block) =>
        Unsafe.SizeOf<PastBlock>() + block.Keys.SizeBytes + (block.Notes.Length * NoteBytes);

    private int NumberOf(ulong index) => _extent.Segments.FindFloor(index, segment => segment.First);

    private List<PastBlock> BlocksOf(int number)
    {
        SegmentPlace place = _extent.Segments[number];
        if (!_summaries.TryGetValue(place, out Summary? summary))
            _summaries[place] = summary = new Summary();
        summary.LastUse = ++_uses;
        ulong until = _extent.Limit.Index.Next.Value;
        if (number + 1 < _extent.Segments.Count)
            until = Math.Min(until, _extent.Segments[number + 1].First);
        if (summary.Blocks is not [.., var last] || last.Last + 1 < until)
            Extend(summary, number, until);
        return summary.Blocks;
    }

    // The last block is made again, so that frequent questions leave no trail of tiny ones.
    private void Extend(Summary summary, int number, ulong until)
    {
        ulong next = summary.Blocks is [.., var open] ? open.First : _extent.Segments[number].First;
        MoveTo(number, next);
        _cursor.IsSealed = number + 1 < _extent.Segments.Count;
        if (summary.Blocks is [.., var last])
        {
            summary.Blocks.RemoveAt(summary.Blocks.Count - 1);
            Count(summary, -SizeOf(last));
        }
        for (; next < until; next = _cursor.Next)
        {
            long position = _cursor.Position;
            ReadOnlySpan<byte> records = _cursor.Read(next, until, blockBytes, _extent.Limit.Index.Value);
            long previousMicros =
                summary.Blocks is [.., var before] ? before.LastTimeMicros : _file!.Header.PreviousTimeMicros;
            var block = new PastBlock(records, next, position, previousMicros, _hashes);
            summary.Blocks.Add(block);
            Count(summary, SizeOf(block));
            ReadBytes += records.Length;
        }
    }

    private void Count(Summary summary, long bytes)
    {
        summary.SizeBytes += bytes;
        _bytes += bytes;
    }

    // Leaves the cursor exactly at the index, so that its position is that of the record.
    private void MoveTo(int number, ulong index)
    {
        SegmentFile file = Open(number);
        if (_cursor.Segment == file && _cursor.Next == index)
            return;
        _cursor.Begin(file, index);
        if (_cursor.Next == index)
            return;
        _cursor.Read(index - 1, index, int.MaxValue, _extent.Limit.Index.Value);
    }

    private SegmentFile Open(int number)
    {
        SegmentPlace place = _extent.Segments[number];
        if (_file?.Header.Sequence == place.Sequence)
            return _file;
        Close();
        _file = SegmentFile.TryOpen(storage, place, _extent.ClusterId) ?? throw new FileNotFoundException();
        foreach (PastBlock block in _summaries.GetValueOrDefault(place)?.Blocks ?? [])
            _file.AddPoint(block.First, block.Position);
        return _file;
    }

    private void Close()
    {
        _cursor.Leave();
        _file?.Dispose();
        _file = null;
    }

    private sealed class Summary
    {
        public List<PastBlock> Blocks { get; } = [];

        public long SizeBytes { get; set; }

        public long LastUse { get; set; }
    }
}
