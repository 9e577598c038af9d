using Chorus.Common.Backup;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Bucket;

/// <summary>
/// The bucket of one cluster of a Logger: one thread uploads the log, and another messages and bases. Thread-safe.
/// </summary>
internal sealed class BucketCopy : IRemoteCopy
{
    private const string CacheFolder = "bucket-cache";
    private const string SnapshotFolder = "bucket-snapshot";
    private const int LogPauseMs = 50;
    private const int KeeperPauseMs = 200;
    private const int FinishMs = 5_000;
    private const long MarkMicros = 60_000_000;
    private const long MarkRetryMicros = 1_000_000;
    private const long DownloadWarningMicros = 30_000_000;

    // Beside the cache and two snapshots, the disk needs room for the next files of the log.
    private const long ReserveBytes = 256 << 20;
    private const long AllBytes = long.MaxValue / 4;

    private readonly RemoteCopySource _source;
    private readonly BucketSettings _settings;
    private readonly ILogger _logger;
    private readonly SystemClock _clock = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly CancellationTokenSource _abort = new();
    private readonly S3Bucket _root;
    private readonly ProbedBucket _probed;
    private readonly BucketHistory _history;
    private readonly UploadThread _logThread;
    private readonly UploadThread _keeperThread;
    private readonly CountingBucket _counted;
    private readonly RestoreLag _lag;
    private readonly EarlierTopics _earlier;
    private volatile bool _recorderLacksRoom;
    private volatile bool _baseLacksRoom;
    private ulong _commit;
    private bool _wasWithdrawn;
    private volatile string[] _replicas = [];
    private volatile string _group = "";
    private volatile LogUploader? _log;
    private volatile FolderKeeper? _keeper;
    private volatile ReplicaBaseSource? _baseSource;
    private volatile ReadFailure? _readFailure;
    private Pump? _pump;
    private volatile ClusterEntry? _entry;
    private bool _hasMarker;
    private CompleteMark? _uploadedMark;
    private long _markAtMicros = long.MinValue;
    private long _warnAtMicros = long.MinValue;

    /// <summary>Does nothing yet.</summary>
    /// <param name="source">The Logger's files.</param>
    /// <param name="settings">The bucket.</param>
    /// <param name="probeFailure">Why the bucket has not passed <see cref="BucketProbe"/>; null if it has.</param>
    /// <param name="logger">Where lines go.</param>
    public BucketCopy(RemoteCopySource source, BucketSettings settings, ChorusException? probeFailure, ILogger logger)
    {
        _source = source;
        _settings = settings;
        _logger = logger;
        _lag = new RestoreLag(_clock.MonotonicMicros);
        _earlier = new EarlierTopics(_clock);
        _root = new S3Bucket(settings.Address, settings.Credentials, _abort.Token);
        _probed = new ProbedBucket(_root, needsDelete: settings.Upload.KeepMicros is not null, probeFailure);
        _counted = new CountingBucket(_probed);
        _history =
            new BucketHistory(() => EmptyFolder(CacheFolder), settings.Upload.CacheBytes, NoteReadFailure, _clock);
        _logThread = new UploadThread(source.Name, "its log", _clock, logger, _stop.Token);
        _keeperThread = new UploadThread(source.Name, "messages and bases", _clock, logger, _stop.Token);
    }

    public LogIndex FirstNeeded => _log?.FirstNeeded ?? LogIndex.Zero;

    // A log that ends at a gap can never be compared with a bucket that another Logger has continued.
    public bool IsAhead => _log is { IsBucketAhead: true, HasOtherHistory: false };

    public bool HasRecord => _log is { IsCovered: true };

    public bool KeepsUp => !(_source.View.Extent?.Segments.Count(segment => segment.First > FirstNeeded.Value) > 1);

