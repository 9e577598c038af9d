using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Bucket;

/// <summary>An extent object, and the folder that holds it: that of the cluster, or of an ancestor.</summary>
internal sealed record StoredExtent(ExtentObject Object, IBucket Folder);

/// <summary>Offsets for which a listing has found no sound object.</summary>
/// <param name="Until">Where they end. If that is where they begin, the listing has filled the gap.</param>
/// <param name="WrongLength">The object that should have them, but has the wrong length; null if they are gone.</param>
internal sealed record ListedGap(ulong Until, StoredExtent? WrongLength = null);

/// <summary>
/// The messages of a cluster that a bucket has: the longest object of each extent, and the names of the topics.
/// Thread-safe. <see cref="ListGap"/> calls the bucket; so do <see cref="Take"/>, <see cref="Name"/> and
/// <see cref="StoreStarts"/>, which one thread calls.
/// </summary>
internal sealed class StoredMessages(IBucket root, Guid clusterId) : IStoredOffsets
{
    private const string CatalogFolder = "catalog/";
    private const int CatalogCallsMax = 16;

    // Some servers do not sort the keys within a page of a listing.
    private const int PageKeys = 1_000;

    private readonly Lock _lock = new();
    private readonly Dictionary<ulong, TopicInfo> _topics = [];
    private Dictionary<(ulong Files, int Number), List<StoredExtent>> _partitions = [];
    private HashSet<string> _catalog = [];
    private volatile Ancestor[] _ancestors = [];
    private volatile PartitionStarts _starts = PartitionStarts.None;
    private PartitionStarts _storedStarts = PartitionStarts.None;
    private volatile bool _isListed;
    private bool _isStale;

    public Guid ClusterId => clusterId;

    /// <summary>The whole prefix.</summary>
    public IBucket Root => root;

    /// <summary>The cluster's folder.</summary>
    public MarkedFolder Folder { get; } = new(BucketFolder.Of(root, clusterId));

    /// <summary>Where the partitions start. Earlier objects are left out of everything here.</summary>
    public PartitionStarts Starts => _starts;

    /// <summary>What the cluster inherits; null if nothing.</summary>
    public Inheritance? Parent => _ancestors.FirstOrDefault()?.Line[0];

    /// <summary>The gaps that an operator has given up.</summary>
    public AcceptedLosses Accepted { get; } = new();

    /// <summary>The clusters whose messages it inherits.</summary>
    public IEnumerable<Guid> AncestorIds => _ancestors.Select(ancestor => ancestor.Line[^1].ClusterId);

    /// <summary>See <see cref="PartitionStarts.Read"/>.</summary>
    public HashSet<string> ObsoleteStarts { get; } = [];

    /// <summary>The objects with the names of topics. Only for the thread that calls <see cref="Take"/>.</summary>
    public IEnumerable<string> CatalogKeys => _catalog;

    /// <summary>The folders of ancestors that have messages of erased topics.</summary>
    public string[] ErasedInAncestors { get; private set; } = [];

    /// <summary>The objects of each partition, in order.</summary>
    public List<ExtentObject[]> Partitions
    {
        get
        {
            lock (_lock)
                return [.. _partitions.Values.Select(extents => extents.Select(one => one.Object).ToArray())];
        }
    }

    /// <summary>Whether it knows what the bucket has.</summary>
    public bool IsListed => _isListed;

    public long Version { get; private set; }

    /// <summary>Downloads that run at the same time while the names of topics are read.</summary>
    public int CallsMax { get; init; } = CatalogCallsMax;

    /// <summary>The topics that have messages here, without their partitions.</summary>
    public TopicInfo[] Topics
    {
        get
        {
            lock (_lock)
                return [.. _topics.Values.Where(HasMessages)];
        }
    }

