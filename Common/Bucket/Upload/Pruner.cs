using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Bucket;

/// <summary>What retention has done about erased topics.</summary>
/// <param name="Starts">Names the topics whose objects it has deleted.</param>
/// <param name="Keepers">The folders in which some remain, because another cluster reads them.</param>
internal sealed record Erasure(PartitionStarts Starts, string[] Keepers);

/// <summary>Deletes what the retention of a bucket no longer needs. Used by one thread; blocks.</summary>
/// <remarks>
/// It chooses one complete base as the floor, and deletes only what no base from there on can need, whether it is
/// listed yet or not. So several Loggers may prune and upload at the same time: the highest floor stays whole. Messages
/// expire by moving the start of their partition, and are deleted once the other Loggers have had time to learn that.
/// </remarks>
internal sealed class Pruner(StoredMessages stored, UploadOptions options, IClock clock)
{
    private const int DeletesPerRound = 64;

    // Keys below the prefix. The second queue is costly to fill, so only a full audit does that.
    private Queue<string> _garbage = new();
    private Queue<string> _oldGarbage = new();
    private Floor? _floor;
    private (PartitionStarts Starts, long AtMicros) _announced = (PartitionStarts.None, long.MinValue / 2);
    private PartitionStarts _settled = PartitionStarts.None;
    private HashSet<Guid> _retired = [];
    private Erasure? _planned;

    /// <summary>Null until a plan was carried out. Any thread.</summary>
    public Erasure? Erasure { get; private set; }

    /// <summary>The objects that it has yet to delete. Any thread.</summary>
    public int Waiting { get; private set; }

    /// <summary>See <see cref="LagSkip"/>; 0 if none is known.</summary>
    public long LagSkippedAtMicros { get; set; }

    /// <summary>Moves the starts of partitions, and decides what to delete.</summary>
    /// <param name="listing">Recent.</param>
    /// <param name="nowMicros">The time from which ages are counted.</param>
    /// <param name="noticeMicros">The time within which other Loggers learn of a start.</param>
    /// <param name="isFull">Whether the log and the folders of retired clusters are listed, too.</param>
    public void Plan(FolderListing listing, long nowMicros, long noticeMicros, bool isFull)
    {
        _garbage.Clear();
        _planned = null;
        // The floor rises only together with the deletion of its log.
        if (isFull)
            _floor = FindFloor(listing, nowMicros);
        MoveStarts(noticeMicros);
        List<Retirement> retirements = isFull || _retired.Count > 0 ? ReadRetirements() : [];
        var heirs = new HeirNeeds(stored.Root, _retired, stored.ClusterId, _settled);
        // Bases go first, so that none is listed without its objects.
        _garbage = new(Below(stored.ClusterId, [.. OldBases(listing), .. OldMessages(listing, heirs)]));
        if (isFull)
        {
            _oldGarbage = new(
            [
                .. Below(stored.ClusterId, OldLog(listing)),
                .. retirements.Where(one => one.Successor == stored.ClusterId)
                    .SelectMany(one => Below(one.ClusterId, PlanRetired(one, nowMicros, heirs))),
            ]);
        }
        bool keeps = AllExtents(listing)
            .Any(one => _settled.IsErased(one.Extent.Files) && heirs.Has(stored.ClusterId, one));
        string[] keepers = stored.ErasedInAncestors;
        _planned = new Erasure(_settled, keeps ? [stored.Folder.Location, .. keepers] : keepers);
    }

    /// <summary>
    /// Whether the floor is no longer complete, so that the next plan must be a full one. An older base may now be the
    /// only one, or the empty base that another Logger has stored to fill an emptied bucket again.
    /// </summary>
    public bool HasLostFloor(FolderListing listing) => _floor is { } floor
        && !(listing.Bases.Contains(floor.Base) && floor.Base.Parts.All(listing.Parts.Contains)
            && floor.Extents.Values.All(listing.Extents.Contains));

    /// <summary>Whether the last plan lets all objects of an extent expire. Any thread.</summary>
    public bool IsExpired(ExtentObject whole) => _floor is { } floor
        && floor.HasTrimmed(whole)
        && floor.IsBeforeHistory(whole);

    /// <summary>Deletes some objects.</summary>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work()
    {
        if (_planned is null)
            return false;
        Queue<string> queue = _garbage.Count > 0 ? _garbage : _oldGarbage;
        for (int i = 0; i < DeletesPerRound && queue.TryPeek(out string? key); i++)
        {
            stored.Root.Delete(key);
            queue.Dequeue();
        }
        if (_garbage.Count == 0)
            Erasure = _planned;
        Waiting = _garbage.Count + _oldGarbage.Count;
        return Waiting > 0;
    }

    private static IEnumerable<string> Below(Guid clusterId, IEnumerable<string> keys) =>
        keys.Select(key => $"{clusterId}/{key}");

    // Objects that cannot be read expire like the others.
    private static IEnumerable<LogObject> AllLog(FolderListing listing) =>
        listing.Log.Concat(listing.WrongLengths.Select(LogObject.Parse).OfType<LogObject>());

    private static IEnumerable<ExtentObject> AllExtents(FolderListing listing) =>
        listing.Extents.Concat(listing.WrongLengths.Select(ExtentObject.Parse).OfType<ExtentObject>());

    private static bool IsOldPart(string key, Floor floor) =>
        BaseObject.IndexOfPart(key) is { } index && index < floor.Index;

