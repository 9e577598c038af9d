using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Faults;

/// <summary>
/// Faults of single links: one that comes and goes, an observer that hears nobody while it is heard, and loss while
/// several members change at once. They have chance of their own, so that they do not shift what else befalls a run.
/// </summary>
internal sealed class LinkFaults
{
    private const int FlapsMax = 12;

    private readonly Cluster _cluster;
    private readonly Operator _operator;
    private readonly SimulationContext _context;
    private readonly SeededRandom _random;
    private bool _isOver;

    public LinkFaults(Cluster cluster, Operator @operator)
    {
        (_cluster, _operator, _context) = (cluster, @operator, cluster.Context);
        _random = _context.Run.Random("link faults");
        double mean = _random.Pick([10.0, 30]) * _context.Plan.ElectionMicros;
        if (_context.Run.Has("flapping links", 0.5))
            Schedule(mean, Flap);
        if (_context.Run.Has("deaf observers", 0.5))
            Schedule(mean, Deafen);
        if (_context.Run.Has("member changes under loss", 0.5))
            Schedule(mean, ChangeUnderLoss);
    }

    /// <summary>Nothing more goes wrong; the network is healed by the caller.</summary>
    public void Stop() => _isOver = true;

    private void Schedule(double mean, Action strike) => _context.Events.After(_random.Exponential(mean), () =>
    {
        if (_isOver)
            return;
        strike();
        Schedule(mean, strike);
    });

    // Often shorter than a heartbeat, sometimes longer than an election timeout.
    private void Flap()
    {
        string one = _cluster.SomeNode(_random).Name;
        string other = _cluster.SomeNode(_random).Name;
        if (one == other)
            return;
        _context.Invariants.Situations.Note(Situation.LinkFlapped);
        Toggle(_random.Next(FlapsMax) * 2 + 1, isDown: true);

        void Toggle(int left, bool isDown)
        {
            Set(one, other, isDown);
            if (_random.Chance(0.7))
                Set(other, one, isDown);
            if (left > 0 && !_isOver)
            {
                _context.Events.After(
                    1 + _random.Exponential(_context.Plan.ElectionMicros / 3.0), () => Toggle(left - 1, !isDown));
            }
            else
            {
                Set(one, other, false);
                Set(other, one, false);
            }
        }
    }

    private void Set(string from, string to, bool isBlocked)
    {
        if (isBlocked && !_isOver)
            _context.Network.Block(from, to);
        else
            _context.Network.Unblock(from, to);
    }

    private void Deafen()
    {
        if (_cluster.Observers.Count == 0)
            return;
        string observer = _random.Pick(_cluster.Observers).Name;
        string node = _cluster.SomeNode(_random).Name;
        (string from, string to) = _random.Chance(0.5) ? (observer, node) : (node, observer);
        _context.Invariants.Situations.Note(Situation.ObserverDeafInOneDirection);
        _context.Network.Block(from, to);
        _context.Events.After(1 + _random.Exponential(1_000_000), () => _context.Network.Unblock(from, to));
    }

    private void ChangeUnderLoss()
    {
        if (!_operator.TryChangeSeveral())
            return;
        _context.Invariants.Situations.Note(Situation.SeveralMembersChangedUnderLoss);
        double before = _context.Network.Rules.PeerLoss;
        _context.Network.Rules.PeerLoss = Math.Max(before, _random.Pick([0.1, 0.3, 0.5]));
        _context.Events.After(
            1 + _random.Exponential(_context.Plan.ElectionMicros * 3.0),
            () => _context.Network.Rules.PeerLoss = _isOver ? 0 : before);
    }
}
