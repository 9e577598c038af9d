using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;

namespace Chorus.Bucket;

/// <summary>Looks for holes and damage in the folder of a cluster. Used by one thread; blocks.</summary>
internal sealed class FolderCheck
{
    private readonly IBucket _folder;
    private readonly FolderListing _listing;
    private readonly RestorePlanner _planner;
    private readonly StoredMessages _stored;

    /// <summary>Lists the folder.</summary>
    public FolderCheck(IBucket root, Guid clusterId)
    {
        _stored = new StoredMessages(root, clusterId);
        IBucket folder = _stored.Folder;
        _folder = folder;
        _listing = new FolderListing(folder);
        _planner = new RestorePlanner(folder.Location, _listing);
        Objects = _listing.Bases.Count + _listing.Parts.Count + _listing.Extents.Count + _listing.Log.Count;
        Bytes = _listing.Parts.Sum(part => part.Bytes) + _listing.Extents.Sum(extent => (long)extent.Bytes)
            + _listing.Log.Sum(records => (long)records.Bytes);
        Problems = [.. _listing.WrongLengths.Select(key => $"{key} {BucketErrors.WrongLength}")];
    }

    /// <summary>How many objects it has.</summary>
    public int Objects { get; }

    /// <summary>Their length.</summary>
    public long Bytes { get; }

    /// <summary>The cluster whose messages it inherits; null if there is none. Known at the end.</summary>
    public Guid? Parent => _stored.Parent?.ClusterId;

    /// <summary>Whether an operator has given the cluster up, so that nothing counts as missing.</summary>
    public bool IsRetired { get; init; }

    /// <summary>Whether holes and incomplete bases are left out that a later base has made good.</summary>
    public bool SkipsEarlierTimes { get; init; }

    /// <summary>What is wrong, a sentence each.</summary>
    public List<string> Problems { get; }

    /// <summary>Downloads and verifies every object. Those that are damaged no longer count.</summary>
    /// <param name="calls">Runs the downloads.</param>
    /// <param name="progress">Hears the length of each object.</param>
    public void ReadAll(ParallelCalls calls, Action<long> progress)
    {
        foreach ((ExtentObject extent, bool isSound) in
            calls.Run(_listing.Extents.ToArray(), one => one.Bytes, one => one.Read(_folder) is not null))
        {
            if (!isSound)
                Exclude(extent.Key, "is damaged");
            progress(extent.Bytes);
        }
        foreach (BaseObject one in _listing.CompleteBases(_ => true, withMessages: false).ToArray())
            Read(new RestorePlan(one, [], []), calls, progress, download => download.GetSnapshot(null));
        // Reading the log as a restore does also verifies the chain from object to object.
        HashSet<LogObject> unread = [.. _listing.Log];
        for (bool isSound = false; !isSound;)
        {
            List<RestorePlan> ranges = _planner.Ranges();
            isSound = ranges.TrueForAll(range => Read(range, calls, progress, download => download.GetLog(_ => { })));
            if (isSound)
                unread.ExceptWith(ranges.SelectMany(range => range.Log));
        }
        unread.IntersectWith(_listing.Log);
        foreach ((LogObject records, bool isSound) in
            calls.Run(unread, one => one.Bytes, one => one.Read(_folder) is not null))
        {
            if (!isSound)
                Exclude(records.Key, "is damaged");
            progress(records.Bytes);
        }
    }

    /// <summary>Adds what is missing to <see cref="Problems"/>.</summary>
    /// <returns>What can be restored, oldest first.</returns>
    public List<RestorePlan> Finish()
    {
        List<RestorePlan> ranges = _planner.Ranges();
        _stored.Take(_listing);
        if (IsRetired)
            return ranges;
        if (ranges.Count == 0)
            Problems.Add("nothing can be restored: there is no complete base");
        foreach ((RestorePlan before, RestorePlan after) in SkipsEarlierTimes ? [] : ranges.Zip(ranges.Skip(1)))
            Problems.Add($"the log has a hole after index {before.Last}, until the base of index {after.Base.Index}");
        if (ranges is [.., var newest] && newest.Last < _planner.End)
            Problems.Add($"the log has a hole after index {newest.Last}, and no complete base follows");
        ulong from = SkipsEarlierTimes ? _listing.CompleteBases(_ => true).FirstOrDefault().Index : 0;
        foreach (BaseObject one in _listing.Bases.Where(one => one.Index >= from))
        {
            // Retention deletes a base before its objects.
            if (_listing.FindLack(one) is { } lack && _folder.LengthOf(one.Key) is not null)
                Problems.Add($"the base of index {one.Index} lacks {lack}");
        }
        Problems.AddRange(MessageGaps());
        return ranges;
    }

    private bool Read(RestorePlan plan, ParallelCalls calls, Action<long> progress, Action<PlanDownload> read)
    {
        var download = new PlanDownload(_folder, plan, calls, progress);
        try
        {
            read(download);
            return true;
        }
        catch (ChorusException) when (download.DamagedKeys is [var key])
        {
            Exclude(key, "is damaged, or does not fit the objects that belong to it");
            return false;
        }
    }

    // Retention may have deleted it since the listing. Otherwise its absence shows as a hole.
    private void Exclude(string key, string what)
    {
        if (_folder.LengthOf(key) is not null)
            Problems.Add($"{key} {what}");
        _listing.Exclude(key);
    }

    // Only messages before the newest base count: a restore rebuilds the later ones, which may still be on their way.
    private IEnumerable<string> MessageGaps()
    {
        long baseMicros = _listing.CompleteBases(_ => true).FirstOrDefault().TimeMicros;
        IEnumerable<ExtentKey> places = _stored.Partitions
            .SelectMany(extents => extents.Where(extent => extent.FirstMicros <= baseMicros))
            .Select(extent => extent.Extent).Concat(_stored.Starts.All).Concat(_stored.Parent?.Ends ?? []);
        HashSet<ulong> companions = _stored.FindCompanions();
        foreach (var partition in places.Where(one => !companions.Contains(one.Files))
            .GroupBy(one => (one.Files, one.Partition)).OrderBy(same => same.Key))
        {
            var range = new OffsetGap(partition.MinBy(one => one.First), partition.Max(one => one.First));
            string prefix = ObjectKey.Of(ExtentObject.Folder, partition.Key.Files, (ulong)partition.Key.Partition);
            string topic = _stored.Topics.FirstOrDefault(one => one.Files == partition.Key.Files) is { } known
                ? $" (topic {known.Name})"
                : "";
            foreach (OffsetGap gap in _stored.GapsIn(range).Where(gap => !_stored.IsAccepted(gap)))
                yield return $"the messages {gap.Place.First} to {gap.Until - 1} of {prefix} are missing{topic}";
        }
        // An heir of 0.5.0 has no starts that would show it.
        if (_stored.Parent is { } parent && !_stored.Starts.All.Any() && parent.Ends.Any(end => end.First > 0)
            && !BucketFolder.Of(_stored.Root, parent.ClusterId).List("").Any())
            yield return $"the folder of cluster {parent.ClusterId}, whose messages it inherits, is missing";
    }
}
