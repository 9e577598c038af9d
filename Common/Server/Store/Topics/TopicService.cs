using System.Text;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Common.State;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Google.Protobuf;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Store;

/// <summary>All that a replica does for topics beside applying their commands. Used by the loop's thread.</summary>
internal sealed class TopicService : ITopicSource, ISnapshotFiles
{
    private const long SummaryMicros = 250_000;
    private const long IdleCensusMicrosMax = 10_000_000;
    private const int FetchBytesMax = 4 << 10;

    // How long publishes are told to retry before the disk counts as full: the log must notice, and begin to shrink.
    private const long ShortageMicros = 1_000_000;

    // A follower that is further behind the leader's commit index tells readers so.
    private const ulong LagEntriesMax = 10_000;

    private readonly ReplicaOptions _options;
    private readonly TopicPort _port;
    private readonly TopicState _state;
    private readonly RaftNode _node;
    private readonly RecordLog _log;
    private readonly PeerLink _link;
    private readonly Responder _responder;
    private readonly IClock _clock;
    private readonly LogClock _time;
    private readonly TopicDisk _disk;
    private readonly TrimmedFiles _trimmed;
    private readonly BacklogFile _backlog;
    private readonly MessageStore _store;
    private readonly ExtentRepair _repair;
    private readonly ExtentScrub _scrub;
    private readonly ExtentReplay? _replay;
    private readonly Freshness _freshness;
    private readonly IndexKeeper? _indexKeeper;
    private readonly CommitNotices _notices;
    private readonly JobWaits _jobWaits;
    private readonly KeyReader _keys;
    private readonly ConsumerMonitor _consumers;
    private readonly IStateSize? _size;
    private readonly ShardMachine? _shards;
    private readonly LogIndex _commitAtStart;
    private (Term Term, long SinceMicros) _leadership;
    private VerifyFiles? _verifying;
    private long _hadRoomAtMicros;
    private long _publishWaitsUntilMicros;
    private long _needsLogUntilMicros;
    private readonly OutlineReads _outlines;
    private LogIndex _applied;
    private LogIndex _flushing;
    private LogIndex _flushed;
    private readonly TopicScan _censusScan = new(IdleCensusMicrosMax);
    private TopicSummary _census = new();
    private (ByteString Bytes, long UntilMicros) _summary;

