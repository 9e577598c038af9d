using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Overview;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Network;
using Chorus.Simulation.Site;
using Chorus.Simulation.World;
using LogDescription = Chorus.Common.Protocol.LogDescription;

namespace Chorus.Simulation.Nodes;

/// <summary>One life of a logger's process: the production recorder on simulated ports.</summary>
internal sealed class LoggerProcess : IMachineProcess
{
    private readonly SimulationContext _context;
    private readonly SimulatedLogger _machine;
    private readonly SeededRandom _random;
    private readonly FeedInletPort _inlet;
    private readonly FeedOutletPort _outlet;
    private readonly TransferClientPort _fetch;
    private readonly TransferThread _transfer;
    private readonly FeedWatch _published;
    private readonly SimulatedThread _loop;
    private readonly LogView _view = new();
    private readonly ObserverReports _reports = new();
    private readonly SnapshotView _snapshots = new();
    private readonly FollowingView? _following;
    private TransferSource? _source;
    private RecordLog? _log;
    private TransferServer? _server;
    private RetentionWatch? _retention;
    private Recorder? _recorder;
    private bool _hasEnded;

    public LoggerProcess(SimulationContext context, SimulatedLogger machine, SeededRandom random)
    {
        _context = context;
        _machine = machine;
        _random = random;
        _following = context.Run.Kind is RunKind.Health or RunKind.Site ? new FollowingView() : null;
        _published = new FeedWatch(machine.Name, context.ClusterId);
        _loop = new SimulatedThread(context, machine, random, lagMicros: 100) { Work = () => Guard(Work) };
        Disk = new SimulatedDisk(context.Events, random.Fork(), machine.Pace, _loop.Wake)
        {
            Crashed = crash => Guard(() => throw crash),
        };
        _inlet = new FeedInletPort(context.Events, context.Network, random.Fork(), machine.Name, _loop.Wake);
        _outlet = new FeedOutletPort(context.Network, random.Fork(), _loop.Wake)
        {
            Tap = (_, header, records) => _published.Note(header, records),
        };
        _fetch = new TransferClientPort(context.Events, context.Network, random.Fork(), machine.Name, _loop.Wake)
        {
            Tap = Sent,
        };
        _transfer = new TransferThread(context, machine, random.Fork(), Guard);
        if (context.Run.Kind == RunKind.Site)
            Archive = new SiteArchive(context, machine, _view, random.Fork(), Guard);
    }

    /// <summary>Its messages; null except at a site.</summary>
    public SiteArchive? Archive { get; }

    /// <summary>Name of the source that it follows; empty when there is none.</summary>
    public string FollowedName => _recorder?.Follower.Source ?? "";

    public SimulatedDisk Disk { get; }

    public LogView View => _view;

    /// <summary>Last index that it has made durable.</summary>
    public ulong Durable => _recorder?.DurableIndex.Value ?? 0;

    /// <summary>Feed address of the source that it follows.</summary>
    public string? Source => _inlet.Chosen;

    /// <summary>Whether it hears a replica, but no source keeps the next record.</summary>
    public bool IsAtGap => _recorder is { Follower: { State: FollowerState.Gap } follower }
        && follower.Heard.Any(source => !source.Who.IsLogger);

    /// <summary>Where it stands.</summary>
    public string Standing => _recorder is { } recorder
        ? $"{recorder.Follower.State} at {recorder.Follower.Position.Index} from {recorder.Follower.Source}"
            + $"{(recorder.IsRemoved ? ", removed" : "")}: {recorder.Follower.Why}"
        : "not up";

    /// <summary>What it tells an operator; null while it has no log.</summary>
    public LogDescription? Describe() => _view.Extent is { } extent ? _source?.Describe(extent) : null;

