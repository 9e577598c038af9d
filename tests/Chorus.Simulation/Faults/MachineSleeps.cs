using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Faults;

/// <summary>
/// All machines are paused for hours, among the other faults. Their monotonic clocks stand still meanwhile, so they see
/// only that their wall clocks step, and that the others resume a little earlier or later.
/// </summary>
internal sealed class MachineSleeps
{
    private const int SleepsMax = 3;
    private const long SleepMicrosMax = 4 * TimeSpan.MicrosecondsPerHour;

    // The clock of another machine is reckoned by the own one, which drifts.
    private const long DriftMicros = 5_000_000;

    private readonly Cluster _cluster;
    private readonly SeededRandom _random;

    public MachineSleeps(Cluster cluster)
    {
        _cluster = cluster;
        SimulationContext context = cluster.Context;
        _random = context.Run.Random("lengths of sleeps");
        // In other runs too, several jumps of a clock can add up to such a step.
        context.Invariants.HaveClocksReached = HaveClocksReached;
        if (AuditsRanges(context.Run) && context.Run.Has("steps of all clocks", 0.7))
        {
            SeededRandom steps = context.Run.Random("sizes of steps");
            for (int i = steps.Next(SleepsMax); i < SleepsMax; i++)
                context.Events.After(steps.Between(1, context.Plan.DurationMicros - 1), () => Step(steps));
        }
        if (context.Run.Kind is not (RunKind.Cluster or RunKind.Timers) || !context.Run.Has("sleeps", 0.1))
            return;
        for (int i = _random.Next(SleepsMax); i < SleepsMax; i++)
            context.Events.After(_random.Between(1, context.Plan.DurationMicros - 1), Strike);
    }

    /// <summary>Whether a run has a <see cref="Past.RangeAudit"/>, and so gets steps of all sizes.</summary>
    public static bool AuditsRanges(RunId run) => run.Kind == RunKind.Cluster && run.Has("ranges", 0.3);

    /// <summary>Pauses all machines for a time.</summary>
    public static void Sleep(Cluster cluster, long micros, SeededRandom random)
    {
        cluster.Context.Trace.Add("", "all machines sleep", (ulong)micros);
        long spreadMicros = random.Pick([0, 1, 4]) * cluster.Context.Plan.ElectionMicros / 2;
        foreach (Machine machine in cluster.All)
        {
            machine.Clock.JumpWall(micros);
            if (spreadMicros > 0)
                machine.Pause(random.Between(1, spreadMicros));
        }
    }

    private void Strike() => Sleep(_cluster, _random.Between(ClockSteps.StepMicrosMin, SleepMicrosMax), _random);

    private void Step(SeededRandom random)
    {
        long micros = random.Pick([-900, -5, 5, 900, 7_200]) * TimeSpan.MicrosecondsPerSecond;
        Sleep(_cluster, micros, random);
    }

    private bool HaveClocksReached(Configuration members, long timeMicros) =>
        members.Voters.Count(voter => _cluster.NodeOf(voter.Value).Clock.LatestUnixMicros + DriftMicros >= timeMicros)
            > members.Voters.Count / 2;
}
