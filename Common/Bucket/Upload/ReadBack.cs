using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Bucket;

/// <summary>
/// Downloads and verifies objects within a budget, since a listing does not show damage. It overwrites a damaged object
/// if a good copy exists. Otherwise the object stays marked, and the next audit treats it like a lost one. Used by one
/// thread; blocks.
/// </summary>
/// <param name="stored">What the bucket has.</param>
/// <param name="log">Has the Logger's records.</param>
/// <param name="messages">Has its message files.</param>
/// <param name="source">The replicas.</param>
/// <param name="options">The budget.</param>
/// <param name="clock">Time.</param>
internal sealed class ReadBack(
    StoredMessages stored, LogUploader log, MessageUploader messages, IBaseSource source, UploadOptions options,
    IClock clock)
{
    private const double DayMicros = 86_400_000_000;
    private const int ReadsPerRound = 8;

    // Budget that is not used is kept for this long.
    private const long SavedMicrosMax = 3_600_000_000;

    // An operator may put a good copy back, and a walk through a large bucket takes weeks.
    private const long RecheckMicros = 600_000_000;

    private readonly MarkedFolder _folder = stored.Folder;
    private readonly ReadBackPlanner _planner = new(stored, options, (ulong)clock.UnixMicros);
    private readonly Queue<string> _planned = new();
    private SnapshotRead? _snapshot;
    private long _planAtMicros = long.MinValue;
    private long _readAtMicros = long.MinValue;
    private long _recheckAtMicros = long.MinValue;
    private int _rechecks;
    private bool _hasNews;

    /// <summary>Hears the key of each damaged object once, and whether it is replaced.</summary>
    public Action<string, bool> Found { private get; set; } = (_, _) => { };

    /// <summary>When it last found damage that it could not repair.</summary>
    public long MarkedMicros { get; private set; } = long.MinValue;

    private bool HasWork => (_snapshot is not null || _planned.Count > 0) && clock.MonotonicMicros >= _readAtMicros;

    /// <summary>Chooses the next objects, unless some of the last ones are left.</summary>
    /// <param name="listing">Recent.</param>
    /// <param name="newest">Its newest complete base; the default if it has none.</param>
    /// <param name="pauseMicros">The usual time between two audits. Further audits cause no further reads.</param>
    public void Plan(FolderListing listing, BaseObject newest, long pauseMicros)
    {
        long now = clock.MonotonicMicros;
        if (options.ReadBackBytesPerDay == 0 || _planned.Count > 0 || now < _planAtMicros)
            return;
        _planAtMicros = now + (pauseMicros / 2);
        string[] damaged =
            [.. _folder.Marked.Where(key => ExtentObject.Parse(key) is not null).Order(StringComparer.Ordinal)];
        if (damaged.Length > 0 && now >= _recheckAtMicros)
        {
            _recheckAtMicros = now + RecheckMicros;
            _planned.Enqueue(damaged[_rechecks++ % damaged.Length]);
        }
        foreach (string key in _planner.Next(listing, newest, log.Uploaded, pauseMicros))
            _planned.Enqueue(key);
    }

    /// <summary>Reads some objects. One whose download fails is left for its next turn.</summary>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work()
    {
        for (int reads = 0; reads < ReadsPerRound && HasWork; reads++)
        {
            if (_snapshot is { } snapshot)
                ReadPart(snapshot);
            else
                Read(_planned.Dequeue());
        }
        return HasWork;
    }

    /// <summary>Whether marks have changed since it last said so. It waits for a pause, to report many at once.
    /// </summary>
    public bool TakeNews()
    {
        if (!_hasNews || HasWork)
            return false;
        _hasNews = false;
        return true;
    }

    private void Read(string key)
    {
        if (BaseObject.Parse(key) is { } one)
            _snapshot = new SnapshotRead(one, new Queue<ListedObject>(one.Parts), Checksum: 0);
        else if (LogObject.Parse(key) is { } records)
            Verify(key, records.Bytes, bytes => LogObject.Of(bytes, records.First) == records, () => log.Copy(records));
        else if (ExtentObject.Parse(key) is { } extent)
            Verify(key, extent.Bytes, bytes => extent.Is(bytes), () => Copy(extent));
        else if (stored.TryRepairName(key))
            Found(key, true);
    }

    // An object that is missing is a matter for the listing: retention may have deleted it.
    private void Verify(string key, long length, Func<byte[], bool> isSound, Func<byte[]?> findCopy)
    {
        if (Download(key, length) is not { } bytes)
            return;
        if (isSound(bytes))
        {
            _hasNews |= _folder.Unmark(key);
            return;
        }
        bool isNew = _folder.Mark(key);
        try
        {
            if (findCopy() is { } copy)
                _folder.PutVerified(key, copy);
        }
        finally
        {
            bool isReplaced = !_folder.Marked.Contains(key);
            if (isNew || isReplaced)
                Report(key, isReplaced);
            // An audit has left it out meanwhile.
            _hasNews |= isReplaced && !isNew;
        }
    }

    // No node keeps the file of a snapshot, so a new base takes the place of a damaged one.
    private void ReadPart(SnapshotRead snapshot)
    {
        _snapshot = null;
        (string key, long length) = snapshot.Left.Dequeue();
        if (Download(key, length) is not { } bytes)
            return;
        uint checksum = Crc32C.Compute(bytes, snapshot.Checksum);
        if (snapshot.Left.Count > 0)
        {
            _snapshot = snapshot with { Checksum = checksum };
            return;
        }
        // The checksum does not tell which part is damaged.
        bool isSound = checksum == snapshot.Base.Checksum;
        bool hasChanged = false;
        foreach (ListedObject part in snapshot.Base.Parts)
            hasChanged |= isSound ? _folder.Unmark(part.Key) : _folder.Mark(part.Key);
        _hasNews |= hasChanged;
        if (hasChanged && !isSound)
            Report(snapshot.Base.Key, isReplaced: false);
    }

    private void Report(string key, bool isReplaced)
    {
        Found(key, isReplaced);
        if (isReplaced)
            return;
        _hasNews = true;
        MarkedMicros = clock.MonotonicMicros;
    }

    private byte[]? Download(string key, long length)
    {
        long costMicros = (long)(length * DayMicros / options.ReadBackBytesPerDay);
        _readAtMicros = Math.Max(_readAtMicros, clock.MonotonicMicros - SavedMicrosMax) + costMicros;
        return _folder.Get(key);
    }

    private byte[]? Copy(ExtentObject extent)
    {
        byte[]? Beginning(byte[]? bytes) => bytes is not null && extent.Begins(bytes) ? bytes[..extent.Bytes] : null;

        if (Beginning(messages.ReadFile(extent.Extent, extent.Bytes)) is { } archived)
            return archived;
        if (Beginning(source.FetchExtent(extent.Content)) is { } fetched)
            return fetched;
        return stored.FindOwn(extent.Extent) is { } longer && longer.Bytes > extent.Bytes
            ? Beginning(Download(longer.Key, longer.Bytes))
            : null;
    }

    private sealed record SnapshotRead(BaseObject Base, Queue<ListedObject> Left, uint Checksum);
}
