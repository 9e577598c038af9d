using System.Text;
using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.State;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// The loop of a replica: drains its sockets, steps the core, hands one batch to the disk, sends, applies, answers. It
/// leaves the meaning of commands to the state machine and to an <see cref="IReplicaExtension"/>.
/// </summary>
internal sealed class ReplicaLoop
{
    private const long IntroduceMicros = 1_000_000;

    private readonly ReplicaOptions _options;
    private readonly ReplicaPorts _ports;
    private readonly IClock _clock;
    private readonly ILogger _logger;
    private readonly ReplicaCounters _counters;
    private readonly RaftNode _node;
    private readonly RecordLog _log;
    private readonly LogClock _time;
    private readonly PeerLink _link;
    private readonly Applier _applier;
    private readonly Responder _responder;
    private readonly ReplicaContext _context;
    private readonly IReplicaExtension _extension;
    private readonly ReplicaTelemetry _telemetry;
    private readonly EventLines _lines;
    private readonly SlowParts _slow;
    private readonly HungDiskPolicy _hungDisk;
    private readonly ProgressWatch _progress;
    private readonly BatchWait _batch;
    private readonly TickSchedule _ticks;
    private readonly FeedPublisher? _feed;
    private readonly PeerIntake _intake;
    private readonly StartKeeper _starts;
    private readonly RunKeeper _run;
    private readonly PeerLiveness _liveness;
    private readonly LeaderConnection _leaderConnection;
    private readonly MembershipChangeHandler _membership;
    private readonly LeadershipTransferHandler _leadershipTransfers;
    private readonly OperatorRequestHandler _operators;
    private readonly JoinRequestHandler _joins;
    private readonly AddressUpdater _addresses;
    private readonly DueCommands _due;
    private readonly MemoryQuota? _quota;
    private readonly FullDiskPolicy _disks;
    private readonly WriteRequests _writes;
    private readonly ClientRequestHandler _requests;
    private readonly CatchUp? _catchUp;
    private readonly RemovalWatch? _removal;
    private readonly Queue<(long HardStates, HardState State)> _hardStateTerms = new();
    private Rejoin? _rejoin;
    private long _introduceAt;

