using Chorus.Common.Log;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Faults;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Slow;

/// <summary>
/// A cluster with the default timeouts and one lasting <see cref="SlowCondition"/>. It must make progress while the
/// condition lasts, and keep its leader where a change cannot help.
/// </summary>
/// <remarks>
/// Bounds are in units of an election timeout, four flushes, a round trip and the largest entry's travel time.
/// </remarks>
internal sealed class SlowScenario
{
    private const int RecoveryUnits = 30;
    private const int CommitUnits = 4;
    private const int SteadyUnits = 8;
    private const int SlowReadUnits = 3;
    private const long StepMicros = 20_000;

    private readonly Cluster _cluster;
    private readonly SimulationContext _context;
    private readonly Operator _operator;
    private readonly LoggerOperator _loggers;
    private readonly SeededRandom _random;
    private readonly SlowCondition _condition;
    private readonly PatientCallers _callers;
    private readonly long _unitMicros;
    private Func<string> _describe = () => "";

    public SlowScenario(Cluster cluster, Operator @operator, LoggerOperator loggers)
    {
        (_cluster, _context, _operator, _loggers) = (cluster, cluster.Context, @operator, loggers);
        _random = _context.Random.Fork();
        _condition = new SlowCondition(_random);
        _unitMicros = _context.Plan.ElectionMicros + (4 * _condition.FlushMicros) + _condition.RoundTripMicros
            + _condition.TravelMicros;
        _callers = new PatientCallers(cluster, _random.Fork(), _unitMicros);
    }

    private long Now => _context.Events.Now;

    private ulong Committed => _context.Invariants.Committed.Last;

    private int Elections => _context.Invariants.Elections;

    private IEnumerable<RaftNode> Cores =>
        from node in _cluster.Nodes where node.Process is { IsUp: true } select node.Process!.Replica.Node;

    /// <summary>Runs the scenario, and leaves a healed cluster.</summary>
    /// <param name="describe">Describes the cluster, for a violation.</param>
    public void Run(Func<string> describe)
    {
        _describe = describe;
        _context.Network.Rules = new LinkRules { KeepsOrder = true };
        Found();
        if (!_condition.IsFromStart)
            SlowDown();
        long beganAt = Now;
        Dictionary<SimulatedNode, long> saves =
            _cluster.Nodes.Where(node => node.IsRunning).ToDictionary(node => node, Saves);
        StaySteady();
        Action disturb = _context.Plan.Voters == 1
            ? _random.Pick<Action>([RestartOnlyVoter, Join])
            : _random.Pick<Action>([KillLeader, KillLeader, IsolateLeader, RestartFollower, HandOver, Join]);
        if (_context.Run.Has("hung state", 0.25) && _context.Plan is { Voters: > 1, State.IsAppliedOnThread: true })
            disturb = HangStateOfLeader;
        _context.Trace.Add("", disturb.Method.Name);
        disturb();
        StaySteady();
        foreach ((SimulatedNode node, long before) in saves.Where(one => one.Key.IsRunning))
            CheckSaves(node, Saves(node) - before, Now - beganAt);
        _callers.IsRunning = false;
        if (_condition.IsEverywhere)
            AwaitLoggers();
        Heal();
        bool hasBackedOff = Cores.Any(core => core.ElectionTimeoutTicks > _context.Plan.Raft.ElectionTimeoutTicks);
        if (_context.Plan.Voters > 1 && hasBackedOff)
            FailOverAfterCalm();
        else if (_context.Plan.Voters > 1)
            ReturnToSlowReads();
        if (_context.Plan.Voters > 1 && _context.Run.Has("outages", 0.25))
            SufferOutages();
    }

    public override string ToString() => _condition.ToString();

    private void Found()
    {
        if (_condition.IsFromStart)
            _condition.Apply(_cluster, _condition.IsEverywhere ? _cluster.All : [_cluster.Nodes[0]]);
        _operator.AddAll(_cluster.Begin());
        AwaitWrite();
        AwaitVoters(_context.Plan.Voters, _context.Plan.Voters * RecoveryUnits);
        Await("the Logger joins", RecoveryUnits, _loggers.Tidy);
    }

    private void SlowDown()
    {
        SimulatedNode leader = _cluster.Leader!;
        SimulatedNode victim = _random.Chance(0.6) ? leader : _cluster.Nodes[_context.Plan.Voters - 1];
        int before = Elections;
        _context.Trace.Add(victim.Name, "becomes slow");
        _condition.Apply(_cluster, _condition.IsEverywhere ? _cluster.All : [victim]);
        bool isAloneSlow = !_condition.IsEverywhere && victim == leader && _context.Plan.Voters > 1;
        if (isAloneSlow && _condition is { FlushMicros: > 1_100_000, RoundTripMicros: 0 })
            Await("a leader whose disk alone is slow leaves", CommitUnits, () => !leader.IsLeader);
        Pass(CommitUnits * _unitMicros);
        AwaitWrite();
        // A sudden long round trip is a silence at first.
        int allowed = isAloneSlow || _condition.RoundTripMicros > 0 ? 1 : 0;
        // The timeouts have not grown yet in that election. A candidate that loses it may therefore win the pre-votes
        // for the next term before the first heartbeat reaches it. StaySteady checks that the elections then end.
        if (_condition.IsEverywhere && _condition.RoundTripMicros > 2 * _context.Plan.ElectionMicros)
            allowed++;
        Require(Elections - before <= allowed, "the leader stays", $"{Elections - before} new leaders");
    }

