using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Faults;

/// <summary>
/// Nodes that start otherwise than they stopped: one with a wall clock that is wrong by a year, or any with another
/// election timeout.
/// </summary>
internal sealed class OddStarts
{
    private const long DayMicros = 86_400_000_000;
    private const long LookMicros = 100_000;
    private const int LongElectionFactor = 5;

    private readonly Cluster _cluster;
    private readonly SimulationContext _context;
    private readonly SeededRandom _random;

    // Always the same one, so that wrong clocks are never a majority of two or more.
    private readonly SimulatedNode _withWrongClock;
    private long _errorMicros;
    private bool _isOver;

    public OddStarts(Cluster cluster)
    {
        (_cluster, _context) = (cluster, cluster.Context);
        _random = _context.Run.Random("odd starts");
        _withWrongClock = cluster.Nodes[_random.Next(_context.Plan.Voters)];
        if (_context.Run.Has("starts with a wrong clock", 0.3))
        {
            Repeat(StartWithAnotherClock);
            CheckLogTime();
            CorrectSingleClock();
        }
        if (_context.Run.Kind == RunKind.Cluster && _context.Run.Has("lowered election timeouts", 0.2))
            Repeat(LowerElectionTimeout);
    }

    private long ElectionMicros => _context.Plan.ElectionMicros;

    /// <summary>No more nodes are restarted. A clock that is wrong stays so, unless it is a single voter's.</summary>
    public void Stop() => _isOver = true;

    private void Repeat(Action strike) => After(_random.Exponential(ElectionMicros * 40.0), () =>
    {
        strike();
        Repeat(strike);
    });

    private void StartWithAnotherClock()
    {
        // The clocks of its founders are all that a new cluster knows of the time.
        if (_context.History.Acknowledged == 0 && _context.Invariants.Committed.Last < 3)
            return;
        long errorMicros = _random.Pick([365L, 365, -365, 0]) * DayMicros;
        _context.Trace.Add(_withWrongClock.Name, "gets another clock", detail: $"{errorMicros / DayMicros} days");
        _withWrongClock.Kill();
        _withWrongClock.Clock.JumpWall(errorMicros - _errorMicros);
        _errorMicros = errorMicros;
        _withWrongClock.Start();
        // If all restart, it may be elected before it has heard a record.
        if (_random.Chance(0.6))
            Restart(_cluster.Nodes.Where(node => node != _withWrongClock));
    }

    // A single voter refuses publishes until its operator acts.
    private void CorrectSingleClock()
    {
        if (_isOver && _errorMicros > 0 && _withWrongClock.Process is { IsUp: true } process
            && process.Replica.Context.Time.Voters.IsAlone)
        {
            _withWrongClock.Clock.JumpWall(-_errorMicros);
            _errorMicros = 0;
        }
        _context.Events.After(LookMicros, CorrectSingleClock);
    }

    // The other clocks are wrong by hours at most, and a run takes minutes.
    private void CheckLogTime()
    {
        if (_context.Invariants.MayTimeJump)
            return;
        foreach (SimulatedNode node in _cluster.Nodes)
        {
            if (node.Process is { IsUp: true } process
                && process.Replica.Context.Log.LastTimeMicros > SimulatedClock.UnixAtStart + DayMicros)
                throw new Violation("one wrong clock does not move the log's time", $"{node.Name} has such a record");
        }
        _context.Events.After(LookMicros, CheckLogTime);
    }

    // A rolling change of -election, in which the leader is cut off before its turn has come.
    private void LowerElectionTimeout()
    {
        _context.Trace.Add("", "all get a longer election timeout");
        foreach (SimulatedNode node in _cluster.Nodes)
            node.ElectionFactor = LongElectionFactor;
        Restart(_cluster.Nodes);
        After(4 * LongElectionFactor * ElectionMicros, () =>
        {
            SimulatedNode? leader = _cluster.Leader;
            foreach (SimulatedNode node in _cluster.Nodes)
                node.ElectionFactor = 1;
            if (leader is null)
                return;
            Restart(_cluster.Nodes.Where(node => node != leader));
            After(_random.Pick([0, 2 * LongElectionFactor]) * ElectionMicros, () => CutOff(leader));
        });
    }

    private void CutOff(SimulatedNode leader)
    {
        _context.Trace.Add(leader.Name, "is cut off with the longer election timeout");
        foreach (SimulatedNode other in _cluster.Nodes.Where(other => other != leader))
        {
            _context.Network.Block(leader.Name, other.Name);
            _context.Network.Block(other.Name, leader.Name);
        }
        After(2 * LongElectionFactor * ElectionMicros, _context.Network.HealAll);
    }

    private static void Restart(IEnumerable<SimulatedNode> nodes)
    {
        foreach (SimulatedNode node in nodes.Where(node => node.IsRunning))
        {
            node.Kill();
            node.Start();
        }
    }

    private void After(long micros, Action act) => _context.Events.After(micros, () =>
    {
        if (!_isOver)
            act();
    });
}
