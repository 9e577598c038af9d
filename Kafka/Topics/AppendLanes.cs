using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Wire;
using Verdict = Chorus.Common.Protocol.KafkaBatchResult.Types.Verdict;

namespace Chorus.Kafka.Topics;

/// <summary>What became of a batch: its first offset, or -1 with an error.</summary>
internal readonly record struct Appended(KafkaOutcome Outcome, long Offset = -1);

/// <summary>
/// Sends the batches of one connection to the store. Commands can overtake each other, so each partition has one under
/// way; the batches that arrive meanwhile share the next. Thread-safe.
/// </summary>
internal sealed class AppendLanes
{
    // Less than a client has in flight, so that it has the next command's batches ready when one ends.
    private const int SharedBytesMax = 5 << 19;

    private readonly Dictionary<(string Topic, int Partition), Queue<Waiting>> _lanes = [];
    private readonly AwaitedRetries _retries = new();

    /// <summary>Queues a batch, and disposes of its messages when they are sent.</summary>
    public Task<Appended> AppendAsync(
        ICommandClient client, MemoryBudget budget, (string Topic, int Partition) lane, KafkaBatch batch,
        PooledBuffer messages)
    {
        var waiting = new Waiting(batch, messages);
        if (TopicMutants.AppendsOvertake)
        {
            _ = SendAsync(client, budget, lane, [waiting]);
            return waiting.Done.Task;
        }
        bool isIdle;
        lock (_lanes)
        {
            if (isIdle = !_lanes.TryGetValue(lane, out Queue<Waiting>? queue))
                _lanes[lane] = queue = new Queue<Waiting>();
            queue!.Enqueue(waiting);
        }
        if (isIdle)
            _ = RunAsync(client, budget, lane);
        return waiting.Done.Task;
    }

    private static Appended Of(KafkaBatchResult result) => result.Verdict switch
    {
        Verdict.Appended or Verdict.Repeated => new(default, (long)result.Offset),
        Verdict.StaleEpoch => new(new(KafkaError.InvalidProducerEpoch, "the producer has a newer epoch")),
        Verdict.OutOfOrder => new(new(KafkaError.OutOfOrderSequenceNumber, "an earlier batch is not stored")),
        Verdict.Full => new(new(
            KafkaError.KafkaStorageError,
            "the topic is full of messages that are not consumed yet; run its consumers, or raise its size")),
        _ => new(new(KafkaError.NotEnoughReplicas, "too many idempotent producers have begun within ten minutes")),
    };

    // Only error 7 leaves open whether the batch is stored. Clients retry after all but error 3.
    private static KafkaOutcome FailureOf(in ClientResult result) => result.Code switch
    {
        // An APPEND has no other condition.
        Code.ConditionFailed =>
            new(KafkaError.UnknownTopicOrPartition, TopicReply.Parser.ParseFrom(result.Payload.Span).Message),
        Code.NotLeader => new(KafkaError.NotLeaderOrFollower, result.Message),
        Code.DiskFull => new(KafkaError.KafkaStorageError, result.Message),
        // The batch is valid, so the last two come from a leader that is not upgraded yet.
        Code.Overloaded or Code.Refused or Code.BadRequest or Code.TooLarge =>
            new(KafkaError.NotEnoughReplicas, result.Message),
        _ => new(KafkaError.RequestTimedOut, result.Message),
    };

    private async Task SendAsync(
        ICommandClient client, MemoryBudget budget, (string Topic, int Partition) lane, List<Waiting> batches)
    {
        var step = new TopicStep
        {
            Kind = TopicStep.Types.Kind.Append,
            Topic = lane.Topic,
            Partition = (uint)lane.Partition,
            Batches = { batches.Select(one => one.Batch) },
        };
        using var command = new PooledBuffer(budget);
        TopicCommand.BeginWrite(command, step, batches.Sum(one => one.Messages.Length));
        foreach (PooledBuffer messages in batches.Select(one => one.Messages))
        {
            messages.Written.Span.CopyTo(command.Append(messages.Length));
            messages.Dispose();
        }
        ClientResult result = await client.WriteAsync(command.Written).ConfigureAwait(false);
        TopicResult? results = result.IsOk ? TopicReply.Parser.ParseFrom(result.Payload.Span).Results[0] : null;
        for (int i = 0; i < batches.Count; i++)
        {
            Appended outcome = results is null ? new Appended(FailureOf(result)) : Of(results.Batches[i]);
            batches[i].Done.SetResult(_retries.Note(lane, batches[i].Batch, outcome));
        }
    }

    private async Task RunAsync(ICommandClient client, MemoryBudget budget, (string, int) lane)
    {
        while (TakeBatches(lane) is { Count: > 0 } batches)
        {
            try
            {
                await SendAsync(client, budget, lane, batches).ConfigureAwait(false);
            }
            catch (Exception error)
            {
                foreach (Waiting batch in batches)
                {
                    batch.Messages.Dispose();
                    batch.Done.TrySetException(error);
                }
            }
        }
    }

    // A lane without batches ends.
    private List<Waiting> TakeBatches((string, int) lane)
    {
        List<Waiting> batches = [];
        lock (_lanes)
        {
            Queue<Waiting> queue = _lanes[lane];
            for (int bytes = 0; batches.Count < TopicLimits.AppendBatchesMax && queue.TryPeek(out Waiting? next);)
            {
                if ((bytes += next.Messages.Length) > SharedBytesMax && batches.Count > 0)
                    break;
                batches.Add(queue.Dequeue());
            }
            if (batches.Count == 0)
                _lanes.Remove(lane);
        }
        return batches;
    }

    private sealed record Waiting(KafkaBatch Batch, PooledBuffer Messages)
    {
        public TaskCompletionSource<Appended> Done { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
