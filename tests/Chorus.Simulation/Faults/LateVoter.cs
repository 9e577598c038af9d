using Chorus.Raft;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Faults;

/// <summary>
/// A voter is cut off until the others no longer keep the log that it lacks. When it is back, several members change,
/// and so many others are cut off that the change needs this voter: it installs a snapshot in a joint configuration.
/// </summary>
internal sealed class LateVoter
{
    private const long AbsenceMicrosMax = 8_000_000;
    private const long ChangeMicrosMax = 500_000;
    private const long InstallationMicrosMax = 2_000_000;

    // Shorter than a change of the members takes, which must not be over before it is seen.
    private const long LookMicros = 200;

    private readonly Cluster _cluster;
    private readonly Operator _operator;
    private readonly SimulationContext _context;
    private readonly SeededRandom _random;
    private readonly HashSet<(string From, string To)> _cut = [];
    private readonly List<SimulatedNode> _isolated = [];
    private bool _isOver;

    public LateVoter(Cluster cluster, Operator @operator)
    {
        (_cluster, _operator, _context) = (cluster, @operator, cluster.Context);
        _random = _context.Run.Random("strikes of the late voter");
        Schedule();
    }

    /// <summary>Nothing more goes wrong; the network is healed by the caller.</summary>
    public void Stop() => _isOver = true;

    private void Schedule() => After(_random.Exponential(_context.Plan.ElectionMicros * 20.0), () =>
    {
        if (VotersBeside(_cluster.Leader) is not { Count: > 1 } others)
        {
            Schedule();
            return;
        }
        SimulatedNode late = _random.Pick(others);
        _context.Trace.Add(late.Name, "is to come late");
        CutOff(late);
        Until(() => HasCutBehind(late) && _operator.IsIdle, AbsenceMicrosMax, () => Return(late));
    });

    private void Return(SimulatedNode late)
    {
        List<SimulatedNode> others = VotersBeside(_cluster.Leader);
        bool changes = others.Remove(late) && others.Count > 0 && HasCutBehind(late)
            && _operator.TryDemote(late, others[0]);
        Until(() => !changes || IsJoint, ChangeMicrosMax, () =>
        {
            // The leader, the late one, and one less than half of the others are the smallest majority.
            foreach (SimulatedNode other in others.Skip(IsJoint ? (others.Count + 2) / 2 - 1 : others.Count))
                CutOff(other);
            _context.Trace.Add(late.Name, "comes late");
            Connect(late);
            Until(() => !HasCutBehind(late), InstallationMicrosMax, () =>
            {
                Heal();
                Schedule();
            });
        });
    }

    private bool IsJoint => _cluster.Leader is { } leader && leader.Process!.Replica.Node.Configuration.IsJoint;

    private List<SimulatedNode> VotersBeside(SimulatedNode? leader) =>
        leader?.Process is not { IsUp: true } process || process.Replica.Node.Configuration.IsJoint
            ? []
            : [.. _cluster.Nodes.Where(node => node != leader && node.IsRunning
                && process.Replica.Node.Configuration.Voters.Contains(new NodeId(node.Name)))];

    // Whoever keeps more of the log than the leader would bring it.
    private bool HasCutBehind(SimulatedNode late) =>
        late.Process is { IsUp: true } process && _cluster.Nodes.All(node => node == late
            || node.Process is not { IsUp: true } other
            || other.Replica.Node.TermAt(process.Replica.Node.Commit) is null);

    private void CutOff(SimulatedNode node)
    {
        _isolated.Add(node);
        foreach (SimulatedNode other in _cluster.Nodes.Where(other => other != node))
        {
            _cut.Add((node.Name, other.Name));
            _cut.Add((other.Name, node.Name));
        }
        Block();
    }

    private void Block()
    {
        foreach ((string from, string to) in _cut)
            _context.Network.Block(from, to);
    }

    // To the leader and those that still hear it.
    private void Connect(SimulatedNode late)
    {
        _isolated.Remove(late);
        foreach (SimulatedNode other in _cluster.Nodes.Where(other => !_isolated.Contains(other) && other != late))
        {
            Open(late.Name, other.Name);
            Open(other.Name, late.Name);
        }
    }

    private void Open(string from, string to)
    {
        _cut.Remove((from, to));
        _context.Network.Unblock(from, to);
    }

    private void Heal()
    {
        _isolated.Clear();
        foreach ((string from, string to) in _cut)
            _context.Network.Unblock(from, to);
        _cut.Clear();
    }

    /// <summary>Goes on when something has come about, or after a time all the same.</summary>
    private void Until(Func<bool> condition, long microsMax, Action next)
    {
        long deadline = _context.Events.Now + microsMax;
        Look();

        void Look()
        {
            // Other faults heal the whole network when they are over.
            Block();
            if (condition() || _context.Events.Now > deadline)
                next();
            else
                After(LookMicros, Look);
        }
    }

    private void After(long micros, Action act) => _context.Events.After(micros, () =>
    {
        if (!_isOver)
            act();
    });
}