    /// <summary>Adds the handlers of peers, members and clients to a context.</summary>
    public ReplicaLoop(ReplicaContext context, IReplicaExtension extension)
    {
        (_context, _extension, _feed) = (context, extension, extension.Feed);
        (_options, _ports, _clock, _logger) = (context.Options, context.Ports, context.Clock, context.Logger);
        (_node, _log, _time, _link) = (context.Node, context.Log, context.Time, context.Link);
        (_applier, _responder, _counters) = (context.Applier, context.Responder, context.Counters);
        _telemetry = new ReplicaTelemetry(_node, _counters, _counters.WriteTimes!, _clock);
        _lines = new EventLines(_options.Id, _clock, _logger);
        _slow = new SlowParts(_node, _log, _telemetry.Trips, _clock, _logger);
        _batch = new BatchWait(_options.BatchWaitMicros);
        _log.MeasureBy(() => _clock.MonotonicMicros);
        UseConfiguration();

        Processes = new ProcessGate(_log.DurableStarts?.Heard ?? []);
        _starts = new StartKeeper(_log, _link, Processes);
        _run = new RunKeeper(context);
        _rejoin = _options.IsRestored ? new Rejoin(_options, _node, _log, _link, _starts, _logger) : null;
        _intake = new PeerIntake(_options, Processes, _link, context.Forwarding, _counters, _logger)
        {
            Clocks = _time.Voters,
            ForeignCallers = context.ForeignCallers,
        };
        _liveness = new PeerLiveness(_clock);
        _leaderConnection = new LeaderConnection(_node);
        if (_ports.Snapshots is not null)
            Snapshots = new SnapshotCoordinator(context, extension.Files, () => _hardStateTerms.Count == 0);
        if (_ports.Fetch is { } fetch)
        {
            _removal = new RemovalWatch(_options.Id, _options.Incarnation, _options.ClusterId, fetch, _logger);
            _catchUp = new CatchUp(context, fetch, Snapshots?.Fetch);
        }

        (context.Survey.Removals, context.Survey.Unsupported) = (extension.Removals, extension.Unsupported);
        _membership = new MembershipChangeHandler(_options, _node, _applier.Changes, _link.PeerAddressOf, _logger);
        _leadershipTransfers = new LeadershipTransferHandler(_options, _node, _clock);
        _hungDisk = new HungDiskPolicy(context, _leadershipTransfers);
        _operators = new OperatorRequestHandler(
            _node, _membership, _leadershipTransfers, context.Forwarding, context.Survey, _link, _time, _ports.Faults);
        _joins = new JoinRequestHandler(
            _options, _node, _ports.Joins, context.Forwarding, _membership, _link, new AccessLog(_logger, _clock))
        {
            ForeignCallers = context.ForeignCallers,
        };
        _addresses = new AddressUpdater(_options, _node, _membership, context.Forwarding, _link, _logger);

        (_quota, _disks) = LimitWrites();
        _applier.Due = _due = new DueCommands(context, extension);
        _progress = new ProgressWatch(context);
        context.Survey.AskedByLeader = _progress.NoteSurvey;
        Report = new StatusReport(
            context, extension, _removal, _telemetry.Trips, _slow, _hungDisk, _liveness, _progress);
        if (_ports.Shown is { } shown)
            _telemetry.Status = new(shown, _options.Id, _node, _log, Report, _clock);
        _writes = new WriteRequests(context, extension);
        _requests = new ClientRequestHandler(context, extension, _writes, _operators, Report);

        _ticks = new TickSchedule(_options, _clock.MonotonicMicros);
        // The start may still wait for files. So other threads never see a log that seems empty.
        if (_ports.View is not null)
            _log.ExtentUpTo(_node.Commit);
        _log.Reader = _ports.Reader ?? _log.Reader;
        _log.Flush();
        foreach (string note in _log.RecoveryNotes)
            _logger.RecoveryNote(_options.Id, note);
        _logger.Starting(_options.Id, _options.ClusterId, _options.Incarnation, _log.LastIndex, _node.Term);
    }

    /// <summary>Takes, fetches and installs snapshots; null if there are none.</summary>
    public SnapshotCoordinator? Snapshots { get; }

    /// <summary>Describes the node, for looking at.</summary>
    public StatusReport Report { get; }

    /// <summary>Which processes it lets speak for the members, for looking at.</summary>
    public ProcessGate Processes { get; }

    /// <summary>Whether it was restored from a copy and takes no part yet, for looking at.</summary>
    public bool IsRejoining => _rejoin is not null;

    /// <summary>Whether entries wait for others to join their batch, for looking at.</summary>
    public bool HoldsBatch => _batch.IsHolding;

    /// <summary>When the next round is due even if nothing arrives, on the monotonic clock.</summary>
    public long NextWorkMicros { get; private set; }

    /// <summary>Whether a transfer of the leadership is under way, or writes wait for its end.</summary>
    public bool IsHandingOver => _leadershipTransfers.IsUnderWay || _writes.HoldsWrites;

    private LogIndex AppliedIndex => _applier.AppliedIndex;

    /// <summary>Hands the leadership over, if this node has it and another can take it.</summary>
    public void BeginHandOver() => _leadershipTransfers.Begin(NodeId.None, _ => { });

    /// <summary>Sends the clients whose writes still wait for a new leader to other servers, before a stop.</summary>
    public void RefuseHeldWrites() => _writes.RefuseHeld();

    /// <summary>Queues what was heard from peers for the disk, after the last round.</summary>
    public void SaveHeardStarts() => _starts.Finish(_clock.MonotonicMicros);

