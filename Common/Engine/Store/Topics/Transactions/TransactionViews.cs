using Chorus.Common.Protocol;
using IdState = Chorus.Common.Protocol.TransactionDescription.Types.State;
using Outcome = Chorus.Common.Protocol.TransactionalIdInfo.Types.Outcome;

namespace Chorus.Common.KeyValue;

/// <summary>Describes transactional ids for Kafka's tools and for <c>Client</c>.</summary>
internal static class TransactionViews
{
    /// <summary>Most ids in one <see cref="TransactionList"/>.</summary>
    public const int ListedMax = 4_096;

    /// <summary>Answers a KAFKA_TRANSACTION_LIST.</summary>
    public static TransactionList List(TransactionTable table, string prefix, TransactionListQuery query)
    {
        TransactionalId[] found =
        [
            .. (query.WithIdle ? table.Ids : table.Open)
                .Where(id => id.Info.Name.StartsWith(prefix, StringComparison.Ordinal))
                .Where(id => string.CompareOrdinal(id.Info.Name, query.After) > 0)
                .OrderBy(id => id.Info.Name, StringComparer.Ordinal)
                .Take(ListedMax + 1),
        ];
        return new() { Transactions = { found.Take(ListedMax).Select(Describe) }, HasMore = found.Length > ListedMax };
    }

    /// <summary>Describes an id, or the lack of one.</summary>
    public static TransactionDescription DescribeWithTopics(TopicState state, TransactionalId? id)
    {
        TransactionDescription description = id is null ? new() : Describe(id);
        description.Topics.Add(
            from key in id?.Open?.Partitions ?? []
            group (int)key.Number by key.Files into numbers
            let topic = state.FindByFiles(numbers.Key)
            where topic is not null
            select new TransactionDescription.Types.Topic { Name = topic.Name, Partitions = { numbers.Order() } });
        return description;
    }

    /// <summary>The transactional producers that have written to a topic.</summary>
    public static IEnumerable<ActiveProducers.Types.Entry> ProducersOf(TransactionTable table, Topic topic) =>
        from id in table.Ids
        from sequence in id.Sequences
        where sequence.Key.Files == topic.Files
        select new ActiveProducers.Types.Entry
        {
            Partition = sequence.Key.Number,
            Producer = id.Info.Producer.Clone(),
            NextSequence = sequence.Value,
            UsedMicros = id.Info.UsedMicros,
            InTransaction = id.Open?.Partitions.Contains(sequence.Key) == true,
        };

    private static TransactionDescription Describe(TransactionalId id) => new()
    {
        TransactionalId = id.Info.Name,
        State = id.Info.Outcome switch
        {
            _ when id.Open is not null => IdState.Ongoing,
            Outcome.None => IdState.Empty,
            Outcome.Committed => IdState.CompleteCommit,
            _ => IdState.CompleteAbort,
        },
        Producer = id.Info.Producer,
        TimeoutMs = id.Info.TimeoutMs,
        UsedMicros = id.Info.UsedMicros,
        BeginMicros = id.Info.BeginMicros,
        Bytes = (ulong)(id.Open?.Bytes ?? 0),
        HasOffsets = id.Open?.Offsets.Count > 0,
        PartitionCount = (uint)(id.Open?.Partitions.Count ?? 0),
    };
}
