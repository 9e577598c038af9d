using Chorus.Common.Feed;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Google.Protobuf;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>The archive of one cluster of a Logger, and the thread that fills it. Thread-safe.</summary>
internal sealed class RecordedTopics : ITopicSource, IDisposable
{
    private const int TickMs = 200;
    private const int LoadRetryMs = 2_000;

    // While readers wait and no stream is open, a round follows new records after this pause, or after a multiple of
    // the last round's time. That limits what the Logger asks of its source, however many readers there are.
    private const int HurriedPauseMs = 10;
    private const int HurriedPauseFactor = 4;

    // See IndexKeeper.MarginBytes.
    private const long IndexMarginBytes = 128 << 20;

    private readonly string _name;
    private readonly TopicArchive _archive;
    private readonly ArchiveReport _report;
    private readonly LogView _view;
    private readonly IClock _clock;
    private readonly ILogger _logger;
    private readonly IRemoteCopy? _remote;
    private readonly DiskShortage? _shortage;
    private readonly CancellationTokenSource _stop = new();
    private readonly Thread _thread;
    private readonly DiskThread _indexer;
    private readonly IndexKeeper _indexKeeper;
    private volatile Sources _sources = new([], []);
    private volatile ArchiveWorker? _worker;
    private volatile ChorusException? _failure;
    private volatile string _trouble = "";
    private bool _wasDiverged;

    /// <summary>Starts the thread, which opens the archive, and copies once the record is open.</summary>
    public RecordedTopics(
        string name, IStorage directory, LogView view, long? keepBytes, ZmqContext context, IClock clock,
        ILogger logger, IRemoteCopy? remote = null, DiskShortage? shortage = null)
    {
        (_name, _view, _clock, _logger) = (name, view, clock, logger);
        Disks = new DiskMonitor(() => clock.MonotonicMicros);
        _remote = remote;
        _shortage = shortage;
        if (remote is not null)
            ShortageBytes = _ => remote.ShortageBytes;
        else if (shortage is not null)
            ShortageBytes = shortage.Of;
        _archive = new TopicArchive(directory, new TopicFolder(directory), keepBytes)
        {
            WaitsForUpload = remote is not null,
        };
        _report = new ArchiveReport(_archive);
        Divergence = new ArchiveDivergence(directory);
        Contact = new ArchiveContact(_archive, Divergence, clock);
        var index = new KeyIndex(KeyIndex.FolderIn(directory));
        _indexer = new DiskThread("key index", wake: () => { });
        _indexKeeper = new IndexKeeper(index, new ArchiveExtents(_archive, remote?.OldMessages), _indexer, clock)
        {
            SpareBytes = MeasureSpareBytes,
            MarginBytes = IndexMarginBytes,
            Failed = error => logger.ArchiveKeyIndexFails(name, error.Message.TrimEnd('.')),
        };
        shortage?.ReclaimableBytes = () => _indexKeeper.ReclaimableBytes;
        Reads = new ArchiveReads(_archive, remote?.OldMessages)
        {
            Freshness = () => Contact.Judge(_worker),
            Index = index,
        };
        Actions = new ArchiveActions(_archive, remote, _indexKeeper);
        remote?.Start(_archive);
        _thread = new Thread(() => Run(context)) { Name = $"archive {name}", IsBackground = true };
        _thread.Start();
    }

    /// <summary>Serves the archive.</summary>
    public ArchiveReads Reads { get; }

    /// <summary>Sees the calls that the thread of the archive makes to files.</summary>
    public DiskMonitor Disks { get; }

    /// <summary>See <see cref="RecorderPorts.ShortageBytes"/>; it applies to the messages too.</summary>
    public Func<long, long>? ShortageBytes { get; }

    /// <summary>Changes it for operators.</summary>
    public ArchiveActions Actions { get; }

    /// <summary>See <see cref="ObserverReport.ArchivedUntil"/>.</summary>
    public LogIndex ArchivedUntil => new((_worker?.DurableIndex ?? 0) + 1);

    /// <summary>How a sync has failed; null while none has. Nothing is written after that.</summary>
    public ChorusException? Failure => _failure;

    /// <summary>Is told how the log compares with those of the replicas.</summary>
    public ArchiveDivergence Divergence { get; }

    /// <summary>Is told whether the Logger hears its cluster.</summary>
    public ArchiveContact Contact { get; }