    /// <summary>Replaces what it knows by a listing, and by what the cluster inherits.</summary>
    public void Take(FolderListing listing)
    {
        _ancestors = [.. ReadAncestors()];
        lock (_lock)
        {
            _starts = listing.Starts.With(_starts.All);
            Version++;
        }
        _storedStarts = listing.Starts;
        List<StoredExtent> inherited = [];
        List<string> withErased = [];
        foreach (Ancestor ancestor in _ancestors)
        {
            ExtentObject[] all = [.. FolderListing.ListExtents(ancestor.Folder, ExtentObject.Folder)];
            inherited.AddRange(all.Where(ancestor.Includes).Select(one => new StoredExtent(one, ancestor.Folder)));
            if (all.Any(one => Starts.IsErased(one.Extent.Files)))
                withErased.Add(ancestor.Folder.Location);
        }
        ErasedInAncestors = [.. withErased];
        IEnumerable<StoredExtent> own = listing.Extents.Select(extent => new StoredExtent(extent, Folder));
        Dictionary<(ulong Files, int Number), List<StoredExtent>> partitions = own.Concat(inherited)
            .Where(one => !Starts.Hides(one.Object))
            .GroupBy(one => one.Object.Extent, (_, same) => same.MaxBy(one => one.Object.Bytes)!)
            .GroupBy(one => PartitionOf(one.Object.Extent))
            .ToDictionary(same => same.Key, same => same.OrderBy(one => one.Object.Extent.First).ToList());
        Accepted.List(Folder);
        _catalog = [.. Folder.List(CatalogFolder).Select(listed => listed.Key)];
        ReadTopics([.. partitions.Keys.Select(partition => partition.Files)]);
        lock (_lock)
        {
            _partitions = partitions;
            Version++;
        }
        _isListed = true;
    }

    /// <summary>The topics that the folder of another cluster names. Blocks.</summary>
    public IEnumerable<TopicInfo> ReadCatalog(IBucket folder) => new ParallelCalls(CallsMax)
        .Run([.. folder.List(CatalogFolder)], _ => 0, listed => folder.GetMessage(listed.Key, TopicInfo.Parser))
        .Select(read => read.Result).OfType<TopicInfo>();

    /// <summary>Stores the lost and damaged links, without which inherited messages would be lost. Blocks.</summary>
    public void RepairLinks()
    {
        Guid heir = clusterId;
        foreach (Inheritance parent in _ancestors.Select(ancestor => ancestor.Line[^1]))
        {
            if (!parent.IsLinkedWith(root, heir))
                parent.GiveTo(root, heir);
            heir = parent.ClusterId;
        }
    }

    /// <summary>Lists the objects for a range of offsets again, also the inherited ones, and notes them.</summary>
    /// <param name="place">The partition, and the first offset.</param>
    /// <param name="until">The offset after the range.</param>
    public ListedGap ListGap(ExtentKey place, ulong until)
    {
        string prefix = ObjectKey.Of(ExtentObject.Folder, place.Files, (ulong)place.Partition);
        string after = ObjectKey.Of(ExtentObject.Folder, place.Files, (ulong)place.Partition, FirstAtOrBefore(place));
        StoredExtent? wrongLength = null;
        ulong next = until;
        // The cluster's own objects come last, so that they replace equal ones.
        foreach (Ancestor source in _ancestors.Append(new Ancestor(Folder, [])))
        {
            foreach ((ExtentObject extent, long bytes) in ListUntil(source.Folder, prefix, after, until))
            {
                if (extent.End <= place.First || !source.Includes(extent) || Starts.Hides(extent))
                    continue;
                var found = new StoredExtent(extent, source.Folder);
                if (bytes != extent.Bytes && extent.Extent.First <= place.First)
                {
                    wrongLength = found;
                    continue;
                }
                next = Math.Min(next, Math.Max(extent.Extent.First, place.First));
                if (bytes == extent.Bytes)
                    Add(found);
            }
        }
        return new ListedGap(Math.Min(next, wrongLength?.Object.End ?? next), wrongLength);
    }

    /// <summary>Moves the starts of some partitions, and forgets the objects before them.</summary>
    public void Raise(IReadOnlyList<ExtentKey> starts)
    {
        lock (_lock)
        {
            _starts = _starts.With(starts);
            Version++;
            foreach (List<StoredExtent> extents in _partitions.Values)
                extents.RemoveRange(0, extents.CountWhile(_starts, (one, all) => all.Hides(one.Object)));
        }
    }

    /// <summary>Stores the starts, unless the bucket has them.</summary>
    public void StoreStarts()
    {
        PartitionStarts starts = _starts;
        if (starts != _storedStarts)
            starts.Write(Folder, ObsoleteStarts);
        _storedStarts = starts;
    }

    public ulong? StartOf(ulong files, int partition) => Starts.Of(files, partition);

    public ulong? FirstOf(ulong files, int partition) =>
        From(new ExtentKey(files, partition, 0), 1).FirstOrDefault()?.Object.Extent.First;

