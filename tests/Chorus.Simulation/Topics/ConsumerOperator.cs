using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Topics;

/// <summary>Pauses consumers of both kinds, retries, gives up and reopens jobs, and reads the dead letters.</summary>
/// <param name="caller">Its connection.</param>
/// <param name="topic">The topic of the shared consumer.</param>
internal sealed class ConsumerOperator(TopicCaller caller, string topic)
{
    /// <summary>The dead-letter topic. It must keep all that this operator has not used.</summary>
    public const string Dead = "dead";

    private readonly TopicStep _shared = new() { Topic = topic, Consumer = WorkerProgram.Consumer };
    private readonly TopicStep _ordered = new() { Topic = TopicOperator.Jobs, Consumer = MemberProgram.Consumer };
    private readonly Dictionary<(uint Partition, ulong Offset), JobReceipt> _lastReceipts = [];

    /// <summary>Goes on for ever, because a late pause must be ended, too.</summary>
    public void Think()
    {
        caller.After(120_000, Think);
        foreach (TopicStep paused in new[] { _shared, _ordered }.Where(caller.Ledger.IsPaused))
            Write(new TopicStep(paused) { Kind = Kind.Unpause });
        if (!caller.IsRunning)
            return;
        ReadDeadLetters();
        Intervene();
        UseDeadLetter();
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
        _lastReceipts[(receipt.Partition, receipt.Offset)] = receipt;
    }

    // The letter may be used already, and its message trimmed.
    private void UseDeadLetter()
    {
        if (caller.Ledger.Find(Dead)?.Partitions[0].Messages is not { Count: > 0 } letters
            || caller.Ledger.Find(topic) is not { } origin)
            return;
        int chosen = letters.Count - 1 - caller.Random.Next(Math.Min(letters.Count, caller.Random.Pick([3, 100])));
        (TopicMessage letter, _) = letters[chosen];
        var skip = new TopicStep
        {
            Kind = Kind.Skip,
            Topic = Dead,
            Consumer = JobRules.ReplayerOf(topic, _shared.Consumer),
            From = (ulong)chosen,
            Offset = (ulong)chosen + 1,
        };
        int partition = Enumerable.Range(0, origin.Partitions.Length).FirstOrDefault(
            number => TopicMember.EffectsOf(origin, _shared.Consumer, number) == letter.Key.ToStringUtf8(), -1);
        // The letter of an earlier topic can only be discarded.
        if (partition < 0)
        {
            Write(skip);
            return;
        }
        var reopen = new TopicStep(_shared)
        {
            Kind = Kind.Reopen,
            TopicId = origin.Id,
            Partition = (uint)partition,
            Offset = (ulong)letter.TimeMs - 1,
        };
        Write(skip, reopen);
        // A receipt from before the death of the job must be void.
        if (_lastReceipts.TryGetValue((reopen.Partition, reopen.Offset), out JobReceipt? old))
            Write(new TopicStep(_shared) { Kind = Kind.Settle, Receipts = { Released(old) } });
    }

    private static JobReceipt Released(JobReceipt receipt) => new(receipt) { Action = JobReceipt.Types.Action.Release };
}
