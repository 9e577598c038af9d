using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Timers;

/// <summary>
/// Each trial gives a healthy cluster one lasting reason to hold a timer. The timer must be kept and reported, cause no
/// records, hold up no others, and fire when the reason is gone.
/// </summary>
internal sealed class TimerTrials(Cluster cluster, TimerWorkload workload)
{
    private const string Topic = "trial";
    private const string Held = "held";
    private const string Other = "other";
    private const long Hour = 3_600_000_000;

    // Too small a step to be taken for a pause.
    private const long LagMicros = Hour / 4;

    private TimerLedger Ledger => workload.Ledger;

    private TopicSummary? LeaderSummary =>
        TopicStatus.Of(cluster.Leader?.Process!.Replica.Loop.Report.Describe(out _));

    public void RunOne(SeededRandom random) => random.Pick<Action>(
        [FillTopic, FillDisks, SetClocksBack, SetClocksAhead, TrustClocks, CorrectClocks, RemoveZone, CauseBacklog])();

    private void FillTopic()
    {
        FireOther(Topic, valueBytes: 1_000);
        Set(new TimerStep { Name = Held, DelayMicros = Hour });
        workload.Write(TimerUser.Shrink(Topic));
        Set(new TimerStep { Name = Held, DelayMicros = 0 });
        FireOther("unrelated");
        RequireHeld("topic is full");
        workload.Write(TimerUser.Enlarge(Topic));
        AwaitFired(Held);
    }

    private void FillDisks()
    {
        FireOther(Topic);
        // Trimmed files and repairs may free room meanwhile.
        foreach (SimulatedNode node in cluster.Nodes)
            node.Messages!.ShrinkTo(0);
        workload.Await(() => LeaderSummary is { AtReserve: true } ? null : "the leader does not see its full disk");
        Set(new TimerStep { Name = Held, DelayMicros = 0 });
        RequireHeld("no room");
        foreach (SimulatedNode node in cluster.Nodes)
            node.Messages!.CapacityBytes = SimulatedStorage.UsualCapacityBytes;
        AwaitFired(Held);
    }

    // The log's time is then an hour ahead.
    private void SetClocksBack()
    {
        foreach (SimulatedNode node in cluster.Nodes)
            node.Clock.JumpWall(-Hour);
        FireOther(Topic);
        Set(new TimerStep { Name = Held, AtMicros = Ledger.TimeMicros });
        FireOther(Topic);
        RequireHeld("clocks");
        foreach (SimulatedNode node in cluster.Nodes)
            node.Clock.JumpWall(Hour);
        AwaitFired(Held);
    }

    // The log's time then runs faster, once the leader has looked at the clocks.
    private void SetClocksAhead()
    {
        const long DelayMicros = 800_000;
        LetLogLag();
        long sentMicros = cluster.Context.Events.Now;
        Set(new TimerStep { Name = Held, DelayMicros = DelayMicros });
        AwaitFired(Held);
        if (cluster.Context.Events.Now - sentMicros < DelayMicros)
            throw new Violation("no timer fires early", "a delay has shrunk while the log's time caught up");

        // A date does not wait for the log.
        Set(new TimerStep { Name = Other, AtMicros = Ledger.TimeMicros + (LagMicros / 2) });
        AwaitFired(Other);
    }

    // The operator lets the log's time jump, which happens within a second.
    private void TrustClocks()
    {
        const long DelayMicros = 1_500_000;
        LetLogLag();
        long sentMicros = cluster.Context.Events.Now;
        Set(new TimerStep { Name = Held, DelayMicros = DelayMicros });
        cluster.Context.Invariants.MayTimeJump = true;
        cluster.Leader?.Process!.Replica.Context.Time.TryAcceptLag(2 * LagMicros);
        AwaitFired(Held);
        // The simulated clocks drift.
        if (cluster.Context.Events.Now - sentMicros < DelayMicros * 0.9)
            throw new Violation("no timer fires early", "the log's time has jumped over a delay");
    }