    public List<OffsetGap> GapsIn(OffsetGap range)
    {
        lock (_lock)
        {
            List<OffsetGap> gaps = [];
            List<StoredExtent> extents = _partitions.GetValueOrDefault(PartitionOf(range.Place), []);
            ulong next = Math.Max(range.Place.First, StartOf(range.Place.Files, range.Place.Partition) ?? 0);
            int at = extents.CountWhile(next, (one, offset) => one.Object.End <= offset);
            for (; at < extents.Count && extents[at].Object.Extent.First < range.Until; at++)
            {
                ExtentObject extent = extents[at].Object;
                if (next < extent.Extent.First)
                    gaps.Add(new OffsetGap(range.Place with { First = next }, extent.Extent.First));
                next = extent.End;
            }
            if (next < range.Until)
                gaps.Add(new OffsetGap(range.Place with { First = next }, range.Until));
            return gaps;
        }
    }

    /// <summary>The <see cref="TopicInfo.Files"/> of the companions of compacted topics.</summary>
    public HashSet<ulong> FindCompanions() =>
        [.. Topics.Where(topic => Companions.IsName(topic.Name)).Select(topic => topic.Files)];

    public bool IsAccepted(OffsetGap gap) => Accepted.Covers(gap);

    public void Accept(IEnumerable<OffsetGap> gaps) => Accepted.Add(gaps);

    /// <summary>Makes readers wait until the next <see cref="Take"/>.</summary>
    public void Withhold() => _isListed = false;

    /// <summary>Stores the name of a topic, unless the bucket has it.</summary>
    public void Name(TopicInfo topic)
    {
        string key = ObjectKey.Of(CatalogFolder, topic.Files, topic.Id);
        if (!_catalog.Contains(key))
            Folder.PutMessage(key, topic);
        _catalog.Add(key);
        lock (_lock)
            _topics[topic.Files] = topic;
    }

    /// <summary>Reads one of <see cref="CatalogKeys"/>, and stores it again if it is damaged.</summary>
    /// <returns>Whether it has stored it.</returns>
    public bool TryRepairName(string key)
    {
        if (ObjectKey.Parse(CatalogFolder, key) is not [var files, var id])
            return false;
        TopicInfo? topic;
        lock (_lock)
            topic = _topics.GetValueOrDefault(files);
        if (topic?.Id != id || Folder.Get(key) is not { } bytes || SmallFiles.TryCheck(bytes, out _))
            return false;
        Folder.PutMessage(key, topic);
        return true;
    }

    /// <summary>The longest object of an extent in the cluster's own folder; null if there is none.</summary>
    public ExtentObject? FindOwn(ExtentKey key) =>
        From(key, 1) is [var found] && found.Object.Extent == key && found.Folder == Folder ? found.Object : null;

    /// <summary>The first extents of a partition that end after the offset in a key.</summary>
    public List<StoredExtent> From(ExtentKey place, int countMax)
    {
        lock (_lock)
        {
            if (!_partitions.TryGetValue(PartitionOf(place), out List<StoredExtent>? extents))
                return [];
            int at = extents.CountWhile(place.First, (one, offset) => one.Object.End <= offset);
            return extents.GetRange(at, Math.Min(countMax, extents.Count - at));
        }
    }

    /// <summary>The end of the last extent of a partition that is older than a time; 0 if none is.</summary>
    public ulong EndBefore(ulong files, int partition, long timeMicros)
    {
        lock (_lock)
        {
            List<StoredExtent> extents = _partitions.GetValueOrDefault((files, partition), []);
            int count = extents.CountWhile(timeMicros, (one, time) => one.Object.LastMicros < time);
            return count == 0 ? 0 : extents[count - 1].Object.End;
        }
    }

    /// <summary>
    /// The offset after the extents, from a place on, in which no message reaches a time. It stops at a gap.
    /// </summary>
    public ulong SkipEarlier(ExtentKey place, long timeMs)
    {
        lock (_lock)
        {
            List<StoredExtent> extents = _partitions.GetValueOrDefault(PartitionOf(place), []);
            ulong next = place.First;
            int at = extents.CountWhile(next, (one, offset) => one.Object.End <= offset);
            foreach (ExtentObject extent in extents.Skip(at).Select(one => one.Object))
            {
                if (extent.Extent.First > next || extent.HighestTimeMs >= timeMs)
                    break;
                next = extent.End;
            }
            return next;
        }
    }

    /// <summary>Notes an object of the cluster's own folder.</summary>
    public void Add(ExtentObject extent) => Add(new StoredExtent(extent, Folder));