    public long ShortageBytes
    {
        get
        {
            // The size of a snapshot that did not fit is not known.
            if (_recorderLacksRoom || _baseLacksRoom)
                return AllBytes;
            long wanted = ReserveBytes + _history.Cache.UnusedBytes + (2 * (_keeper?.Bases.Status.Newest?.Bytes ?? 0));
            return Math.Max(0, wanted + _source.ReserveBytes - _source.Directory.Storage.FreeBytes);
        }
    }

    public IOldMessages OldMessages => _history;

    private ulong RestorableIndex => _keeper?.Claim.Point?.Index ?? 0;

    private ulong RecordedIndex => _source.View.Extent?.Limit.Index.Value ?? 0;

    public void Start(TopicArchive archive)
    {
        _logThread.Start(() => UploadLog(isLast: false), LogPauseMs, FinishLog);
        _keeperThread.Start(() => Keep(archive), KeeperPauseMs, () => FinishKeeping(archive));
    }

    public void Use(IReadOnlyList<FollowSource> members, string followed) => _replicas =
    [
        .. members.Where(member => !member.IsLogger && member.TransferAddress.Length > 0)
            .OrderBy(member => member.Id != followed).Select(member => member.TransferAddress).Distinct(),
    ];

    public void UseGroup(string name) => _group = name;

    public void Observe(LogIndex commit, bool lacksRoom)
    {
        _recorderLacksRoom = lacksRoom;
        Volatile.Write(ref _commit, commit.Value);
        MeasureLag();
    }

    public TopicInfo[]? FindEarlierTopics() => _earlier.Find();

    public void DescribeErasure(IReadOnlyCollection<ulong> files, ArchiveActionResult result)
    {
        if (_keeper?.Pruner.Erasure is not { } done || !files.All(done.Starts.IsErased)
            || _history.Cache.HasErased(done.Starts))
        {
            result.Pending = $"it is deleting objects from its bucket ({_keeper?.Pruner.Waiting ?? 0} are queued)";
            return;
        }
        // The log goes once two later bases have left the window, which the audit after a third notices.
        long? untilMicros = _clock.UnixMicros + _settings.Upload.KeepMicros + (3 * _settings.Upload.BaseMicros);
        result.Remains.Add(untilMicros is { } until
            ? $"the log in its bucket has them until {RestorePlan.TextOf(until)}, or longer if the cluster is idle"
            : "the log in its bucket has them for good, because it runs without -bucket-keep");
        result.Remains.Add(done.Keepers.Select(
            folder => $"{folder} keeps erased messages for another cluster, until that erases them or is retired "
                + "under this one"));
    }

    public void Describe(Following following) => new UploadStatus
    {
        Options = _settings.Upload,
        NowMicros = _clock.MonotonicMicros,
        RestorableIndex = RestorableIndex,
        IsWithdrawn = _keeper?.Claim.IsWithdrawn ?? false,
        LacksHistory = _keeper?.Claim.LacksHistory ?? false,
        LagMicros = MeasureLag(),
        IsBucketAhead = _log?.IsBucketAhead ?? false,
        ProbeFailure = _probed.Failure,
        LogFailure = _logThread.Failure,
        KeeperFailure = _keeper?.AuditFailure ?? _keeperThread.Failure,
        ReadFailure = _readFailure,
        DamagedObjects = _history.Damaged.Locations,
        MarkedObjects = _history.Stored?.Folder is { } own ? [.. own.Marked.Select(key => own.Location + key)] : [],
        Base = _keeper?.Bases.Status ?? BaseStatus.Unknown,
        BaseRefusals = _baseSource?.Refusals ?? "",
        LogMicros = _source.View.Extent?.Limit.TimeMicros ?? 0,
        WaitingBytes = _keeper?.Messages.WaitingBytes ?? 0,
        RequestsTotal = _root.RequestsTotal,
        ErrorsTotal = _root.ErrorsTotal,
        CacheMissesTotal = _history.Cache.MissesTotal,
    }.AddTo(following);

