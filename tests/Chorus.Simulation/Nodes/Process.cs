using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Common.State;
using Chorus.Common.Store;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Compaction;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Network;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Nodes;

/// <summary>
/// One life of a replica's process: the production loop on simulated ports, called when something may be there to do.
/// </summary>
internal sealed class Process : IMachineProcess
{
    private const long FoundingPauseMicros = 5_000;

    private readonly SimulationContext _context;
    private readonly SimulatedNode _node;
    private readonly SeededRandom _random;
    private readonly PeerPort _peers;
    private readonly PeerPort _peersDuringRepair;
    private readonly ClientPort _clients;
    private readonly ClientPort _joins;
    private readonly FeedOutletPort _feed;
    private readonly SimulatedDisk _apply;
    private readonly TransferThread _transfer;
    private readonly TransferClientPort _fetch;
    private readonly TransferClientPort? _extents;
    private readonly ObserverReports _reports = new();
    private readonly SimulatedDisk _checkpoints;
    private readonly SimulatedDisk _snapshots;
    private readonly SimulatedDisk _reader;
    private readonly DiskMonitor _disks;
    private readonly SimulatedThread _loop;
    private readonly StoppingClock _clock;
    private readonly FeedWatch _published;
    private readonly LogView _view = new();
    private readonly ExtentWatch _shown;
    private readonly TopicPort? _topics;
    private RecordLog? _log;
    private readonly SnapshotView _snapshotView = new();
    private TransferSource? _source;
    private TransferServer? _server;
    private LogRepair? _repair;
    private Bootstrap? _founding;
    private NodeWatch? _watch;
    private bool _hasEnded;
    private long _fetched;
    private long _taken;
    private long _takenForMembers;
    private long _cuts;

    public Process(SimulationContext context, SimulatedNode node, SeededRandom random)
    {
        _context = context;
        _node = node;
        _random = random;
        _published = new FeedWatch(node.Name, context.ClusterId);
        _shown = new ExtentWatch(node.Name, _view);
        _clock = new StoppingClock(context, node, () => _hasEnded);
        Action work = Work;
        _loop = new SimulatedThread(context, node, random, lagMicros: 30) { Work = () => Guard(work) };
        Action<CrashException> crashed = crash => Guard(() => throw crash);
        _disks = new DiskMonitor(() => node.Clock.MonotonicMicros);
        SimulatedDisk? messages = context.Plan.Topics is null
            ? null
            : new(context.Events, random.Fork(), node.MessagePace, _loop.Wake)
            {
                Crashed = crashed,
                ReadStorage = node.Messages,
                File = FileOf(HungFiles.Messages),
            };
        // Its chance is no fork, so that runs which read no old log stay as they are.
        _reader = new SimulatedDisk(context.Events, context.Run.Random("log reader"), node.Pace, _loop.Wake)
        {
            Crashed = crashed,
            Companion = messages,
            ReadStorage = node.Storage,
            OnlyReads = true,
            File = FileOf(HungFiles.OldLog),
        };
        _checkpoints = new SimulatedDisk(context.Events, random.Fork(), node.Pace, () => { })
        {
            Crashed = crashed,
            Companion = _reader,
            Storage = node.Storage,
            ReadStorage = node.Storage,
            File = FileOf(HungFiles.State),
        };
        _snapshots = new SimulatedDisk(context.Events, random.Fork(), node.Pace, _loop.Wake)
        {
            Crashed = crashed,
            Companion = _checkpoints,
            Storage = node.Storage,
            ReadStorage = node.Storage,
            File = FileOf(HungFiles.Snapshots),
        };
        _apply = new SimulatedDisk(context.Events, random.Fork(), node.Pace, _loop.Wake)
        {
            Crashed = crashed,
            Companion = _snapshots,
            ReadStorage = node.Storage,
            File = FileOf(HungFiles.State),
        };
        Disk = new SimulatedDisk(context.Events, random.Fork(), node.Pace, _loop.Wake)
        {
            Crashed = crashed,
            Companion = _apply,
            Storage = node.Storage,
        };
        _peers = new PeerPort(context.Network, node.Name, _loop.Wake, Received, Sent);
        // Raft never sees these messages, so they count for no promise.
        _peersDuringRepair = new PeerPort(context.Network, node.Name, () => { }, (_, _) => { }, _ => { });
        _clients = new ClientPort(context.Network, node.ClientAddress, _loop.Wake);
        _joins = new ClientPort(context.Network, node.JoinAddress, _loop.Wake);
        _transfer = new TransferThread(context, node, random.Fork(), Guard);
        _fetch = new TransferClientPort(context.Events, context.Network, random.Fork(), node.Name, _loop.Wake)
        {
            Tap = (_, _) => { },
        };
        _feed = new FeedOutletPort(context.Network, random.Fork(), _loop.Wake)
        {
            Tap = (_, header, records) => _published.Note(header, records),
        };
        if (messages is null)
            return;
        _extents = new TransferClientPort(context.Events, context.Network, random.Fork(), node.Name, _loop.Wake)
        {
            Tap = (_, _) => { },
        };
        _topics = context.Plan.Topics!.PortOf(node.Messages!, messages, _extents) with
        {
            MakeState = _ => MakeState(),
            LargeBatchBytes = context.Features.LargeBatchBytes,
            Compaction = CompactionWorkload.OptionsOf(context.Run),
        };
        if (context.Plan.Site is not null)
            _topics = _topics with { LargeBatchBytes = 64 << 10, Compaction = new() { GrowthBytesMin = 20_000 } };
        if (context.Plan.Site is { HasFailingArchives: true })
            _topics = _topics with { CacheBytes = Site.ArchiveFaults.CacheBytes };
        if (context.Run.Kind == RunKind.Timers)
            _topics = Timers.TimerWorkload.Adapt(_topics, context.Run, node);
        context.Files?.Watch(node);
    }