    /// <summary>One round; returns whether anything was done.</summary>
    public bool DoWork()
    {
        bool worked = StepConsensus(out bool peersLeft);
        if (Snapshots?.Fetch?.Installed is not null)
            return true;
        bool served = TakeRequests(out bool clientsLeft);
        Replicate();
        served |= ApplyAndAnswer();
        if (served)
            _ticks.NoteActivity(_responder.NowMicros);
        MaintainLog();
        worked |= served | Publish();
        _telemetry.EndRound(AppliedIndex);
        ScheduleNextRound(peersLeft || clientsLeft);
        return worked;
    }

    private (MemoryQuota?, FullDiskPolicy) LimitWrites()
    {
        (Proposals proposals, VoterResources voters) = (_context.Proposals, _context.Survey.Resources!);
        MemoryQuota? quota = _context.Machine.Find<IStateSize>() is { } size
            ? new(_node, _log, size, _ports.Apply is null, voters, _responder, _counters, _logger)
            : null;
        // The quota comes last, because it counts what it admits.
        proposals.Checks = [.. _extension.AdmissionChecks(room: proposals), .. quota is null ? [] : new[] { quota }];
        proposals.Disks = new FullDiskPolicy(
            _options, _node, _log, voters, Snapshots?.Pressure, _leadershipTransfers, _context.TimeNotes, _responder,
            _counters, _logger);
        return (quota, proposals.Disks);
    }

    /// <summary>Gives the core what the disk, the peers and the clock have to say.</summary>
    private bool StepConsensus(out bool peersLeft)
    {
        _applier.Reads.BeginRound(_options.ClientBytesPerRound);
        long now = _clock.MonotonicMicros;
        _node.ClockRead(now);
        bool hasSlept = CountTicks(_ticks.TakeSlept(now));
        bool worked = TakeDiskCompletions();
        worked |= ReceiveFromPeers(now, out peersLeft);
        _leaderConnection.Work();
        worked |= Tick(hasSlept);
        _telemetry.Reached(WriteStage.Committed, _node.Commit);
        _time.Work(_node.LeaderCommit, _node.Role == Role.Leader);
        return worked | CatchUp();
    }

    /// <summary>Takes the requests of joining nodes, clients and operators, and the leader's own commands.</summary>
    private bool TakeRequests(out bool clientsLeft)
    {
        bool worked = _joins.Receive();
        CarryInTime();
        _context.TimeNotes.Work();
        _context.Filter.Work();
        _quota?.Work(AppliedIndex);
        _responder.NowMicros = _clock.MonotonicMicros;
        // Commands enter the log at once, a membership change only with the next effects: so it comes after them.
        LogIndex before = _log.LastIndex;
        long begin = _telemetry.BeginAppend();
        clientsLeft = _requests.Receive(ref worked);
        _telemetry.Appended(begin, before, _log.LastIndex, isLeader: true);
        _context.Outcomes.Work(_applier.AppliedTerm);
        _due.Work();
        // Timers publish messages, which a jump would age like those of clients.
        if (_node.Role != Role.Leader || !_time.HoldsWrites)
            _extension.Propose();
        _disks.Work(_responder.NowMicros);
        _requests.Operate();
        _operators.Work();
        return worked;
    }

    /// <summary>Hands one batch to the followers and to the disk.</summary>
    private void Replicate()
    {
        FillBatch();
        CarryInTime();
        _telemetry.Reached(WriteStage.Sent, _batch.Released);
        Flush();
    }

    private LogIndex Applicable => _extension.HasRoom ? _node.Commit : AppliedIndex;

    private bool ApplyAndAnswer()
    {
        _responder.NowMicros = _clock.MonotonicMicros;
        _telemetry.BeginApply(_responder.NowMicros);
        bool worked = _applier.Apply(Applicable, _options.ApplyBytesPerRound, _link.ClientAddressOf(_node.Leader));
        _telemetry.Reached(WriteStage.Applied, AppliedIndex);
        worked |= _extension.Work(AppliedIndex);
        _responder.Flush();
        _telemetry.Reached(WriteStage.Answered, AppliedIndex);
        return worked;
    }