    public void Boot()
    {
        FollowingPlan plan = _context.Plan.Following;
        LogOptions log = _context.Plan.Log;
        if (_machine.KeepBytes is not null && _context.Plan.Site is null)
            log = log with { SegmentSizeBytes = FollowingPlan.SegmentBytes };
        SnapshotStore snapshots = RecordBase.Open(_machine.Storage, _context.ClusterId, SetAside);
        _log = RecordLog.TryOpen(
            _machine.Storage, Disk, log,
            new LogOpening
            {
                ClusterId = _context.ClusterId,
                IsObserver = true,
                StartAfter = snapshots.Newest?.Header.Last ?? default,
            },
            out DamagedLog? damaged) ?? throw damaged!.Holes[0].Damage;
        _context.Invariants.Situations.NoteIf(snapshots.Newest is not null, Situation.LoggerBeginsAfterSnapshot);
        var options = new RecorderOptions
        {
            Id = new NodeId(_machine.Name),
            Incarnation = _machine.Incarnation,
            Members = _log.LastIndex == _log.Base.Index || _random.Chance(0.5) ? _machine.Welcome : [],
            KnownMembers = _machine.KnownMembers,
            KeepBytes = _machine.KeepBytes,
            Upstream = _machine.Upstream,
            Follow = new LogFollowerOptions
            {
                ClusterId = _context.ClusterId,
                Name = _machine.Name,
                Seed = _random.NextBits(),
                HeldBytesMax = plan.HeldBytesMax,
                MessagesPerRound = _context.Plan.FramesPerRound,
                // A whole chunk must find room before the disk.
                Fetch = plan.Fetch with
                {
                    ChunkBytes = (int)Math.Min(plan.Fetch.ChunkBytes, _context.Plan.Log.PendingBytesMax / 2),
                },
            },
        };
        _recorder = new Recorder(
            options, _log, _context.ClusterId,
            new RecorderPorts
            {
                Inlet = _inlet,
                Transfer = _fetch,
                Feed = _outlet,
                View = _view,
                Following = _following,
                LowestPinned = () => _server!.LowestPinned,
                Copied = Archive is null ? null : () => Archive.Loop.Copied,
                Reports = _reports,
                Base = new RecordBasePorts(snapshots, Disk, _snapshots),
                Clock = _machine.Clock,
            },
            new TraceLogger(_context.Trace, _machine.Name));
        _context.Network.Listen(_machine.FeedAddress, _outlet);
        _server = _transfer.Start(_source = new TransferSource
        {
            Id = _machine.Name,
            IsLogger = true,
            View = _view,
            Storage = _machine.Storage,
            Reports = _reports,
            Snapshots = _snapshots,
            Following = _following,
            Examine = Examine,
            Topics = Archive,
        });
        Archive?.Start();
        _machine.Watch.Started(_log);
        if (_machine.KeepBytes is { } keepBytes)
        {
            _retention = new RetentionWatch(
                _machine.Name, _log, keepBytes, log.SegmentSizeBytes, _reports);
        }
        _loop.Wake();
    }

    public void Guard(Action action)
    {
        try
        {
            action();
        }
        catch (Exception error) when (error is not Violation)
        {
            if (!_hasEnded)
                _machine.Died(error);
        }
    }

    public void End()
    {
        _hasEnded = true;
        _loop.End();
        Disk.Stop();
        _context.Network.StopListening(_machine.FeedAddress, _outlet);
        _outlet.End();
        _inlet.End();
        _fetch.End();
        _transfer.End();
        Archive?.End();
    }

    private void Examine(LogDescription description)
    {
        if (_following?.Newest is { } report)
            description.Following.Findings = LoggerFindings.Encode(description, report, new(), null, hasDeleted: false);
        if (_context.Plan.Site is not { HasOldLoggers: true })
            return;
        description.Following?.ClearContactAgeMicros();
        description.Following?.ClearReceiptAgeMicros();
        description.Following?.IsDetoured = false;
    }

    private void Work()
    {
        _retention?.BeforeStep(_server!.LowestPinned, _recorder!.Members);
        _recorder!.DoWork();
        _retention?.AfterStep(_view.Extent!);
        Archive?.Observe(_recorder, _following!.Newest);
        _machine.KnownMembers = _recorder.Members.Members;
        _machine.Watch.AfterStep(_log!);
        _published.AfterStep(_context.Invariants.Committed, Durable);
        _context.Trace.Step(
            _machine.Name, 0, Durable, _log!.LastIndex.Value, (byte)_recorder.Follower.State);
        if (_recorder.NeedsReopening)
            _machine.BeginAnew();
        else
            _loop.WakeAt(_machine.Clock.TrueTimeOf(_recorder.NextWorkMicros));
    }

    // The simulated disk has no subfolders.
    private void SetAside(LogIndex next, IReadOnlyList<string> files)
    {
        if (next.Value <= _machine.Watch.Durable + 1)
            throw new Violation("a new record begins after a gap", $"{_machine.Name} begins anew at {next}");
        foreach (string name in files)
            _machine.Storage.Delete(name);
    }

    private void Sent(byte[] header, byte[] body)
    {
        if (TransferHeader.TryDecode(header, out TransferHeader sent) && sent.Type == TransferMessageType.Report)
            _machine.Watch.Reported(_log!, sent.First.Value, sent.Chain);
    }
}