    // What was set while all clocks were wrong must not wait for their time. A cron timer must be set again for that.
    private void CorrectClocks()
    {
        LetLogLag();
        Set(new TimerStep { Name = Held, Cron = TimerUser.EverySecond });
        Set(new TimerStep { Name = Other, DelayMicros = 500_000 });
        foreach (SimulatedNode node in cluster.Nodes)
            node.Clock.JumpWall(-LagMicros);
        AwaitFired(Other);
        workload.Await(() => cluster.Leader?.Process!.Replica.Context.Time is { } time
            && time.Voters.Agreed()?.NotPassedMicros - time.NowMicros < LagMicros / 15
                ? null
                : "the leader does not see the corrected clocks");
        Ledger.Fired.Clear();
        workload.Await(() =>
        {
            // The new time is taken only if the log has not passed it, and the log has run fast meanwhile.
            Set(new TimerStep { Name = Held, Cron = TimerUser.EverySecond });
            workload.Pass(300_000);
            return Ledger.Fired.Contains(Held) ? null : "a cron timer waits for the time of the wrong clocks";
        });
        workload.Write(TimerUser.Cancel(Topic, Held));
    }

    private void LetLogLag()
    {
        foreach (SimulatedNode node in cluster.Nodes)
            node.Clock.JumpWall(LagMicros);
        // The leader may still go by a lag from the time of the faults, without having heard the present clocks.
        workload.Await(() => cluster.Leader?.Process!.Replica.Context.Time is { } time
            && IsAboutTheLag(time.BehindMicros) && IsAboutTheLag(time.Voters.Agreed()?.ReachedMicros - time.NowMicros)
                ? null
                : "the leader does not see that the log lags");

        static bool IsAboutTheLag(long? micros) => Math.Abs((micros ?? 0) - LagMicros) < LagMicros / 15;
    }

    private void RemoveZone()
    {
        RestartAll(hasTimeZones: true);
        Set(new TimerStep { Name = Held, Cron = TimerUser.EverySecond, Zone = TimerWorkload.Zone });
        RestartAll(hasTimeZones: false);
        FireOther(Topic);
        Ledger.Fired.Clear();
        RequireHeld("time zone");
        FireOther(Topic);
        RestartAll(hasTimeZones: true);
        AwaitFired(Held);
        workload.Write(TimerUser.Cancel(Topic, Held));
    }

    // The topic that is last by name has the most overdue timer.
    private void CauseBacklog()
    {
        TopicStep[] backlog =
        [
            .. Enumerable.Range(0, 10)
                .Select(number => TimerUser.Schedule(Topic, new() { Name = $"b{number}", AtMicros = 2 }, "")),
        ];
        workload.Write([.. backlog, TimerUser.Schedule("unrelated", new() { Name = Other, AtMicros = 1 }, "")]);
        AwaitFired(backlog[^1].Timer.Name);
        if (!Ledger.Fired.TakeWhile(name => name != backlog[^1].Timer.Name).Contains(Other))
            throw new Violation("no topic starves", "the most overdue timer has waited for a whole backlog");
    }

    private void Set(TimerStep timer) => workload.Write(TimerUser.Schedule(Topic, timer, ""));

    private void FireOther(string topic, int valueBytes = 0)
    {
        var timer = new TimerStep { Name = Other, DelayMicros = 0 };
        workload.Write(TimerUser.Schedule(topic, timer, new string('x', valueBytes)));
        workload.Await(() => Ledger.Timers.ContainsKey((topic, Other)) ? "a timer waits for no reason" : null);
    }

    private void AwaitFired(string name) =>
        workload.Await(() => Ledger.Fired.Contains(name) ? null : $"timer {name} does not fire");

    private void RequireHeld(string cause)
    {
        int records = Ledger.FiresOf(Topic);
        workload.Pass(100_000);
        workload.Await(() =>
        {
            if (Ledger.Fired.Contains(Held) || Ledger.FiresOf(Topic) != records)
                throw new Violation("a timer that cannot fire waits without records", cause);
            TimerUsage? usage = LeaderSummary?.TimerTopics.FirstOrDefault(one => one.Topic == Topic);
            bool isReported = usage is { OverdueName: Held } && usage.Cause.Contains(cause, StringComparison.Ordinal);
            return isReported ? null : $"the leader does not report '{cause}', but {usage}";
        });
        cluster.Context.Invariants.Situations.Note(Situation.TimerHeld);
    }

    // A process keeps the zones that it has read.
    private void RestartAll(bool hasTimeZones)
    {
        foreach (SimulatedNode node in cluster.Nodes)
        {
            node.HasTimeZones = hasTimeZones;
            node.Kill();
            node.Start();
        }
    }
}
