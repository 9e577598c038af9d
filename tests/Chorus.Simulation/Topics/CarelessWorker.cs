using Chorus.Common.Protocol;
using Google.Protobuf;
using JobAction = Chorus.Common.Protocol.JobReceipt.Types.Action;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Topics;

/// <summary>
/// A worker such as a script over HTTP. It uses each receipt several times, late and in any way, and never looks at
/// the outcome.
/// </summary>
internal sealed class CarelessWorker(TopicCaller caller, string topic)
{
    /// <summary>Takes jobs for as long as the workload runs.</summary>
    public void Think()
    {
        if (!caller.IsRunning)
            return;
        TopicStep take = StepOf(Kind.Take);
        take.Count = (uint)(1 + caller.Random.Next(3));
        take.LeaseMs = TopicLimits.LeaseMsMin;
        take.TakesSuspect = true;
        caller.Write(TopicCommand.Write(take), reply =>
        {
            caller.After(150_000, Think);
            if (reply is not { Results: [{ Jobs.Count: > 0 } taken] })
                return;
            for (int uses = caller.Random.Next(4); uses > 0; uses--)
                caller.After(caller.Random.Pick([5_000.0, 200_000]), () => Settle(taken));
        });
    }

    private TopicStep StepOf(Kind kind) => new() { Kind = kind, Topic = topic, Consumer = WorkerProgram.Consumer };

    private void Settle(TopicResult taken)
    {
        JobAction action = caller.Random.Pick([JobAction.Ack, JobAction.Ack, JobAction.Release, JobAction.Extend]);
        TopicStep settle = StepOf(Kind.Settle);
        List<TopicStep> steps = [settle];
        // It is too long and no text, and is also sent where it has no meaning.
        ByteString error = ByteString.CopyFrom([.. Enumerable.Repeat((byte)0xff, 40)]);
        foreach (JobReceipt receipt in taken.Jobs.Skip(caller.Random.Next(taken.Jobs.Count)).Select(job => job.Receipt))
        {
            settle.Receipts.Add(new JobReceipt(receipt) { Action = action, AfterMs = 300, Error = error });
            string stream =
                TopicMember.EffectsOf(caller.Ledger.Find(taken.TopicId), settle.Consumer, (int)receipt.Partition);
            // Also before the acknowledgement, which must then undo nothing when it fails.
            if (action == JobAction.Ack)
                steps.Insert(caller.Random.Next(2), WorkerProgram.EffectOf(stream, receipt));
        }
        caller.Write(TopicCommand.Write(steps), _ => { });
    }
}