    /// <summary>Notes an object, unless a longer one of its extent is known.</summary>
    public void Add(StoredExtent added)
    {
        ExtentKey key = added.Object.Extent;
        lock (_lock)
        {
            if (Starts.Hides(added.Object))
                return;
            if (!_partitions.TryGetValue(PartitionOf(key), out List<StoredExtent>? extents))
                _partitions[PartitionOf(key)] = extents = [];
            int at = PlaceOf(extents, key);
            if (at == extents.Count || extents[at].Object.Extent != key)
                extents.Insert(at, added);
            else if (extents[at].Object.Bytes <= added.Object.Bytes)
                extents[at] = added;
            Version++;
        }
    }

    /// <summary>Forgets an object that an operator or another Logger has deleted. A base may need it.</summary>
    public void NoteMissing(ExtentObject extent)
    {
        Remove(extent);
        Volatile.Write(ref _isStale, true);
    }

    /// <summary>Whether an object was found missing since the last call.</summary>
    public bool TakeStale() => Interlocked.Exchange(ref _isStale, false);

    /// <summary>Forgets an object that is deleted.</summary>
    public void Remove(ExtentObject extent)
    {
        lock (_lock)
        {
            List<StoredExtent> extents = _partitions.GetValueOrDefault(PartitionOf(extent.Extent), []);
            int at = PlaceOf(extents, extent.Extent);
            if (at < extents.Count && extents[at].Object == extent)
                extents.RemoveAt(at);
            Version++;
        }
    }

    private static (ulong Files, int Number) PartitionOf(ExtentKey key) => (key.Files, key.Partition);

    private static int PlaceOf(List<StoredExtent> extents, ExtentKey key) =>
        extents.CountWhile(key.First, (one, first) => one.Object.Extent.First < first);

    private bool HasMessages(TopicInfo topic) => Enumerable.Range(0, (int)topic.Settings.Partitions)
        .Any(number => _partitions.GetValueOrDefault((topic.Files, number)) is { Count: > 0 });

    private static IEnumerable<(ExtentObject Extent, long Bytes)> ListUntil(
        IBucket folder, string prefix, string after, ulong until)
    {
        int later = 0;
        foreach ((string key, long bytes) in folder.List(prefix, after))
        {
            if (ExtentObject.Parse(key) is not { } extent)
                continue;
            if (extent.Extent.First < until)
                yield return (extent, bytes);
            else if (++later == PageKeys)
                yield break;
        }
    }

    // The last known extent before a gap may have a longer object by now.
    private ulong FirstAtOrBefore(ExtentKey place)
    {
        lock (_lock)
        {
            List<StoredExtent> extents = _partitions.GetValueOrDefault(PartitionOf(place), []);
            int count = extents.CountWhile(place.First, (one, offset) => one.Object.Extent.First <= offset);
            return count == 0 ? 0 : extents[count - 1].Object.Extent.First;
        }
    }

    private IEnumerable<Ancestor> ReadAncestors()
    {
        List<Inheritance> line = [];
        Guid heir = clusterId;
        while (FindParent(heir, line.Count) is { } parent && !line.Exists(one => one.ClusterId == parent.ClusterId))
        {
            line.Add(parent);
            heir = parent.ClusterId;
            yield return new Ancestor(BucketFolder.Of(root, heir), [.. line]);
        }
    }

    // If the bucket has lost the link, an earlier listing knows it, or else the parent's folder.
    private Inheritance? FindParent(Guid heir, int generation) => Inheritance.ParentOf(root, heir)
        ?? _ancestors.ElementAtOrDefault(generation)?.Line[^1]
        ?? (_isListed ? null : Inheritance.SearchParentOf(root, heir));

    // The Logger's archive forgets a deleted topic with its last file, and a new archive never knew it.
    private void ReadTopics(HashSet<ulong> withMessages)
    {
        List<string> unread = [];
        foreach (string key in _catalog.Order(StringComparer.Ordinal))
        {
            if (ObjectKey.Parse(CatalogFolder, key) is [var files, var id] && withMessages.Contains(files)
                && !(_topics.GetValueOrDefault(files)?.Id >= id))
                unread.Add(key);
        }
        foreach ((string key, TopicInfo? topic) in
            new ParallelCalls(CallsMax).Run(unread, _ => 0, key => Folder.GetMessage(key, TopicInfo.Parser)))
        {
            if (topic is not { Settings.Partitions: <= TopicLimits.PartitionsMax })
            {
                _catalog.Remove(key);
                continue;
            }
            lock (_lock)
                _topics[topic.Files] = topic;
        }
    }

    // An object of a grandparent must lie before the restore of each generation after it.
    private sealed record Ancestor(IBucket Folder, Inheritance[] Line)
    {
        public bool Includes(ExtentObject extent) => Line.All(one => one.Includes(extent));
    }
}
