using System.Buffers;
using Chorus.Common.Log;

namespace Chorus.Common.KeyValue;

/// <summary>The slices that may have matches, and the part of their extent in which nothing else has any.</summary>
internal readonly record struct IndexHits(ExtentPrefix Covered, IndexSlice[] Slices);

/// <summary>Asks the index about the extents of one search. Consecutive extents share the probe of their run.</summary>
/// <param name="index">The index.</param>
/// <param name="hints">The keys.</param>
/// <param name="charge">Is told what the reads of runs cost.</param>
internal sealed class IndexLookup(KeyIndex index, HintedKeys hints, Action<long> charge) : IDisposable
{
    // Prefixes that span more key blocks than this rule out little, and each page would read those blocks again.
    private const int SpannedBlocksMax = 128;

    private readonly List<IndexSlice> _slices = [];
    private RunReader? _reader;

    // For each slice of the reader's run, whether it may have a match; null until the run is probed.
    private bool[]? _marks;

    /// <summary>Finds the slices with offsets in a range; null if no verified run covers the extent.</summary>
    public IndexHits? Find(SearchedFile file, ulong from, ulong until)
    {
        if (index.Find(file.Content.Key) is not { } run)
            return null;
        try
        {
            if (_reader?.Run != run)
            {
                Dispose();
                _reader = index.Open(run);
            }
            if (_reader.Root.Find(file.Content.Key) is not { } cover || !cover.IsPrefixOf(file))
                return null;
            _slices.Clear();
            if (from < cover.Content.End)
                CollectSlices(_reader, cover, from, until);
            return new IndexHits(cover.Content, [.. _slices]);
        }
        catch (InvalidDataException)
        {
            return null;
        }
    }

    public void Dispose()
    {
        _reader?.Dispose();
        _reader = null;
        if (_marks is not null)
            ArrayPool<bool>.Shared.Return(_marks);
        _marks = null;
    }

    private void CollectSlices(RunReader reader, RunCover cover, ulong from, ulong until)
    {
        _marks ??= Probe(reader);
        ReadOnlySpan<bool> marks = _marks.AsSpan(0, cover.EndSlice);
        for (int number = cover.FirstSlice; number < marks.Length; number++)
        {
            int skipped = marks[number..].IndexOf(true);
            if (skipped < 0)
                return;
            number += skipped;
            IndexSlice slice = reader.ReadSlice(number);
            if (slice.First >= until)
                return;
            if (slice.End > from)
                _slices.Add(slice);
        }
    }

    private bool[] Probe(RunReader reader)
    {
        (int From, int Until)[] spans = [.. hints.Ranges.Select(range => BlocksOf(reader.Root, range))];
        bool isTooWide = hints.MatchesAll
            || spans.Sum(span => Math.Max(0, span.Until - span.From - 1)) > SpannedBlocksMax;
        bool[] marks = ArrayPool<bool>.Shared.Rent(reader.Root.SliceCount);
        marks.AsSpan(0, reader.Root.SliceCount).Fill(isTooWide);
        if (isTooWide)
            return marks;
        int readUntil = 0;
        foreach ((int first, int until) in spans)
        {
            int from = Math.Max(first, readUntil);
            if (from >= until)
                continue;
            Mark(new RunKeys(reader, from, until), marks);
            charge(HintedSearch.SeekCostBytes + ((until - from) * RunWriter.KeyBlockBytes));
            readUntil = until;
        }
        return marks;
    }

    private void Mark(RunKeys keys, bool[] marks)
    {
        HintedRange last = hints.Ranges[^1];
        while (keys.MoveNext() && !last.EndsBefore(keys.Key))
        {
            if (!hints.Matches(keys.Key))
                continue;
            while (keys.TryReadSlice(out int number))
                marks[number] = true;
        }
    }

    private static (int From, int Until) BlocksOf(RunRoot root, HintedRange range)
    {
        int notAfterStart = root.KeyBlocks.CountWhile(
            range.Start, (block, start) => block.FirstKey.AsSpan().SequenceCompareTo(start) <= 0);
        int until = root.KeyBlocks.CountWhile(range, (block, wanted) => !wanted.EndsBefore(block.FirstKey));
        return (Math.Max(0, notAfterStart - 1), until);
    }
}
