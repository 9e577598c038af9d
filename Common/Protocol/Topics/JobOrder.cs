using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Protocol;

/// <summary>Which jobs of a queue run one at a time, the oldest first.</summary>
internal enum JobOrder
{
    None,

    /// <summary>Those of each partition: a FIFO queue.</summary>
    Partition,

    /// <summary>Those of each key.</summary>
    Key,
}

/// <summary>How steps ask for a <see cref="JobOrder"/>, and how responses name it.</summary>
internal static class JobOrders
{
    /// <summary>The order of two flags, of which at most one is set.</summary>
    public static JobOrder Of(bool fifo, bool byKey) => (fifo, byKey) switch
    {
        (true, _) => JobOrder.Partition,
        (_, true) => JobOrder.Key,
        _ => JobOrder.None,
    };

    public static JobOrder Order(this SharedConsumer queue) => Of(queue.Fifo, queue.ByKey);

    public static JobOrder Order(this TopicResult take) => Of(take.Fifo, take.ByKey);

    public static JobOrder Order(this TopicPage page) => Of(page.Fifo, page.ByKey);

    public static JobOrder Order(this JobCounts jobs) => Of(jobs.Fifo is not null, jobs.ByKey is not null);

    /// <summary>What a SHARE or a TAKE of any kind asks for.</summary>
    public static JobOrder Order(this Kind kind) =>
        Of(kind is Kind.ShareFifo or Kind.TakeFifo, kind is Kind.ShareByKey or Kind.TakeByKey);

    /// <summary>Whether a worker that asks for this order may work on a queue.</summary>
    public static bool Accepts(this JobOrder asked, JobOrder ofQueue) => asked == JobOrder.None || asked == ofQueue;

    public static Kind ShareKind(this JobOrder order) => order switch
    {
        JobOrder.Partition => Kind.ShareFifo,
        JobOrder.Key => Kind.ShareByKey,
        _ => Kind.Share,
    };

    public static Kind TakeKind(this JobOrder order) => order switch
    {
        JobOrder.Partition => Kind.TakeFifo,
        JobOrder.Key => Kind.TakeByKey,
        _ => Kind.Take,
    };

    /// <summary>The flag of <c>Client consumer set</c> that makes such a queue.</summary>
    public static string Flag(this JobOrder order) => order switch
    {
        JobOrder.Partition => "-fifo",
        JobOrder.Key => "-order-by-key",
        _ => "-shared",
    };

    /// <summary>Why a worker ends that has asked for an order which its queue does not have.</summary>
    public static string RefusalText(this JobOrder asked, string topic, string consumer)
    {
        string lack = asked == JobOrder.Key ? "has no order by key" : "is not a FIFO queue";
        return $"consumer {consumer} of topic {topic} {lack}; choose another name, or run: Client consumer set {topic} "
            + $"{consumer} {asked.Flag()}";
    }
}