    public SimulatedDisk Disk { get; }

    public LogView View => _view;

    public Replica Replica { get; private set; } = null!;

    public CheckedStateMachine StateMachine { get; private set; } = null!;

    /// <summary>What it has durably stored about its own starts and those of its peers.</summary>
    public StartRecord? DurableStarts => _log?.DurableStarts;

    /// <summary>The first index that its log keeps.</summary>
    public ulong FirstIndex => _log!.FirstIndex.Value;

    /// <summary>Whether the process came as far as its loop.</summary>
    public bool IsUp => _watch is not null;

    /// <summary>Recovers the log, or begins to repair it; makes the replica, opens the sockets.</summary>
    public void Boot()
    {
        StartTransfer();
        if (_node.MustMeet)
            Meet(_node.Bootstrap!);
        else
            Open();
        _loop.Wake();
    }

    private HangingFile FileOf(HungFiles files) => new($"{_node.Storage.Location}/{files}", _disks.AddCaller(), () =>
    {
        bool hangs = (_node.HungFiles & files) != 0;
        _context.Invariants.Situations.NoteIf(hangs, Situation.FileHung);
        return hangs;
    });

    private void Meet(Configuration first)
    {
        _founding = new Bootstrap(
            new FoundingOptions
            {
                Request = new JoinRequest
                {
                    ProtocolVersion = JoinRequestHandler.ProtocolVersion,
                    Member = MemberMessage.Of(_node.AsMember(MemberKind.Learner, _node.Incarnation)),
                },
                Founders = [.. first.Members.Where(member => member.Kind == MemberKind.Voter)],
                Question = _random.NextBits(),
                WaitsForLeader = true,
                DrawClusterId = _context.BeginCluster,
            },
            _peers, _node.Clock, new TraceLogger(_context.Trace, _node.Name));
        _context.Network.Open(_node.PeerAddress, _peers);
    }

    private void Enter(Bootstrap founding)
    {
        founding.DoWork();
        switch (founding.Result?.Outcome)
        {
            case null:
                _loop.WakeAt(_context.Events.Now + FoundingPauseMicros);
                return;
            case FoundingOutcome.Refused:
                // Whoever looks after the process starts it again and again.
                _context.Trace.Add(_node.Name, "is refused", detail: founding.Result.Message);
                _node.BeginAnew();
                return;
            case FoundingOutcome.Joined:
                _node.Bootstrap = null;
                break;
        }
        if (founding.Result.ClusterId != _context.ClusterId)
            throw new Violation("founders agree on one cluster", $"{_node.Name} has {founding.Result.ClusterId}");
        _node.EnteredWith = _node.Incarnation;
        _founding = null;
        Open();
        _loop.Wake();
    }