    /// <summary>Advances snapshots and retention, and shows other threads what the log holds now.</summary>
    private void MaintainLog()
    {
        _lines.NoteDisk(_log.IsDiskFull);
        bool isCatchingUp = _catchUp is { IsActive: true };
        if (Snapshots?.Work(_clock.MonotonicMicros, _time.NowMicros, AppliedIndex, isCatchingUp) ?? false)
            ApplyEffects(default);
        ShowExtent();
    }

    private void ScheduleNextRound(bool messagesLeft)
    {
        bool left = messagesLeft || _catchUp is { HasMore: true } || _feed is { HasMore: true }
            || _applier.HasWork(Applicable) || _writes.CanRelease || _extension.HasWork;
        long due = Math.Min(Snapshots?.NextWorkMicros ?? long.MaxValue, _batch.NextWorkMicros);
        // The heartbeat of an idle feed goes with the next round.
        if (!left && IsIdle)
            _ticks.SleepThrough(_node.QuietTicks);
        else
            due = Math.Min(due, _feed?.NextWorkMicros ?? long.MaxValue);
        NextWorkMicros = left ? _clock.MonotonicMicros : Math.Min(_ticks.WakeMicros, due);
    }

    private bool IsIdle => _ticks.IsIdle(_responder.NowMicros) && _rejoin is null && !_due.HasWork && !_log.IsRemoving
        && _catchUp is not { IsActive: true } && _feed is not { IsPacing: true };

    private void FillBatch()
    {
        if (_node.Role == Role.Leader)
        {
            long bytes = _log.BytesBetween(_batch.Released.Next, _log.LastIndex.Next);
            _batch.FlushMicros = _log.LastFlushMicros;
            _batch.Lead(_clock.MonotonicMicros, _node.LastIndex, _node.Commit, bytes);
        }
        else
        {
            _batch.Follow(_node.LastIndex);
        }
        _node.HoldEntries(_batch.IsHolding ? _batch.Released.Next : null);
    }

    private void Flush()
    {
        // Entries that were released while the disk was busy must not wait for the next batch, too.
        if (!_batch.IsHolding || _log.DurableIndex < _batch.Released)
            _log.Flush();
    }

    private bool TakeDiskCompletions()
    {
        bool worked = false;
        while (_log.TryTakeCompletion(out LogCompletion completion))
        {
            worked = true;
            if (completion.Error is { } error)
                throw Stopped(error);
            _link.HardStatesDurable(completion.HardStates);
            while (_hardStateTerms.Count > 0 && _hardStateTerms.Peek().HardStates <= completion.HardStates)
            {
                HardState stored = _hardStateTerms.Dequeue().State;
                if (_hardStateTerms.Count == 0)
                    _node.HardStateDurable(stored.Term);
                _extension.NoteStoredCommit(stored.HasLostEntries ? LogIndex.Zero : stored.Commit);
            }
            if (completion.LastIndex > LogIndex.Zero)
                _node.LogDurable(completion.LastIndex, completion.LastTerm);
            _telemetry.Flushed(completion.LastIndex, _log.LastFlushMicros);
            _slow.Flushed(_log.LastFlushMicros);
        }
        if (_rejoin is { IsDone: true })
            (_rejoin, _link.IsMarkWithheld) = (null, false);
        if (worked)
        {
            Flush();
            ApplyEffects(default);
            _telemetry.Reached(WriteStage.Confirmed, _log.DurableIndex);
        }
        return worked;
    }

    private ReplicaStoppedException Stopped(Exception error)
    {
        var stopped = new ReplicaStoppedException(
            $"the disk failed: {error.Message}",
            FullDisk.HasCaused(error)
                ? "Make room, then start this node again"
                : "Check the disk. Restart this node when the disk is healthy; if its data is lost, remove the node "
                    + "from the cluster and join it again with an empty data directory",
            error);
        _logger.Stopping(_options.Id, stopped.Message, stopped.Cure);
        return stopped;
    }

