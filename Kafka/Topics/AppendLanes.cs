using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Verdict = Chorus.Common.Protocol.KafkaBatchResult.Types.Verdict;

namespace Chorus.Kafka.Topics;

/// <summary>A partition, as one connection writes to it.</summary>
internal readonly record struct Lane(string Topic, int Partition);

/// <summary>What became of a batch: its first offset, or -1 with an error.</summary>
internal readonly record struct Appended(KafkaOutcome Outcome, long Offset = -1)
{
    public bool IsStored => Outcome.Error == KafkaError.None;

    /// <summary>Whether it has failed because the table of producers is full.</summary>
    public bool IsCrowdedOut { get; init; }
}

/// <summary>A checked batch of a Produce.</summary>
/// <param name="Header">The number of its messages, and their producer.</param>
/// <param name="Messages">A serialized <see cref="TopicMessages"/>, or a <see cref="CompressedBatch"/>.</param>
/// <param name="WireBytes">Its length as the producer sent it.</param>
internal sealed record ProducedBatch(KafkaBatch Header, PooledBuffer Messages, int WireBytes)
{
    /// <summary>The same as a <see cref="CompressedBatch"/>, until the rules of the topic have chosen a form.</summary>
    public PooledBuffer? Compressed { get; init; }
}

/// <summary>
/// Sends the batches of one connection to the store. Commands can overtake each other, so each partition has one under
/// way; the batches that arrive meanwhile share the next. Thread-safe.
/// </summary>
internal sealed class AppendLanes
{
    // Less than a client has in flight, so that it has the next command's batches ready when one ends.
    private const int SharedBytesMax = 5 << 19;

    private static readonly Appended Unconfirmed = new(new(
        KafkaError.NotEnoughReplicas, "the producer's earlier batches are not here; it goes on when it retries"));

    private readonly Dictionary<Lane, Queue<Waiting>> _lanes = [];
    private readonly ProducerOrder _order = new();

    // Not "out of order": librdkafka would begin a new epoch, and repeat in it batches that may be stored already.
    private static Appended Behind => new(new(
        KafkaClientMutants.FollowersOutOfOrder ? KafkaError.OutOfOrderSequenceNumber : KafkaError.NotEnoughReplicas,
        "an earlier batch has failed, and must be sent again first"));

    /// <summary>Queues a batch, and disposes of its messages when they are no longer needed.</summary>
    public Task<Appended> AppendAsync(AppendStore store, Lane lane, ProducedBatch batch)
    {
        var waiting = new Waiting(batch);
        if (TopicMutants.AppendsOvertake)
        {
            _ = SendAsync(store, lane, [waiting]);
            return waiting.Done.Task;
        }
        bool isIdle;
        lock (_lanes)
        {
            isIdle = !_lanes.TryGetValue(lane, out Queue<Waiting>? queue);
            _lanes[lane] = queue ??= new Queue<Waiting>();
            queue.Enqueue(waiting);
        }
        if (isIdle)
            _ = RunAsync(store, lane);
        return waiting.Done.Task;
    }

    private async Task RunAsync(AppendStore store, Lane lane)
    {
        while (TakeBatches(lane) is { Count: > 0 } batches)
        {
            try
            {
                await SendAsync(store, lane, batches).ConfigureAwait(false);
            }
            catch (Exception error)
            {
                foreach (Waiting waiting in batches)
                {
                    waiting.Batch.Messages.Dispose();
                    waiting.Done.TrySetException(error);
                }
            }
        }
    }

    private async Task SendAsync(AppendStore store, Lane lane, List<Waiting> batches)
    {
        (ProduceRules? rules, KafkaOutcome failure) = await store.RulesOfAsync(lane.Topic).ConfigureAwait(false);
        List<Waiting> accepted = [];
        foreach (Waiting waiting in batches)
        {
            KafkaOutcome refusal = rules?.Enforce(waiting.Batch) ?? failure;
            if (refusal.Error != KafkaError.None)
                End(lane, waiting, new Appended(refusal));
            else if (_order.IsBehindFailure(lane, waiting.Header) && waiting != batches[0])
                End(lane, waiting, Behind);
            else
                accepted.Add(waiting);
        }
        if (accepted.Count == 0)
            return;
        if (!_order.IsNext(lane, accepted[0].Header))
        {
            // Several come here only if the order has forgotten their producer meanwhile.
            foreach (Waiting waiting in accepted)
                End(lane, waiting, await CheckAndSendAsync(store, lane, waiting.Batch).ConfigureAwait(false));
            return;
        }
        Appended[] results = await store
            .AppendAsync(Kind.Append, lane, [.. accepted.Select(one => one.Batch)], keepsMessages: false)
            .ConfigureAwait(false);
        // Such a batch is out of order only if the store has lost others. The retry will find out why.
        foreach ((Waiting waiting, Appended result) in accepted.Zip(results))
            End(lane, waiting, IsOutOfOrder(result) ? Unconfirmed : result);
    }

