using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Bucket;

/// <summary>The replicas, from which a Logger gets what it needs for a base. Used by one thread; blocks.</summary>
internal interface IBaseSource
{
    /// <summary>Holds the fetched snapshot.</summary>
    IStorage Storage { get; }

    /// <summary>Fetches and verifies a snapshot, and asks a replica to take one if none is new enough.</summary>
    /// <returns>Null if there is none yet.</returns>
    SnapshotInfo? FetchSnapshot(LogIndex atLeast);

    /// <summary>Fetches an extent, unverified; null if no replica has it.</summary>
    byte[]? FetchExtent(ExtentPrefix extent);
}

/// <summary>How the bases of a bucket are.</summary>
/// <param name="Newest">The newest that is complete; null if there is none.</param>
/// <param name="IsNeeded">Whether what is uploaded now cannot be restored before there is a new one.</param>
/// <param name="DueSinceMicros">The monotonic time since which a new one is due; null while none is.</param>
internal sealed record BaseStatus(BaseObject? Newest, bool IsNeeded, long? DueSinceMicros)
{
    /// <summary>The message file for lack of which the last snapshot has not become a base.</summary>
    public string? LostFile { get; init; }

    /// <summary>Before the first listing.</summary>
    public static readonly BaseStatus Unknown = new(null, false, null);
}