    private bool ReceiveFromPeers(long now, out bool left)
    {
        for (int i = 0; i < _options.FramesPerRound; i++)
        {
            if (!_ports.Peers.TryReceive(out PeerFrame frame))
            {
                left = false;
                return i > 0;
            }
            if (!_intake.TryAccept(frame, _node, out PeerMessage message))
                continue;
            if (message.Type == PeerMessageType.FounderRequest)
            {
                _joins.TakeFounder(message, frame.Records);
                continue;
            }
            _link.Learn(message.Envelope);
            _liveness.Note(message.Envelope);
            if (message.Message is null)
            {
                ReceiveForwarded(message, frame.Records);
                continue;
            }
            if (message.Message is not (HeartbeatRequest or HeartbeatResponse))
                _ticks.NoteActivity(now);
            if (_rejoin is not null)
            {
                _rejoin.Receive(message.Message, frame.Records);
                continue;
            }
            if (message.Message is AppendRequest { Entries.Count: > 0 } && !_log.HasRoomFor(frame.Records))
            {
                // Taken for a lost message: the leader sends it again, by when there may be room.
                _counters.PeerFramesWithoutRoom++;
                _disks.NoteDropped();
                continue;
            }
            ApplyEffects(default);
            // Taken for a lost message, too: the headers have been read when the leader sends it again.
            if (message.Message is AppendRequest { Entries: { Count: > 0 } entries } && !TryLoadHeaders(entries))
                continue;
            _telemetry.Trips.Received(message.Message);
            LogIndex before = _log.LastIndex;
            long begin = frame.Records.IsEmpty ? 0 : _telemetry.BeginAppend();
            Receive(message.Message, frame.Records);
            _link.Returns.Begin(message.Envelope, message.Message, _node);
            _leaderConnection.Note(message.Message, frame.Traffic);
            ApplyEffects(frame.Records, (message.Message as AppendRequest)?.Entries);
            _link.Returns.End();
            _telemetry.Appended(begin, before, _log.LastIndex, isLeader: false);
        }
        left = true;
        return true;
    }

    /// <summary>
    /// Whether memory holds the own headers that a leader's entries may need: the one that <see cref="Receive"/>
    /// compares, or the one that a truncation makes the last.
    /// </summary>
    private bool TryLoadHeaders(EntryRange entries)
    {
        LogIndex compared = LogIndex.Min(_node.Commit, entries.Until.Previous);
        bool hasCompared = compared < entries.From || compared < _log.FirstIndex || _log.TryLoadHeader(compared);
        bool hasKept = _node.FirstConflictWith(entries) is not { } conflict || _log.TryLoadHeader(conflict.Previous);
        return hasCompared && hasKept;
    }

    private void Receive(Message message, ReadOnlySpan<byte> records)
    {
        LogIndex commit = _node.Commit;
        try
        {
            _node.ReceiveSized(message, message is AppendRequest ? records.Length : 0);
        }
        catch (InvariantViolationException) when (_node.ContradictedIndex > LogIndex.Zero)
        {
            throw Stop(CopyErrors.Contradicted(_options.Id, message, _node.ContradictedIndex, _log.Location));
        }
        // The core compares terms only, and nodes on older copies may lead a term a second time.
        if (message is not AppendRequest { Entries: { Count: > 0 } entries } || entries.From > commit
            || message.Term != _node.Term || message.From != _node.Leader)
            return;
        LogIndex last = LogIndex.Min(commit, entries.Until.Previous);
        if (last >= _log.FirstIndex
            && RecordCodec.Header(RecordSlice.Of(records, entries.From, last, last.Next)).Chain
                != _log.HeaderAt(last).Chain)
            throw Stop(CopyErrors.Contradicted(_options.Id, message, last, _log.Location));
    }