    private Floor? FindFloor(FolderListing listing, long nowMicros)
    {
        if (options.KeepMicros is not { } keep || LagSkip.Suspends(LagSkippedAtMicros, keep, nowMicros))
            return null;
        // The newest base before the window serves its beginning, and the one before it a restore that is under way.
        if (listing.CompleteBases(one => one.TimeMicros < nowMicros - keep).Take(2).ToArray() is not [.., var floor])
            return null;
        return new Floor(
            floor, listing.ExtentsOf(floor)!.ToDictionary(one => one.Extent),
            HistoryFromMicros(nowMicros), stored.FindCompanions());
    }

    private long HistoryFromMicros(long nowMicros) =>
        options.HistoryMicros is { } history && !LagSkip.Suspends(LagSkippedAtMicros, history, nowMicros)
            ? nowMicros - history
            : long.MinValue;

    private void MoveStarts(long noticeMicros)
    {
        stored.Raise(
        [
            .. from partition in stored.Partitions
               from last in partition.TakeWhile(IsExpired).TakeLast(1)
               select last.Extent with { First = last.End },
        ]);
        stored.StoreStarts();
        PartitionStarts starts = stored.Starts;
        if (clock.MonotonicMicros - _announced.AtMicros >= noticeMicros)
        {
            _settled = _announced.Starts;
            if (_settled.With(starts.All) != _settled)
                _announced = (starts, clock.MonotonicMicros);
        }
        _settled = _settled.With(starts.All.Where(start => starts.IsErased(start.Files)));
    }

    // A cluster that has a Logger is not gone, whatever was said.
    private List<Retirement> ReadRetirements()
    {
        List<Retirement> all = Retirement.List(stored.Root);
        foreach (Retirement own in all.Where(one => one.ClusterId == stored.ClusterId))
            own.Revoke(stored.Root);
        all.RemoveAll(one => one.ClusterId == stored.ClusterId || one.IsVoid(stored.Root));
        _retired = [.. all.Select(one => one.ClusterId)];
        return all;
    }

    private IEnumerable<string> OldLog(FolderListing listing) => _floor is { } floor
        ? AllLog(listing).Where(records => records.Last <= floor.Index).Select(records => records.Key)
        : [];

    private IEnumerable<string> OldBases(FolderListing listing) => _floor is not { } floor ? [] :
    [
        .. listing.Bases.Where(one => one.Index < floor.Index).Select(one => one.Key),
        .. listing.Parts.Select(part => part.Key).Where(key => IsOldPart(key, floor)),
    ];

    private IEnumerable<string> OldMessages(FolderListing listing, HeirNeeds heirs) => AllExtents(listing)
        .Where(_settled.Hides)
        .Union(listing.Extents.GroupBy(extent => extent.Extent).SelectMany(Superseded))
        .Where(extent => !heirs.Has(stored.ClusterId, extent))
        .Select(extent => extent.Key).Order(StringComparer.Ordinal);

    // Earlier bases have left shorter objects of the extent, which later ones cannot need.
    private IEnumerable<ExtentObject> Superseded(IEnumerable<ExtentObject> ofExtent)
    {
        if (_floor is not { } floor)
            return [];
        ExtentObject longest = ofExtent.MaxBy(extent => extent.Bytes);
        int neededBytes = (floor.HasTrimmed(longest) ? longest : floor.Extents.GetValueOrDefault(longest.Extent)).Bytes;
        return ofExtent.Where(extent => extent.Bytes < Math.Min(neededBytes, longest.Bytes));
    }

    // Erasing does not wait for the retention.
    private IEnumerable<string> PlanRetired(Retirement retired, long nowMicros, HeirNeeds heirs)
    {
        var folder = BucketFolder.Of(stored.Root, retired.ClusterId);
        var listing = new FolderListing(folder);
        ExtentObject[] erased =
        [
            .. AllExtents(listing)
                .Where(extent => _settled.IsErased(extent.Extent.Files) && !heirs.Has(retired.ClusterId, extent)),
        ];
        // Otherwise the bases of that folder would count as damaged.
        if (erased.Length > 0)
            listing.Starts.With(erased.Select(extent => PartitionStarts.Erasure(extent.Extent.Files))).Write(folder);
        return erased.Select(extent => extent.Key).Union(Expired(retired, listing, nowMicros, heirs));
    }

    // A retired cluster can be restored until its last record has left the window.
    private IEnumerable<string> Expired(Retirement retired, FolderListing listing, long nowMicros, HeirNeeds heirs)
    {
        if (_floor is not { } floor)
            return [];
        if (AllLog(listing).Select(one => one.TimeMicros).Concat(listing.Bases.Select(one => one.TimeMicros))
            .Any(timeMicros => timeMicros >= nowMicros - options.KeepMicros))
            return [];
        return
        [
            .. listing.Bases.Select(one => one.Key),
            .. listing.Parts.Select(part => part.Key),
            .. AllLog(listing).Select(records => records.Key),
            .. from extent in AllExtents(listing)
               where floor.IsBeforeHistory(extent)
               where !heirs.Has(retired.ClusterId, extent)
               select extent.Key,
        ];
    }

    private sealed record Floor(
        BaseObject Base, Dictionary<ExtentKey, ExtentObject> Extents, long HistoryFromMicros, HashSet<ulong> Companions)
    {
        public ulong Index => Base.Index;

        // Readers of the history get the original messages, so only bases need the blocks of compaction.
        public bool IsBeforeHistory(ExtentObject extent) =>
            extent.LastMicros < HistoryFromMicros || Companions.Contains(extent.Extent.Files);

        // It began before the base and is not in it, so no later base has it either.
        public bool HasTrimmed(ExtentObject extent) =>
            extent.FirstMicros < Base.TimeMicros && !Extents.ContainsKey(extent.Extent);
    }
}