    /// <summary>Uploads what the last record needs, for a few seconds at most.</summary>
    public void Dispose()
    {
        _stop.Cancel();
        _abort.CancelAfter(FinishMs);
        _logThread.Join();
        if (RestorableIndex >= RecordedIndex || _logThread.Failure is not null)
            _abort.Cancel();
        _keeperThread.Join();
        _abort.Cancel();
        if (RestorableIndex < RecordedIndex || (_log is null && _source.View.Extent is not null))
            _logger.UploadUnfinished(_source.Name, RestorableIndex);
        _history.Dispose();
        _root.Dispose();
        _stop.Dispose();
        _abort.Dispose();
    }

    private long MeasureLag()
    {
        ulong commit = Math.Max(Volatile.Read(ref _commit), RecordedIndex);
        long micros = _lag.Measure(commit, RestorableIndex, _clock.MonotonicMicros);
        // The writes of a gap may be much older than this process.
        return _keeper?.Claim is { NeedsBase: true, Point: { Index: > 0 } point }
            ? Math.Max(micros, _source.View.Extent!.Limit.TimeMicros - point.TimeMicros)
            : micros;
    }

    // Machines that have lost their disks found a new cluster, whose empty state would pass for the backup.
    private void WarnOfOtherCluster(ClusterEntry own)
    {
        List<ClusterEntry> all = ClusterEntry.List(_root);
        if (!all.Exists(one => one.Id == own.Id) && all.Find(one => one.Group == own.Group) is { } other)
            _logger.BeginsBesideOther(_source.Name, _root.Location, other.ToString());
    }

    private bool UploadLog(bool isLast)
    {
        _probed.Probe();
        if (!_hasMarker && _probed.Failure is null)
            _hasMarker = BucketMarker.TryWrite(_source.Directory.Storage, _settings.Address);
        // Readers of old messages wait until the bucket's log is compared with this one, which needs no write.
        bool hasMore = CompareAndUpload(isLast);
        _probed.RequireWritable();
        if (!hasMore && (isLast || _clock.MonotonicMicros >= _markAtMicros))
            UploadCompleteMark();
        return hasMore;
    }

    // Only the mark of an idle cluster says more than its last record, and only once the bucket has that record.
    private void UploadCompleteMark()
    {
        _markAtMicros = _clock.MonotonicMicros + MarkRetryMicros;
        if (_log is not { HasOtherHistory: false } || CompleteMark.Read(_source.Directory.Storage) is not { } mark
            || mark == _uploadedMark || mark.Index.Value != RestorableIndex)
            return;
        _history.Stored!.Folder.Put(CompleteMark.Name, mark.Encode());
        _uploadedMark = mark;
        _markAtMicros = _clock.MonotonicMicros + MarkMicros;
    }

    private bool CompareAndUpload(bool isLast)
    {
        if (_source.View.Extent is not { } extent)
            return false;
        var entry = new ClusterEntry(extent.ClusterId, _group);
        // The log of a restored cluster does not begin at index 1, so that must be recorded first.
        if (_entry is null && extent.Limit.Index == LogIndex.Zero)
            return false;
        if (_entry is null && extent.First.Value == 1)
            WarnOfOtherCluster(entry);
        if (entry != _entry)
            Register(entry, _probed);
        _entry = entry;
        return (_log ?? BeginUpload(extent.ClusterId)).Work(isLast);
    }

    private void Register(ClusterEntry entry, IBucket root)
    {
        entry.Register(root, _source.Directory.StateBase);
        entry.RegisterAncestors(root, AncestorsFile.Load(_source.Directory.Storage));
        if (_source.Directory.Storage.Exists(KeyringUsedFile.Name))
            entry.RegisterKeyring(root);
    }

    private LogUploader BeginUpload(Guid clusterId)
    {
        var stored = new StoredMessages(_counted, clusterId);
        _history.Stored = stored;
        _logger.UploadBegins(_source.Name, stored.Folder.Location);
        return _log = new LogUploader(stored.Folder, _source.Directory.Storage, _source.View, _settings.Upload, _clock);
    }