    private void Open()
    {
        Plan plan = _context.Plan;
        SnapshotStore store = SnapshotStore.Open(_node.Storage, _context.ClusterId);
        if (plan.RestartBytes > 0)
            store.FindRestart(_context.ClusterId);
        _snapshotView.Show(store.Newest);
        _log = RecordLog.TryOpen(_node.Storage, Disk, plan.Log, OpeningOf(store), out DamagedLog? damaged);
        if (_log is not null)
        {
            if (_repair is not null)
                _view.Replace(_log.ExtentUpTo(_log.Recovered.KnownCommit));
            _repair?.Dispose();
            _repair = null;
            _node.ReadsWholeLog = false;
            store.MatchRestart(_log);
            Begin(plan, _log, store);
            return;
        }
        if (!_node.HasFlippedBits)
            throw new Violation("a sound disk gives back what was written", damaged!.Holes[0].Damage.Message);
        _view.Replace(damaged!.Intact);
        _repair?.Dispose();
        _repair = new LogRepair(
            new NodeId(_node.Name), _context.ClusterId, damaged, [], _node.KnownPeers, _fetch, _node.Clock,
            plan.Following.Fetch, new TraceLogger(_context.Trace, _node.Name))
        {
            MayBeginAnew = true,
            Listener = new(new NodeId(_node.Name), _context.ClusterId, plan.Raft, plan.TickMicros, _node.Clock),
        };
        if (_repair.State == RepairState.NobodyToAsk)
            throw damaged.Holes[0].Damage;
        _context.Network.Open(_node.PeerAddress, _peersDuringRepair);
    }

    private LogOpening OpeningOf(SnapshotStore store) => new()
    {
        ClusterId = _context.ClusterId,
        CompleteFrom = new LogIndex(1),
        Snapshot = store.Newest?.Header.Last,
        Covered = _context.Plan.RestartBytes > 0 && !_node.ReadsWholeLog ? store.Covered : null,
    };

    private void Begin(Plan plan, RecordLog log, SnapshotStore store)
    {
        SnapshotPort snapshots = Restore(plan, log, store);
        Replica = new Replica(
            OptionsOf(plan), log, StateMachine,
            new ReplicaPorts
            {
                Peers = _peers,
                Clients = _clients,
                Joins = _joins,
                Feed = _feed,
                Fetch = _fetch,
                View = _view,
                Reports = _reports,
                Apply = plan.State.IsAppliedOnThread ? _apply : null,
                Reader = _reader,
                Disks = _disks,
                Snapshots = snapshots,
                Clock = _clock,
            },
            _topics,
            new TraceLogger(_context.Trace, _node.Name));
        _source!.Topics = Replica.Store.Topics;
        _context.Network.Open(_node.PeerAddress, _peers);
        _context.Network.Open(_node.ClientAddress, _clients);
        _context.Network.Open(_node.JoinAddress, _joins);
        _context.Network.Listen(_node.FeedAddress, _feed);
        _watch = new NodeWatch(_node.Name, _node.Incarnation, Replica.Node, log, _node.Clock)
        {
            IsOfDamagedDisk = _node.IsDamaged || _node.IsRestored,
        };
        // The mirror must not read skipped segments: that would verify them before the replica does.
        RecordHeader before = log.Skipped.IsComplete ? log.Base : store.Start!.Header.Last;
        _watch.Mirror.Begin(before, store.Start?.Header.Configuration.Index.Value ?? 0);
        _watch.Matched = before.Index.Value;
        _context.Invariants.Situations.NoteIf(store.Restart is not null, Situation.RestartSnapshotRestored);
        _context.Invariants.Situations.NoteIf(!log.Skipped.IsComplete, Situation.SegmentsSkipped);
        // A restored copy is checked only after it has rejoined, and may cut its log before that.
        if (_node.IsRestored)
            _watch.Mirror.Follow(log, (_, _) => { });
        _context.History.Started(_node.ClientAddress);
        // An older copy has forgotten what it promised, and nobody may count on it: it is not held to its word.
        if (_node.IsOldCopy)
            _context.Trace.Add(_node.Name, "runs on an older copy");
        else
            _context.Invariants.Started(_watch, log.Recovered);
    }

