namespace Chorus.Bucket;

/// <summary>
/// Chooses the objects that an audit reads back. Several walks go round the folder in the order of the keys, so that
/// each object gets its turn, and those of the newest state do not wait for years of history. Used by one thread;
/// blocks.
/// </summary>
/// <param name="stored">What the bucket has.</param>
/// <param name="options">Limits.</param>
/// <param name="start">Any number. The walks begin there, so that restarts do not keep the end from being read.</param>
internal sealed class ReadBackPlanner(StoredMessages stored, UploadOptions options, ulong start)
{
    // The most objects that a walk adds to one plan. That of the new log must be faster than the uploads.
    private const int ObjectsPerWalk = 16;
    private const int ReadsPerUpload = 2;

    // Some servers do not sort the keys within a page of a listing.
    private const int PageKeys = 1_000;

    private readonly string?[] _passed = new string?[Enum.GetValues<Walk>().Length];

    private enum Walk
    {
        NewLog,
        NewestBase,
        OldLog,
        Others,
    }

    /// <summary>The keys of the next objects. That of a base stands for its snapshot.</summary>
    /// <param name="listing">Recent.</param>
    /// <param name="newest">Its newest complete base; the default if it has none.</param>
    /// <param name="lastIndex">Where the log ends.</param>
    /// <param name="pauseMicros">The time between two plans.</param>
    public List<string> Next(FolderListing listing, BaseObject newest, ulong lastIndex, long pauseMicros)
    {
        int newObjects = (int)Math.Clamp(ReadsPerUpload * pauseMicros / options.EveryMicros, ObjectsPerWalk, PageKeys);
        ulong oldestBase = listing.Bases.FirstOrDefault().Index;
        IEnumerable<string> needed = listing.Bases.Contains(newest)
            ? (listing.ExtentsOf(newest) ?? []).Select(extent => extent.Key).Append(newest.Key)
            : [];
        HashSet<string> ofNewest = [.. needed];
        ILookup<bool, string> isOfNewest = Candidates(listing).ToLookup(ofNewest.Contains);
        List<string>[] walks =
        [
            NextOfLog(Walk.NewLog, newest.Index, lastIndex, StartIn(newest.Index, lastIndex), newObjects),
            NextOf(Walk.NewestBase, [.. isOfNewest[true]]),
            NextOfLog(Walk.OldLog, after: 0, newest.Index, StartIn(oldestBase, newest.Index), ObjectsPerWalk),
            NextOf(Walk.Others, [.. isOfNewest[false]]),
        ];
        // The walks take turns, because the budget may make a plan last long.
        return [.. walks.SelectMany(keys => keys.Index()).OrderBy(one => one.Index).Select(one => one.Item)];
    }

    // A snapshot has one checksum for all its parts. One that exceeds the budget of a day would stop all walks.
    private IEnumerable<string> Candidates(FolderListing listing)
    {
        HashSet<string> parts = [.. listing.Parts.Select(part => part.Key)];
        IEnumerable<string> snapshots = listing.Bases
            .Where(one => one.Bytes > 0 && one.Bytes <= options.ReadBackBytesPerDay)
            .Where(one => one.Parts.All(part => parts.Contains(part.Key)))
            .Select(one => one.Key);
        IEnumerable<string> messages = listing.Extents
            .Concat(listing.WrongLengths.Select(ExtentObject.Parse).OfType<ExtentObject>())
            .Where(extent => !stored.Starts.IsErased(extent.Extent.Files))
            .Select(extent => extent.Key);
        return snapshots.Concat(messages).Concat(stored.CatalogKeys);
    }

    private List<string> NextOf(Walk walk, string[] keys)
    {
        if (keys.Length == 0)
            return [];
        string passed = _passed[(int)walk] ?? (keys.Length > ObjectsPerWalk ? keys[start % (ulong)keys.Length] : "");
        return Advance(walk, keys.Where(key => string.CompareOrdinal(key, passed) > 0), ObjectsPerWalk);
    }

    private ulong StartIn(ulong after, ulong last) => last > after ? after + 1 + (start % (last - after)) : 0;

    // The log is too long to be kept in memory, so a walk lists the page that it needs.
    private List<string> NextOfLog(Walk walk, ulong after, ulong last, ulong startIndex, int count)
    {
        if (last <= after)
            return [];
        string first = ObjectKey.Of(LogObject.Folder, after + 1);
        string passed = _passed[(int)walk] ?? ObjectKey.Of(LogObject.Folder, startIndex);
        if (string.CompareOrdinal(passed, first) < 0)
            passed = first;
        IEnumerable<string> page = stored.Folder.List(LogObject.Folder, passed).Take(PageKeys).Select(one => one.Key);
        IEnumerable<string> ahead =
            page.Where(key => string.CompareOrdinal(key, passed) > 0 && LogObject.Parse(key)?.Last <= last);
        return Advance(walk, ahead, count);
    }

    private List<string> Advance(Walk walk, IEnumerable<string> ahead, int count)
    {
        List<string> next = [.. ahead.Order(StringComparer.Ordinal).Take(count)];
        _passed[(int)walk] = next.Count == count ? next[^1] : "";
        return next;
    }
}
