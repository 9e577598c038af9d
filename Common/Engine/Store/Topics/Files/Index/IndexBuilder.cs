using Chorus.Common.Log;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Writes, merges and shortens runs. It blocks, and throws an <see cref="InvalidDataException"/> if a run or a batch
/// that it reads is damaged.
/// </summary>
internal sealed class IndexBuilder(KeyIndex index)
{
    private const int MergedRuns = 8;

    // These bound the time of a merge, the memory of a root, and what a trim or damage makes the builder write again.
    private const int RunExtentsMax = 64;
    private const long RunBytesMax = 64 << 20;

    private readonly RunDraft _draft = new();

    /// <summary>Covers the part of an extent that no run covers yet.</summary>
    public void Build(SearchedExtent extent)
    {
        ExtentKey key = extent.Content.Key;
        using var file = new SearchedFile(extent);
        using RunReader? earlier = index.Find(key) is { } run ? index.Open(run) : null;
        var covered = ExtentPrefix.Empty(key);
        if (earlier?.Root.Covers[^1] is { } last && last.Content.Key == key && last.IsPrefixOf(file))
            covered = last.Content;
        else if (earlier?.Root.Find(key)?.Content == extent.Content)
            return;
        RunReader? continued = covered.Bytes > 0 ? earlier : null;
        if (!extent.IsWorthIndexing(covered) || continued?.Run.Bytes >= RunBytesMax
            || !_draft.TryRead(file, covered, holdsBlocks: extent.Blocks is not null))
            return;
        // Damage after a full draft keeps its run from being confirmed. Queuing the extent again would never end.
        if (earlier?.Root.Find(key)?.Content == _draft.Covered)
            return;
        if (continued is null)
            index.Add(_draft.Write);
        else
            Extend(continued);
        if (extent.IsWorthIndexing(_draft.Covered))
            index.Wanted.Add(key);
    }

    /// <summary>Merges runs in the partition of an extent, as long as that is worthwhile.</summary>
    public void Merge(ExtentKey key)
    {
        while (ChooseMerge(index.RunsOf(key)) is { } runs)
            Rewrite(runs, keptFrom: 0);
    }

    /// <summary>Replaces consecutive runs by one, without the extents that end at or before an offset.</summary>
    public void Rewrite(IndexRun[] runs, ulong keptFrom)
    {
        RunReader[] readers = [.. runs.Select(index.Open)];
        try
        {
            index.Add(writer => RunMerge.Write(readers, keptFrom, writer));
        }
        finally
        {
            Array.ForEach(readers, reader => reader.Dispose());
        }
    }

    // A run takes part only if the next one begins at its end, which shows that its last extent no longer grows. A
    // merge must at least double its largest input, so a key is written only a few times, in any order of reads.
    private static IndexRun[]? ChooseMerge(IndexRun[] runs)
    {
        int adjacent = 0;
        for (int until = 1; until < runs.Length; until++)
        {
            IndexRun last = runs[until - 1];
            bool mayMerge = last is { IsDamaged: false, StaleSinceMicros: null } && last.End == runs[until].Start.First;
            adjacent = mayMerge ? adjacent + 1 : 0;
            if (adjacent < MergedRuns)
                continue;
            IndexRun[] inputs = runs[(until - MergedRuns)..until];
            int extents = inputs.Sum(run => run.ExtentCount);
            if (extents <= RunExtentsMax && extents >= 2 * inputs.Max(run => run.ExtentCount)
                && inputs.Sum(run => run.Bytes) <= RunBytesMax)
                return inputs;
        }
        return null;
    }

    private void Extend(RunReader continued)
    {
        var scratch = new KeyIndex(new MemoryStorage());
        using RunReader extension = scratch.Open(scratch.Add(_draft.Write));
        index.Add(writer => RunMerge.Write([continued, extension], keptFrom: 0, writer));
    }
}
