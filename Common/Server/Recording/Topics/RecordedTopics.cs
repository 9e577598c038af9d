using Chorus.Common.Feed;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Google.Protobuf;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>The archive of one cluster of a Logger, and the thread that fills it. Thread-safe.</summary>
internal sealed class RecordedTopics : ITopicSource, IDisposable
{
    private const int TickMs = 200;
    private const int LoadRetryMs = 2_000;

    // See IndexKeeper.MarginBytes.
    private const long IndexMarginBytes = 128 << 20;

    private readonly string _name;
    private readonly TopicArchive _archive;
    private readonly ArchiveReport _report;
    private readonly LogView _view;
    private readonly IClock _clock;
    private readonly ILogger _logger;
    private readonly IRemoteCopy? _remote;
    private readonly long _reserveBytes;
    private readonly CancellationTokenSource _stop = new();
    private readonly Thread _thread;
    private readonly DiskThread _indexer;
    private readonly IndexKeeper _indexKeeper;
    private readonly ArchiveDivergence _divergence;
    private readonly ArchiveLoop _loop;
    private volatile ChorusException? _failure;
    private volatile string _trouble = "";

    /// <summary>Starts the thread, which opens the archive, and copies once the record is open.</summary>
    public RecordedTopics(
        string name, IStorage directory, LogView view, long? keepBytes, ZmqContext context, IClock clock,
        ILogger logger, IRemoteCopy? remote = null, DiskReserve? reserve = null)
    {
        (_name, _view, _clock, _logger) = (name, view, clock, logger);
        Disks = new DiskMonitor(() => clock.MonotonicMicros);
        _remote = remote;
        _reserveBytes = reserve?.Bytes ?? 0;
        _archive = new TopicArchive(directory, new TopicFolder(directory), keepBytes)
        {
            WaitsForUpload = remote is not null,
            IsAtReserve = () => reserve?.IsReached() ?? false,
        };
        _report = new ArchiveReport(_archive);
        Gap = new UnacceptedGap(directory);
        _divergence = new ArchiveDivergence(directory);
        var contact = new ArchiveContact(_archive, _divergence, clock);
        var index = new KeyIndex(KeyIndex.FolderIn(directory));
        _indexer = new DiskThread("key index", wake: () => { });
        _indexKeeper = new IndexKeeper(index, new ArchiveExtents(_archive, remote?.OldMessages), _indexer, clock)
        {
            SpareBytes = MeasureSpareBytes,
            MarginBytes = IndexMarginBytes,
            Failed = error => logger.ArchiveKeyIndexFails(name, error.Message.TrimEnd('.')),
        };
        Reads = new ArchiveReads(_archive, remote?.OldMessages)
        {
            Freshness = () => contact.Judge(_loop!.Worker),
            Index = index,
        };
        _loop = new ArchiveLoop(name, _archive, Reads, _divergence, contact, view, clock, logger)
        {
            ShortageBytes = () => remote?.ShortageBytes ?? 0,
            BeforeRound = () =>
            {
                _indexKeeper.Work();
                Gap.Work();
            },
        };
        Actions = new ArchiveActions(_archive, remote, _indexKeeper) { Gap = Gap };
        remote?.Start(_archive);
        _thread = new Thread(() => Run(context)) { Name = $"archive {name}", IsBackground = true };
        _thread.Start();
    }

    /// <summary>Serves the archive.</summary>
    public ArchiveReads Reads { get; }

    /// <summary>Sees the calls that the thread of the archive makes to files.</summary>
    public DiskMonitor Disks { get; }

    /// <summary>A gap in the log. Operators accept it through <see cref="Actions"/>.</summary>
    public UnacceptedGap Gap { get; }

    /// <summary>Changes it for operators.</summary>
    public ArchiveActions Actions { get; }

    /// <summary>What the replicas are told.</summary>
    public CopyReport Copied => _loop.Copied;

    /// <summary>How a sync has failed; null while none has. Nothing is written after that.</summary>
    public ChorusException? Failure => _failure;

    /// <summary>Takes a new report of the recorder; see <see cref="ArchiveLoop.Observe"/>.</summary>
    public void Observe(Recorder recorder, FollowingReport report, bool awaitsGroups)
    {
        IReadOnlyList<FollowSource> members = _loop.Observe(recorder, report, awaitsGroups);
        _remote?.Use(members, report.Source);
    }

    /// <summary>What it tells the leader of its history, given its own status.</summary>
    public HistoryReport ReportHistory(LoggerStatus status) => _report.ReportHistory(status);

    /// <summary>Nothing is copied any more, because the recorder has ended.</summary>
    public void DropSources()
    {
        _loop.DropSources();
        _remote?.Use([], "");
    }

    /// <inheritdoc/>
    public IMessage? Answer(TopicTransferRequest request) => Reads.Answer(request);

    /// <inheritdoc/>
    public PacedServing Stream(int chunkBytes, IClock clock, Action wake) =>
        new MessageServing(Reads.Messages, chunkBytes, clock, wake);

