using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Topics;

/// <summary>Pauses consumers of both kinds, retries and gives up jobs, and reads the dead letters for alerts.</summary>
/// <param name="caller">Its connection.</param>
/// <param name="topic">The topic of the shared consumer.</param>
internal sealed class ConsumerOperator(TopicCaller caller, string topic)
{
    /// <summary>The dead-letter topic. Nothing replays it, so it must keep all.</summary>
    public const string Dead = "dead";

    private readonly TopicStep _shared = new() { Topic = topic, Consumer = WorkerProgram.Consumer };
    private readonly TopicStep _ordered = new() { Topic = TopicOperator.Jobs, Consumer = MemberProgram.Consumer };

    /// <summary>Goes on for ever, because a late pause must be ended, too.</summary>
    public void Think()
    {
        caller.After(120_000, Think);
        foreach (TopicStep paused in new[] { _shared, _ordered }.Where(caller.Ledger.IsPaused))
            Write(new TopicStep(paused) { Kind = Kind.Unpause });
        if (!caller.IsRunning)
            return;
        ReadDeadLetters();
        // Its first step may switch version 6 on, and version 5 must have its share of the run.
        if (caller.Ledger.HasVersion6 || caller.Random.Chance(0.1))
            Intervene();
    }

    private void Write(params TopicStep[] steps) => caller.Write(TopicCommand.Write(steps), _ => { });

    private void ReadDeadLetters()
    {
        // The age only makes its files small.
        var settings = new TopicSettings { Partitions = 1, AgeMs = 500, Bytes = 0, UntilConsumed = true };
        if (caller.Ledger.Find(Dead) is null)
            Write(new TopicStep { Kind = Kind.Create, Topic = Dead, Settings = settings });
        else
            Write(new TopicStep { Kind = Kind.Reset, Topic = Dead, Consumer = "alerts", Offset = ulong.MaxValue });
    }

    private void Intervene()
    {
        JobReceipt[] open = [.. caller.Ledger.Find(topic)?.Queues.GetValueOrDefault(_shared.Consumer)?.OpenJobs ?? []];
        if (caller.Random.Chance(0.3))
        {
            TopicStep consumer = caller.Random.Pick([_shared, _shared, _ordered]);
            Write(new TopicStep(consumer) { Kind = caller.Random.Pick([Kind.Pause, Kind.Retry]) });
            return;
        }
        if (open.Length == 0)
            return;
        JobReceipt job = caller.Random.Pick<JobReceipt>(open);
        var step = new TopicStep(_shared) { Partition = job.Partition, Offset = job.Offset, LeaseMs = 200 };
        step.Kind = caller.Random.Pick([Kind.Retry, Kind.Claim]);
        caller.Write(TopicCommand.Write(step), reply =>
        {
            if (reply is { Results: [{ Jobs: [var claimed] } result] } && caller.Random.Chance(0.7))
                GiveUp(result.TopicId, claimed.Receipt);
        });
    }

    private void GiveUp(ulong topicId, JobReceipt receipt)
    {
        string stream = TopicMember.EffectsOf(caller.Ledger.Find(topicId), _shared.Consumer, (int)receipt.Partition);
        var ack = new TopicStep(_shared) { Kind = Kind.Settle, Receipts = { receipt }, DeadLetters = Dead };
        Write(ack, WorkerProgram.EffectOf(stream, receipt, Dead));
    }
}
