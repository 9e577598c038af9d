using System.ComponentModel;
using System.Text;
using Chorus.Common.Feed;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Common.State;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// One replica: drains its sockets, steps the core, hands one batch to the disk, sends, applies, answers. Called by one
/// owner, a thread in production and the simulator's event loop in tests; no call blocks.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class Replica
{
    private const long IntroduceMicros = 1_000_000;

    private readonly ReplicaOptions _options;
    private readonly RecordLog _log;
    private readonly IPeerTransport _peers;
    private readonly IClock _clock;
    private readonly LogClock _time;
    private readonly ReplicaTelemetry _telemetry;
    private readonly BatchWait _batch;
    private readonly ILogger _logger;
    private readonly EventLines _lines;
    private readonly ReplicaPorts _ports;
    private readonly LogView? _view;
    private readonly FeedPublisher? _feed;
    private readonly RaftNode _node;
    private readonly PeerLink _link;
    private readonly PeerIntake _intake;
    private readonly StartKeeper _starts;
    private readonly PeerLiveness _liveness;
    private readonly Applier _applier;
    private readonly OutcomeNotes _outcomes;
    private readonly DueCommands _due;
    private readonly ClientRequestHandler _requests;
    private readonly MembershipChangeHandler _membership;
    private readonly Forwarding _forwarding;
    private readonly LeadershipTransferHandler _leadershipTransfers;
    private readonly OperatorRequestHandler _operators;
    private readonly MemberSurvey _survey;
    private readonly MemoryQuota? _quota;
    private readonly FullDiskPolicy? _disks;
    private readonly JoinRequestHandler _joins;
    private readonly AddressUpdater _addresses;
    private readonly Responder _responder;
    private readonly CatchUp? _catchUp;
    private readonly RemovalWatch? _removal;
    private readonly SnapshotCoordinator? _snapshots;
    private readonly Queue<(long HardStates, HardState State)> _hardStateTerms = new();
    private readonly TickSchedule _ticks;
    private Rejoin? _rejoin;
    private long _introduceAt;

    /// <summary>Puts a replica together from its ports.</summary>
    /// <param name="options">Who it is.</param>
    /// <param name="log">Its log, just recovered.</param>
    /// <param name="stateMachine">
    /// What is replicated; the log is applied to it from behind its <see cref="IStateMachine.RestoredIndex"/>, or
    /// from where <see cref="StateRestoring"/> has brought it.
    /// </param>
    /// <param name="ports">What it speaks to the world through.</param>
    /// <param name="logger">Where lines go.</param>
    public Replica(
        ReplicaOptions options, RecordLog log, IStateMachine stateMachine, ReplicaPorts ports, ILogger logger)
    {
        (IPeerTransport peers, IClientTransport clients, IClock clock) = (ports.Peers, ports.Clients, ports.Clock);
        _options = options;
        _log = log;
        _peers = peers;
        _clock = clock;
        _logger = logger;
        _lines = new EventLines(options.Id, clock, logger);
        _ports = ports;
        _view = ports.View;
        var times = new WriteTimes(clock);
        _batch = new BatchWait(options.BatchWaitMicros);
        Counters = new ReplicaCounters { WriteTimes = times };
        _time = new LogClock(options.Id, clock, log, logger);
        RecoveredState recovered = Recover(options, log, ports.Snapshots, out long hardStates);
        RaftOptions raft = options.Raft with { LeaseMicros = LeaseLength.Micros(options, TickSchedule.LateTicksMax) };
        _node = new RaftNode(options.Id, options.Incarnation, recovered, raft, log, options.Seed);
        _telemetry = new ReplicaTelemetry(_node, Counters, times, clock);
        log.MeasureBy(() => clock.MonotonicMicros);
        _link = new PeerLink(peers, options, log);
        _link.HardStateQueued(hardStates);
        UseConfiguration();
        Processes = new ProcessGate(log.DurableStarts?.Heard ?? []);
        _starts = new StartKeeper(log, _link, Processes);
        _rejoin = options.IsRestored ? new Rejoin(options, _node, log, _link, _starts, logger) : null;
        _responder = new Responder(clients, Counters);
        var state = new ReplicatedState(stateMachine, clock, ports.Snapshots?.Store.Restored);
        var changes = new PendingChanges();
        var reads = new PendingReads(_responder, stateMachine, Counters, recovered.HardState.Commit);
        reads.Clock = new ReadClock(log, _time);
        var writes = new PendingWrites(_responder);
        var proposals = new Proposals(_node, log, writes, _responder, Counters);
        Filter = new DuplicateFilter(options, _node, log, proposals, _responder, _time);
        _applier = Applier.Create(
            ports.Apply, log, state, writes, reads, changes, Filter, _responder, Counters, clock);
        _outcomes = new OutcomeNotes(_node, log, proposals, clock, _time, state.RestoredIndex);
        _applier.Outcomes = _outcomes;
        if (options.SessionProofs is { } proofs)
            _applier.ProveSession = (opened, session) => proofs.AddTo(opened, options.ClusterId, session);
        _applier.Due = _due = new DueCommands(_node, log, proposals, stateMachine, clock, _time);
        ClientWatchers? watchers = ports.Feed is null ? null : new(ports.Feed, clients, _responder, clock);
        _feed = watchers is null ? null : new FeedPublisher(watchers, options.ClusterId, _outcomes.Recent)
        {
            Groups = () => (stateMachine as KeyValue.IShardedState)?.Shards?.Table?.Layout.Groups,
        };
        IStateSize? size = (stateMachine as IMeasuredState)?.Size;
        if (ports.Topics is { } topicPort && (stateMachine as ITopicState)?.Topics is { } topics)
        {
            ReplaySource? replay = ports.Snapshots is { } snapshots && topicPort.MakeState is { } make
                ? new(log, snapshots, size, make)
                : null;
            Topics = new TopicService(options, topicPort, topics, _node, _link, _responder, replay, clock, logger)
            {
                LogBytes = () => log.BytesBetween(log.FirstIndex, log.LastIndex.Next),
            };
        }
        if (ports.Snapshots is not null)
        {
            _snapshots = new SnapshotCoordinator(
                options, ports, _node, log, _link, _applier, () => _hardStateTerms.Count == 0, Counters, logger,
                Topics);
        }
        _membership = new MembershipChangeHandler(options, _node, changes, _link.PeerAddressOf, logger);
        _forwarding = new Forwarding(_node, _link, clock);
        _leadershipTransfers = new LeadershipTransferHandler(options, _node, clock);
        var voters = new VoterResources(options.Id, size is null ? 0 : options.MemoryQuotaBytes, _node, clock);
        _survey = new MemberSurvey(options, _node, state, _forwarding, clock, logger)
        {
            Resources = voters,
            Learners = size is null ? null : new LearnerQuotas(_node, _applier, size, voters, logger),
            Topics = Topics,
            Removals = Topics is null ? null : new RemovalGuard(options, _node, Topics, clock, logger),
            LacksMessageStore = Topics is null && stateMachine is ITopicState { Topics: not null },
        };
        if (size is not null)
            _quota = new MemoryQuota(_node, log, size, ports.Apply is null, voters, _responder, Counters, logger);
        (proposals.Quota, proposals.Topics) = (_quota, Topics);
        if ((stateMachine as IShardedState)?.Shards is { } shards)
            proposals.Gate = new ShardGate(options.ClusterId, _node, _applier, shards, _responder);
        if (options.HasFullDiskPolicy)
        {
            proposals.Disks = _disks = new FullDiskPolicy(
                options, _node, log, voters, _snapshots?.Pressure, _leadershipTransfers, proposals, _responder, _time,
                Counters, logger);
        }
        _operators = new OperatorRequestHandler(
            _node, _membership, _leadershipTransfers, _forwarding, _survey, _link, ports.Faults);
        _liveness = new PeerLiveness(clock);
        if (ports.Fetch is { } asking)
            _removal = new RemovalWatch(options.Id, options.Incarnation, options.ClusterId, asking, logger);
        var report = new StatusReport(
            options, _node, log, _applier, ports, _link, Counters, _removal, _survey, _time, _telemetry.Trips,
            _liveness)
        {
            Topics = Topics,
        };
        if (ports.Shown is { } shown)
            _telemetry.Status = new StatusPublisher(shown, options.Id, _node, log, _applier, report, Counters, clock);
        _requests = new ClientRequestHandler(
            options, _node, proposals, Filter, stateMachine, clients, _responder, _applier, _operators, _survey, report,
            _link, clock, _time, Counters, logger)
        {
            Watchers = watchers,
            Topics = Topics,
        };
        _joins = new JoinRequestHandler(
            options, _node, ports.Joins, _forwarding, _membership, _link, new AccessLog(logger, clock));
        _addresses = new AddressUpdater(options, _node, _membership, _forwarding, _link, logger);
        _intake = new PeerIntake(options, Processes, _link, _forwarding, Counters, logger);
        if (ports.Fetch is { } fetch)
            _catchUp = new CatchUp(options, _node, log, _link, fetch, _snapshots?.Fetch, Counters, logger);
        _ticks = new TickSchedule(options, clock.MonotonicMicros);
        _log.Flush();
        foreach (string note in log.RecoveryNotes)
            logger.RecoveryNote(options.Id, note);
        logger.Starting(options.Id, options.ClusterId, options.Incarnation, log.LastIndex, recovered.HardState.Term);
    }

    /// <summary>The core, for looking at.</summary>
    public RaftNode Node => _node;

    /// <summary>Last index applied to the state machine.</summary>
    public LogIndex AppliedIndex => _applier.AppliedIndex;

    /// <summary>Sessions of clients at <see cref="AppliedIndex"/>, and their digest.</summary>
    public (int Count, ulong Digest) Sessions => _applier.Sessions;

    /// <summary>What a leader lets commands of sessions in by, for looking at.</summary>
    internal DuplicateFilter Filter { get; }

    /// <summary>Which processes it lets speak for the members, for looking at.</summary>
    internal ProcessGate Processes { get; }

    /// <summary>Number of this process in its messages, for looking at.</summary>
    internal ulong ProcessNumber => _link.Process;

    /// <summary>Whether it was restored from a copy and takes no part yet, for looking at.</summary>
    internal bool IsRejoining => _rejoin is not null;

    /// <summary>Whether entries wait for others to join their batch, for looking at.</summary>
    internal bool HoldsBatch => _batch.IsHolding;

    /// <summary>What has been counted.</summary>
    public ReplicaCounters Counters { get; }

    /// <summary>
    /// When <see cref="DoWork"/> wants to be called again even if nothing arrives, on the monotonic clock; in the past
    /// when work is left over.
    /// </summary>
    public long NextWorkMicros { get; private set; }

    /// <summary>
    /// A node that is to stop hands its leadership over first, if it has one and somebody can take it: so nobody waits
    /// for an election. Go on with <see cref="DoWork"/> while <see cref="IsHandingOver"/>.
    /// </summary>
    public void BeginHandOver() => _leadershipTransfers.Begin(NodeId.None, _ => { });

    /// <summary>Whether a transfer of the leadership is under way, or writes wait for its end.</summary>
    public bool IsHandingOver => _leadershipTransfers.IsUnderWay || _requests.HoldsWrites;

    /// <summary>
    /// A snapshot of another member that has become durable and stands for more than this node has: the owner ends this
    /// replica, and makes another one from what is in the directory now. Null as long as there is none.
    /// </summary>
    public SnapshotInfo? Installed => _snapshots?.Fetch?.Installed;

    /// <summary>What restores the state of that snapshot already; the caller's. Null: nothing does.</summary>
    public StateInstallation? TakeInstallation() => _snapshots?.Fetch?.TakeInstallation();

    /// <summary>Takes a new snapshot in place of one whose file was lost.</summary>
    internal void ReplaceSnapshot(FileLoss loss) => _snapshots?.Taker.Replace(loss);

    /// <summary>Queues what was heard from peers for the disk, after the last round.</summary>
    internal void SaveHeardStarts() => _starts.Finish(_clock.MonotonicMicros);

    /// <summary>Which slots this replica serves; null unless the store is sharded.</summary>
    internal ShardTable? Shards => (_applier.State.Machine as IShardedState)?.Shards?.Table;

    /// <summary>Stores and serves the messages of topics; null if this replica does not.</summary>
    internal TopicService? Topics { get; }

    /// <summary>Where clients reach a member; empty if that is not known.</summary>
    internal string ClientAddressOf(NodeId member) => _link.ClientAddressOf(member);

    /// <summary>One round of the loop.</summary>
    /// <returns>Whether anything was done.</returns>
    /// <exception cref="ReplicaStoppedException">
    /// The disk failed, or another process speaks for this member; the node must stop.
    /// </exception>
    /// <exception cref="LogCorruptionException">The log is not what it must be; the node must stop.</exception>
    public bool DoWork()
    {
        bool worked = StepConsensus(out bool peersLeft);
        if (Installed is not null)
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

    /// <summary>Gives the core what the disk, the peers and the clock have to say.</summary>
    private bool StepConsensus(out bool peersLeft)
    {
        _applier.Reads.BeginRound(_options.ClientBytesPerRound);
        long now = _clock.MonotonicMicros;
        _node.ClockRead(now);
        bool hasSlept = CountTicks(_ticks.TakeSlept(now));
        bool worked = TakeDiskCompletions();
        worked |= ReceiveFromPeers(now, out peersLeft);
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
        Filter.Work();
        _quota?.Work(AppliedIndex);
        _responder.NowMicros = _clock.MonotonicMicros;
        // Commands enter the log at once, a membership change only with the next effects: so it comes after them.
        LogIndex before = _log.LastIndex;
        long begin = _telemetry.BeginAppend();
        clientsLeft = _requests.Receive(ref worked);
        _telemetry.Appended(begin, before, _log.LastIndex, isLeader: true);
        _outcomes.Work(_applier.AppliedTerm);
        _due.Work();
        _disks?.Work(_responder.NowMicros);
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

    // Applying pauses while too many messages wait for the disk.
    private LogIndex Applicable => Topics is { HasRoom: false } ? AppliedIndex : _node.Commit;

    private bool ApplyAndAnswer()
    {
        _responder.NowMicros = _clock.MonotonicMicros;
        _telemetry.BeginApply(_responder.NowMicros);
        bool worked = _applier.Apply(Applicable, _options.ApplyBytesPerRound, _link.ClientAddressOf(_node.Leader));
        _telemetry.Reached(WriteStage.Applied, AppliedIndex);
        worked |= Topics?.Work(AppliedIndex) ?? false;
        _responder.Flush();
        _telemetry.Reached(WriteStage.Answered, AppliedIndex);
        return worked;
    }

    /// <summary>Advances snapshots and retention, and shows other threads what the log holds now.</summary>
    private void MaintainLog()
    {
        _lines.NoteDisk(_log.IsDiskFull);
        bool isCatchingUp = _catchUp is { IsActive: true };
        if (_snapshots?.Work(_clock.MonotonicMicros, _time.NowMicros, AppliedIndex, isCatchingUp) ?? false)
            ApplyEffects(default);
        ShowExtent();
    }

    private void ScheduleNextRound(bool messagesLeft)
    {
        bool left = messagesLeft || _catchUp is { HasMore: true } || _feed is { HasMore: true }
            || _applier.HasWork(Applicable) || _requests.CanReleaseWrites || Topics is { HasWork: true };
        long due = Math.Min(_snapshots?.NextWorkMicros ?? long.MaxValue, _batch.NextWorkMicros);
        // The heartbeat of an idle feed goes with the next round.
        if (!left && IsIdle)
            _ticks.SleepThrough(_node.QuietTicks);
        else
            due = Math.Min(due, _feed?.NextWorkMicros ?? long.MaxValue);
        NextWorkMicros = left ? _clock.MonotonicMicros : Math.Min(_ticks.WakeMicros, due);
    }

    private bool IsIdle => _ticks.IsIdle(_responder.NowMicros) && _rejoin is null && !_due.HasWork && !_log.IsRemoving
        && _catchUp is not { IsActive: true } && _feed is not { IsPacing: true };

    /// <summary>Says what the node starts from; writes the first configuration where there is none yet.</summary>
    /// <param name="options">Who the node is.</param>
    /// <param name="log">Its log, just recovered.</param>
    /// <param name="snapshots">Its snapshots; null: it has none.</param>
    /// <param name="hardStates">Hard states queued.</param>
    private static RecoveredState Recover(
        ReplicaOptions options, RecordLog log, SnapshotPort? snapshots, out long hardStates)
    {
        hardStates = 0;
        RecoveredState recovered = log.Recovered with
        {
            Snapshot = SnapshotCoordinator.Mark(snapshots?.Store.Newest),
            CommittedUpTo = snapshots?.Store.DamagedIndex ?? LogIndex.Zero,
        };
        // Every member of a fixed start writes the same bytes here: term 1, time 0.
        var first = new Term(1);
        var state = new HardState(first, NodeId.None, LogIndex.Zero);
        // Power may have failed between the two writes below: then the term stands there without the entry.
        bool isNew = recovered.Log.Count == 0 && recovered.Snapshot is null
            && recovered.CommittedUpTo == LogIndex.Zero
            && (recovered.HardState == HardState.Empty || recovered.HardState == state);
        bool isFirstStart = isNew && recovered.HardState == HardState.Empty;
        if (options.Bootstrap is not { } configuration || !isNew)
        {
            // Nothing has changed but its number, by which others tell this process from one on a copy (ProcessGate).
            hardStates = log.SaveHardState(recovered.HardState);
            return recovered with { IsFirstStart = isFirstStart };
        }
        hardStates = log.SaveHardState(state);
        LogIndex index = log.Append(first, RecordKind.Configuration, 0, ConfigurationCodec.Encode(configuration));
        return new RecoveredState(
            state, new EntryRange(index, index.Next, [new TermRun(index, first)], [new ConfigurationEntry(index,
                configuration)]), isFirstStart);
    }

    private void FillBatch()
    {
        if (_node.Role == Role.Leader)
        {
            long bytes = _log.BytesBetween(_batch.Released.Next, _log.LastIndex.Next);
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
                _node.HardStateDurable(stored.Term);
                Topics?.StoredCommit = stored.HasLostEntries ? LogIndex.Zero : stored.Commit;
            }
            if (completion.LastIndex > LogIndex.Zero)
                _node.LogDurable(completion.LastIndex, completion.LastTerm);
            _telemetry.Flushed(completion.LastIndex, _log.LastFlushMicros);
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
            if (!_peers.TryReceive(out PeerFrame frame))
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
                Counters.PeerFramesWithoutRoom++;
                _disks?.NoteDropped();
                continue;
            }
            ApplyEffects(default);
            _telemetry.Trips.Received(message.Message);
            LogIndex before = _log.LastIndex;
            long begin = frame.Records.IsEmpty ? 0 : _telemetry.BeginAppend();
            Receive(message.Message, frame.Records);
            ApplyEffects(frame.Records, (message.Message as AppendRequest)?.Entries);
            _telemetry.Appended(begin, before, _log.LastIndex, isLeader: false);
        }
        left = true;
        return true;
    }

    private void Receive(Message message, ReadOnlySpan<byte> records)
    {
        LogIndex commit = _node.Commit;
        try
        {
            _node.Receive(message);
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
            if (message.Correlation == _link.Process && IsMember(message.Envelope))
                throw Stop(CopyErrors.Refused(_options.Id, message.Envelope.From, Encoding.UTF8.GetString(body)));
            return;
        }
        if (_forwarding.TryTakeAnswer(message, body))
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
        _forwarding.Expire();
        Introduce(now);
        _rejoin?.Work(now);
        _starts.Work(now);
        _survey.Work();
        _log.MaintainRoom(now);
        _lines.NoteWait(_log.WaitsFor);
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
        if (!Mutants.LeaseNotCheckedAgain)
            _node.ClockRead(_clock.MonotonicMicros);
        ApplyEffects(default);
    }

    private void ApplyEffects(ReadOnlySpan<byte> records, EntryRange? entries = null)
    {
        Effects effects = _node.TakeEffects();
        _starts.BeforeEffects(_node, effects.HardState is not null);
        if (effects.HardState is { } state)
        {
            long hardStates = _log.SaveHardState(state);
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
            _applier.Reads.Grant(grant);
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
                ? _log.Append(_node.Term, RecordKind.NoOp, now, default)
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
                Counters.LeaderChanges++;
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
        Counters.FeedBatches = _feed.Batches;
        Counters.FeedRecordsSkipped = _feed.Skipped;
        Counters.FeedWatchesRefused = _feed.SubscriptionsRefused;
        return worked;
    }

    /// <summary>Shows other threads what they may read by now.</summary>
    private void ShowExtent()
    {
        if (_view is null)
            return;
        _view.IsLeaderless = _node.Leader.IsNone;
        LogExtent extent = _log.ExtentUpTo(Mutants.TransferBeforeCommit ? _log.LastIndex : _node.Commit);
        if (!ReferenceEquals(extent, _view.Extent))
            _view.Show(extent);
    }

    private void UseConfiguration()
    {
        _link.Use(_node.Configuration);
        _view?.Show(_node.Configuration);
        Topics?.Use(_node.Configuration);
        // Who sends reports under many names could fill the table; those who are members must find room in it.
        _ports.Reports?.Retain(_node.Configuration);
        _telemetry.Trips.Retain(_node.Configuration);
    }
}
