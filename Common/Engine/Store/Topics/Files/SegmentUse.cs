namespace Chorus.Common.KeyValue;

/// <summary>Counts which extents have how many bytes in each linked segment. It is derived from their lists.</summary>
internal sealed class SegmentUse
{
    private readonly Dictionary<SegmentLink, LinkedSegment> _segments = [];
    private readonly Dictionary<ExtentKey, LinkedSegment[]> _byExtent = [];
    private readonly HashSet<ExtentKey> _unread = [];

    /// <summary>Begins with the names in a folder. The lists are read later, so that a start need not wait.</summary>
    public SegmentUse(IEnumerable<string> names)
    {
        foreach (string name in names)
        {
            if (ExtentKey.TryParseList(name, out ExtentKey key))
                _unread.Add(key);
            else if (SegmentLink.TryParse(name, out SegmentLink link))
                _segments[link] = new LinkedSegment(link) { IsInherited = true };
        }
    }

    /// <summary>The extents whose lists are not counted yet.</summary>
    public IReadOnlyCollection<ExtentKey> Unread => _unread;

    /// <summary>Whether there is no list and no link.</summary>
    public bool IsEmpty => _segments.Count + _unread.Count == 0;

    /// <summary>The segments whose users are all known.</summary>
    public IEnumerable<LinkedSegment> Counted => _segments.Values.Where(
        segment => !segment.IsInherited || _unread.Count == 0);

    /// <summary>Whether an extent has a list.</summary>
    public bool HasList(ExtentKey key) => _byExtent.ContainsKey(key) || _unread.Contains(key);

    /// <summary>Whether places of an extent were counted.</summary>
    public bool HasPlaces(ExtentKey key) => _byExtent.GetValueOrDefault(key) is [_, ..];

    /// <summary>The entry of a link, which is made if there is none.</summary>
    public LinkedSegment Of(SegmentLink link) =>
        _segments.TryGetValue(link, out LinkedSegment? known) ? known : _segments[link] = new LinkedSegment(link);

    /// <summary>A link was deleted.</summary>
    public void Remove(SegmentLink link) => _segments.Remove(link);

    /// <summary>The list of an extent has exactly these places now.</summary>
    public void Count(ExtentKey key, List<BatchPlace> places)
    {
        Forget(key);
        foreach (BatchPlace place in places)
            Of(place.Link).Add(key, place);
        _byExtent[key] = [.. places.Select(place => place.Link).Distinct().Select(Of)];
    }

    /// <summary>An extent has no list any more.</summary>
    public void Forget(ExtentKey key)
    {
        _unread.Remove(key);
        if (_byExtent.Remove(key, out LinkedSegment[]? segments))
            Array.ForEach(segments, segment => segment.Remove(key));
    }
}

/// <summary>A segment that is linked into the folder of message files.</summary>
internal sealed class LinkedSegment(SegmentLink link)
{
    private readonly Dictionary<ExtentKey, int> _bytesByExtent = [];

    /// <summary>Its name.</summary>
    public SegmentLink Link => link;

    /// <summary>Whether an earlier process has made the link.</summary>
    public bool IsInherited { get; init; }

    /// <summary>Whether this process has made the link durable.</summary>
    public bool IsSynced { get; set; }

    /// <summary>The length of the file; null until it is measured, after the log has ended the segment.</summary>
    public long? Length { get; set; }

    /// <summary>The monotonic time before which no copy from it is tried again.</summary>
    public long RetryAtMicros { get; set; } = long.MinValue;

    /// <summary>The length of the batches that lists name in it.</summary>
    public long UsedBytes { get; private set; }

    /// <summary>The log time of the oldest batch that was counted.</summary>
    public long FirstMicros { get; private set; } = long.MaxValue;

    /// <summary>The rest of the file, as far as that is known.</summary>
    public long WastedBytes => Math.Max(0, (Length ?? 0) - UsedBytes);

    /// <summary>The extents of those batches.</summary>
    public IEnumerable<ExtentKey> Extents => _bytesByExtent.Keys;

    /// <summary>Counts a batch.</summary>
    public void Add(ExtentKey key, BatchPlace place)
    {
        _bytesByExtent[key] = _bytesByExtent.GetValueOrDefault(key) + place.Length;
        UsedBytes += place.Length;
        FirstMicros = Math.Min(FirstMicros, new BatchFrame(place.Header).TimeMicros);
    }

    /// <summary>Forgets the batches of an extent.</summary>
    public void Remove(ExtentKey key)
    {
        if (_bytesByExtent.Remove(key, out int bytes))
            UsedBytes -= bytes;
    }
}