/// <summary>
/// Decides when a new base is due, and uploads it. A base is written only when the bucket has all its messages, and
/// those that were trimmed before it. If some of its own are lost, the cluster has trimmed them, and a newer snapshot
/// does not need them. Used by one thread; blocks.
/// </summary>
internal sealed class BaseUploader(
    IBucket folder, IBaseSource source, LogUploader log, MessageUploader messages, StoredMessages stored,
    RestoreClaim claim, UploadOptions options, IClock clock)
{
    private const long PauseMicrosMin = 250_000;
    private const long PauseMicrosMax = 30_000_000;

    // Each attempt costs a replica a snapshot, and a file that stays lost fails them all until it is trimmed.
    private const long LostPauseMicros = 600_000_000;
    private const int BusyBasesPerPeriod = 24;

    private readonly ParallelCalls _calls = new(options.CallsMax);
    private (BaseObject Base, long LogBytes)? _newest;
    private bool _isNewestDamaged;
    private ulong _wantedIndex;
    private SnapshotInfo? _snapshot;
    private List<ExtentKey>? _firstKept;
    private volatile BaseStatus _status = BaseStatus.Unknown;
    private string? _lostFile;
    private long _pauseMicros;
    private long _retryAtMicros = long.MinValue;

    /// <summary>How the bases are. Any thread.</summary>
    public BaseStatus Status => _status;

    private BaseObject? Newest => _newest?.Base;

    private bool IsNeeded =>
        Newest is not { } newest || newest.Index < log.BaseNeededFrom || _isNewestDamaged || claim.NeedsBase;

    /// <summary>Takes note of the bases that the bucket has.</summary>
    public void Take(FolderListing listing)
    {
        BaseObject? newest = listing.CompleteBases(_ => true).Cast<BaseObject?>().FirstOrDefault();
        if (newest != Newest)
            _newest = newest is { } one ? (one, log.UploadedBytes) : null;
        // The log uploader relies on the newest base that is listed.
        _isNewestDamaged = newest?.Index < listing.Bases.LastOrDefault().Index;
    }

    /// <summary>Does what is due.</summary>
    /// <param name="logMicros">The time of the Logger's last record.</param>
    /// <returns>Whether it has uploaded a base.</returns>
    public bool Work(long logMicros) => UseSnapshot(logMicros, snapshot =>
    {
        // A restore from this base no longer reads the log that has those messages.
        _firstKept ??= FirstKept(snapshot);
        if (!messages.HasUploadedBefore(_firstKept))
            return false;
        bool isUploaded = TryUpload(snapshot);
        Discard(snapshot);
        return isUploaded;
    });

    /// <summary>Compares messages with the snapshot of the base that is due; false until that is fetched.</summary>
    /// <param name="objects">The messages in the bucket.</param>
    /// <param name="local">Those in the archive.</param>
    /// <param name="logMicros">The time of the Logger's last record.</param>
    /// <exception cref="ChorusException">They are of another history.</exception>
    public bool TryCompare(IEnumerable<ExtentObject> objects, IEnumerable<ExtentPrefix> local, long logMicros) =>
        UseSnapshot(logMicros, snapshot =>
        {
            var check = new HistoryCheck(folder, source, snapshot);
            bool bucketDiffers = check.Contradicts(objects);
            if (!bucketDiffers && !local.Any(file => check.ContradictsFile(file, messages.ReadFile)))
                return true;
            Discard(snapshot);
            ulong index = snapshot.Index.Value;
            throw bucketDiffers ? log.StopAtOtherHistory(index) : log.StopAtAbandonedArchive(index);
        });

    private bool UseSnapshot(long logMicros, Func<SnapshotInfo, bool> use)
    {
        // After a gap, the Logger's log cannot vouch for an earlier snapshot.
        if (_snapshot is { } stale && stale.Index.Value < log.BaseNeededFrom)
            Discard(stale);
        if (_snapshot is null && !TryFetch(logMicros))
            return false;
        SnapshotInfo snapshot = _snapshot!;
        // Only the Logger's own log can show that the snapshot belongs to the history in the bucket.
        if (log.Uploaded < snapshot.Index.Value)
            return false;
        try
        {
            log.Compare(snapshot.Index.Value, snapshot.Header.Last.Chain);
            return use(snapshot);
        }
        catch (Exception error) when (error is IOException or LogCorruptionException)
        {
            Discard(snapshot);
            throw;
        }
    }

    private bool IsDue(long logMicros)
    {
        if (IsNeeded)
            return log.Uploaded > 0;
        (BaseObject newest, long logBytes) = _newest!.Value;
        bool isBusy = log.UploadedBytes - logBytes >= Math.Max(options.BaseLogBytes, newest.Bytes);
        return log.Uploaded > newest.Index
            && logMicros - newest.TimeMicros >= options.BaseMicros / (isBusy ? BusyBasesPerPeriod : 1);
    }

    private bool TryFetch(long logMicros)
    {
        long now = clock.MonotonicMicros;
        if (!IsDue(logMicros))
        {
            Show(dueSinceMicros: null);
            _wantedIndex = 0;
            _pauseMicros = 0;
            return false;
        }
        Show(Status.DueSinceMicros ?? now);
        if (now < _retryAtMicros)
            return false;
        _pauseMicros = Math.Clamp(2 * _pauseMicros, PauseMicrosMin, PauseMicrosMax);
        _retryAtMicros = now + _pauseMicros;
        // It stays the same while a replica takes the snapshot.
        if (_wantedIndex == 0 || _wantedIndex < log.BaseNeededFrom)
            _wantedIndex = log.Uploaded;
        _snapshot = source.FetchSnapshot(new LogIndex(_wantedIndex));
        return _snapshot is not null;
    }

    private void Show(long? dueSinceMicros) =>
        _status = new BaseStatus(Newest, IsNeeded, dueSinceMicros) { LostFile = _lostFile };

    private void Discard(SnapshotInfo snapshot)
    {
        _snapshot = null;
        _firstKept = null;
        _wantedIndex = 0;
        source.Storage.DeleteIfExists(snapshot.Name);
    }

    private List<ExtentKey> FirstKept(SnapshotInfo snapshot)
    {
        List<TopicRecord> records = SnapshotExtents.ReadRecords(source.Storage, snapshot.Name);
        IEnumerable<ExtentKey> ends =
            from record in records
            where record.Partition is not null
            select new ExtentKey(record.Partition.Files, (int)record.Partition.Number, record.Partition.End);
        return
        [
            .. records.Select(record => record.Extent).OfType<ExtentInfo>().Select(ExtentKey.Of).Concat(ends)
                .GroupBy(key => (key.Files, key.Partition), (_, same) => same.MinBy(key => key.First)),
        ];
    }

    private bool TryUpload(SnapshotInfo snapshot)
    {
        List<ExtentInfo> extents = SnapshotExtents.Read(source.Storage, snapshot.Name);
        if (!TryUploadMessages(extents))
            return false;
        using IStorageFile file = source.Storage.Open(snapshot.Name, writable: false);
        byte[] buffer = new byte[Math.Min(options.ObjectBytes, file.Length)];
        RecordHeader last = snapshot.Header.Last;
        var made = new BaseObject(
            last.Index.Value, last.TimeMicros, last.Chain, ChecksumOf(file, buffer), file.Length, options.ObjectBytes);
        long position = 0;
        foreach ((string key, long bytes) in made.Parts)
        {
            // An earlier attempt may have come this far.
            if (folder.LengthOf(key) != bytes)
                folder.PutVerified(key, buffer.AsMemory(0, file.Read(position, buffer)));
            position += bytes;
        }
        var list = new ExtentList { Extents = { extents }, EmptyPartitions = { EmptyPartitions(snapshot, extents) } };
        folder.PutMessage(made.Key, list);
        _newest = (made, log.UploadedBytes);
        claim.Add(made);
        _isNewestDamaged = false;
        _lostFile = null;
        _pauseMicros = 0;
        Show(dueSinceMicros: null);
        return true;
    }

    // Other Loggers compare their files with the ends of the partitions, which for these no extent shows.
    private IEnumerable<ExtentInfo> EmptyPartitions(SnapshotInfo snapshot, List<ExtentInfo> extents)
    {
        HashSet<(ulong, uint)> withExtents = [.. extents.Select(extent => (extent.Files, extent.Partition))];
        foreach (TopicRecord record in SnapshotExtents.ReadRecords(source.Storage, snapshot.Name))
        {
            if (record.Partition is { } partition && !withExtents.Contains((partition.Files, partition.Number)))
                yield return new ExtentKey(partition.Files, (int)partition.Number, partition.End).Describe();
        }
    }

    // Gives each extent its highest time, which is a part of its key.
    private bool TryUploadMessages(List<ExtentInfo> needed)
    {
        IEnumerable<ExtentInfo> wanted = needed.Where(extent => !stored.Starts.IsErased(extent.Files));
        foreach ((ExtentInfo extent, bool isStored) in
            _calls.Run(wanted, extent => extent.Bytes, extent => TryFindStored(extent) || TryUploadCopy(extent)))
        {
            if (isStored || TryStore(extent, source.FetchExtent(ExtentPrefix.Of(extent))))
                continue;
            string file = ExtentKey.Of(extent).FileName;
            // At first the pauses are short: the cluster may just have trimmed the file, or its replicas may be down.
            if (_lostFile == file && _pauseMicros == PauseMicrosMax)
                _retryAtMicros = clock.MonotonicMicros + LostPauseMicros;
            _lostFile = file;
            return false;
        }
        return true;
    }

    private bool TryFindStored(ExtentInfo extent)
    {
        if (stored.FindOwn(ExtentKey.Of(extent)) is not { } found || !found.Content.Is(extent))
            return false;
        // The last listing may be a day old.
        if (folder.LengthOf(found.Key) != found.Bytes)
        {
            stored.NoteMissing(found);
            return false;
        }
        extent.HighestTimeMs = found.HighestTimeMs;
        return true;
    }

    // The extent may have grown since the snapshot, and the archive may have removed its file after the upload.
    private bool TryUploadCopy(ExtentInfo extent)
    {
        var key = ExtentKey.Of(extent);
        if (TryStore(extent, messages.ReadFile(key, (int)extent.Bytes)))
            return true;
        return stored.FindOwn(key) is { } longer && longer.Bytes >= extent.Bytes
            && TryStore(extent, longer.Read(folder));
    }

    private bool TryStore(ExtentInfo extent, byte[]? bytes)
    {
        if (bytes is null || bytes.Length < extent.Bytes)
            return false;
        ExtentObject? described = ExtentObject.Of(ExtentKey.Of(extent), bytes.AsSpan(0, (int)extent.Bytes));
        if (described is not { } found || !found.Content.Is(extent))
            return false;
        messages.Store(found, bytes);
        extent.HighestTimeMs = found.HighestTimeMs;
        return true;
    }

    private static uint ChecksumOf(IStorageFile file, byte[] buffer)
    {
        uint checksum = 0;
        for (long position = 0; position < file.Length; position += buffer.Length)
            checksum = Crc32C.Compute(buffer.AsSpan(0, file.Read(position, buffer)), checksum);
        return checksum;
    }
}