    /// <inheritdoc/>
    public void Describe(LogDescription description)
    {
        description.HasTopics = _archive.LastId != 0;
        if (description.Following is not { } following)
            return;
        ArchiveWorker? worker = _loop.Worker;
        string trouble = _trouble.Length > 0 ? _trouble : worker?.Trouble ?? "";
        if (_divergence.IsDiverged)
            trouble = _divergence.Trouble;
        following.Counters["chorus_archive_bytes"] = (ulong)_archive.Bytes;
        following.Counters["chorus_archive_streaming"] = worker is { StreamSource: not null } ? 1ul : 0;
        following.Counters["chorus_archive_referenced_bytes_total"] = (ulong)_loop.Waiting.Policy.ReferencedBytesTotal;
        following.Counters["chorus_archive_reference_failures_total"] = (ulong)_loop.Waiting.Policy.FailuresTotal;
        following.Counters["chorus_archive_lost_messages_total"] = (ulong)(worker?.Mirror.LostTotal ?? 0);
        following.Counters["chorus_archive_missed_topics_total"] = (ulong)(worker?.Catalogs.MissedTopicsTotal ?? 0);
        following.Counters[LoggerStatus.MissingMessages] = worker?.Losses.Count ?? 0;
        following.Counters[LoggerStatus.DamagedFiles] = (ulong)(worker?.Repair.DamagedCount ?? 0);
        following.Counters[LoggerStatus.ArchiveStopped] = trouble.Length > 0 || _failure is not null ? 1ul : 0;
        string[] notices = [following.Notice, trouble.Length > 0 ? $"it {trouble}" : "", .. worker?.Notices() ?? []];
        notices = [.. notices, _report.AddTo(following, Reads.Freshness()), _loop.Notice, _loop.WaitNotice];
        following.Counters[LoggerStatus.UnacceptedGap] = Gap.Exists ? 1ul : 0;
        following.Notice = string.Join("; ", notices.Where(notice => notice.Length > 0));
        _remote?.Describe(following);
    }

    /// <summary>Ends the thread.</summary>
    public void Dispose()
    {
        _stop.Cancel();
        _thread.Join();
        _indexer.Dispose();
        _stop.Dispose();
    }

    private void Run(ZmqContext context)
    {
        using TopicArchive archive = _archive;
        using IDisposable watch = Disks.WatchThread();
        try
        {
            new IoRetry(() => !_stop.IsCancellationRequested).Enter();
            while (!TryLoad())
                Pause(LoadRetryMs);
            while (_view.Extent is null)
                Pause();
            using var pump = new Pump(context, _clock, _stop.Token);
            using var streamSocket = new ZmqTransferClient(context, pump.Poller);
            _loop.Start(pump.Transport, streamSocket);
            Copy(pump);
        }
        catch (OperationCanceledException)
        {
        }
        catch (IOException error) when (!archive.MayRetry(error))
        {
            _logger.ArchiveStops(_name, $"no longer archives messages: {error.Message}");
            _failure = ChorusException.Failed(
                "disk_failed", $"the disk failed while messages were archived: {error.Message}",
                "Check the disk, and start the logger again: it fetches what it lacks while its sources still have it",
                error);
        }
        catch (Exception error)
        {
            // The record goes on, and what is archived is still served.
            _trouble = $"no longer archives messages: {error.Message}. Restart the Logger";
            _logger.ArchiveStops(_name, _trouble);
        }
    }

    private void Copy(Pump pump)
    {
        try
        {
            long nextMicros = 0;
            pump.WorkUntil(() => false, () => nextMicros = _loop.Work(), () => nextMicros);
        }
        catch (OperationCanceledException)
        {
            _loop.Worker!.Finish();
        }
    }

    // With a bucket, a shortage first removes files that are uploaded, which loses nothing. Such a Logger may run at
    // its reserve for good, and it needs the index most. So there the index goes only if those files are too few.
    private long MeasureSpareBytes()
    {
        try
        {
            long freeBytes = _archive.Storage.FreeBytes;
            if (_remote is null)
                return freeBytes - _reserveBytes;
            long lackingBytes = _remote.ShortageBytes;
            if (lackingBytes == 0)
                return freeBytes;
            return Math.Min(freeBytes, Math.Max(0, IndexMarginBytes + _archive.CountUploadedBytes() - lackingBytes));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // Nothing is built or deleted meanwhile.
            return IndexMarginBytes;
        }
    }

    private bool TryLoad()
    {
        try
        {
            _divergence.Load();
            foreach (string path in _archive.Load(_clock.UnixMicros, _stop.Token))
                _logger.ArchiveFileDamaged(_name, path);
            if (_trouble.Length > 0)
                _logger.ArchiveResumes(_name);
            _trouble = "";
            return true;
        }
        catch (Exception error) when (_archive.MayRetry(error))
        {
            (string before, _trouble) = (_trouble, ArchiveWorker.TroubleOf(error));
            if (_trouble != before)
                _logger.ArchiveStops(_name, _trouble);
            return false;
        }
    }

    private void Pause(int ms = TickMs)
    {
        _stop.Token.WaitHandle.WaitOne(ms);
        _stop.Token.ThrowIfCancellationRequested();
    }
}
