using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Topics;

/// <summary>Gives the shared consumer an order while its workers run, and now and then another one, or none.</summary>
/// <param name="caller">Its connection.</param>
/// <param name="topic">The topic of the shared consumer.</param>
/// <param name="order">The order that it has most of the time.</param>
internal sealed class OrderOperator(TopicCaller caller, string topic, JobOrder order)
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
        if (caller.Ledger.Find(topic)?.Queues.GetValueOrDefault(step.Consumer)?.Order != order)
            step.Kind = order.ShareKind();
        else if (!caller.Random.Chance(0.1))
            step.Kind = Kind.Share;
        else
            step.Kind = order == JobOrder.Key ? caller.Random.Pick([Kind.EndByKey, Kind.ShareFifo]) : Kind.EndFifo;
        return TopicCommand.Write(step);
    }
}
