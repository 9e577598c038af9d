using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Bucket;

/// <summary>
/// Does all that a Logger does in a cluster's folder but uploading the log, which must not wait for it: listing,
/// messages, bases and retention. One thread calls <see cref="Work"/>, which blocks and may be called again after any
/// failure.
/// </summary>
internal sealed class FolderKeeper
{
    private readonly IBucket _folder;
    private readonly LogView _view;
    private readonly LogUploader _log;
    private readonly TopicArchive _archive;
    private readonly StoredMessages _stored;
    private readonly UploadOptions _options;
    private readonly IClock _clock;
    private readonly Pruner _pruner;
    private long _listAtMicros = long.MinValue;
    private FolderListing? _listing;
    private ulong _comparedGap;

    public FolderKeeper(
        StoredMessages stored, LogView view, LogUploader log, TopicArchive archive, IBaseSource source,
        UploadOptions options, IClock clock)
    {
        _folder = stored.Folder;
        _view = view;
        _log = log;
        _archive = archive;
        _stored = stored;
        _options = options;
        _clock = clock;
        _pruner = new Pruner(_folder, stored, options);
        Messages = new MessageUploader(_folder, archive, stored, options);
        Bases = new BaseUploader(_folder, source, log, Messages, stored, options, clock);
        if (BucketMutants.MessagesRemovedBeforeUpload)
            archive.WaitsForUpload = false;
    }

    /// <summary>Uploads the archive.</summary>
    public MessageUploader Messages { get; }

    /// <summary>Uploads bases.</summary>
    public BaseUploader Bases { get; }

    /// <summary>Does what is due.</summary>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work()
    {
        if (!_log.IsCompared || !_archive.IsLoaded)
            return false;
        if (_listing is null && _stored.TakeStale())
            _listAtMicros = long.MinValue;
        ulong gap = _log.BaseNeededFrom;
        if (_listing is null && (_clock.MonotonicMicros >= _listAtMicros || gap > _comparedGap))
            List();
        if (_listing is { } listing && !TryTake(listing, gap))
            return false;
        bool hasMore = Messages.Work(_pruner.IsExpired);
        if (Bases.Work(_view.Extent!.Limit.TimeMicros) && _options.KeepMicros is not null)
            _listAtMicros = long.MinValue;
        return _pruner.Work() || hasMore;
    }

    private void List()
    {
        var listing = new FolderListing(_folder);
        if (Bases.Status.Newest is not null && listing.Bases.Count == 0)
            _log.ListAgain();
        Bases.Take(listing);
        _listing = listing;
    }

    // After a gap, messages are neither served nor uploaded before they are compared. A base ends that for later
    // starts, too, since it is written only afterwards.
    private bool TryTake(FolderListing listing, ulong gap)
    {
        if (gap > _comparedGap && gap > listing.Bases.LastOrDefault().Index && listing.Extents.Count > 0)
        {
            _stored.Withhold();
            if (!Bases.TryCompare(listing.Extents, _view.Extent!.Limit.TimeMicros))
                return false;
        }
        _comparedGap = gap;
        _stored.Take(listing);
        Messages.Recheck();
        // A clock that jumps ahead must not empty the bucket, so both this machine and the cluster must agree.
        _pruner.Plan(listing, Math.Min(_clock.UnixMicros, _view.Extent!.Limit.TimeMicros));
        _listAtMicros = _clock.MonotonicMicros + _options.BaseMicros;
        _listing = null;
        return true;
    }
}
