using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Faults;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Past;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Timers;

/// <summary>
/// Each trial interrupts a healthy cluster, whose clocks agree with its log: by a sleep, a wrong clock or a restart.
/// Unlike among other faults, it is then known exactly what the time must be, and what must still be stored.
/// </summary>
internal sealed class PauseTrials(Cluster cluster, TimerWorkload workload, Action converge)
{
    private const string Topic = "paused";
    private const long Minute = 60_000_000;
    private const long Night = 600 * Minute;
    private const long Holiday = 9 * TimeSpan.MicrosecondsPerDay;

    // Every voter has then heard the present clocks of the others, and has seen them confirmed.
    private const long HearingMicros = 5_000_000;

    // More than the notes may be off.
    private const long ToleranceMicros = 2_500_000;

    private readonly SeededRandom _random = cluster.Context.Run.Random("course of a pause");

    private SimulatedNode[] Voters => [.. cluster.Nodes.Where(node => !node.IsRetired && IsVoter(node))];

    private Topic Stored => workload.Ledger.State.Find(Topic)!;

    public void RunOne()
    {
        Publish();
        workload.Pass(HearingMicros);
        _random.Pick<Action>([
            Sleep, Sleep, CorrectLate, SetLeaderClockAhead, ReturnFromHoliday, ReturnFromHoliday, RestartOnTightDisk,
            AskAcrossSteps, AskAcrossSteps,
        ])();
    }

    private void Sleep()
    {
        if (_random.Chance(0.5))
        {
            MachineSleeps.Sleep(cluster, 15 * Minute, _random);
            workload.Pass(HearingMicros);
        }
        long beforeMicros = Publish();
        MachineSleeps.Sleep(cluster, Night, _random);
        if (Voters.Length >= 3 && _random.Chance(0.3))
            _random.Pick<SimulatedNode>(Voters).Clock.JumpWall(_random.Pick([Night, Holiday]));
        RequireTime(beforeMicros + Night, "the first write after a pause is later by that pause, and by no older lag");
        workload.Pass(HearingMicros);
        RequireTime(beforeMicros + Night, "a pause is skipped once");
    }

    // The machines have resumed with their old time, so the last message is new although the jump is a whole night.
    private void CorrectLate()
    {
        var settings = new TopicSettings { AgeMs = Night / 2 / 1_000 };
        workload.Write(new TopicStep { Kind = TopicStep.Types.Kind.Set, Topic = Topic, Settings = settings });
        long beforeMicros = Publish();
        MachineSleeps.Sleep(cluster, Night, _random);
        RequireTime(beforeMicros + Night, "the time follows a late correction of the clocks");
        foreach (SimulatedNode node in Voters)
        {
            node.LosePower();
            node.Start();
        }
        Publish();
        workload.Pass(1_000_000);
        if (Stored.Partitions[0].First > 0)
            throw new Violation("a late correction ages no message", $"those before {Stored.Partitions[0].First} went");
    }

    private void SetLeaderClockAhead()
    {
        long beforeMicros = Publish();
        if (Voters.Length > 1)
            cluster.Leader?.Clock.JumpWall(Night);
        RequireTime(beforeMicros, "one wrong clock does not move the log's time");
    }

    private void ReturnFromHoliday()
    {
        // A timer that the jump would fire makes the cluster wait for its operator.
        bool needsOperator = _random.Chance(0.5);
        if (needsOperator)
        {
            TopicStep timer = MessageStep(1);
            (timer.Kind, timer.Timer) = (TopicStep.Types.Kind.Schedule, new() { Name = "t", DelayMicros = Night });
            workload.Write(timer);
        }
        long beforeMicros = Publish();
        bool HasJumped() => cluster.Leader?.Process!.Replica.Context.Log.LastTimeMicros > beforeMicros + Night;

        MachineSleeps.Sleep(cluster, Holiday, _random);
        workload.Pass(HearingMicros);
        if (needsOperator && HasJumped())
            throw new Violation("a step of over three days fires no timer unasked", "the time has jumped");

        cluster.Context.Invariants.MayTimeJump = true;
        workload.Await(() =>
        {
            if (needsOperator)
                cluster.Leader?.Process!.Replica.Context.Time.TryAcceptLag(Holiday);
            return HasJumped() ? null : "the time does not jump over a holiday";
        });
        // The record of the jump may or may not have left the leader.
        foreach (SimulatedNode node in _random.Chance(0.5) ? Voters : [cluster.Leader!])
        {
            node.LosePower();
            node.Start();
        }
        Publish();
        workload.Pass(1_000_000);
        if (Stored.Partitions[0].First > 0)
            throw new Violation("a jump over a lag ages no message", $"those before {Stored.Partitions[0].First} went");
    }