    private void ReceiveForwarded(in PeerMessage message, ReadOnlySpan<byte> body)
    {
        if (message.Type == PeerMessageType.ProcessRefused)
        {
            // The configuration of an old copy may be from before its leader joined or was replaced.
            bool isFromPeer = IsMember(message.Envelope) || message.Envelope.From == _node.Leader;
            if (message.Correlation == _link.Process && isFromPeer)
                throw Stop(CopyErrors.Refused(_options.Id, message.Envelope.From, Encoding.UTF8.GetString(body)));
            return;
        }
        if (_context.Forwarding.TryTakeAnswer(message, body))
            return;
        if (message.Type == PeerMessageType.ForwardedJoin)
            _joins.TakeForwarded(message, body);
        else
            _operators.TakeForwarded(message, body);
    }

    /// <summary>
    /// A follower speaks to its leader only. The other voters hear of it now and then, too, so that they tell it from a
    /// copy of its data directory when they need its vote: by an answer to no heartbeat, which means nothing else.
    /// </summary>
    private void Introduce(long now)
    {
        if (now < _introduceAt || _node.Role != Role.Follower || _node.Leader.IsNone)
            return;
        _introduceAt = now + IntroduceMicros;
        foreach (NodeId voter in _node.Configuration.AllVoters)
        {
            if (voter != _options.Id && voter != _node.Leader)
            {
                _link.Send(new Outgoing(
                    new HeartbeatResponse(
                        _options.Id, _options.Incarnation, voter, _node.Term, 0, _node.LastIndex),
                    AfterHardState: true));
            }
        }
    }

    private bool IsMember(PeerEnvelope from) =>
        _node.Configuration.Find(from.From) is { } member
        && (member.Incarnation == 0 || member.Incarnation == from.FromIncarnation);

    private ReplicaStoppedException Stop(ReplicaStoppedException stopped)
    {
        _logger.Stopping(_options.Id, stopped.Message, stopped.Cure);
        return stopped;
    }

    private bool CountTicks(int ticks)
    {
        for (int i = 0; i < ticks && _rejoin is null; i++)
            _node.Tick();
        return ticks > 0;
    }

    private bool Tick(bool hasSlept)
    {
        long now = _clock.MonotonicMicros;
        if (!CountTicks(_ticks.TakeDue(now)) && !hasSlept)
            return false;
        _membership.CompleteAddresses(_link);
        _addresses.Work(now);
        _context.Forwarding.Expire();
        Introduce(now);
        _rejoin?.Work(now);
        _starts.Work(now, _node.CommitSaveTicks * _options.TickMicros);
        _run.Work();
        _context.Survey.Work();
        _log.MaintainRoom(now);
        _lines.NoteWait(_log.WaitsFor);
        _slow.Work(now);
        _hungDisk.Work(now);
        _context.Survey.Resources!.OwnDiskHangs = _slow.DiskHangs || _hungDisk.Hung is not null;
        _progress.Work(now);
        Flush();
        return true;
    }

    /// <summary>Takes records that were fetched because this node is far behind.</summary>
    private bool CatchUp()
    {
        if (_catchUp is null)
            return false;
        long now = _clock.MonotonicMicros;
        bool worked = false;
        _catchUp.BeginRound(now);
        while (_catchUp.TryTake(now, out ReadOnlySpan<byte> records, out EntryRange entries))
        {
            worked = true;
            ApplyEffects(default);
            bool accepted = _node.TryAppendCommitted(entries);
            ApplyEffects(records, entries);
            _catchUp.Taken(entries, accepted);
        }
        ApplyEffects(default);
        if (!_catchUp.IsActive)
            _removal!.Work(_node.Leader, _node.Configuration, _node.ConfigurationIndex, now);
        _lines.IsRemoved = !_catchUp.IsActive && _removal!.Removal.Length > 0;
        return worked | _catchUp.FetchSnapshot(now);
    }

    /// <summary>
    /// Carries out what is due, by a clock that is read behind all that was received: no lease answers a read that was
    /// asked after it had ended, however long this loop stood still between two lines.
    /// </summary>
    private void CarryInTime()
    {
        _node.ClockRead(_clock.MonotonicMicros);
        ApplyEffects(default);
    }

