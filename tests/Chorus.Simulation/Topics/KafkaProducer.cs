using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Verdict = Chorus.Common.Protocol.KafkaBatchResult.Types.Verdict;

namespace Chorus.Simulation.Topics;

/// <summary>
/// An idempotent producer of Kafka whose batches reach the log by several doors, so in any order. Now and then it
/// takes a new epoch or a new id, while its old batches are still under way.
/// </summary>
internal sealed class KafkaProducer(TopicCaller caller)
{
    private const string Topic = TopicOperator.Events;
    private const int WindowBatches = 5;

    private readonly List<KafkaBatch> _sent = [];

    // All but the count of the next batch; null while it has no id.
    private KafkaBatch? _next;
    private uint _partition;

    /// <summary>Whether all that it still wants published is acknowledged.</summary>
    public bool IsIdle => _sent.Count == 0;

    /// <summary>Goes on for as long as the workload runs.</summary>
    public void Think()
    {
        if (!caller.IsRunning)
            return;
        if (_next is null || caller.Random.Chance(0.03))
        {
            Restart();
            return;
        }
        if (caller.Random.Chance(0.04))
        {
            _sent.Clear();
            (_next.Epoch, _next.Sequence) = (_next.Epoch + 1, 0);
        }
        for (int i = caller.Random.Pick([1, 1, 3]); i > 0 && _sent.Count < WindowBatches; i--)
        {
            var batch = new KafkaBatch(_next) { Count = 1 + (uint)caller.Random.Next(3) };
            (_next.Sequence, uint partition) = (_next.Sequence + batch.Count, _partition);
            _sent.Add(batch);
            caller.After(caller.Random.Pick([1.0, 1, 50_000]), () => Send(partition, batch));
        }
        caller.After(60_000, Think);
    }

    private static IEnumerable<TopicMessage> MessagesOf(KafkaBatch batch) => Enumerable.Range(1, (int)batch.Count)
        .Select(i => TopicLedger.MessageOf($"{batch.Producer:x}.{batch.Epoch}", batch.Sequence + i, 20));

    private void Restart()
    {
        _sent.Clear();
        _next = null;
        caller.Write(TopicCommand.Write(new TopicStep { Kind = Kind.NewProducer, Topic = "ids" }), reply =>
        {
            _partition = (uint)caller.Random.Next(caller.Ledger.Find(Topic)?.Partitions.Length ?? 1);
            if (reply is not null)
                _next = new KafkaBatch { Producer = reply.Results[0].Producer };
            caller.After(20_000, Think);
        });
    }

    // The batch that follows may share the command.
    private void Send(uint partition, KafkaBatch batch)
    {
        KafkaBatch[] batches =
            [batch, .. _sent.SkipWhile(one => !one.Equals(batch)).Skip(1).Take(caller.Random.Next(2))];
        var step = new TopicStep
        {
            Kind = Kind.Append,
            Topic = Topic,
            Partition = partition,
            Batches = { batches },
            Messages = new TopicMessages { Messages = { batches.SelectMany(MessagesOf) } }.ToByteString(),
        };
        bool isOldest = _sent.IndexOf(batch) == 0;
        caller.Write(TopicCommand.Write(step), reply =>
        {
            TopicResult? result = reply is { Failure: Failure.None } ? reply.Results[0] : null;
            if (result?.Batches[0].Verdict is Verdict.Appended or Verdict.Repeated)
                Acknowledge(batch, result);
            else if (_sent.Contains(batch) && isOldest && (caller.IsRunning ? result is not null : reply is not null))
            {
                // The ledger has checked that this refusal is right. A real client reports it.
                _sent.Clear();
                _next = null;
            }
            else if (_sent.Contains(batch))
                caller.After(30_000, () => Send(partition, batch));
        });
    }

    private void Acknowledge(KafkaBatch batch, TopicResult result)
    {
        IEnumerable<TopicMessage> stored = caller.Ledger.Find(result.TopicId).Partitions[result.Partition].Messages
            .Skip((int)result.Batches[0].Offset).Take((int)batch.Count).Select(one => one.Message);
        if (!stored.SequenceEqual(MessagesOf(batch)))
            throw new Violation("a producer is told the right offset", $"{batch} is not at {result.Batches[0].Offset}");
        // The batches before it are stored, too.
        _sent.RemoveRange(0, _sent.IndexOf(batch) + 1);
    }
}