    private void StaySteady()
    {
        AwaitWrite();
        long end = Now + (SteadyUnits * _unitMicros);
        int before = _context.History.Acknowledged;
        KeepCommitting(() => Now >= end);
        // Two callers, each of which needs little more than a unit for a write.
        int writes = _context.History.Acknowledged - before;
        Require(writes >= SteadyUnits / 2, "time goes into writes", $"only {writes} in {SteadyUnits} units");
    }

    private void KeepCommitting(Func<bool> isDone, int units = CommitUnits)
    {
        SimulatedNode? leader = _cluster.Leader;
        bool mayLeave = !_condition.IsEverywhere && leader?.Pace.SteadyFlushMicros > 0;
        int before = Elections;
        while (!isDone())
        {
            ulong committed = Committed;
            Await("the next commit", units, () => Committed > committed);
            Require(Elections == before || mayLeave, "the leader stays", "a settled cluster has elected");
        }
    }

    // Without the save that records each new segment: those of a run are a thousandth of the real size.
    private static long Saves(SimulatedNode node)
    {
        RecordLog log = node.Process!.Replica.Context.Log;
        ulong segments = log.ExtentUpTo(log.DurableIndex).Segments.LastOrDefault().Sequence;
        return (long)log.DurableHardStateNumber - (long)segments;
    }

    private void CheckSaves(SimulatedNode node, long saves, long elapsedMicros)
    {
        // Each term may take two saves, and starts a few more.
        long needed = (2 * (long)node.Process!.Replica.Node.Term.Value) + 4;
        long busyMicros = (saves - needed) * 2 * node.Pace.SteadyFlushMicros;
        Require(busyMicros <= elapsedMicros / 3, "saves leave the disk to the log", $"{node.Name} has made {saves}");
    }

    private void KillLeader()
    {
        _cluster.Leader?.Kill();
        AwaitNewLeader();
    }

    // It stays in office for a while, and must not serve reads by its lease.
    private void IsolateLeader()
    {
        CutOff(_cluster.Leader!.Name);
        AwaitNewLeader();
    }

    // The files stay hung until the end, so a leader that returned would commit and respond to nobody.
    private void HangStateOfLeader()
    {
        SimulatedNode leader = _cluster.Leader!;
        leader.HungFiles = HungFiles.State;
        Pass(_context.Plan.FileHangMicros);
        Await("a leader whose files hang leaves", RecoveryUnits, () => _cluster.Leader is { } next && next != leader);
    }

    // A voter returns that lacks more than the others have in memory, and each of their reads outlasts an election.
    private void ReturnToSlowReads()
    {
        (_callers.IsRunning, _callers.PauseMicrosMax) = (true, 0);
        AwaitWrite();
        SimulatedNode leader = _cluster.Leader!;
        SimulatedNode absent = _cluster.Nodes.First(node => node != leader && node.IsRunning);
        RecordLog log = leader.Process!.Replica.Context.Log;
        LogIndex missed = log.LastIndex.Next;
        absent.Kill();
        Await("the cache has turned over", 2 * RecoveryUnits, () => missed <= log.LastIndex && !log.IsAtHand(missed));

        _context.Trace.Add(absent.Name, "returns to slow reads");
        foreach (SimulatedNode node in _cluster.Nodes.Where(node => node != absent))
            node.Pace.ReadMicros = SlowReadUnits * _context.Plan.ElectionMicros;
        absent.Start();
        long end = Now + (SteadyUnits * _context.Plan.ElectionMicros);
        // A state on the disk is read from that disk too, for each of the two callers, before they get their responses.
        KeepCommitting(() => Now >= end, CommitUnits + (_context.Plan.State.IsAppliedOnThread ? 2 * SlowReadUnits : 0));
        _callers.IsRunning = false;
        Heal();
    }

    private void RestartOnlyVoter()
    {
        Term before = Cores.Single().Term;
        _cluster.Nodes[0].Kill();
        _cluster.Nodes[0].Start();
        AwaitNewLeader();
        Require(Cores.Single().Term == before.Next, "the only voter needs one election", $"it was in term {before}");
    }

    private void RestartFollower()
    {
        SimulatedNode follower = _cluster.Nodes.First(node => !node.IsLeader);
        // Without new entries, its first acknowledgement waits for nothing but its hard state.
        _callers.IsRunning = false;
        Pass(_unitMicros);
        follower.Kill();
        follower.Start();
        Pass(CommitUnits * _unitMicros);
        _callers.IsRunning = true;
    }