    /// <summary>Takes over the messages of a state to which no record has been applied yet.</summary>
    public TopicService(ReplicaContext replica, TopicPort port, TopicState state)
    {
        (ReplicaOptions options, RaftNode node, IClock clock, ILogger logger) =
            (replica.Options, replica.Node, replica.Clock, replica.Logger);
        (_options, _port, _state, _node, _log, _link, _responder, _clock) =
            (options, port, state, node, replica.Log, replica.Link, replica.Responder, clock);
        (_disk, StoredCommit, _commitAtStart) = (new TopicDisk(port.Executor), node.Commit, node.Commit);
        _time = replica.Time;
        _size = replica.Machine.Find<IStateSize>();
        _shards = replica.Machine.Find<ShardMachine>();
        _trimmed = new TrimmedFiles(port, () => node.Configuration, replica.Ports.Reports);
        _trimmed.Recover(state, node.Commit);
        _backlog = new BacklogFile(port.Storage, _trimmed, _disk, clock);
        _backlog.Load(node.Commit);
        // The files that were trimmed before a snapshot do not come with it.
        if (state.LastId != 0 && replica.Ports.Snapshots?.Store.Newest is { } snapshot
            && snapshot.Header.Maker != options.Incarnation)
            _trimmed.NoteLacking(snapshot.Index);
        state.Sink = _store = new MessageStore(replica, port, state, _disk, _trimmed);
        var client = new TopicTransferClient(port.Fetch, options.ClusterId, clock, options.Seed)
        {
            TimeoutMicros = port.FetchTimeoutMicros,
            ReadTimeoutMicros = port.FetchTimeoutMicros,
        };
        if (replica.Ports.Snapshots is { } snapshots && port.MakeState is { } make)
        {
            var source = new ReplaySource(_log, snapshots, _size, make);
            _replay = new ExtentReplay(options, source, _store, _disk, clock, logger);
        }
        _repair = new ExtentRepair(
            options, state, _store, new ExtentFetch(client, _disk.Run), _replay,
            () => SourcesIn(node.Configuration), clock, logger);
        _scrub = new ExtentScrub(_store, _disk.Run, clock, port.ScrubStepMicros, port.ScrubPauseMicros);
        _freshness = new Freshness(node, clock, port.Compaction.FreshMicros);
        KeyIndex? index = port.Index is { Storage: var folder } ? new KeyIndex(folder) : null;
        var extents = new ReplicaExtents(state, _store, port.Storage, index, clock);
        if (port.Index is { Executor: var builder })
        {
            _indexKeeper = new IndexKeeper(index!, extents, builder, clock)
            {
                SpareBytes = () => _store.SpareBytes,
                MarginBytes = port.ReserveBytes / 2,
                Failed = error => logger.KeyIndexFails(options.Id, error.Message.TrimEnd('.')),
            };
        }
        var finder = new PageFinder(state, _store, _freshness, extents);
        Reads = new TopicReads(replica, port, state, _store, _disk, finder);
        Cleaner = new Cleaner(replica, port, state, _store, _disk);
        _outlines = new OutlineReads(port, state, _store, _disk);
        Timers = new TimerService(replica, port.Timers, state.Timers, _store);
        _store.Appended = Reads.Waits.NoteAppend;
        _notices = new CommitNotices(node, clock);
        _store.Appended += (_, _) => _notices.NoteAppend();
        Transactions = new TransactionAdmission(replica, state, _store);
        _keys = new KeyReader(replica, port, state, _store, _disk, Cleaner.Route);
        _jobWaits = new JobWaits(state, _keys.Limit, _responder, options.OutstandingRequestsMax, IsLagging, clock);
        state.QueuesChanged = _jobWaits.Note;
        state.QueuesChanged += _keys.Note;
        _consumers = new ConsumerMonitor(state, options.Id, clock, logger) { LookAhead = _keys.Limit };
    }

    /// <summary>Answers fetches, also those of the other threads of this process.</summary>
    public TopicReads Reads { get; }

    /// <summary>The memory of the newest batches of messages.</summary>
    public long CachedBytes => _store.Cache.HeldBytes;

    /// <summary>Compacts topics while this node leads.</summary>
    public Cleaner Cleaner { get; }

    /// <summary>Decides which steps of Kafka's transactions this node appends while it leads.</summary>
    public TransactionAdmission Transactions { get; }

    /// <summary>Fires timers while this node leads.</summary>
    public TimerService Timers { get; }

    /// <summary>The last index that a restart applies without hearing from a leader.</summary>
    public LogIndex StoredCommit { private get; set; }

    /// <summary>Whether more may be applied.</summary>
    public bool HasRoom => _store.HasRoom || MayReplayInMemory();

    /// <summary>Whether <see cref="Work"/> could go on at once.</summary>
    public bool HasWork { get; private set; }

    /// <inheritdoc/>
    public bool IsLogShrinking { private get; set; }

    /// <summary>Whether the log has no room left, so that it cannot stay for a replay that has not begun.</summary>
    public bool IsLogFull { private get; set; }

    /// <inheritdoc/>
    public bool NeedsLog
    {
        get
        {
            if (_replay is null || !_store.MayLack)
                return false;
            lock (_state.Lock)
            {
                if (_clock.MonotonicMicros >= _needsLogUntilMicros && _replay.Replayable(_repair.Lacked).Any())
                    _needsLogUntilMicros = _clock.MonotonicMicros + SummaryMicros;
                return _replay.IsActive || (!IsLogFull && _clock.MonotonicMicros < _needsLogUntilMicros);
            }
        }
    }

