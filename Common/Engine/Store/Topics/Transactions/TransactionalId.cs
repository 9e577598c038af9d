using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>What the state knows under one transactional id of Kafka's producers.</summary>
internal sealed class TransactionalId(TransactionalIdInfo info) : TopicEntry
{
    /// <summary>All that is replicated, except the sequences.</summary>
    public TransactionalIdInfo Info => info;

    /// <summary>The sequence that the next batch must have, in each partition where that is known.</summary>
    public Dictionary<PartitionKey, uint> Sequences { get; } = [];

    /// <summary>Null between two transactions.</summary>
    public OpenTransaction? Open { get; set; }

    /// <inheritdoc/>
    public override TopicRecord ToRecord()
    {
        TransactionalIdInfo whole = info.Clone();
        foreach ((PartitionKey key, uint next) in Sequences.OrderBy(one => (one.Key.Files, one.Key.Number)))
        {
            whole.Sequences.Add(
                new TransactionalIdInfo.Types.Sequence { Files = key.Files, Partition = key.Number, Next = next });
        }
        return new TopicRecord { TransactionalId = whole };
    }
}