    private IStateMachine MakeState()
    {
        Plan plan = _context.Plan;
        IStateMachine state = plan.State.Open(_node, _log!, _checkpoints, plan.Snapshots.DisplacedBytesMax);
        _context.Backup?.Invoke((KvStateMachine)state);
        return state;
    }

    private SnapshotPort Restore(Plan plan, RecordLog log, SnapshotStore store)
    {
        IStateMachine state = plan.State.Open(_node, log, _checkpoints, plan.Snapshots.DisplacedBytesMax);
        _context.Backup?.Invoke((KvStateMachine)state);
        (state as KvStateMachine)?.Shards.Permit = _node.Permit;
        StateMachine = new CheckedStateMachine(_node.Name, _context.Applied, state)
        {
            Shards = plan.IsSharded ? state.Find<ShardMachine>() : null,
            Topics = _topics is null ? null : state.Find<TopicMachine>(),
            Quota = new QuotaWatch(plan.MemoryQuotaBytes, plan.Workload.Keys),
        };
        _context.Invariants.Restored += StateRestoring.Run(StateMachine, store, log) ? 1 : 0;
        _context.Invariants.Situations.NoteIf(
            StateMachine.Shards?.Table?.State.Progress is not null, Situation.SnapshotRestoredDuringMove);
        if (store.Newest is not null)
            SnapshotStore.RemoveUseless(_node.Storage, store.Kept);
        if (log.FirstIndex > StateMachine.RestoredIndex.Next)
            throw new LogCorruptionException($"the log begins at {log.FirstIndex}, and nothing stands for the rest");
        return new SnapshotPort
        {
            Store = store,
            Executor = _snapshots,
            View = _snapshotView,
            LowestPinned = () => _server!.LowestPinned,
        };
    }

    private void StartTransfer() => _server = _transfer.Start(_source = new TransferSource
    {
        Id = _node.Name,
        View = _view,
        Storage = _node.Storage,
        Reports = _reports,
        Snapshots = _snapshotView,
    });

    private ReplicaOptions OptionsOf(Plan plan) => new()
    {
        Id = new NodeId(_node.Name),
        Incarnation = _node.Incarnation,
        ClusterId = _context.ClusterId,
        PeerAddress = _node.PeerAddress,
        ClientAddress = _node.ClientAddress,
        Bootstrap = _node.Bootstrap,
        IsRestored = _node.IsRestored,
        Raft = plan.Raft with
        {
            ElectionTimeoutTicks = plan.Raft.ElectionTimeoutTicks * _node.ElectionFactor,
            DiskStallTicks = plan.Raft.DiskStallTicks * _node.ElectionFactor,
        },
        TickMicros = plan.TickMicros,
        BatchWaitMicros = plan.BatchWaitMicros,
        IdleAfterMicros = plan.IdleAfterMicros,
        FileHangMicros = plan.FileHangMicros,
        FramesPerRound = plan.FramesPerRound,
        ApplyBytesPerRound = plan.ApplyBytesPerRound,
        OutstandingRequestsMax = plan.OutstandingRequestsMax,
        CatchUpLagEntries = plan.CatchUpLagEntries,
        CatchUpBytesPerRound = plan.CatchUpBytesPerRound,
        CatchUpStream = plan.Following.Fetch with
        {
            ChunkBytes = (int)Math.Min(plan.Following.Fetch.ChunkBytes, plan.Log.PendingBytesMax / 2),
        },
        KnownSources = _node.KnownPeers,
        Reads = plan.Reads,
        Sessions = plan.Sessions,
        Snapshots = plan.Snapshots.Options with { RestartBytes = plan.RestartBytes },
        MemoryQuotaBytes = plan.MemoryQuotaBytes,
        SnapshotFetchBytesPerSecond = plan.Snapshots.FetchBytesPerSecond,
        Seed = _random.NextBits(),
    };

