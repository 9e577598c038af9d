using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Bucket;

/// <summary>
/// Does all that a Logger does in a cluster's folder but uploading the log, which must not wait for it: audits,
/// messages, bases and retention. One thread calls <see cref="Work"/>, which blocks and may be called again after any
/// failure.
/// </summary>
/// <remarks>
/// An audit lists what the newest state needs, and has what is missing uploaded again. A full one also covers the older
/// log, and applies the retention. After each, some objects are read back.
/// </remarks>
internal sealed class FolderKeeper
{
    // An upload of the log costs two requests, so audits add a quarter to those of a busy cluster.
    private const int IntervalsPerRequest = 2;
    private const int AuditRequestsMin = 10;
    private const long AuditRetryMicrosMax = 5_000_000;

    private readonly CountingBucket _root;
    private readonly LogView _view;
    private readonly LogUploader _log;
    private readonly TopicArchive _archive;
    private readonly StoredMessages _stored;
    private readonly UploadOptions _options;
    private readonly IClock _clock;
    private long _auditAtMicros = long.MinValue;
    private long _fullAuditAtMicros = long.MinValue;
    private long _retryAtMicros = long.MinValue;
    private long _auditRequests = AuditRequestsMin;
    private Audit? _audit;
    private ulong _comparedGap;
    private bool _archiveAwaitsComparison;

    public FolderKeeper(
        CountingBucket root, StoredMessages stored, LogView view, LogUploader log, TopicArchive archive,
        IBaseSource source, UploadOptions options, IClock clock)
    {
        _root = root;
        _view = view;
        _log = log;
        _archive = archive;
        _stored = stored;
        _options = options;
        _clock = clock;
        Claim = new RestoreClaim(log);
        Pruner = new Pruner(stored, options, clock);
        Messages = new MessageUploader(stored.Folder, archive, stored, log, options);
        Bases = new BaseUploader(stored.Folder, source, log, Messages, stored, Claim, options, clock);
        ReadBack = new ReadBack(stored, log, Messages, source, options, clock);
        archive.Stored = stored;
    }

    /// <summary>Writes the cluster's entry if the bucket lacks it.</summary>
    public required Action Register { private get; init; }

    /// <summary>Whether the Logger's disk needs the room that uploads make.</summary>
    public required Func<bool> IsShortOfSpace { private get; init; }

    /// <summary>What can be restored.</summary>
    public RestoreClaim Claim { get; }

    /// <summary>Uploads the archive.</summary>
    public MessageUploader Messages { get; }

    /// <summary>Uploads bases.</summary>
    public BaseUploader Bases { get; }

    /// <summary>Applies the retention.</summary>
    public Pruner Pruner { get; }

    /// <summary>Finds damaged objects.</summary>
    public ReadBack ReadBack { get; }

    /// <summary>When the last complete audit began; the claim reflects all earlier losses.</summary>
    public long AuditedMicros { get; private set; } = long.MinValue;

    /// <summary>Why audits fail; null if the last one has not. Any thread.</summary>
    public UploadFailure? AuditFailure { get; private set; }

    private long AuditPauseMicros => _auditRequests * IntervalsPerRequest * _options.EveryMicros;

    /// <summary>Does what is due.</summary>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work()
    {
        if (_log.Run is null || !_archive.IsLoaded)
            return false;
        Claim.Advance();
        TakeErasures();
        if (!TryAudit() || !TryCompareArchive())
            return false;
        bool hasMore = Messages.Work(Pruner.IsExpired);
        _stored.StoreStarts();
        _stored.Accepted.Store(_stored.Folder);
        Claim.LacksHistory = Messages.AwaitsHistory();
        // After an audit that has found a hole, only the log's uploader can tell whether a base is needed.
        if (_log.Run is not null && Bases.Work(_view.Extent!.Limit.TimeMicros) && _options.KeepMicros is not null)
            _fullAuditAtMicros = long.MinValue;
        hasMore |= Pruner.Work();
        // Reading back can wait for the work that frees the disk.
        return hasMore || ReadBack.Work();
    }

    // A state from before the deletion of a topic needs its messages, so the claim must have passed that.
    private void TakeErasures()
    {
        ExtentKey[] erasures;
        lock (_archive.Lock)
        {
            if (!(Claim.Point?.Index >= _archive.DeletedAfter) || !_stored.IsListed)
                return;
            erasures = [.. _archive.Erased.Where(one => !_stored.Starts.IsErased(one)).Select(PartitionStarts.Erasure)];
        }
        if (erasures.Length == 0)
            return;
        _stored.Raise(erasures);
        _fullAuditAtMicros = long.MinValue;
    }