    private void FinishLog()
    {
        // After a failure, another attempt would only delay the stop.
        bool hasMore = _logThread.Failure is null;
        while (hasMore)
            hasMore = _logThread.TryRun(() => UploadLog(isLast: true));
    }

    private void FinishKeeping(TopicArchive archive)
    {
        while (!_abort.IsCancellationRequested && RestorableIndex < RecordedIndex && _keeperThread.Failure is null)
        {
            if (!_keeperThread.TryRun(() => Keep(archive)))
                _abort.Token.WaitHandle.WaitOne(LogPauseMs);
        }
        _pump?.Dispose();
    }

    private bool Keep(TopicArchive archive)
    {
        if (archive.HasLimit || ShortageBytes > 0)
            RecordArchive.RemoveExpendable(_source.Directory.Storage.Location);
        if (_log is not { } log)
            return false;
        _history.RecheckDamage();
        _history.Ranges.Expire();
        _history.Cache.EvictErased(_history.Stored!.Starts);
        _earlier.Work(_history.Stored);
        FolderKeeper keeper = _keeper ?? BeginKeeping(archive, log);
        BaseObject? before = keeper.Bases.Status.Newest;
        try
        {
            bool hasMore = keeper.Work();
            _baseLacksRoom &= keeper.Bases.Status.DueSinceMicros is not null;
            return hasMore;
        }
        catch (DiskFullException)
        {
            _baseLacksRoom = true;
            throw;
        }
        finally
        {
            if (keeper.Bases.Status.Newest is { Index: > 0 } newest && newest != before)
                _logger.HasBase(_source.Name, newest.Index);
            if (keeper.Claim.IsWithdrawn && !_wasWithdrawn)
                _logger.BucketHasLost(_source.Name);
            _wasWithdrawn = keeper.Claim.IsWithdrawn;
        }
    }

    private FolderKeeper BeginKeeping(TopicArchive archive, LogUploader log)
    {
        RemoveFolder(CacheFolder);
        RemoveFolder(SnapshotFolder);
        _pump = new Pump(_source.Context, _clock, _abort.Token);
        _baseSource = new ReplicaBaseSource(
            _pump, _source.View.Extent!.ClusterId, () => _replicas, () => EmptyFolder(SnapshotFolder), _clock);
        var keeper = new FolderKeeper(
            _counted, _history.Stored!, _source.View, log, archive, _baseSource, _settings.Upload, _clock)
        {
            Register = () => Register(_entry!, _counted),
            IsShortOfSpace = () => ShortageBytes > 0,
        };
        keeper.ReadBack.Found = NoteDamage;
        return _keeper = keeper;
    }

    private void NoteDamage(string key, bool isReplaced)
    {
        string location = _history.Stored!.Folder.Location + key;
        if (isReplaced)
            _logger.DamageRepaired(_source.Name, location);
        else
            _logger.DamageRemains(_source.Name, location);
    }

    private PosixStorage EmptyFolder(string name)
    {
        var folder = new PosixStorage(Path.Combine(_source.Directory.Storage.Location, name));
        foreach (string file in folder.List())
            folder.Delete(file);
        return folder;
    }

    private void RemoveFolder(string name)
    {
        string path = Path.Combine(_source.Directory.Storage.Location, name);
        if (Directory.Exists(path))
            Directory.Delete(path, recursive: true);
    }

    private void NoteReadFailure(Exception error)
    {
        if (error is OperationCanceledException)
            return;
        long now = _clock.MonotonicMicros;
        ChorusException explained = Failures.Explain(error);
        if (explained.Code != BucketErrors.DamagedCode)
            _readFailure = ReadFailure.After(_readFailure, explained, now);
        if (now < Volatile.Read(ref _warnAtMicros))
            return;
        Volatile.Write(ref _warnAtMicros, now + DownloadWarningMicros);
        _logger.DownloadFails(_source.Name, Failures.Sentences(explained));
    }
}