    /// <summary>A message is in its socket, whoever sent it.</summary>
    public void Hear(byte[] header) => _peers.Arrive("", header, []);

    /// <summary>Runs production code; what it throws ends the process, as it would end a real one.</summary>
    public void Guard(Action action)
    {
        try
        {
            action();
        }
        catch (SkippedSegmentException) when (_node.HasFlippedBits && !_hasEnded)
        {
            _context.Invariants.Situations.Note(Situation.SkippedSegmentDamaged);
            if (_watch is not null)
                NoteLastRound(_watch);
            _node.ReadsWholeLog = true;
            _node.BeginAnew();
        }
        catch (Exception error) when (error is not Violation)
        {
            if (!_hasEnded)
                _node.Died(error);
        }
    }

    /// <summary>The process is gone.</summary>
    public void End()
    {
        _hasEnded = true;
        if (_watch is not null)
            _watch.HasEnded = true;
        _repair?.Dispose();
        _loop.End();
        Disk.Stop();
        _context.Network.Close(_node.PeerAddress, _peers);
        _context.Network.Close(_node.PeerAddress, _peersDuringRepair);
        _context.Network.Close(_node.ClientAddress, _clients);
        _context.Network.Close(_node.JoinAddress, _joins);
        _context.Network.StopListening(_node.FeedAddress, _feed);
        _feed.End();
        _transfer.End();
        _fetch.End();
        _extents?.End();
    }

    private void Work()
    {
        if (_founding is { } founding)
        {
            Enter(founding);
            return;
        }
        if (_repair is { } repair)
        {
            Repair(repair);
            return;
        }
        if (_watch is null)
            return;
        _clock.BeginRound();
        bool heldBatch = Replica.Loop.HoldsBatch;
        try
        {
            RunRound();
        }
        catch (ReplicaStoppedException)
        {
            NoteLastRound(_watch);
            throw;
        }
        _context.Invariants.Situations.NoteIf(
            heldBatch && Replica.Node.Role != Role.Leader, Situation.LeaderLostWhileBatchWaits);
        NoteResources(Replica.Counters);
        if (Replica.Installed is not null)
        {
            NoteLastRound(_watch);
            _context.Invariants.Installed++;
            Configuration members = Replica.Node.Configuration;
            _context.Invariants.Situations.NoteIf(
                _context.Invariants.IsJoint, Situation.SnapshotInstalledInJointConfiguration);
            _context.Invariants.Situations.NoteIf(
                members.Find(Replica.Node.Self) is null || _node.IsRetired, Situation.SnapshotInstalledByRemovedNode);
            _context.Invariants.Situations.NoteIf(
                StateMachine.Topics is not null && _node.Messages!.FreeBytes < _node.Messages.CapacityBytes,
                Situation.SnapshotInstalledWithMessages);
            _node.BeginAnew();
            return;
        }
        RaftNode core = Replica.Node;
        CheckCopies(core);
        if (_node.IsDamaged && !core.HasLostEntries && _log!.Skipped.IsComplete)
            _node.IsWholeAgain();
        _node.Know(core.Configuration);
        if (!_node.IsOldCopy)
            _context.Invariants.AfterStep(_watch);
        _context.Invariants.Fetched += Replica.Counters.CatchUpRecords - _fetched;
        _fetched = Replica.Counters.CatchUpRecords;
        CheckSessions(core);
        _context.Invariants.Snapshots += Replica.Counters.Snapshots - _taken;
        _taken = Replica.Counters.Snapshots;
        _context.Invariants.SnapshotsForMembers += Replica.Counters.SnapshotsForMembers - _takenForMembers;
        _takenForMembers = Replica.Counters.SnapshotsForMembers;
        _context.Invariants.Cuts += Replica.Counters.LogCuts - _cuts;
        _cuts = Replica.Counters.LogCuts;
        _published.AfterStep(_context.Invariants.Committed, core.Commit.Value);
        _context.Records?.Follow(_log!, core.Commit);
        _shown.AfterStep(_context.Invariants.Committed, _log!);
        _context.Trace.Step(_node.Name, core.Term.Value, core.Commit.Value, core.LastIndex.Value, (byte)core.Role);
        _loop.WakeAt(_node.Clock.TrueTimeOf(Replica.NextWorkMicros));
    }

