using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;

namespace Chorus.Bucket;

/// <summary>Looks for holes and damage in the folder of a cluster. Used by one thread; blocks.</summary>
internal sealed class FolderCheck
{
    private readonly IBucket _folder;
    private readonly FolderListing _listing;
    private readonly RestorePlanner _planner;

    /// <summary>Lists the folder.</summary>
    public FolderCheck(IBucket folder)
    {
        _folder = folder;
        _listing = new FolderListing(folder);
        _planner = new RestorePlanner(folder.Location, _listing);
        Objects = _listing.Bases.Count + _listing.Parts.Count + _listing.Extents.Count + _listing.Log.Count;
        Bytes = _listing.Parts.Sum(part => part.Bytes) + _listing.Extents.Sum(extent => (long)extent.Bytes)
            + _listing.Log.Sum(records => (long)records.Bytes);
        Problems = [.. _listing.WrongLengths.Select(key => $"{key} has the wrong length")];
    }

    /// <summary>How many objects it has.</summary>
    public int Objects { get; }

    /// <summary>Their length.</summary>
    public long Bytes { get; }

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
        if (ranges.Count == 0)
            Problems.Add("nothing can be restored: there is no complete base");
        foreach ((RestorePlan before, RestorePlan after) in ranges.Zip(ranges.Skip(1)))
            Problems.Add($"the log has a hole after index {before.Last}, until the base of index {after.Base.Index}");
        if (ranges is [.., var newest] && newest.Last < _planner.End)
            Problems.Add($"the log has a hole after index {newest.Last}, and no complete base follows");
        foreach (BaseObject one in _listing.Bases)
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

    private IEnumerable<string> MessageGaps()
    {
        foreach (var partition in _listing.Extents.GroupBy(one => (one.Extent.Files, one.Extent.Partition))
            .OrderBy(partition => partition.Key))
        {
            ulong? end = null;
            foreach (ExtentObject extent in partition.OrderBy(one => one.Extent.First))
            {
                ExtentKey key = extent.Extent;
                if (end < key.First)
                    yield return $"the messages {end} to {key.First - 1} before {extent.KeyPrefix} are missing";
                end = Math.Max(end ?? 0, extent.End);
            }
        }
    }
}
