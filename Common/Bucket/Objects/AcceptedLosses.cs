using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Bucket;

/// <summary>
/// The lost messages that an operator has given up. The bucket has them so that <c>verify</c> and a restored cluster do
/// not report them again. Thread-safe; one thread calls <see cref="List"/> and <see cref="Store"/>, which block.
/// </summary>
internal sealed class AcceptedLosses
{
    private const string Folder = "accepted/";

    private readonly Lock _lock = new();
    private readonly HashSet<OffsetGap> _gaps = [];
    private HashSet<OffsetGap> _stored = [];

    /// <summary>Adds those of a folder, and notes which of its own that lacks.</summary>
    public void List(IBucket folder)
    {
        HashSet<OffsetGap> stored = [];
        foreach ((string key, _) in folder.List(Folder))
        {
            if (ObjectKey.Parse(Folder, key) is [var files, var partition, var first, var until] && first < until)
                stored.Add(new OffsetGap(new ExtentKey(files, (int)partition, first), until));
        }
        Add(stored);
        _stored = stored;
    }

    public void Add(IEnumerable<OffsetGap> gaps)
    {
        lock (_lock)
            _gaps.UnionWith(gaps);
    }

    /// <summary>Whether a gap is within one that was given up.</summary>
    public bool Covers(OffsetGap gap)
    {
        lock (_lock)
        {
            return _gaps.Any(known => known.Place with { First = gap.Place.First } == gap.Place
                && known.Place.First <= gap.Place.First && gap.Until <= known.Until);
        }
    }

    /// <summary>Stores those that the folder lacks.</summary>
    public void Store(IBucket folder)
    {
        OffsetGap[] missing;
        lock (_lock)
            missing = [.. _gaps.Except(_stored)];
        foreach (OffsetGap gap in missing)
        {
            (ulong files, int partition, ulong first) = gap.Place;
            folder.PutMessage(ObjectKey.Of(Folder, files, (ulong)partition, first, gap.Until), new ExtentList());
            _stored.Add(gap);
        }
    }
}
