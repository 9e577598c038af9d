using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Faults;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Topics;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Timers;

/// <summary>
/// What a run with timers adds to that of a single cluster: programs and faults, the check that all due timers fire
/// once the faults are over, and then one of the <see cref="TimerTrials"/> or <see cref="PauseTrials"/>.
/// </summary>
internal sealed class TimerWorkload
{
    /// <summary>The only time zone, which some machines lack.</summary>
    public const string Zone = "Test/Zone";

    private const long PatienceMicros = 60_000_000;

    private static readonly TimeZoneInfo ZoneData =
        TimeZoneInfo.CreateCustomTimeZone(Zone, TimeSpan.FromMinutes(90), Zone, Zone);

    private readonly Cluster _cluster;
    private readonly Action _pass;
    private readonly MessageFaults _faults;
    private readonly TopicCaller _admin;

    /// <param name="cluster">The cluster.</param>
    /// <param name="operator">Replaces members.</param>
    /// <param name="pass">Runs the world for a moment.</param>
    public TimerWorkload(Cluster cluster, Operator @operator, Action pass)
    {
        _cluster = cluster;
        _pass = pass;
        _faults = new MessageFaults(cluster, @operator);
        _admin = new TopicCaller(cluster, "admin") { Expects = IsExpected };
        Ledger = new TimerLedger(cluster);
        foreach (SimulatedNode node in cluster.Nodes)
            node.HasTimeZones = _admin.Random.Chance(0.7);
        foreach (string name in (string[])["u0", "u1"])
            new TimerUser(new TopicCaller(cluster, name) { Expects = IsExpected }, Ledger).Think();
    }

    public TimerLedger Ledger { get; }

    /// <summary>Limits at which a few timers need several rounds.</summary>
    public static TimerOptions OptionsOf(RunId run)
    {
        SeededRandom random = run.Random("timers");
        return new TimerOptions
        {
            RoundCountMax = random.Pick([2, 4, 8]),
            RoundBytes = random.Pick([200, 4_000]),
            RoundTopicsMax = random.Pick([1, 2]),
        };
    }

    /// <summary>The port of a replica in such a run.</summary>
    public static TopicPort Adapt(TopicPort port, RunId run, SimulatedNode node) => port with
    {
        ReserveBytes = 1_000,
        Timers = OptionsOf(run) with { FindZone = _ => node.HasTimeZones ? ZoneData : null },
    };

    /// <summary>Ends the faults of message files.</summary>
    public void StopFaults() => _faults.Stop();

    /// <summary>The checks at the end.</summary>
    /// <param name="converge">Waits until all replicas have applied the whole log.</param>
    public void Finish(Action converge)
    {
        // A last command tells the time of the log, to which the operator sets all clocks.
        Write(TimerUser.Cancel("a", "none"));
        foreach (SimulatedNode node in _cluster.Nodes)
            node.Clock.JumpWall(Ledger.TimeMicros - node.Clock.UnixMicros);
        long untilMicros = Ledger.TimeMicros + 200_000;
        Await(() => FindOverdue(untilMicros));
        foreach (string topic in Ledger.Timers.Keys.Select(key => key.Topic).Distinct().ToArray())
            Write(TimerUser.Cancel(topic, "", isPrefix: true));

        // A trial needs the same machines from its beginning to its end.
        if (!_faults.IsReplacing)
        {
            converge();
            if (_cluster.Context.Run.Has("trial of a pause", 0.3))
                new PauseTrials(_cluster, this, converge).RunOne();
            else
                new TimerTrials(_cluster, this).RunOne(_admin.Random);
        }
        Await(() => _cluster.Nodes.Where(node => !node.IsRetired)
            .Select(_cluster.Context.Files!.DifferenceOf).FirstOrDefault(found => found is not null));
        converge();
    }

    /// <summary>Repeats a command until the state machine has responded.</summary>
    public void Write(params TopicStep[] steps)
    {
        TopicReply? reply = null;
        Send();
        Await(() => reply is null ? $"no response to {steps[0]}" : null);

        void Send() => _admin.Write(TopicCommand.Write(steps), got =>
        {
            reply = got;
            if (got is null)
                Send();
        });
    }

    /// <summary>Runs the world until there is no obstacle any more.</summary>
    public void Await(Func<string?> obstacle)
    {
        for (long deadline = _admin.NowMicros + PatienceMicros; obstacle() is { } what; _pass())
        {
            if (_admin.NowMicros >= deadline)
                throw new Violation("faults off, all goes well", $"not within {PatienceMicros / 1_000_000} s: {what}");
        }
    }

    /// <summary>Runs the world for a while.</summary>
    public void Pass(long micros)
    {
        for (long end = _admin.NowMicros + micros; _admin.NowMicros < end;)
            _pass();
    }

    // Makes room in a full topic on the way.
    private string? FindOverdue(long untilMicros)
    {
        bool lacksZone = _cluster.Leader is { HasTimeZones: false };
        ModelTimer? overdue = Ledger.Timers.Values.FirstOrDefault(
            timer => timer.DueMicros <= untilMicros && !(lacksZone && timer.Step.Timer.Zone == Zone));
        if (overdue is not null && Chorus.Common.KeyValue.Retention.IsFull(Ledger.State.Find(overdue.Step.Topic)!))
            Write(TimerUser.Enlarge(overdue.Step.Topic));
        return overdue is null ? null : $"timer {overdue.Step.Timer.Name} of {overdue.Step.Topic} does not fire";
    }

    private bool IsExpected(Response refusal)
    {
        bool isAtQuota = refusal.Code == Code.Refused && _cluster.Context.Plan.MemoryQuotaBytes > 0;
        bool lacksZone = refusal.Code == Code.BadRequest && refusal.Message.Contains(Zone, StringComparison.Ordinal);
        _cluster.Context.Invariants.Situations.NoteIf(isAtQuota, Situation.TimerRefusedAtQuota);
        _cluster.Context.Invariants.Situations.NoteIf(lacksZone, Situation.TimerRefusedForZone);
        // Several steps of the clocks can add up to a lag that is not believed.
        bool lags = refusal.Code == Code.Refused && refusal.Payload.Span.SequenceEqual(RefusalReason.ClockLag);
        return isAtQuota || lacksZone || lags;
    }
}
