using Chorus.Common.Client;
using System.Globalization;
using Chorus.Common.Hosting;

namespace Chorus.Bucket;

/// <summary>The objects from which a state is rebuilt.</summary>
/// <param name="Base">Where it begins.</param>
/// <param name="Extents">The messages of that base; an object may have later ones too.</param>
/// <param name="Log">The log after the base, in order; objects may overlap.</param>
internal sealed record RestorePlan(BaseObject Base, IReadOnlyList<ExtentObject> Extents, IReadOnlyList<LogObject> Log)
{
    /// <summary>The last index that it reaches.</summary>
    public ulong Last => Log.Count > 0 ? Log[^1].Last : Base.Index;

    /// <summary>The time of that record.</summary>
    public long LastMicros => Log.Count > 0 ? Log[^1].TimeMicros : Base.TimeMicros;

    /// <summary>The length of all objects.</summary>
    public long Bytes => Base.Bytes + Extents.Sum(extent => (long)extent.Bytes) + Log.Sum(one => (long)one.Bytes);

    /// <summary>The states that it can rebuild, in words.</summary>
    public override string ToString() => Base.Index == 0
        ? $"index 1 to {Last}, from the beginning to {TextOf(LastMicros)}"
        : $"index {Base.Index} to {Last}, from {TextOf(Base.TimeMicros)} to {TextOf(LastMicros)}";

    /// <summary>A time as <c>-to</c> takes it.</summary>
    public static string TextOf(long unixMicros) =>
        DateTime.UnixEpoch.AddMilliseconds(Math.Clamp(unixMicros / 1_000, 0, 253_402_300_799_999))
            .ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);
}

/// <summary>Finds in a listing what can be restored, and from which objects. Used by one thread.</summary>
/// <param name="location">Names the folder in errors.</param>
/// <param name="listing">The folder.</param>
/// <param name="allowsMissing">Whether a base may be used without some of its messages if none is complete.</param>
internal sealed class RestorePlanner(string location, FolderListing listing, bool allowsMissing = false)
{
    /// <summary>The last index that any object has, whether it can be restored or not.</summary>
    public ulong End => listing.Log.Select(records => records.Last).Append(listing.Bases.LastOrDefault().Index).Max();

    /// <summary>All that can be restored, oldest first. Between two of them, log is missing.</summary>
    public List<RestorePlan> Ranges()
    {
        List<RestorePlan> ranges = [];
        foreach (BaseObject one in listing.Bases)
        {
            if ((ranges.Count > 0 && one.Index <= ranges[^1].Last) || !IsUsable(one))
                continue;
            if (PlanFrom(one, _ => false) is { Last: > 0 } range)
                ranges.Add(range);
        }
        return ranges;
    }

    /// <summary>Plans the restore of the newest state.</summary>
    /// <exception cref="ChorusException">The bucket has records that cannot be restored.</exception>
    public RestorePlan ToEnd() => ToIndex(End, "the newest state");

    /// <summary>Plans the restore of the state at an index. The plan may go beyond it.</summary>
    /// <exception cref="ChorusException">It cannot be restored.</exception>
    public RestorePlan ToIndex(ulong index, string? what = null) =>
        Find(one => one.Index <= index, records => records.Last >= index, plan => plan.Last >= index)
        ?? throw NotThere(what ?? $"index {index}", Moment.UnixTimeHint(index));

    /// <summary>Plans the restore of the state just before a time, or of the newest if the log ends earlier.</summary>
    /// <exception cref="ChorusException">It cannot be restored.</exception>
    public RestorePlan ToTime(long timeMicros)
    {
        ulong end = End;
        return Find(
            one => one.TimeMicros < timeMicros, records => records.TimeMicros >= timeMicros,
            plan => plan.LastMicros >= timeMicros || plan.Last == end)
            ?? throw NotThere($"the state at {RestorePlan.TextOf(timeMicros)}");
    }

    // No older base reaches further than the newest one, because it would need the same log.
    private RestorePlan? Find(
        Func<BaseObject, bool> isEarly, Func<LogObject, bool> isLast, Func<RestorePlan, bool> fits)
    {
        IEnumerable<BaseObject> bases = Enumerable.Reverse(listing.Bases).Where(isEarly).Where(IsUsable).Take(1);
        if (allowsMissing)
            bases = bases.Concat(listing.CompleteBases(isEarly, withMessages: false).Take(1));
        return bases.Select(one => PlanFrom(one, isLast)).FirstOrDefault(plan => plan.Last > 0 && fits(plan));
    }

    private bool IsUsable(BaseObject one) => listing.FindLack(one, withMessages: false) is null
        && listing.ExtentsOf(one)!.TrueForAll(extent => listing.SourceOf(extent) is not null);

    // Of the objects that have the next record, it takes the one that reaches furthest.
    private RestorePlan PlanFrom(BaseObject one, Func<LogObject, bool> isLast)
    {
        List<LogObject> all = listing.Log;
        List<LogObject> log = [];
        ulong reached = one.Index;
        for (int at = 0; at < all.Count && !(log.Count > 0 && isLast(log[^1]));)
        {
            LogObject best = default;
            for (; at < all.Count && all[at].First <= reached + 1; at++)
                best = all[at].Last > best.Last ? all[at] : best;
            if (best.Last <= reached)
                break;
            log.Add(best);
            reached = best.Last;
        }
        return new RestorePlan(one, [.. listing.ExtentsOf(one)!.Select(listing.SourceOf).OfType<ExtentObject>()], log);
    }

    private ChorusException NotThere(string what, string? cure = null)
    {
        List<RestorePlan> ranges = Ranges();
        if (ranges.Count > 0)
        {
            return ChorusException.Failed(
                "not_there", $"{what} cannot be restored from {location}, which has {string.Join(", and ", ranges)}",
                cure ?? "Name one of those with -to; later writes are lost then. Logger verify shows what is missing");
        }
        return ChorusException.Failed(
            "not_there", $"nothing can be restored from {location}: it has no complete base",
            "Wait until its Logger has uploaded one. Logger verify shows what is missing; if only messages are, "
                + "add -allow-missing");
    }
}
