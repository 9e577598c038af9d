using Chorus.Common.Log;
using Chorus.Common.Storage;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The runs of a replica or an archive, which say where the messages of a key are. Any thread may read it, and only the
/// builder's thread changes it. No file is used under its lock. See docs/design/key-index.md.
/// </summary>
/// <param name="storage">The folder. Files without the suffix of a run are left alone.</param>
internal sealed class KeyIndex(IStorage storage)
{
    private const string FolderName = "index";
    private const string DraftName = "draft" + IndexRun.Suffix;

    private readonly Lock _lock = new();
    private readonly RootCache _roots = new(MemoryBudget.Share(64, 16 << 20));

    // The runs of a partition are sorted, and do not overlap. An array is replaced, and never changed.
    private readonly Dictionary<(ulong Files, int Partition), IndexRun[]> _runs = [];
    private long _bytes;

    /// <summary>The extents that readers have had to scan.</summary>
    public BuildQueue Wanted { get; } = new();

    /// <summary>The length of all runs.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>The runs of each partition that has any.</summary>
    public IndexRun[][] Partitions
    {
        get
        {
            lock (_lock)
                return [.. _runs.Values];
        }
    }

    /// <summary>The folder of the index in a data directory. It is created with its first file.</summary>
    public static IStorage FolderIn(IStorage directory) => new TopicFolder(new TopicFolder(directory), FolderName);

    /// <summary>The runs of the partition of an extent.</summary>
    public IndexRun[] RunsOf(ExtentKey key)
    {
        lock (_lock)
            return _runs.GetValueOrDefault((key.Files, key.Partition), []);
    }

    /// <summary>The run that claims to cover the offset in a key; null if none does.</summary>
    public IndexRun? Find(ExtentKey place)
    {
        IndexRun[] runs = RunsOf(place);
        int before = runs.CountWhile(place.First, (run, offset) => run.End <= offset);
        if (before == runs.Length || runs[before].Start.First > place.First || runs[before].IsDamaged)
            return null;
        return runs[before];
    }

    public RunReader Open(IndexRun run) => new(storage, run, _roots);

    /// <summary>Finds the runs of an earlier process, and deletes what a crash has left.</summary>
    public void Load()
    {
        List<IndexRun> found = [];
        foreach (string name in storage.List().Where(name => name.EndsWith(IndexRun.Suffix, StringComparison.Ordinal)))
        {
            if (IndexRun.Parse(name, ExtentBytes.LengthOf(storage, name)) is { Bytes: > 0 } run)
                found.Add(run);
            else
                storage.Delete(name);
        }
        // The result of a merge wins over its inputs. An earlier attempt may have listed the run itself.
        foreach (IndexRun run in found.OrderByDescending(run => run.End - run.Start.First))
        {
            IndexRun[] others = Overlapping(run);
            if (others.Length == 0)
                Replace(run.Start, [], [run]);
            else if (others[0].Name != run.Name)
                storage.Delete(run.Name);
        }
    }

    /// <summary>Writes a run, and deletes those that it overlaps.</summary>
    public IndexRun Add(Func<RunWriter, IndexRun> write)
    {
        try
        {
            IndexRun run;
            using (IStorageFile file = storage.CreateAnew(DraftName))
                run = write(new RunWriter(file));
            // A file is listed for as long as it exists, so that a failed deletion leaves no keys behind for good.
            IndexRun[] replaced = Overlapping(run);
            foreach (IndexRun old in replaced)
                storage.DeleteIfExists(old.Name);
            storage.Rename(DraftName, run.Name);
            Replace(run.Start, replaced, [run]);
            return run;
        }
        finally
        {
            storage.DeleteIfExists(DraftName);
        }
    }

    public void Delete(IndexRun run)
    {
        storage.DeleteIfExists(run.Name);
        Replace(run.Start, [run], []);
    }

    private IndexRun[] Overlapping(IndexRun run) =>
        Array.FindAll(RunsOf(run.Start), other => other.Start.First < run.End && run.Start.First < other.End);

    private void Replace(ExtentKey place, IndexRun[] removed, IndexRun[] added)
    {
        IndexRun[] runs =
            [.. RunsOf(place).Where(run => !removed.Contains(run)).Concat(added).OrderBy(run => run.Start.First)];
        lock (_lock)
        {
            if (runs.Length > 0)
                _runs[(place.Files, place.Partition)] = runs;
            else
                _runs.Remove((place.Files, place.Partition));
        }
        Interlocked.Add(ref _bytes, added.Sum(run => run.Bytes) - removed.Sum(run => run.Bytes));
        Array.ForEach(removed, _roots.Remove);
    }
}