    private void ApplyEffects(ReadOnlySpan<byte> records, EntryRange? entries = null)
    {
        Effects effects = _node.TakeEffects();
        _starts.BeforeEffects(_node, effects);
        if (effects.HardState is { } state)
        {
            long hardStates = _log.SaveHardState(state);
            if (!effects.SavesOnlyCommit)
                _link.HardStateQueued(hardStates);
            _hardStateTerms.Enqueue((hardStates, state));
        }
        if (effects.TruncateFrom is { } from)
        {
            _log.Truncate(from);
            _applier.Truncate(from);
            _link.Truncate(from);
        }
        if (effects.AppendUntil > effects.AppendFrom)
            Append(effects, records, entries);
        _node.AddEntryMessages();
        if (effects.Events.Count > 0)
            Note(effects.Events);
        foreach (Outgoing outgoing in effects.Messages)
        {
            _telemetry.Trips.Sent(outgoing.Message);
            _link.Send(outgoing);
        }
        foreach (ReadGrant grant in effects.Reads)
        {
            _applier.Reads.Grant(grant);
            _extension.NoteGrant(grant);
        }
        if (effects.ReadsDropped)
            _applier.Reads.Drop(_link.ClientAddressOf(_node.Leader));
    }

    private void Append(Effects effects, ReadOnlySpan<byte> records, EntryRange? entries)
    {
        if (entries is not null)
        {
            _log.AppendRecords(RecordSlice.Of(records, entries.From, effects.AppendFrom, effects.AppendUntil));
            return;
        }
        // The leader's own entries; commands have been appended when they were proposed.
        long now = _time.NowMicros;
        foreach (OwnEntry own in effects.OwnEntries)
        {
            LogIndex index = own.Configuration is null
                ? _log.Append(_node.Term, RecordKind.NoOp, now, _context.TimeNotes.TakePayload(now))
                : _log.Append(_node.Term, RecordKind.Configuration, now, ConfigurationCodec.Encode(own.Configuration));
            Check.That(index == own.Index, "the log and the core agree on the index of an entry");
        }
        Check.That(_log.LastIndex.Next == effects.AppendUntil, "the log holds what the core believes it holds");
    }

    private void Note(List<RaftEvent> events)
    {
        foreach (RaftEvent e in events)
        {
            _lines.Note(e);
            if (e.Kind is RaftEventKind.LeaderKnown or RaftEventKind.BecameLeader)
                _counters.LeaderChanges++;
            if (e.Kind is RaftEventKind.ConfigurationActive or RaftEventKind.ConfigurationRolledBack)
                UseConfiguration();
        }
    }

    // Behind the answers: those who agree on the log come first, those who listen to it second.
    private bool Publish()
    {
        if (_feed is null)
            return false;
        FeedRole role = _node.Role == Role.Leader ? FeedRole.Leader : FeedRole.Follower;
        bool worked = _feed.Work(_log, _node.Commit, _node.Term, role, _clock.MonotonicMicros);
        _counters.FeedBatches = _feed.Batches;
        _counters.FeedRecordsSkipped = _feed.Skipped;
        _counters.FeedWatchesRefused = _feed.SubscriptionsRefused;
        return worked;
    }

    /// <summary>Shows other threads what they may read by now.</summary>
    private void ShowExtent()
    {
        if (_ports.View is not { } view)
            return;
        view.IsLeaderless = _node.Leader.IsNone;
        view.Leads = _node.Role == Role.Leader;
        LogExtent extent = _log.ExtentUpTo(_node.Commit);
        if (!ReferenceEquals(extent, view.Extent))
            view.Show(extent);
    }

    private void UseConfiguration()
    {
        _link.Use(_node.Configuration);
        _time.Voters.Use(_node.Configuration);
        _ports.View?.Show(_node.Configuration);
        _extension.Use(_node.Configuration);
        // Who sends reports under many names could fill the table; those who are members must find room in it.
        _ports.Reports?.Retain(_node.Configuration);
        _telemetry.Trips.Retain(_node.Configuration);
    }
}
