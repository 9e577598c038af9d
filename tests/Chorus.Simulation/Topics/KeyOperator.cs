using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Topics;

/// <summary>Pauses, resumes and purges the keys of <see cref="AccountProducer"/>, and sets how many jobs they run.
/// </summary>
/// <param name="caller">Its connection.</param>
/// <param name="topic">The topic of the shared consumer.</param>
internal sealed class KeyOperator(TopicCaller caller, string topic)
{
    private readonly ByteString[] _keys = [.. AccountProducer.Accounts.Select(ByteString.CopyFromUtf8)];

    /// <summary>Goes on for ever, because a late pause must be ended, too.</summary>
    public void Think()
    {
        caller.After(150_000, Think);
        if (caller.Ledger.Find(topic) is not { } found
            || found.Queues.GetValueOrDefault(WorkerProgram.Consumer) is not { Order: JobOrder.Key } queue)
            return;
        foreach (ByteString paused in _keys.Where(key => queue.IsKeyPaused(MessageKeys.HashOfKey(key.Span))))
        {
            if (!caller.IsRunning || caller.Random.Chance(0.5))
                Write(StepOf(Kind.ResumeKey, paused));
        }
        if (!caller.IsRunning)
            return;
        ByteString key = caller.Random.Pick(_keys);
        if (caller.Random.Chance(0.2))
            Write(StepOf(Kind.PauseKey, key));
        else if (caller.Random.Chance(0.15))
            Purge(new TopicStep(StepOf(Kind.ClaimKey, key)) { Ends = { found.Partitions.Select(one => one.End) } });
        else if (caller.Random.Chance(0.15))
            SetJobsPerKey(caller.Random.Pick([1, 1, 2, TurnLedger.JobsPerKeyMax]));
    }

    private TopicStep StepOf(Kind kind, ByteString key) =>
        new() { Kind = kind, Topic = topic, Consumer = WorkerProgram.Consumer, JobKey = key, Count = 3, LeaseMs = 200 };

    private void Write(TopicStep step) => caller.Write(TopicCommand.Write(step), _ => { });

    private void SetJobsPerKey(int count) =>
        Write(new TopicStep(StepOf(Kind.SetJobsPerKey, ByteString.Empty)) { Count = (uint)count });

    // Now and then it breaks off, between a claim and its acknowledgement.
    private void Purge(TopicStep claim) => caller.Write(TopicCommand.Write(claim), reply =>
    {
        if (reply is not { Results: [{ HasMore: true } result] } || !caller.IsRunning || caller.Random.Chance(0.1))
            return;
        if (result.Jobs.Count == 0)
            caller.After(10_000, () => Purge(claim));
        else
            caller.Write(Removal(result, discards: caller.Random.Chance(0.5)), _ => Purge(claim));
    });

    private byte[] Removal(TopicResult claimed, bool discards)
    {
        var ack = new TopicStep { Kind = Kind.Settle, Topic = topic, Consumer = WorkerProgram.Consumer };
        List<TopicStep> steps = [ack];
        foreach (JobReceipt receipt in claimed.Jobs.Select(job => job.Receipt))
        {
            ack.Receipts.Add(receipt);
            string stream =
                TopicMember.EffectsOf(caller.Ledger.Find(claimed.TopicId), ack.Consumer, (int)receipt.Partition);
            if (discards)
                caller.Ledger.Jobs.Handled.Add((stream, receipt.Offset));
            else
                steps.Add(WorkerProgram.EffectOf(stream, receipt, ack.DeadLetters = ConsumerOperator.Dead));
        }
        return TopicCommand.Write(steps);
    }
}