    // For a batch that follows none that this connection has stored.
    private async Task<Appended> CheckAndSendAsync(AppendStore store, Lane lane, ProducedBatch batch)
    {
        (KafkaBatchResult? check, KafkaOutcome failure) = await store.CheckAsync(lane, batch).ConfigureAwait(false);
        if (check is null)
            return new Appended(failure);
        bool isLost = check.Verdict == Verdict.HistoryLost;
        if (!isLost && check.Verdict != Verdict.Appended)
            return AppendStore.ResultOf(check);
        // Java's producer may still have an earlier batch under way to another broker, but retries only its oldest.
        if (isLost && !_order.IsRetry(lane, batch.Header) && !KafkaClientMutants.FirstAttemptsResume)
            return Unconfirmed;
        Appended[] results = await store.AppendAsync(Kind.Append, lane, [batch], isLost).ConfigureAwait(false);
        // Tried second, because it needs command version 5.
        if (isLost && IsOutOfOrder(results[0]) && !KafkaClientMutants.ProducersNeverResume)
            results = await store.AppendAsync(Kind.Resume, lane, [batch], keepsMessages: false).ConfigureAwait(false);
        return results[0];
    }

    private static bool IsOutOfOrder(Appended result) => result.Outcome.Error == KafkaError.OutOfOrderSequenceNumber;

    private void End(Lane lane, Waiting waiting, Appended result)
    {
        bool isInDoubt = IsOutOfOrder(result) || result == Unconfirmed;
        if (isInDoubt && _order.IsBehindFailure(lane, waiting.Header))
            result = Behind;
        _order.Note(lane, waiting.Header, result.IsStored);
        waiting.Batch.Messages.Dispose();
        waiting.Done.SetResult(result);
        if (!result.IsStored)
            EndFollowers(lane, waiting.Header);
    }

    // They cannot be stored before the failed batch, and each would wait for the store in turn to learn that.
    private void EndFollowers(Lane lane, KafkaBatch failed)
    {
        lock (_lanes)
        {
            Queue<Waiting>? queue = _lanes.GetValueOrDefault(lane);
            while (queue?.TryPeek(out Waiting? next) == true && ProducerOrder.Precedes(failed, next.Header))
            {
                queue.Dequeue();
                next.Batch.Messages.Dispose();
                next.Done.SetResult(Behind);
            }
        }
    }

    // Batches that certainly follow each other, or one that must be checked. A lane without batches ends.
    private List<Waiting> TakeBatches(Lane lane)
    {
        lock (_lanes)
        {
            Queue<Waiting> queue = _lanes[lane];
            if (!queue.TryDequeue(out Waiting? first))
            {
                _lanes.Remove(lane);
                return [];
            }
            List<Waiting> batches = [first];
            int countMax = _order.IsNext(lane, first.Header) ? TopicLimits.AppendBatchesMax : 1;
            int bytes = first.Batch.Messages.Length;
            while (batches.Count < countMax && queue.TryPeek(out Waiting? next))
            {
                bytes += next.Batch.Messages.Length;
                bool follows = next.Header.Producer == 0 || ProducerOrder.AreAdjacent(batches[^1].Header, next.Header);
                if (bytes > SharedBytesMax || !follows)
                    break;
                batches.Add(queue.Dequeue());
            }
            return batches;
        }
    }

    private sealed class Waiting(ProducedBatch batch)
    {
        public ProducedBatch Batch => batch;

        public KafkaBatch Header => batch.Header;

        public TaskCompletionSource<Appended> Done { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