    // False while nothing may be uploaded.
    private bool TryAudit()
    {
        long now = _clock.MonotonicMicros;
        ulong gap = _log.BaseNeededFrom;
        if (_audit is null && (_stored.TakeStale() | ReadBack.TakeNews()))
            _auditAtMicros = long.MinValue;
        bool isFull = now >= _fullAuditAtMicros;
        bool isDue = (isFull || now >= _auditAtMicros) && now >= _retryAtMicros;
        if (_audit is null && !isDue && _stored.IsListed && gap <= _comparedGap)
            return true;
        try
        {
            _audit ??= List(isFull);
            if (!TryCompare(_audit.Listing, gap))
                return false;
            Finish(_audit);
            AuditFailure = null;
            return true;
        }
        catch (ChorusException error)
        {
            // Uploads get their turn between the attempts. Damage does not pass as an outage does.
            _retryAtMicros = _clock.MonotonicMicros + (error.Code == BucketErrors.DamagedCode
                ? AuditPauseMicros
                : Math.Min(_options.EveryMicros, AuditRetryMicrosMax));
            AuditFailure = new UploadFailure(error, AuditFailure?.SinceMicros ?? now);
            throw;
        }
    }

    private Audit List(bool isFull)
    {
        long startMicros = _clock.MonotonicMicros;
        long requests = _root.Requests;
        Register();
        var listing = new FolderListing(_stored.Folder, _stored.ObsoleteStarts);
        isFull |= Pruner.HasLostFloor(listing);
        // The comparison after a gap needs a snapshot, for which a full disk must make room first.
        if (!_stored.IsListed)
            Messages.NoteListed(listing.Extents);
        BaseObject? newest = listing.CompleteBases(_ => true).Cast<BaseObject?>().FirstOrDefault();
        ulong after = Math.Max(listing.Bases.FirstOrDefault().Index, _view.Extent!.First.Value - 1);
        // Until the first listing is taken, it is not known which messages await their upload.
        Claim.LacksHistory |= !_stored.IsListed && AuditedMicros == long.MinValue;
        Claim.Audit(_stored.Folder, newest, isFull ? after : newest?.Index ?? after);
        if (Bases.Status.Newest is not null && listing.Bases.Count == 0)
            _log.ListAgain();
        Bases.Take(listing);
        if (newest is { } one)
            Messages.Base = new NewestBase(one.TimeMicros, listing.ContentsOf(one)!);
        return new Audit(listing, newest, isFull, startMicros, requests);
    }

    // After a gap, messages are neither served nor uploaded before they are compared. A base ends that for later
    // starts, too, since it is written only afterwards.
    private bool TryCompare(FolderListing listing, ulong gap)
    {
        if (gap <= listing.Bases.LastOrDefault().Index)
            _archiveAwaitsComparison = false;
        else if (gap > _comparedGap && listing.Extents.Count == 0)
            _archiveAwaitsComparison = LocalFiles().Length > 0;
        else if (gap > _comparedGap)
        {
            _stored.Withhold();
            if (!Bases.TryCompare(listing.Extents, LocalFiles(), _view.Extent!.Limit.TimeMicros))
                return false;
        }
        _comparedGap = gap;
        return true;
    }

    // A bucket without messages has nothing to keep from readers, so only the uploads wait for the comparison.
    //
    // On a full disk they must not wait. An operator may have added the bucket to free that disk, and until it has some
    // messages, there may be room neither for the snapshot nor for the log that leads up to it.
    private bool TryCompareArchive()
    {
        if (!_archiveAwaitsComparison || IsShortOfSpace() || Bases.Status.Newest?.Index >= _comparedGap)
            return true;
        _archiveAwaitsComparison = !Bases.TryCompare([], LocalFiles(), _view.Extent!.Limit.TimeMicros);
        return !_archiveAwaitsComparison;
    }

    private ExtentPrefix[] LocalFiles()
    {
        lock (_archive.Lock)
            return [.. _archive.Partitions.SelectMany(partition => partition.Extents).Select(extent => extent.Content)];
    }

    private void Finish(Audit audit)
    {
        _audit = null;
        _stored.Take(audit.Listing);
        Messages.Recheck();
        Claim.LacksHistory = Messages.AwaitsHistory();
        _stored.RepairLinks();
        AuditedMicros = audit.StartMicros;
        // A clock that jumps ahead must not empty the bucket, so both this machine and the cluster must agree.
        long agreedMicros = Math.Min(_clock.UnixMicros, _view.Extent!.Limit.TimeMicros);
        Pruner.LagSkippedAtMicros = _view.Extent.LagSkippedAtMicros;
        Pruner.Plan(audit.Listing, agreedMicros, noticeMicros: 2 * AuditPauseMicros, audit.IsFull);
        if (audit.IsFull)
            _fullAuditAtMicros = _clock.MonotonicMicros + _options.BaseMicros;
        else
            _auditRequests = Math.Max(AuditRequestsMin, _root.Requests - audit.RequestsBefore);
        _auditAtMicros = _clock.MonotonicMicros + AuditPauseMicros;
        ReadBack.Plan(audit.Listing, audit.Newest ?? default, AuditPauseMicros);
    }

    private sealed record Audit(
        FolderListing Listing, BaseObject? Newest, bool IsFull, long StartMicros, long RequestsBefore);
}

/// <summary>The last of some failures in a row, and when the first of them happened.</summary>
internal sealed record UploadFailure(ChorusException Error, long SinceMicros);
