using System.Buffers;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Cuts the batches of one extent into slices, and sorts their keys in memory. Reused for the next.</summary>
internal sealed class RunDraft
{
    private const int SliceBytes = 4 << 10;

    // The draft ends with the batch that reaches this, and a further one continues the extent.
    private const int MemoryBytesMax = 4 << 20;
    private const int OccurrenceBytes = 12;

    private readonly ArrayBufferWriter<byte> _keys = new();
    private readonly List<Occurrence> _occurrences = [];
    private readonly List<IndexSlice> _slices = [];

    // The slice that takes further short batches.
    private IndexSlice? _open;

    /// <summary>How far the extent is covered with this draft.</summary>
    public ExtentPrefix Covered { get; private set; }

    private bool IsFull => _keys.WrittenCount + (OccurrenceBytes * _occurrences.Count) >= MemoryBytesMax;

    /// <summary>Reads the batches after a prefix; false if the file is damaged or missing.</summary>
    /// <exception cref="InvalidDataException">A batch cannot be decompressed.</exception>
    public bool TryRead(SearchedFile file, ExtentPrefix start, bool holdsBlocks)
    {
        _keys.ResetWrittenCount();
        _occurrences.Clear();
        _slices.Clear();
        _open = null;
        using var walk = new BatchWalk(file, start);
        while (!IsFull && walk.TryRead(out ReadOnlyMemory<byte> frame))
        {
            int position = walk.Prefix.Bytes - frame.Length;
            if (holdsBlocks)
                AddBlock(position, frame);
            else
                AddBatch(position, frame);
        }
        CloseSlice();
        Covered = walk.Prefix;
        return IsFull || Covered == file.Content;
    }

    public IndexRun Write(RunWriter writer)
    {
        writer.WriteSlices(_slices);
        _occurrences.Sort(Compare);
        foreach (Occurrence occurrence in _occurrences)
            writer.Add(KeyOf(occurrence), occurrence.Slice);
        return writer.Finish([new RunCover(Covered, 0, _slices.Count)]);
    }

    private void AddBlock(int position, ReadOnlyMemory<byte> frame)
    {
        foreach (ReadOnlyMemory<byte> messages in BlockBuilder.MessagesOf(frame[BatchFrame.HeaderBytes..]))
            AddKeys(messages.Span);
        ExtendSlice(position, frame.Span);
        CloseSlice();
    }

    private void AddBatch(int position, ReadOnlyMemory<byte> frame)
    {
        var batch = new BatchFrame(frame.Span);
        bool isCompressed = CompressedBatch.Begins(batch.Messages);
        if (isCompressed || _open?.Length + frame.Length > SliceBytes)
            CloseSlice();
        if (!isCompressed && frame.Length > SliceBytes)
        {
            Split(position + BatchFrame.HeaderBytes, batch);
            return;
        }
        AddKeys(CompressedBatch.Expand(frame[BatchFrame.HeaderBytes..]).Span);
        ExtendSlice(position, frame.Span);
        if (isCompressed)
            CloseSlice();
    }

    private void Split(int position, BatchFrame batch)
    {
        ulong first = batch.First;
        for (ReadOnlySpan<byte> rest = batch.Messages; !rest.IsEmpty;)
        {
            BatchSummary part = MessageBatch.Measure(rest, bytesMax: SliceBytes);
            if (part.Count == 0)
                throw new InvalidDataException("a batch has a malformed message");
            ReadOnlySpan<byte> messages = rest[..part.Length];
            ulong end = first + (ulong)part.Count;
            AddKeys(messages);
            _slices.Add(new IndexSlice(position, part.Length, first, end, Crc32C.Compute(messages), batch.TimeMicros));
            first = end;
            position += part.Length;
            rest = rest[part.Length..];
        }
    }

    private void ExtendSlice(int position, ReadOnlySpan<byte> frame)
    {
        var batch = new BatchFrame(frame);
        IndexSlice slice = _open ?? new IndexSlice { Position = position, First = batch.First };
        _open = slice with
        {
            Length = slice.Length + frame.Length,
            End = batch.End,
            Checksum = Crc32C.Compute(frame, slice.Checksum),
        };
    }

    private void CloseSlice()
    {
        if (_open is { } slice)
            _slices.Add(slice);
        _open = null;
    }

    // The keys belong to the slice that is added next. No hint matches an empty key.
    private void AddKeys(ReadOnlySpan<byte> messages)
    {
        for (var reader = new WireReader(messages); reader.Read();)
        {
            if (!MessageBatch.TryGetKey(reader.Bytes, out ReadOnlySpan<byte> key, out _) || key.IsEmpty)
                continue;
            key = key[..Math.Min(key.Length, HintedKeys.KeyBytesMax)];
            _occurrences.Add(new Occurrence(_keys.WrittenCount, key.Length, _slices.Count));
            _keys.Write(key);
        }
    }

    private ReadOnlySpan<byte> KeyOf(Occurrence one) => _keys.WrittenSpan.Slice(one.KeyPosition, one.KeyLength);

    private int Compare(Occurrence one, Occurrence other)
    {
        int order = KeyOf(one).SequenceCompareTo(KeyOf(other));
        return order != 0 ? order : one.Slice.CompareTo(other.Slice);
    }

    private readonly record struct Occurrence(int KeyPosition, int KeyLength, int Slice);
}