    private void RunRound()
    {
        _node.NoteLoop(isRunning: true);
        try
        {
            Replica.DoWork();
        }
        finally
        {
            _node.NoteLoop(isRunning: false);
        }
        if ((_node.Storage.CalledByLoop ?? _node.Messages?.CalledByLoop) is { } stack)
            throw new Violation("the loop waits for no file", $"that of {_node.Name} has called the disk\n{stack}");
    }

    // In its last round, too, it may have acknowledged entries.
    private void NoteLastRound(NodeWatch watch) =>
        watch.Durable = Math.Min(Replica.Node.DurableIndex.Value, watch.Mirror.Last);

    private void NoteResources(ReplicaCounters counters)
    {
        Situations seen = _context.Invariants.Situations;
        seen.NoteIf(counters.QuotaRefusals > 0, Situation.WriteRefusedAtQuota);
        seen.NoteIf(counters.DiskHandOvers > 0, Situation.FullLeaderHandedOver);
        seen.NoteIf(counters.LogCutsForRoom > 0, Situation.LogCutForRoom);
    }

    private void CheckCopies(RaftNode core)
    {
        if (_node.IsRestored && !Replica.Loop.IsRejoining)
        {
            _node.HasRejoined();
            _context.Invariants.Situations.Note(Situation.RestoredCopyRejoined);
            _context.Invariants.Promises.Restored(_node.Name, _node.Incarnation);
            _context.Invariants.Started(
                _watch!, _log!.Recovered with { HardState = new HardState(core.Term, core.VotedFor, core.Commit) });
        }
        if (_context.OldCopy is SimulatedNode { IsOldCopy: true, IsRestored: false, Process: { IsUp: true } on } copy
            && Replica.Loop.Processes.IsSpeaker(
                new NodeId(copy.Name), copy.Incarnation, on.Replica.Context.Link.Process))
            throw new Violation("an older copy is not counted", $"{_node.Name} lets one speak for {copy.Name}");
    }

    private void CheckSessions(RaftNode core)
    {
        ulong sessions = Replica.Sessions.Digest;
        _context.Applied.NoteSessions(_node.Name, Replica.AppliedIndex.Value, sessions);
        if (Replica.Counters.SessionCommandsRefused > 0)
            throw new Violation("the log holds no command twice", $"{_node.Name} has met one that has no effect");
        // With nothing under way, what a leader lets in by is what it has applied.
        if (core.Role == Role.Leader && Replica.AppliedIndex == core.LastIndex
            && Replica.Context.Filter.Table is { } table && table.Digest != sessions)
            throw new Violation(
                "the duplicate filter knows the log", $"{_node.Name} filters by other sessions than it has");
    }

    private void Received(byte[] header, byte[] records) =>
        _context.Invariants.Promises.Received(_node.Name, _node.Clock, header, records);

    private void Repair(LogRepair repair)
    {
        while (_peersDuringRepair.TryReceive(out PeerFrame frame))
            repair.Listener!.Note(frame.Header);
        repair.DoWork();
        long next = repair.NextWorkMicros;
        if (repair.State == RepairState.Repaired)
        {
            _context.Invariants.Repaired++;
            Open();
            next = _node.Clock.MonotonicMicros;
        }
        _loop.WakeAt(_node.Clock.TrueTimeOf(next));
    }

    // The first messages of all leave before the constructor is done, if ever.
    private void Sent(byte[] header)
    {
        if (Replica is not null && !_node.IsOldCopy)
        {
            _context.Invariants.Promises.Sent(Replica.Node, _node.Clock, header);
            if (_watch is not null)
                _context.Invariants.Spoke(_watch, header);
            CheckStartIsStored(header);
        }
    }

    // Otherwise a copy from before this start could not be told from the directory that has acknowledged.
    private void CheckStartIsStored(byte[] header)
    {
        if (LeasePromises.TypeOf(header) == PeerMessageType.AppendAccepted
            && new StartHistory(DurableStarts?.History).Latest.Process != Replica.Context.Link.Process)
            throw new Violation("a process that acknowledges is in the stored history", $"{_node.Name} is not");
    }
}
