using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Wire;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Verdict = Chorus.Common.Protocol.TransactionReply.Types.Verdict;

namespace Chorus.Kafka.Topics;

/// <summary>What became of one attempt to stage a batch.</summary>
/// <param name="Result">What its producer would be told.</param>
/// <param name="Reply">Null if the state has not answered.</param>
/// <param name="IsFinal">Whether the batch is refused for good.</param>
internal readonly record struct StageResult(Appended Result, TransactionReply? Reply = null, bool IsFinal = false);

/// <summary>The commands and queries behind a transactional Produce. Thread-safe.</summary>
/// <param name="client">The way to the store.</param>
/// <param name="appends">Knows the rules of the topics.</param>
/// <param name="budget">Counts the commands that are under way.</param>
internal sealed class StageStore(ICommandClient client, AppendStore appends, MemoryBudget budget)
{
    /// <inheritdoc cref="AppendStore.RulesOfAsync"/>
    public ValueTask<(ProduceRules? Rules, KafkaOutcome Failure)> RulesOfAsync(string topic) =>
        appends.RulesOfAsync(topic);

    /// <summary>Makes the command for a batch, and disposes of its messages.</summary>
    public PooledBuffer Encode(StageTarget target, Lane lane, ProducedBatch batch)
    {
        using PooledBuffer messages = batch.Messages;
        bool isCompressed = batch.Excess.HasFlag(BatchExcess.Divided) || CompressedBatch.Begins(messages.Written.Span);
        var step = new TopicStep
        {
            Kind = isCompressed ? Kind.StageCompressed : Kind.Stage,
            Topic = lane.Topic,
            Partition = (uint)lane.Partition,
            Batches = { batch.Header },
            Stage = target,
        };
        var command = new PooledBuffer(budget);
        TopicCommand.BeginWrite(command, step, messages.Length);
        messages.Written.Span.CopyTo(command.Append(messages.Length));
        return command;
    }

    /// <summary>Sends such a command before it first waits.</summary>
    public async Task<StageResult> SendAsync(StageTarget target, Lane lane, KafkaBatch batch, PooledBuffer command)
    {
        string id = target.TransactionalId;
        ClientResult result = await client.WriteAsync(command.Written).ConfigureAwait(false);
        if (result.IsOk)
            return ResultOf(id, TopicReply.Parser.ParseFrom(result.Payload.Span).Results[0].Staged);
        if (TransactionOutcomes.IsLasting(result) || result.Code == Code.DiskFull)
        {
            KafkaOutcome refusal = TransactionOutcomes.RefusalOf(id, result);
            return await RefuseAsync(target, lane, batch, refusal).ConfigureAwait(false);
        }
        return new(new Appended(AppendStore.FailureOf(result)));
    }

    /// <summary>Refuses a batch for good, unless an earlier attempt has staged it.</summary>
    public async Task<StageResult> RefuseAsync(StageTarget target, Lane lane, KafkaBatch batch, KafkaOutcome refusal)
    {
        string id = target.TransactionalId;
        var query = new TransactionQuery
        {
            Producer = new ProducerEpoch { Id = batch.Producer, Epoch = batch.Epoch },
            Batch = new()
            {
                Topic = lane.Topic,
                Partition = (uint)lane.Partition,
                Sequence = batch.Sequence,
                Count = batch.Count,
                Fingerprint = target.Fingerprint,
            },
        };
        ClientResult result = await client.ReadAsync(TransactionRules.Query(id, query)).ConfigureAwait(false);
        if (result.Code == Code.BadRequest)
            return new(new Appended(refusal), IsFinal: true);
        if (!result.IsOk)
            return new(new Appended(new(KafkaError.NotLeaderOrFollower, result.Message)));
        TransactionReply reply = TransactionReply.Parser.ParseFrom(result.Payload.Span);
        return reply is { Verdict: Verdict.Ok, HasOffset: false }
            ? new(new Appended(refusal), reply, IsFinal: true)
            : ResultOf(id, reply);
    }

    private static StageResult ResultOf(string id, TransactionReply reply)
    {
        if (reply.Verdict == Verdict.Ok)
            return new(new Appended(default, (long)reply.Offset), reply);
        KafkaOutcome outcome = TransactionOutcomes.WithOldFencing(TransactionOutcomes.Of(id, reply));
        return new(new Appended(outcome), reply, IsFinal: reply.Verdict is not (Verdict.Stale or Verdict.OutOfOrder));
    }
}