    private void HandOver()
    {
        if (!_condition.IsEverywhere)
            return;
        _cluster.Leader!.Process!.Replica.BeginHandOver();
        AwaitNewLeader();
    }

    private void Join()
    {
        // A backlog that takes the newcomer longer than a pause in the commits may last.
        long end = Now + (SteadyUnits * _unitMicros);
        KeepCommitting(() => Now >= end);
        int voters = _context.Plan.Voters + 1;
        _operator.AddAll([_cluster.Nodes[voters - 1]]);
        end = Now + (RecoveryUnits * _unitMicros);
        KeepCommitting(() => HasVoters(voters) || Now >= end);
        AwaitVoters(voters, RecoveryUnits + BacklogUnits);
    }

    // A learner need not get its vote while the load fills its link.
    private void AwaitVoters(int count, int units)
    {
        _callers.IsRunning = _condition.TravelMicros == 0;
        _callers.WritesLargeValues = false;
        Await($"there are {count} voters", units, () => HasVoters(count));
        _callers.WritesLargeValues = true;
        _callers.IsRunning = true;
    }

    private int BacklogUnits => (int)((long)Committed * _condition.TravelMicros / _unitMicros);

    private void AwaitLoggers() => Await(
        "the Logger has all records", RecoveryUnits + BacklogUnits,
        () => _cluster.Observers.All(observer => observer.Reached == Committed));

    private void Heal()
    {
        _context.Trace.Add("", "heals");
        SlowCondition.Heal(_cluster);
        _context.Network.HealAll();
        foreach (SimulatedNode node in _cluster.Nodes)
            node.Start();
        Await(
            "what was under way arrives", RecoveryUnits + BacklogUnits,
            () => Cores.All(core => core.DurableIndex.Value == Committed));
    }

    private void FailOverAfterCalm()
    {
        long electionMicros = _context.Plan.ElectionMicros;
        Pass((int.Log2(BackOff.FactorMax) + 1) * BackOff.CalmTimeouts * electionMicros);
        SimulatedNode leader = _cluster.Leader!;
        leader.Kill();
        Pass(5 * electionMicros / 2);
        Require(
            Cores.All(core => core.Leader.Value != leader.Name), "fail-over is fast again after a calm",
            $"{leader.Name} is still followed");
        leader.Start();
    }

    // An outage says nothing about disks or round trips. Only a leader that has lost its quorum waits twice as long.
    private void SufferOutages()
    {
        for (int outage = 0; outage < 6; outage++)
        {
            AwaitCommonLeader();
            SimulatedNode follower = _cluster.Nodes.First(node => !node.IsLeader);
            foreach (SimulatedNode node in outage % 2 == 0 ? _cluster.Nodes : [follower])
                CutOff(node.Name);
            Pass(20 * _context.Plan.ElectionMicros);
            _context.Network.HealAll();
        }
        AwaitCommonLeader();
        long ticks = Cores.Max(core => core.ElectionTimeoutTicks);
        Require(
            ticks <= 2 * _context.Plan.Raft.ElectionTimeoutTicks, "outages do not slow the next fail-over",
            $"a node waits for {ticks} ticks");
    }

    private void AwaitCommonLeader()
    {
        Pass(3 * _context.Plan.ElectionMicros);
        Await("all follow one leader", RecoveryUnits, () =>
            _cluster.Leader is { } leader && Cores.All(core => core.Leader.Value == leader.Name));
    }

    private void CutOff(string name)
    {
        foreach (SimulatedNode node in _cluster.Nodes)
        {
            _context.Network.Block(name, node.Name);
            _context.Network.Block(node.Name, name);
        }
    }

    private bool HasVoters(int count) =>
        _operator.IsIdle && _context.Invariants.Members is { IsJoint: false } members && members.Voters.Count == count
        && members.Members.All(member => member.Incarnation != 0);

    private void AwaitNewLeader()
    {
        int before = Elections;
        Await("a new leader", RecoveryUnits, () => Elections > before);
    }

    // Three, because two may have been committed before.
    private void AwaitWrite()
    {
        int before = _context.History.Acknowledged;
        int units = RecoveryUnits + (_condition.IsEverywhere ? 0 : BacklogUnits);
        Await("a write", units, () => _context.History.Acknowledged >= before + 3);
    }

    private void Await(string what, int units, Func<bool> condition)
    {
        long deadline = Now + (units * _unitMicros);
        while (!condition())
        {
            if (Now >= deadline)
                Fail("slow, but not stopped", $"not within {units} units of {_unitMicros / 1000} ms: {what}");
            Pass(StepMicros);
        }
    }

    private void Pass(long micros)
    {
        long end = Now + micros;
        while (Now < end)
        {
            _callers.Work();
            long until = Now + StepMicros;
            while (_context.Events.RunNext(until))
            {
            }
        }
    }

    private void Require(bool holds, string rule, string detail)
    {
        if (!holds)
            Fail(rule, detail);
    }

    private void Fail(string rule, string detail) => throw new Violation(rule, $"{detail}; {this}; {_describe()}");
}