    /// <summary>The free space that the log must leave, so that publishes are taken.</summary>
    public long ReservedBytes =>
        _port.SharesDisk && (_state.PartitionCount > 0 || IsPublishWaiting) ? _port.ReserveBytes : 0;

    private bool IsLogMakingRoom => IsLogShrinking && _port.SharesDisk;

    private bool IsPublishWaiting => _clock.MonotonicMicros < _publishWaitsUntilMicros;

    /// <summary>Whether any message is kept.</summary>
    public bool HasMessages
    {
        get
        {
            lock (_state.Lock)
                return _state.Topics.Any(topic => topic.Bytes > 0);
        }
    }

    /// <summary>How much of the messages is damaged or missing here.</summary>
    public ulong MissingBytes
    {
        get
        {
            lock (_state.Lock)
                return _store.MissingBytes;
        }
    }

    /// <summary>See <see cref="TrimmedFiles.CompleteFrom"/>.</summary>
    public LogIndex TrimmedCompleteFrom => _trimmed.CompleteFrom;

    /// <summary>Which trimmed files are kept for Loggers.</summary>
    public KeptFiles DescribeKeptFiles()
    {
        lock (_state.Lock)
            return _trimmed.Describe(_applied);
    }

    /// <summary>Which kinds of messages the cluster has given up, so that only Loggers can have them.</summary>
    public RemovedMessages DescribeRemoved()
    {
        lock (_state.Lock)
            return RemovedMessages.Of(_state);
    }

    /// <summary>Verifies all files for a leader, once for each request, and says how far that is.</summary>
    public FilesVerified Verify(VerifyFiles request)
    {
        lock (_state.Lock)
        {
            // The files of a voter that lags say nothing about the messages that it has yet to get.
            if (_applied.Value < request.Index)
                return new FilesVerified { BytesLeft = request.Index - _applied.Value };
            if (!request.Equals(_verifying))
                _scrub.Hurry();
            _verifying = request;
            return new FilesVerified
            {
                BytesLeft = (ulong)_scrub.HurriedBytesLeft + _store.MissingBytes + (_repair.IsFlushed ? 0UL : 1),
                Stuck = _scrub.HurriedBytesLeft == 0 && _repair.IsStuck && _store.MissingBytes > 0,
            };
        }
    }

    /// <summary>The members have changed.</summary>
    public void Use(Configuration members)
    {
        lock (_state.Lock)
            _state.IsArchived = members.All.Any(member => member.Kind == MemberKind.Observer);
    }

    /// <summary>Takes a TOPIC_FETCH.</summary>
    public void Fetch(in ReplyTarget target, in StoreCommand query)
    {
        if (query.Key.Length is 0 or > TopicLimits.NameLengthMax || query.TopicBody.Length > FetchBytesMax
            || TopicFetch.Parser.ParseOrNull(query.TopicBody) is not { } fetch
            || fetch.MoreOffsets.Count != fetch.MorePartitions.Count
            || fetch.MoreOffsets.Count >= TopicLimits.PartitionsMax)
        {
            _responder.Fail(target, Code.BadRequest, "the query is not a TopicFetch", "See docs/wire-protocol.md");
            return;
        }
        lock (_state.Lock)
        {
            if (fetch.Consumer.Length > 0)
                _jobWaits.Take(target, Encoding.UTF8.GetString(query.Key), fetch);
            else
                Reads.Take(target, Encoding.UTF8.GetString(query.Key), fetch);
        }
    }

    /// <summary>Once a round of the loop, where the core takes commands and reads.</summary>
    public void Propose()
    {
        _notices.Send();
        if (_state.LastId == 0)
            return;
        lock (_state.Lock)
        {
            _freshness.Ask();
            Cleaner.Work();
            Timers.Work();
            _keys.Work();
        }
    }

