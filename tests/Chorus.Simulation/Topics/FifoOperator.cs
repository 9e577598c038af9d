using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Topics;

/// <summary>Makes the shared consumer a FIFO queue while its workers run, and now and then undoes that.</summary>
/// <param name="caller">Its connection.</param>
/// <param name="topic">The topic of the shared consumer.</param>
internal sealed class FifoOperator(TopicCaller caller, string topic)
{
    /// <summary>Goes on for as long as the workload runs.</summary>
    public void Think()
    {
        if (!caller.IsRunning)
            return;
        caller.Write(NextCommand(), _ => caller.After(150_000, Think));
    }

    private byte[] NextCommand()
    {
        var step = new TopicStep { Topic = topic, Consumer = WorkerProgram.Consumer, Converts = true };
        if (caller.Ledger.Find(topic)?.Queues.GetValueOrDefault(step.Consumer) is not { IsFifo: true })
            step.Kind = Kind.ShareFifo;
        else
            step.Kind = caller.Random.Chance(0.1) ? Kind.EndFifo : Kind.Share;
        return TopicCommand.Write(step);
    }
}
