namespace Chorus.Common.KeyValue;

/// <summary>Writes consecutive runs as one. It holds one block of each in memory.</summary>
internal static class RunMerge
{
    /// <summary>Merges runs, each of which continues the one before, in the same extent or with the next.</summary>
    /// <param name="runs">In the order of their offsets.</param>
    /// <param name="keptFrom">Extents that end at or before this offset are left out. One must remain.</param>
    /// <param name="writer">Gets the result.</param>
    public static IndexRun Write(IEnumerable<RunReader> runs, ulong keptFrom, RunWriter writer)
    {
        List<RunCover> covers = [];
        List<MergedRun> sources = [];
        foreach (RunReader run in runs)
        {
            RunCover[] kept = [.. run.Root.Covers.SkipWhile(cover => cover.Content.End <= keptFrom)];
            if (kept.Length == 0)
                continue;
            int shift = (covers.Count == 0 ? 0 : covers[^1].EndSlice) - kept[0].FirstSlice;
            sources.Add(new MergedRun(run, kept[0].FirstSlice, shift));
            foreach (RunCover cover in kept)
                Append(covers, cover, shift);
        }
        writer.WriteSlices(sources.SelectMany(source => source.Slices));
        WriteKeys(sources, writer);
        return writer.Finish([.. covers]);
    }

    private static void Append(List<RunCover> covers, RunCover cover, int shift)
    {
        if (covers is [.., { } last] && last.Content.Key == cover.Content.Key)
            covers[^1] = new RunCover(cover.Content, last.FirstSlice, cover.EndSlice + shift);
        else
            covers.Add(new RunCover(cover.Content, cover.FirstSlice + shift, cover.EndSlice + shift));
    }

    private static void WriteKeys(List<MergedRun> sources, RunWriter writer)
    {
        sources.RemoveAll(source => !source.Keys.MoveNext());
        while (sources.Count > 0)
        {
            // Among equal keys the earliest run comes first, which keeps their slices in order.
            MergedRun lowest = sources[0];
            for (int i = 1; i < sources.Count; i++)
            {
                if (sources[i].Keys.Key.SequenceCompareTo(lowest.Keys.Key) < 0)
                    lowest = sources[i];
            }
            lowest.CopyEntry(writer);
            if (!lowest.Keys.MoveNext())
                sources.Remove(lowest);
        }
    }

    // The shift turns the number of one of its slices into that in the result.
    private sealed class MergedRun(RunReader reader, int firstSlice, int shift)
    {
        public RunKeys Keys { get; } = new(reader, 0, reader.Root.KeyBlocks.Length);

        public IEnumerable<IndexSlice> Slices { get; } =
            Enumerable.Range(firstSlice, reader.Root.SliceCount - firstSlice).Select(reader.ReadSlice);

        public void CopyEntry(RunWriter writer)
        {
            while (Keys.TryReadSlice(out int number))
            {
                if (number >= firstSlice)
                    writer.Add(Keys.Key, number + shift);
            }
        }
    }
}