    /// <summary>The core has granted reads.</summary>
    public void NoteGrant(in ReadGrant grant)
    {
        lock (_state.Lock)
            _freshness.Note(grant);
    }

    /// <summary>This node leads, and the state is about to be asked for its due commands.</summary>
    public void BeginDue()
    {
        long now = _clock.MonotonicMicros;
        if (_leadership.Term != _node.Term)
            _leadership = (_node.Term, now);
        lock (_state.Lock)
        {
            _state.SparesLeases = now - _leadership.SinceMicros < _port.LeaseGraceMicros;
            _state.Transactions.Timers.Advance(_node.Term, now, _applied, _log.LastIndex);
        }
    }

    /// <summary>Whether a valid command about topics may go into the log; refuses it if not.</summary>
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command)
    {
        lock (_state.Lock)
        {
            bool isShort = _store.IsShortOfSpace && !MayUseReserve(new StoreCommand(command));
            if (!isShort && FindTooLarge(new StoreCommand(command)) is { } topic)
            {
                RefuseForHeadroom(target, topic);
                return false;
            }
            // A staged batch goes to the disk only with its commit.
            bool mustWait = _store.IsBehind && !TransactionRules.IsStage(new StoreCommand(command));
            if (!(isShort || mustWait)
                || new StoreCommand(command).ReadTopicSteps()?.Steps
                    .Any(step => step.Kind.IsPublish() || step.Kind.IsAppend()) != true)
                return true;
            if (isShort)
                RefuseForSpace(target);
            else
                _responder.Fail(target, Code.Overloaded, "too many messages wait for the disk", Responder.TryLater);
            return false;
        }
    }

    /// <inheritdoc/>
    public bool AreInUse => _state.LastId != 0;

    /// <inheritdoc/>
    public bool IsFlushed(LogIndex index)
    {
        lock (_state.Lock)
        {
            // The new snapshot would replace the one from which a replay begins.
            if (NeedsLog)
                return false;
            if (_store.IsUnused || index <= _flushed)
                return true;
            if (index > _flushing)
                _store.AfterFlush(() => _flushed = LogIndex.Max(_flushed, index));
            _flushing = LogIndex.Max(_flushing, index);
            return false;
        }
    }

    /// <inheritdoc/>
    public FetchFiles? FindIn(IStorage storage, string snapshot)
    {
        List<ExtentInfo> extents = SnapshotExtents.Read(storage, snapshot);
        return extents.Count == 0 ? null : (source, members) =>
        {
            lock (_state.Lock)
                return _repair.Prepare(extents, [source, .. SourcesIn(_node.Configuration), .. SourcesIn(members)]);
        };
    }

    /// <summary>Once a round of the loop, after applying.</summary>
    /// <exception cref="ReplicaStoppedException">The disk failed.</exception>
    public bool Work(LogIndex applied)
    {
        bool hasApplied = applied != _applied;
        _applied = applied;
        lock (_state.Lock)
        {
            if (_freshness.Work(applied))
                Reads.Waits.WakeAll();
            if (hasApplied)
                Cleaner.NoteApplied();
            bool worked = _disk.Work() | (_replay?.Work() ?? false) | Reads.Work(IsLagging());
            if (!_store.IsUnused || _repair.IsPreparing)
            {
                _repair.Work(applied >= _commitAtStart ? applied : null);
                _scrub.Work();
                if (IsLogMakingRoom || _store.IsFreeingSpace || !_store.IsShortOfSpace)
                    _hadRoomAtMicros = _clock.MonotonicMicros;
            }
            else if (!IsPublishWaiting)
            {
                // An unused store does not measure the disk, so a shortage counts only from the first publish.
                _hadRoomAtMicros = _clock.MonotonicMicros;
            }
            _jobWaits.Work();
            _consumers.Work(_node.Role == Role.Leader);
            _outlines.Work();
            _backlog.Work();
            _indexKeeper?.Work();
            _store.IndexBytes = _indexKeeper?.ReclaimableBytes ?? 0;
            _store.Work(LogIndex.Min(StoredCommit, _node.DurableIndex), applied);
            HasWork = Reads.HasWork || _disk.HasResult || _freshness.HasWork || Cleaner.HasWork || _keys.HasWork;
            HasWork |= _notices.Work();
            return worked;
        }
    }

    /// <summary>Adds a <see cref="TopicSummary"/>, a moment old, and what keeps it from compacting.</summary>
    public void AddTo(Status status)
    {
        lock (_state.Lock)
        {
            if (_state.LastId == 0)
                return;
            if (_summary.Bytes is null || _clock.MonotonicMicros >= _summary.UntilMicros)
                _summary = (Summary().ToByteString(), _clock.MonotonicMicros + SummaryMicros);
            status.Topics = _summary.Bytes;
            Cleaner.AddTo(status);
        }
    }

    /// <inheritdoc/>
    public IMessage? Answer(TopicTransferRequest request)
    {
        if (request.Read is not { Extent: { } extent } read)
        {
            lock (_state.Lock)
            {
                IMessage? response = TopicCatalogs.Answer(request, _state, _store.Trimmed);
                return response is TopicCatalog catalog ? AddStatus(catalog) : response;
            }
        }
        ExtentPiece? piece;
        lock (_state.Lock)
            piece = _store.Cache.ReadUnwritten(read);
        piece ??= ExtentReader.ReadPiece(_port.Storage, read);
        lock (_state.Lock)
            piece.Trimmed = _state.IsTrimmed(ExtentKey.Of(extent));
        return piece;
    }

    /// <inheritdoc/>
    public void Describe(LogDescription description) => description.HasTopics = _state.LastId != 0;

    /// <inheritdoc/>
    public PacedServing Stream(int chunkBytes, IClock clock, Action wake) => new MessageServing(
        new ReplicaMessages(_state, _store, _trimmed, _port.Storage, AddStatus), chunkBytes, clock, wake);

    private TopicCatalog AddStatus(TopicCatalog catalog)
    {
        catalog.Index = _applied.Value;
        catalog.IsCutOff = Reads.IsLagging;
        catalog.ServedSlots = _shards?.Table?.ServedSlots() ?? ByteString.Empty;
        catalog.Streams = true;
        return catalog;
    }

    // A start applies the publishes of a topic again before the record that has deleted it. The disk may no longer have
    // room for them, and nothing would make room before that record is applied. So they may wait in the free quota.
    private bool MayReplayInMemory() => _store.IsDiskFull && _applied < _commitAtStart
        && (_options.MemoryQuotaBytes == 0
            || _store.Cache.UnwrittenBytes + (_size?.UsedBytes ?? 0) < _options.MemoryQuotaBytes);

    // A job that cannot become a dead letter holds up its partition or its key, and keeps retention from making room.
    // So its letter may use half of the reserve, as compaction does.
    private bool MayUseReserve(in StoreCommand command)
    {
        if (!_store.HasFree(_port.ReserveBytes / 2) || command.ReadTopicSteps()?.Steps is not { } steps)
            return false;
        return steps.Where(step => step.Kind.IsPublish() || step.Kind.IsAppend())
            .All(publish => steps.Any(step => GivesUpTo(step, publish.Topic)));
    }

    private bool GivesUpTo(TopicStep step, string letters) => step.Kind switch
    {
        TopicStep.Types.Kind.Settle => step.DeadLetters == letters,
        TopicStep.Types.Kind.Commit =>
            _state.Find(letters)?.Consumers.ContainsKey(JobRules.ReplayerOf(step.Topic, step.Consumer)) == true,
        _ => false,
    };

    // The first topic of a command that gets messages, and must leave the rest of the disk to others.
    private Topic? FindTooLarge(in StoreCommand command)
    {
        if (_store.HasFree(_port.ReserveBytes + _port.HeadroomBytes))
            return null;
        for (var steps = new WireReader(command.TopicBody); steps.Read();)
        {
            if (steps.Field != TopicSteps.StepsFieldNumber)
                continue;
            TopicStep.Types.Kind kind = TopicCommand.KindOf(steps.Bytes);
            if (!kind.IsPublish() && !kind.IsAppend())
                continue;
            string name = Encoding.UTF8.GetString(TopicCommand.FieldOf(steps.Bytes, TopicStep.TopicFieldNumber));
            if (_state.Find(name) is { } topic && _store.Headroom.Refuses(topic))
                return topic;
        }
        return null;
    }

    private void RefuseForHeadroom(in ReplyTarget target, Topic topic) => _responder.Refuse(
        target, Code.DiskFull, RefusalReason.DiskFull,
        TopicFindings.RefusalText(topic.Name, (ulong)topic.Bytes, isDurable: _port.SharesDisk),
        TopicFindings.GrowthCure(topic.Name, isDurable: _port.SharesDisk));

    private void RefuseForSpace(in ReplyTarget target)
    {
        if (_state.PartitionCount == 0 && (!IsPublishWaiting || IsLogMakingRoom))
            _hadRoomAtMicros = _clock.MonotonicMicros;
        _publishWaitsUntilMicros = _clock.MonotonicMicros + (60 * ShortageMicros);
        string cause = _port.SharesDisk
            ? $"the leader's disk has less than {_port.ReserveBytes >> 20} MiB free, which publishes leave for the log"
            : "the memory in which the leader keeps messages is full";
        if (_clock.MonotonicMicros - _hadRoomAtMicros < ShortageMicros)
        {
            _responder.Fail(target, Code.Overloaded, $"{cause}, and it is making room", Responder.TryLater);
            return;
        }
        long messageBytes = _state.Topics.Sum(topic => topic.Bytes);
        string cure = _store.FreeBytes + messageBytes > _port.ReserveBytes
            ? "Trim or delete a topic, lower its size, or enlarge the disk"
            : $"Enlarge the disk, or remove other files from it: all topics take only {messageBytes >> 20} MiB";
        if (!_port.SharesDisk)
            cure = "Trim or delete a topic, lower its size, or run the replicas without -inmem";
        _responder.Refuse(target, Code.DiskFull, RefusalReason.DiskFull, cause, cure);
    }

    private TopicSummary Summary()
    {
        long logBytes = _log.BytesBetween(_log.FirstIndex, _log.LastIndex.Next);
        long reservedBytes = _port.ReserveBytes + Math.Max(0, _options.Snapshots.KeepBytes - logBytes);
        var logTime = DateTimeOffset.FromUnixTimeMilliseconds((_clock.UnixMicros - _time.WallAheadMicros) / 1_000);
        if (_censusScan.TryBegin(_applied.Value, _state.Topics.Count, _clock.MonotonicMicros))
            _census = TopicSummaries.CensusOf(_state, _store.Headroom, _consumers.Describe(), logTime);
        TopicSummary summary = TopicSummaries.Of(_census, _state, _store, _repair.FetchedTotal, reservedBytes);
        summary.Transactions =
            _state.Transactions.Activity.Describe(_state.Transactions, logTime.ToUnixTimeMilliseconds() * 1_000);
        return Timers.AddTo(summary);
    }

    private bool IsLagging() => _node.Leader.IsNone || _node.LeaderCommit.Value > _applied.Value + LagEntriesMax;

    private IEnumerable<string> SourcesIn(Configuration members) => members.All
        .Where(member => member.Id != _options.Id)
        .OrderBy(member => SourceOrder.RankOf(
            SourcePurpose.CatchUp, new(member.Kind == MemberKind.Observer, member.Id == _node.Leader)))
        .Select(member => MemberAddresses.TransferOf(_link.Locate(member)))
        .Where(address => address.Length > 0);
}
