using Chorus.Common.Health;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Faults;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Slow;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Health;

/// <summary>
/// Faults that last over a minute, while an operator looks at the findings every second. They must be critical while
/// writes fail, must name each voter that stores nothing, and must be gone a minute after the faults.
/// </summary>
internal sealed class HealthScenario
{
    private const int Episodes = 2;
    private const long Second = 1_000_000;
    private const long FaultMicros = 70 * Second;
    private const long OutageMicrosMax = 30 * Second;
    private const long CalmMicros = 60 * Second;
    private const long StepMicros = 50_000;

    // A fail-over ends the finding at once, while the callers must still find the new leader and wait for its disks.
    private const long ResumeMicrosMax = 5 * Second;

    private readonly Cluster _cluster;
    private readonly SimulationContext _context;
    private readonly Operator _operator;
    private readonly LoggerOperator _loggers;
    private readonly SeededRandom _random;
    private readonly PatientCallers _callers;
    private Func<string> _describe = () => "";
    private LastingFault[] _faults = [];
    private int _acknowledged;
    private long _writtenAtMicros;
    private long _lookAtMicros;
    private long _criticalAtMicros;

    public HealthScenario(Cluster cluster, Operator @operator, LoggerOperator loggers)
    {
        (_cluster, _context, _operator, _loggers) = (cluster, cluster.Context, @operator, loggers);
        _random = _context.Random.Fork();
        _callers = new PatientCallers(cluster, _random.Fork(), Second);
    }

    private long Now => _context.Events.Now;

    /// <summary>Runs the scenario, and leaves a healed cluster.</summary>
    /// <param name="describe">Describes the cluster, for a violation.</param>
    public void Run(Func<string> describe)
    {
        _describe = describe;
        _context.Network.Rules = new LinkRules { KeepsOrder = true };
        _operator.AddAll(_cluster.Begin());
        AwaitCatchUp();
        for (int episode = 0; episode < Episodes; episode++)
        {
            _faults = LastingFault.Draw(_random, _cluster);
            Array.ForEach(_faults, fault => fault.Strike(_cluster, FaultMicros));
            Pass(FaultMicros - Second);
            RequireDisabledVotersNamed();
            Pass(Second);
            _context.Trace.Add("", "heals");
            LastingFault.HealAll(_cluster);
            // The findings may end a moment before a caller gets its first write through.
            _writtenAtMicros = Now;
            AwaitCatchUp();
            Pass(CalmMicros);
            RequireNoFindings();
        }
        _callers.IsRunning = false;
    }

    public override string ToString() => $"last faults: {string.Join(", ", _faults.AsEnumerable())}";

    private void RequireCriticalInOutage()
    {
        if (_context.History.Acknowledged != _acknowledged)
            (_acknowledged, _writtenAtMicros) = (_context.History.Acknowledged, Now);
        if (Now < _lookAtMicros || Now - _writtenAtMicros < OutageMicrosMax - ResumeMicrosMax)
            return;
        _lookAtMicros = Now + Second;
        IReadOnlyList<Finding> findings = ClusterFindings.Of(Ask(), default);
        if (findings.Any(finding => finding.Severity == Severity.Critical))
            _criticalAtMicros = Now;
        else if (Now - _writtenAtMicros >= OutageMicrosMax && Now - _criticalAtMicros > ResumeMicrosMax)
            Fail("failing writes are a critical finding", findings);
    }

    // Without a leader no voter stores anything, which is a critical finding.
    private void RequireDisabledVotersNamed()
    {
        IReadOnlyList<Finding> findings = ClusterFindings.Of(Ask(), default);
        if (findings.Any(finding => finding.Severity == Severity.Critical))
            return;
        foreach (LastingFault fault in _faults.Where(fault => fault.Disables && fault.Victim != _cluster.Leader))
        {
            bool isNamed = findings.Any(finding => finding.Node == fault.Victim.Name && SaysItStoresNothing(finding));
            if (fault.Victim is SimulatedNode && !isNamed)
                Fail($"a voter that stores nothing is named: {fault}", findings);
        }
    }

    private static bool SaysItStoresNothing(Finding finding) =>
        finding.Kind == FindingCatalogue.VoterDown || finding.Kind == FindingCatalogue.VoterNotReplicating;

    // Also those of each server alone, which /readyz and the metrics show. The clocks of a run stay wrong.
    private void RequireNoFindings()
    {
        ClusterStatus status = Ask();
        Finding[] left =
        [
            .. ClusterFindings.Of(status, default)
                .Concat(status.Answered.SelectMany(node => StatusFindings.Of(node.Status!)))
                .Where(finding => finding.Kind != FindingCatalogue.ClockDiffers
                    && finding.Kind != FindingCatalogue.LogTimeDiffers),
        ];
        if (left.Length > 0)
            Fail("findings end with their cause", left);
    }

    private ClusterStatus Ask() => new()
    {
        Nodes =
        [
            .. from node in _cluster.Nodes
               where !node.IsRetired
               select new NodeStatus(node.Name, node.ClientAddress, StatusOf(node)),
        ],
        Loggers =
        [
            .. from logger in _cluster.Loggers
               select new LoggerStatus(logger.Name, logger.TransferAddress, logger.Process?.Describe()),
        ],
    };

    private static Status? StatusOf(SimulatedNode node) =>
        node.Process is { IsUp: true } process ? process.Replica.Loop.Report.Describe(out _) : null;

    private void AwaitCatchUp()
    {
        long deadline = Now + (2 * CalmMicros);
        ulong goal = _context.Invariants.Committed.Last + 1;
        while (!HasCaughtUp(goal))
        {
            if (Now >= deadline)
                Fail("faults off, all goes well", ClusterFindings.Of(Ask(), default));
            Pass(StepMicros);
        }
    }

    private bool HasCaughtUp(ulong goal) =>
        _operator.IsIdle && _context.Invariants.Members is { IsJoint: false } members
        && members.Voters.Count == _context.Plan.Voters && members.Members.All(member => member.Incarnation != 0)
        && _cluster.Nodes.All(node => node.IsRetired || HasApplied(node, goal))
        && _loggers.Tidy() && _cluster.Loggers.All(logger => logger.Reached >= goal);

    private static bool HasApplied(SimulatedNode node, ulong goal) =>
        node.Process is { IsUp: true } process && process.Replica.AppliedIndex.Value >= goal;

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
            RequireCriticalInOutage();
        }
    }

    private void Fail(string rule, IEnumerable<Finding> findings) => throw new Violation(
        rule, $"{this}; findings: {string.Join("; ", findings.Select(finding => finding.Sentence))}; {_describe()}");
}