    // All clocks agree, so it is known which writes came before each time, also while the log's time is wrong.
    private void AskAcrossSteps()
    {
        List<(Moment Time, ulong Before, ulong After)> moments = [];
        for (int i = 0; i < 3; i++)
        {
            MachineSleeps.Sleep(cluster, _random.Pick([-10 * Minute, Minute / 6, 15 * Minute, Night]), _random);
            workload.Pass(HearingMicros);
            Publish();
            ulong before = cluster.Context.Applied.Order[^1].Index;
            workload.Pass(ToleranceMicros);
            Moment time = Moment.TimeOf(Voters[0].Clock.UnixMicros);
            workload.Pass(ToleranceMicros);
            ulong after = cluster.Context.Invariants.Committed.Last + 1;
            Publish();
            moments.Add((time, before, after));
        }
        converge();
        ModelSource[] sources = ModelSource.Of(cluster.Nodes, cluster.Loggers, _random);
        if (sources.Length == 0)
            return;
        var reader = new PastReader(new ModelServers(null, _ => (cluster.Context.Invariants.Committed.Last, sources)));
        foreach ((Moment time, ulong before, ulong after) in moments)
        {
            try
            {
                ulong next = reader.FindIndexAsync([], time, default).GetAwaiter().GetResult();
                if (next <= before || next > after)
                    throw new Violation("a time is that of the clocks", $"{time} is at {next}, not {before}..{after}");
                cluster.Context.Invariants.Situations.Note(Situation.TimeFoundAfterStep);
            }
            catch (PastException error) when (error.Error is PastError.NotKept or PastError.UncertainTime)
            {
                // The log is cut, or the clocks have shown that time twice.
            }
        }
    }

    private void RestartOnTightDisk()
    {
        for (int i = 0; i < 3; i++)
            Publish(valueBytes: 300);
        converge();
        workload.Pass(200_000);
        SimulatedNode node = _random.Pick<SimulatedNode>(Voters);
        node.Kill();
        List<BatchPlace> before = PlacesAt(node);
        SimulatedStorage disk = node.Messages!;
        // Less than a replica wants for new links, but enough for the copies that it must not make.
        disk.ShrinkTo(disk.CapacityBytes - disk.FreeBytes + (3 * cluster.Context.Plan.Log.SegmentSizeBytes));
        node.Start();
        workload.Pass(1_000_000);

        // Batches are copied out of segments that the log has cut, to give their space back.
        int[] kept = [.. PlacesAt(node).Select(place => place.Position)];
        if (node.Process is { IsUp: true } process && before.Exists(
            place => place.Link.First >= process.Replica.Context.Log.FirstIndex && !kept.Contains(place.Position)))
            throw new Violation("a start needs no room for what is stored", $"{node.Name} has copied a linked batch");
        disk.CapacityBytes = SimulatedStorage.UsualCapacityBytes;
    }

    private List<BatchPlace> PlacesAt(SimulatedNode node) =>
        BatchPlace.ReadList(node.Messages!, Stored.Partitions[0].Extents[^1].Key) ?? [];

    private bool IsVoter(SimulatedNode node) =>
        cluster.Context.Invariants.Members!.Voters.Any(voter => voter.Value == node.Name);

    private void RequireTime(long expectedMicros, string rule)
    {
        long offMicros = Publish() - expectedMicros;
        if (Math.Abs(offMicros) > 2 * Minute)
            throw new Violation(rule, $"the time is off by {offMicros / Minute} min");
    }

    // Returns the time of the record.
    private long Publish(int valueBytes = 1)
    {
        workload.Write(MessageStep(valueBytes));
        return workload.Ledger.TimeMicros;
    }

    private static TopicStep MessageStep(int valueBytes)
    {
        var message = new TopicMessage { Value = ByteString.CopyFrom(new byte[valueBytes]) };
        return new TopicStep
        {
            Kind = TopicStep.Types.Kind.Publish,
            Topic = Topic,
            Partition = 0,
            Messages = new TopicMessages { Messages = { message } }.ToByteString(),
        };
    }
}
