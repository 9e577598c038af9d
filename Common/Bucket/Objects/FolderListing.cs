using Chorus.Common.KeyValue;

namespace Chorus.Bucket;

/// <summary>The index and the time of a record.</summary>
internal sealed record RestorePoint(ulong Index, long TimeMicros);

/// <summary>
/// What the folder of a cluster holds. There is no manifest: a key describes its object. Used by one thread.
/// </summary>
internal sealed class FolderListing
{
    private readonly IBucket _folder;
    private readonly Dictionary<BaseObject, BaseContents?> _lists = [];
    private ILookup<ExtentKey, ExtentObject>? _byExtent;

    /// <summary>Lists bases, snapshots and messages.</summary>
    /// <param name="folder">The folder of a cluster.</param>
    /// <param name="obsoleteStarts">See <see cref="PartitionStarts.Read"/>.</param>
    public FolderListing(IBucket folder, HashSet<string>? obsoleteStarts = null)
    {
        _folder = folder;
        // A base is written last, so it is listed first.
        Bases = BaseObject.List(folder);
        Parts = [.. folder.List(BaseObject.PartsFolder)];
        Extents = [.. ListExtents(folder, ExtentObject.Folder, WrongLengths)];
        // A start is stored before the messages are deleted, so it is read after them.
        Starts = PartitionStarts.Read(folder, obsoleteStarts);
    }

    /// <summary>Oldest first; some may be incomplete.</summary>
    public List<BaseObject> Bases { get; }

    /// <summary>The parts of snapshots.</summary>
    public HashSet<ListedObject> Parts { get; }

    /// <summary>The messages. An extent may have several objects of different lengths.</summary>
    public HashSet<ExtentObject> Extents { get; }

    /// <summary>Where the partitions start.</summary>
    public PartitionStarts Starts { get; }

    /// <summary>The log, ordered by first index; objects may overlap. Listed when it is first needed.</summary>
    public List<LogObject> Log => field ??= ListLog(_folder, 0, WrongLengths);

    /// <summary>The keys of the objects that were left out because their length is not that in their key.</summary>
    public List<string> WrongLengths { get; } = [];

    /// <summary>Lists the log objects that reach an index, ordered by first index.</summary>
    /// <param name="folder">The cluster's folder.</param>
    /// <param name="index">The index.</param>
    /// <param name="wrongLengths">Gets the keys of the objects that are left out.</param>
    /// <param name="joinsBefore">Objects before this index are joined into ranges, so that years of log fit.</param>
    public static List<LogObject> ListLog(
        IBucket folder, ulong index, List<string>? wrongLengths = null, ulong joinsBefore = 0)
    {
        List<LogObject> log = [];
        string? after = index == 0 ? null : ObjectKey.Of(LogObject.Folder, index);
        foreach ((string key, long bytes) in folder.List(LogObject.Folder, after))
        {
            if (LogObject.Parse(key) is not { } records || records.Last < index)
                continue;
            if (records.Bytes != bytes)
                wrongLengths?.Add(key);
            else if (records.Last < joinsBefore && log is [.., var last] && records.Continues(last))
                log[^1] = records with { First = Math.Min(last.First, records.First) };
            else
                log.Add(records);
        }
        log.Sort((one, other) => (one.First, one.Last).CompareTo((other.First, other.Last)));
        return log;
    }

    /// <summary>The last record that a log, ordered by first index, reaches from a point without a hole.</summary>
    public static RestorePoint Reach(IEnumerable<LogObject> log, RestorePoint from)
    {
        foreach (LogObject records in log)
        {
            if (records.First <= from.Index + 1 && records.Last > from.Index)
                from = new RestorePoint(records.Last, records.TimeMicros);
        }
        return from;
    }

    /// <summary>Lists the extent objects whose keys have a prefix.</summary>
    public static IEnumerable<ExtentObject> ListExtents(
        IBucket folder, string prefix, List<string>? wrongLengths = null)
    {
        foreach ((string key, long bytes) in folder.List(prefix))
        {
            if (ExtentObject.Parse(key) is not { } extent)
                continue;
            if (extent.Bytes == bytes)
                yield return extent;
            else
                wrongLengths?.Add(key);
        }
    }

    /// <summary>The extents that a base needs, without erased ones; null if its list cannot be read.</summary>
    public List<ExtentObject>? ExtentsOf(BaseObject one) => ContentsOf(one)?.Extents;

    /// <summary>The same with the ends of its empty partitions.</summary>
    public BaseContents? ContentsOf(BaseObject one)
    {
        if (_lists.TryGetValue(one, out BaseContents? contents))
            return contents;
        contents = one.ReadContents(_folder);
        contents?.Extents.RemoveAll(extent => Starts.IsErased(extent.Extent.Files));
        _lists[one] = contents;
        return contents;
    }

    /// <summary>An object that a base needs, or else a longer one of its extent; null if there is neither.</summary>
    public ExtentObject? SourceOf(ExtentObject needed)
    {
        if (Extents.Contains(needed))
            return needed;
        _byExtent ??= Extents.ToLookup(one => one.Extent);
        return _byExtent[needed.Extent].Where(one => one.Bytes > needed.Bytes && Extents.Contains(one))
            .Cast<ExtentObject?>().FirstOrDefault();
    }

    /// <summary>The key of an object that a base needs and that is missing; null if it is complete.</summary>
    /// <param name="one">The base.</param>
    /// <param name="withMessages">Whether messages count.</param>
    public string? FindLack(BaseObject one, bool withMessages = true)
    {
        if (ExtentsOf(one) is not { } extents)
            return one.Key;
        IEnumerable<string> parts = one.Parts.Where(part => !Parts.Contains(part)).Select(part => part.Key);
        IEnumerable<string> messages = extents.Where(extent => !Extents.Contains(extent)).Select(extent => extent.Key);
        return (withMessages ? parts.Concat(messages) : parts).FirstOrDefault();
    }

    /// <summary>The complete bases, newest first. Each is checked when its turn comes.</summary>
    public IEnumerable<BaseObject> CompleteBases(Func<BaseObject, bool> isWanted, bool withMessages = true) =>
        Enumerable.Reverse(Bases).Where(one => isWanted(one) && FindLack(one, withMessages) is null);

    /// <summary>Leaves out an object that was found damaged.</summary>
    public void Exclude(string key)
    {
        Log.RemoveAll(records => records.Key == key);
        Bases.RemoveAll(one => one.Key == key);
        Parts.RemoveWhere(part => part.Key == key);
        if (ExtentObject.Parse(key) is { } extent)
            Extents.Remove(extent);
    }
}
