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
    private const long DownloadWarningMicros = 30_000_000;

    private readonly RemoteCopySource _source;
    private readonly BucketSettings _settings;
    private readonly ILogger _logger;
    private readonly SystemClock _clock = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly CancellationTokenSource _abort = new();
    private readonly S3Bucket _root;
    private readonly BucketHistory _history;
    private readonly UploadThread _logThread;
    private readonly UploadThread _keeperThread;
    private readonly long _startMicros;
    private volatile string[] _replicas = [];
    private volatile string _group = "";
    private volatile LogUploader? _log;
    private volatile FolderKeeper? _keeper;
    private volatile ReplicaBaseSource? _baseSource;
    private volatile ReadFailure? _readFailure;
    private Pump? _pump;
    private ClusterEntry? _entry;
    private bool _isProbed;
    private long _warnAtMicros = long.MinValue;

    /// <summary>Does nothing yet.</summary>
    /// <param name="source">The Logger's files.</param>
    /// <param name="settings">The bucket.</param>
    /// <param name="isProbed">Whether the bucket has passed <see cref="BucketProbe"/>.</param>
    /// <param name="logger">Where lines go.</param>
    public BucketCopy(RemoteCopySource source, BucketSettings settings, bool isProbed, ILogger logger)
    {
        _source = source;
        _settings = settings;
        _isProbed = isProbed;
        _logger = logger;
        _startMicros = _clock.MonotonicMicros;
        _root = new S3Bucket(settings.Address, settings.Credentials, _abort.Token);
        _history =
            new BucketHistory(() => EmptyFolder(CacheFolder), settings.Upload.CacheBytes, NoteReadFailure, _clock);
        _logThread = new UploadThread(source.Name, "its log", _clock, logger, _stop.Token);
        _keeperThread = new UploadThread(source.Name, "messages and bases", _clock, logger, _stop.Token);
    }

    public LogIndex FirstNeeded => _log?.FirstNeeded ?? LogIndex.Zero;

    public IOldMessages OldMessages => _history;

    public void Start(TopicArchive archive)
    {
        _logThread.Start(() => UploadLog(isLast: false), LogPauseMs, FinishLog);
        _keeperThread.Start(() => Keep(archive), KeeperPauseMs, () => _pump?.Dispose());
    }

    public void Use(IReadOnlyList<FollowSource> members, string followed) => _replicas =
    [
        .. members.Where(member => !member.IsLogger && member.TransferAddress.Length > 0)
            .OrderBy(member => member.Id != followed).Select(member => member.TransferAddress).Distinct(),
    ];

    public void UseGroup(string name) => _group = name;

    public void Describe(Following following) => new UploadStatus
    {
        Options = _settings.Upload,
        NowMicros = _clock.MonotonicMicros,
        LagMicros = _log?.LagMicros ?? _clock.MonotonicMicros - _startMicros,
        IsBucketAhead = _log?.IsBucketAhead ?? false,
        LogFailure = _logThread.Failure,
        KeeperFailure = _keeperThread.Failure,
        ReadFailure = _readFailure,
        DamagedObjects = _history.Damaged.Locations,
        Base = _keeper?.Bases.Status ?? BaseStatus.Unknown,
        BaseRefusals = _baseSource?.Refusals ?? "",
        LogMicros = _source.View.Extent?.Limit.TimeMicros ?? 0,
        WaitingBytes = _keeper?.Messages.WaitingBytes ?? 0,
        RequestsTotal = _root.RequestsTotal,
        ErrorsTotal = _root.ErrorsTotal,
        CacheMissesTotal = _history.Cache.MissesTotal,
    }.AddTo(following);

    /// <summary>Uploads the rest of the log, for a few seconds at most.</summary>
    public void Dispose()
    {
        _stop.Cancel();
        _abort.CancelAfter(FinishMs);
        _logThread.Join();
        _abort.Cancel();
        _keeperThread.Join();
        _history.Dispose();
        _root.Dispose();
        _stop.Dispose();
        _abort.Dispose();
    }

    private bool UploadLog(bool isLast)
    {
        if (!_isProbed)
            BucketProbe.Run(_root, needsDelete: _settings.Upload.KeepMicros is not null);
        _isProbed = true;
        if (_source.View.Extent is not { } extent)
            return false;
        var entry = new ClusterEntry(extent.ClusterId, _group);
        if (entry != _entry)
            entry.Register(_root, _source.Directory.StateBase);
        _entry = entry;
        return (_log ?? BeginUpload(extent.ClusterId)).Work(isLast);
    }

    private LogUploader BeginUpload(Guid clusterId)
    {
        var stored = new StoredMessages(_root, clusterId);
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
        if (_log is { LagMicros: > 0 } || (_log is null && _source.View.Extent is not null))
            _logger.UploadUnfinished(_source.Name, _log?.Uploaded ?? 0);
    }

    private bool Keep(TopicArchive archive)
    {
        if (_log is not { } log)
            return false;
        _history.RecheckDamage();
        FolderKeeper keeper = _keeper ?? BeginKeeping(archive, log);
        BaseObject? before = keeper.Bases.Status.Newest;
        bool hasMore = keeper.Work();
        if (keeper.Bases.Status.Newest is { Index: > 0 } newest && newest != before)
            _logger.HasBase(_source.Name, newest.Index);
        return hasMore;
    }

    private FolderKeeper BeginKeeping(TopicArchive archive, LogUploader log)
    {
        RemoveFolder(CacheFolder);
        RemoveFolder(SnapshotFolder);
        _pump = new Pump(_source.Context, _clock, _stop.Token);
        _baseSource = new ReplicaBaseSource(
            _pump, _source.View.Extent!.ClusterId, () => _replicas, () => EmptyFolder(SnapshotFolder), _clock);
        return _keeper = new FolderKeeper(
            _history.Stored!, _source.View, log, archive, _baseSource, _settings.Upload, _clock);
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