    /// <summary>Says whom to copy from.</summary>
    /// <param name="members">The other members; none while the Logger does not belong to the cluster.</param>
    /// <param name="followed">The name of the one that the record comes from: a follower, if one is up to date.</param>
    public void Use(IReadOnlyList<FollowSource> members, string followed)
    {
        ILookup<bool, string> isNear = members.Where(member => member.TransferAddress.Length > 0)
            .OrderBy(member => member.Id != followed)
            .ToLookup(member => !member.IsLogger || member.Id == followed, member => member.TransferAddress);
        _sources = new Sources([.. isNear[true].Distinct()], [.. isNear[false].Distinct()]);
        _remote?.Use(members, followed);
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
        ArchiveWorker? worker = _worker;
        string trouble = _trouble.Length > 0 ? _trouble : worker?.Trouble ?? "";
        if (Divergence.IsDiverged)
            trouble = Divergence.Trouble;
        following.Counters["chorus_archive_bytes"] = (ulong)_archive.Bytes;
        following.Counters["chorus_archive_streaming"] = worker is { IsStreaming: true } ? 1ul : 0;
        following.Counters["chorus_archive_lost_messages_total"] = (ulong)(worker?.Mirror.LostTotal ?? 0);
        following.Counters["chorus_archive_missed_topics_total"] = (ulong)(worker?.Catalogs.MissedTopicsTotal ?? 0);
        following.Counters[LoggerStatus.MissingMessages] = worker?.Losses.Count ?? 0;
        following.Counters[LoggerStatus.DamagedFiles] = (ulong)(worker?.Repair.DamagedCount ?? 0);
        following.Counters[LoggerStatus.ArchiveStopped] = trouble.Length > 0 || _failure is not null ? 1ul : 0;
        string[] notices = [following.Notice, trouble.Length > 0 ? $"it {trouble}" : "", .. worker?.Notices() ?? []];
        notices = [.. notices, _report.AddTo(following, Reads.Freshness())];
        if (_shortage is { HasDeleted: true })
            notices = [.. notices, LoggerStatus.DeletionNotice];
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
            var peers = new TopicPeers(pump, _clock, _view.Extent.ClusterId);
            using var streamSocket = new ZmqTransferClient(context, pump.Poller);
            var links = new ArchiveLinks(streamSocket, _view.Extent.ClusterId, peers.Expect)
            {
                Signal = () => Reads.Signal,
            };
            _worker = new ArchiveWorker(_name, archive, peers.Call, new ArchivePace(), _clock, _logger, links)
            {
                ShortageBytes = MakeRoom,
            };
            peers.Meanwhile = _worker.Serve;
            Loop(_worker, peers);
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

    private long MakeRoom()
    {
        _shortage?.Maintain();
        return ShortageBytes?.Invoke(_archive.Bytes) ?? 0;
    }

    // With a bucket, a shortage first removes files that are uploaded, which loses nothing. Such a Logger may run at
    // its reserve for good, and it needs the index most. So there the index goes only if those files are too few.
    private long MeasureSpareBytes()
    {
        try
        {
            long freeBytes = _archive.Storage.FreeBytes;
            if (_remote is null)
                return _shortage?.SpareBytes ?? freeBytes - DiskShortage.ReserveBytes;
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
            Divergence.Load();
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

    private void Loop(ArchiveWorker worker, TopicPeers peers)
    {
        try
        {
            while (true)
            {
                Sources sources = CheckDivergence() ? new([], []) : _sources;
                _stop.Token.ThrowIfCancellationRequested();
                LogIndex recorded = _view.Extent!.Limit.Index;
                ulong version = _archive.Version;
                long startMicros = _clock.MonotonicMicros;
                // Only its catalog names the slots of a shard, which readers need to wait for its first topic.
                peers.AsksEmptySources = _archive.LastId == 0 && Reads.Shards.Others.Count > 0;
                long noTopics = peers.NoTopicsTotal;
                _indexKeeper.Work();
                bool hasMore = worker.Work(sources.Near, sources.Loggers, recorded);
                if (peers.NoTopicsTotal > noTopics)
                    worker.Mirror.NoteNoTopics();
                if (_archive.Version != version)
                    Reads.Signal?.NoteChange();
                if (hasMore)
                    worker.Serve();
                else
                    AwaitNextRound(worker, peers, recorded, (_clock.MonotonicMicros - startMicros) / 1_000);
            }
        }
        catch (OperationCanceledException)
        {
            worker.Finish();
        }
    }

    // Stores and logs a new verdict, and returns whether the archive has diverged.
    private bool CheckDivergence()
    {
        Divergence.Store();
        bool isDiverged = Divergence.IsDiverged;
        if (isDiverged && !_wasDiverged)
            _logger.ArchiveStops(_name, Divergence.Trouble);
        else if (!isDiverged && _wasDiverged)
            _logger.ArchiveResumes(_name);
        return _wasDiverged = isDiverged;
    }

    private void AwaitNextRound(ArchiveWorker worker, TopicPeers peers, LogIndex recorded, long lastRoundMs)
    {
        int pauseMs = Reads.Signal is { IsAwaited: true } && worker is { IsStreaming: false, Trouble: "" }
            ? (int)Math.Clamp(HurriedPauseFactor * lastRoundMs, HurriedPauseMs, TickMs)
            : TickMs;
        for (int waitedMs = 0; waitedMs < TickMs; waitedMs += pauseMs)
        {
            peers.Pause(pauseMs * 1_000L);
            if (_view.Extent!.Limit.Index != recorded || worker.Mirror.Lag > 0)
                return;
        }
    }

    private void Pause(int ms = TickMs)
    {
        _stop.Token.WaitHandle.WaitOne(ms);
        _stop.Token.ThrowIfCancellationRequested();
    }

    private sealed record Sources(string[] Near, string[] Loggers);
}
