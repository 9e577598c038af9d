using Chorus.Common.Feed;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Network;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Nodes;

/// <summary>One life of an application that follows the log by the library.</summary>
internal sealed class SubscriberProcess : IMachineProcess
{
    private readonly SimulationContext _context;
    private readonly SimulatedSubscriber _machine;
    private readonly SeededRandom _random;
    private readonly FeedInletPort _inlet;
    private readonly TransferClientPort _fetch;
    private readonly SimulatedThread _loop;
    private LogFollower? _follower;
    private bool _hasEnded;

    public SubscriberProcess(SimulationContext context, SimulatedSubscriber machine, SeededRandom random)
    {
        _context = context;
        _machine = machine;
        _random = random;
        _loop = new SimulatedThread(context, machine, random, lagMicros: 100) { Work = () => Guard(Work) };
        Disk = new SimulatedDisk(context.Events, random.Fork(), machine.Pace, _loop.Wake) { Crashed = _ => { } };
        _inlet = new FeedInletPort(context.Events, context.Network, random.Fork(), machine.Name, _loop.Wake);
        _fetch = new TransferClientPort(context.Events, context.Network, random.Fork(), machine.Name, _loop.Wake)
        {
            Tap = (_, _) => { },
        };
    }

    public SimulatedDisk Disk { get; }

    /// <summary>Feed address of the source that it follows.</summary>
    public string? Source => _inlet.Chosen;

    /// <summary>Where it stands.</summary>
    public string Standing =>
        $"{_follower?.State} at {_follower?.Position.Index} from {_follower?.Source}: {_follower?.Why}";

    public void Boot()
    {
        var options = new LogFollowerOptions
        {
            ClusterId = _context.ClusterId,
            Name = _machine.Name,
            Seed = _random.NextBits(),
            HeldBytesMax = _context.Plan.Following.HeldBytesMax,
            MessagesPerRound = _context.Plan.FramesPerRound,
            Fetch = _context.Plan.Following.Fetch,
        };
        _follower = new LogFollower(
            options, _machine.Store.Position, _inlet, _fetch, _machine.Clock, _machine.Store,
            new TraceLogger(_context.Trace, _machine.Name));
        _follower.Use([.. _machine.Sources.Select(source =>
            new FollowSource(source.Name, source.FeedAddress, source.TransferAddress, source is SimulatedLogger))]);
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
        _inlet.End();
        _fetch.End();
    }

    // A faulty source may name an index beyond the log. The subscriber cannot detect that, so the test does.
    private bool IsInvented(FollowerGap gap) => gap.KeptFrom.Value > _context.Invariants.Committed.Last + 1;

    private void Work()
    {
        _follower!.DoWork();
        // The replicas keep the whole log for this subscriber, unless they lack the space. Any other gap must close.
        Situations seen = _context.Invariants.Situations;
        if (_follower.Gap is { } gap && gap.KeptFrom > _follower.Position.Index.Next
            && seen[Situation.LogCutForRoom] > 0 && !IsInvented(gap))
        {
            seen.Note(Situation.SubscriberSkippedCutRecords);
            _machine.Store.Skip(gap);
            _follower.SkipTo(gap.KeptFrom);
        }
        _context.Trace.Step(_machine.Name, 0, 0, _follower.Position.Index.Value, (byte)_follower.State);
        _loop.WakeAt(_machine.Clock.TrueTimeOf(_follower.NextWorkMicros));
    }
}
