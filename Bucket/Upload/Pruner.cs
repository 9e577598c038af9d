using Chorus.Common.KeyValue;

namespace Chorus.Bucket;

/// <summary>Deletes what the retention of a bucket no longer needs. Used by one thread; blocks.</summary>
/// <remarks>
/// It chooses one complete base as the floor, and deletes only what no base from there on can need, whether it is
/// listed yet or not. So several Loggers may prune and upload at the same time: the highest floor stays whole.
/// </remarks>
internal sealed class Pruner(IBucket folder, StoredMessages stored, UploadOptions options)
{
    private const int DeletesPerRound = 64;

    private Queue<string> _garbage = new();
    private Floor? _floor;

    /// <summary>Decides what to delete.</summary>
    /// <param name="listing">Recent.</param>
    /// <param name="nowMicros">The time from which ages are counted.</param>
    public void Plan(FolderListing listing, long nowMicros)
    {
        _garbage.Clear();
        _floor = null;
        if (options.KeepMicros is not { } keep)
            return;
        // The newest base before the window serves its beginning, and the one before it a restore that is under way.
        if (listing.CompleteBases(one => one.TimeMicros < nowMicros - keep).Take(2).ToArray() is not [.., var floor])
            return;
        _floor = new Floor(
            floor.TimeMicros, listing.ExtentsOf(floor)!.ToDictionary(extent => extent.Extent, extent => extent.Bytes),
            nowMicros - options.HistoryMicros ?? long.MinValue, Inheritance.HeirsOf(folder));
        // Bases go first, so that none is listed without its objects.
        _garbage = new Queue<string>(
        [
            .. listing.Bases.Where(one => one.Index < floor.Index).Select(one => one.Key),
            .. listing.Parts.Select(part => part.Key).Where(key => IsOldPart(key, floor, listing)),
            .. listing.Log.Where(records => records.Last <= floor.Index).Select(records => records.Key),
            .. listing.Extents.GroupBy(extent => extent.Extent).SelectMany(Garbage).Select(extent => extent.Key)
                .Order(StringComparer.Ordinal),
        ]);
    }

    /// <summary>Whether the last plan would delete all objects of an extent. Any thread.</summary>
    public bool IsExpired(ExtentObject whole) => _floor is { } floor
        && (floor.HasTrimmed(whole) || BucketMutants.NeededMessagesPruned)
        && whole.LastMicros < floor.HistoryFromMicros
        && !floor.Heirs.Exists(heir => heir.Includes(whole));

    /// <summary>Deletes some objects.</summary>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work()
    {
        for (int i = 0; i < DeletesPerRound && _garbage.TryPeek(out string? key); i++)
        {
            if (ExtentObject.Parse(key) is { } extent)
                stored.Remove(extent);
            folder.Delete(key);
            _garbage.Dequeue();
        }
        return _garbage.Count > 0;
    }

    private static bool IsOldPart(string key, BaseObject floor, FolderListing listing) =>
        BaseObject.IndexOfPart(key) is { } index && (index < floor.Index
            || (BucketMutants.UnlistedPartsPruned && !listing.Bases.Exists(one => one.Index == index)));

    // Earlier bases have left shorter objects of the extent, which later ones cannot need.
    private IEnumerable<ExtentObject> Garbage(IEnumerable<ExtentObject> ofExtent)
    {
        ExtentObject longest = ofExtent.MaxBy(extent => extent.Bytes);
        if (IsExpired(longest))
            return ofExtent;
        int neededBytes = _floor!.HasTrimmed(longest) ? longest.Bytes : _floor.Bytes.GetValueOrDefault(longest.Extent);
        return ofExtent.Where(extent => extent.Bytes < neededBytes);
    }

    private sealed record Floor(
        long TimeMicros, Dictionary<ExtentKey, int> Bytes, long HistoryFromMicros, List<Inheritance> Heirs)
    {
        // It began before the base and is not in it, so no later base has it either.
        public bool HasTrimmed(ExtentObject extent) =>
            extent.FirstMicros < TimeMicros && !Bytes.ContainsKey(extent.Extent);
    }
}
