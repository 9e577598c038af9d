using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Verdict = Chorus.Common.Protocol.KafkaBatchResult.Types.Verdict;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Sends the batches of one connection to the store. Commands can overtake each other, so each partition has one under
/// way; the batches that arrive meanwhile share the next. Only a backlog goes through an <see cref="AppendWindow"/>.
/// Thread-safe.
/// </summary>
internal sealed class AppendLanes
{
    // Less than a client has in flight, so that it has the next command's batches ready when one ends.
    private static int SharedBytesMax => ScaledLimits.Current.SharedAppendBytesMax;

    private static int BacklogBytesMin => SharedBytesMax / 2;

    // The commands of more lanes overlap anyway, and each window takes an entry in the table of producers.
    private const int WindowLanesMax = 2;

    private static readonly Appended Unconfirmed = new(new(
        KafkaError.NotEnoughReplicas, "the producer's earlier batches are not here; it goes on when it retries"));

    // Java's producer has numbered the batch anew meanwhile. A former leader of Kafka would also let it retry.
    private static readonly Appended Overtaken = new(new(
        KafkaError.NotEnoughReplicas, "the producer has begun a newer epoch on another connection"));

    private readonly Dictionary<Lane, Queue<WaitingBatch>> _lanes = [];
    private readonly ProducerOrder _order = new();

    // The producer id for windows of batches that have none, and its last epoch.
    private ulong _ownProducer;
    private uint _ownEpoch;
    private bool _wasCrowdedOut;

    // Not "out of order": librdkafka would begin a new epoch, and repeat in it batches that may be stored already.
    private static Appended Behind => new(new(
        KafkaError.NotEnoughReplicas, "an earlier batch has failed, and must be sent again first"));

    /// <summary>Queues a batch, and disposes of its messages when they are no longer needed.</summary>
    public Task<Appended> AppendAsync(AppendStore store, Lane lane, ProducedBatch batch)
    {
        var waiting = new WaitingBatch(batch);
        bool isIdle;
        lock (_lanes)
        {
            isIdle = !_lanes.TryGetValue(lane, out Queue<WaitingBatch>? queue);
            _lanes[lane] = queue ??= new Queue<WaitingBatch>();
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
                Appended last = await batches[^1].Done.Task.ConfigureAwait(false);
                if (last.IsStored && await TryOpenWindowAsync(store, lane).ConfigureAwait(false) is { } window)
                    await SendBacklogAsync(store, lane, window).ConfigureAwait(false);
            }
            catch (Exception error)
            {
                Fail(batches, error);
            }
        }
    }

    private static void Fail(IEnumerable<WaitingBatch> batches, Exception error)
    {
        foreach (WaitingBatch waiting in batches)
        {
            waiting.Batch.Messages.Dispose();
            waiting.Done.TrySetException(error);
        }
    }

    private async ValueTask<AppendWindow?> TryOpenWindowAsync(AppendStore store, Lane lane)
    {
        if (!store.HasSpareMemory || FirstOfBacklog(lane) is not { } first || !_order.IsNext(lane, first))
            return null;
        if (first.Producer != 0)
            return new AppendWindow(store, lane, own: null);
        if (_wasCrowdedOut)
            return null;
        ulong producer = _ownProducer != 0 ? _ownProducer : await store.NewProducerAsync(lane).ConfigureAwait(false);
        if (producer == 0)
            return null;
        _ownProducer = producer;
        var own = new KafkaBatch { Producer = producer, Epoch = Interlocked.Increment(ref _ownEpoch) };
        return new AppendWindow(store, lane, own);
    }

    // Goes on until the backlog is gone or a batch fails. What is not stored then waits again, ahead of all others.
    private async Task SendBacklogAsync(AppendStore store, Lane lane, AppendWindow window)
    {
        try
        {
            while (true)
            {
                (ProduceRules? rules, _) = await store.RulesOfAsync(lane.Topic).ConfigureAwait(false);
                while (rules is not null && window.HasRoom && TakeBacklog(lane, window.Last) is [_, ..] batches)
                    window.Send(batches, rules);
                if (window.IsEmpty)
                    break;
                // The followers of a failed batch stay queued: it may be stored after all, as its successor can show.
                foreach ((WaitingBatch waiting, Appended result) in await window.ReceiveAsync().ConfigureAwait(false))
                    EndAlone(lane, waiting, result);
            }
        }
        catch (Exception error)
        {
            Fail(window.Open, error);
            return;
        }
        _wasCrowdedOut |= window.WasCrowdedOut;
        if (!window.Open.Any())
            return;
        lock (_lanes)
            _lanes[lane] = new Queue<WaitingBatch>([.. window.Open, .. _lanes[lane]]);
    }

    private async Task SendAsync(AppendStore store, Lane lane, List<WaitingBatch> batches)
    {
        (ProduceRules? rules, KafkaOutcome failure) = await store.RulesOfAsync(lane.Topic).ConfigureAwait(false);
        List<WaitingBatch> accepted = [];
        foreach (WaitingBatch waiting in batches)
        {
            KafkaOutcome refusal = rules?.Enforce(waiting.Batch) ?? failure;
            if (rules is null)
                End(lane, waiting, new Appended(failure));
            else if (refusal.Error != KafkaError.None)
                End(lane, waiting, await RefuseAsync(store, lane, waiting.Batch, refusal).ConfigureAwait(false));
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
            foreach (WaitingBatch waiting in accepted)
                End(lane, waiting, await CheckAndSendAsync(store, lane, waiting.Batch).ConfigureAwait(false));
            return;
        }
        Appended[] results = await store
            .AppendAsync(Kind.Append, lane, [.. accepted.Select(one => one.Batch)], keepsMessages: false)
            .ConfigureAwait(false);
        // Such a batch is out of order only if the store has lost others. The retry will find out why.
        foreach ((WaitingBatch waiting, Appended result) in accepted.Zip(results))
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
        if (isLost && !_order.IsRetry(lane, batch.Header))
            return Unconfirmed;
        Appended[] results = await store.AppendAsync(Kind.Append, lane, [batch], isLost).ConfigureAwait(false);
        if (isLost && IsOutOfOrder(results[0]))
            results = await store.AppendAsync(Kind.Resume, lane, [batch], keepsMessages: false).ConfigureAwait(false);
        if (!IsOutOfOrder(results[0]))
            return results[0];
        // A late copy of its successor may have been stored since the check, which makes this batch a repeat.
        (check, failure) = await store.CheckAsync(lane, batch).ConfigureAwait(false);
        return check?.Verdict switch
        {
            null => new Appended(failure),
            Verdict.Repeated or Verdict.StaleEpoch => AppendStore.ResultOf(check),
            Verdict.HistoryLost or Verdict.Forgotten => Unconfirmed,
            _ => results[0],
        };
    }

    // The batch may have passed the rules at an earlier attempt. librdkafka stops for good if it fails then, and its
    // successor is acknowledged.
    private static async Task<Appended> RefuseAsync(
        AppendStore store, Lane lane, ProducedBatch batch, KafkaOutcome refusal)
    {
        if (batch.Header.Producer == 0)
            return new Appended(refusal);
        (KafkaBatchResult? check, KafkaOutcome failure) = await store.CheckAsync(lane, batch).ConfigureAwait(false);
        if (check is null)
            return new Appended(failure);
        return check.Verdict == Verdict.Repeated ? AppendStore.ResultOf(check) : new Appended(refusal);
    }

    private static bool IsOutOfOrder(Appended result) => result.Outcome.Error == KafkaError.OutOfOrderSequenceNumber;

    private void End(Lane lane, WaitingBatch waiting, Appended result)
    {
        EndAlone(lane, waiting, result);
        if (!result.IsStored)
            EndFollowers(lane, waiting.Header);
    }

    private void EndAlone(Lane lane, WaitingBatch waiting, Appended result)
    {
        if (result.Outcome == AppendStore.StaleEpoch.Outcome && !_order.HasSeenLaterEpoch(lane, waiting.Header))
            result = Overtaken;
        bool isInDoubt = IsOutOfOrder(result) || result == Unconfirmed;
        if (isInDoubt && _order.IsBehindFailure(lane, waiting.Header))
            result = Behind;
        _order.Note(lane, waiting.Header, result.IsStored);
        waiting.Batch.Messages.Dispose();
        waiting.Done.SetResult(result);
    }

    // They cannot be stored before the failed batch, and each would wait for the store in turn to learn that.
    private void EndFollowers(Lane lane, KafkaBatch failed)
    {
        lock (_lanes)
        {
            Queue<WaitingBatch>? queue = _lanes.GetValueOrDefault(lane);
            while (queue?.TryPeek(out WaitingBatch? next) == true && ProducerOrder.Precedes(failed, next.Header))
            {
                queue.Dequeue();
                next.Batch.Messages.Dispose();
                next.Done.SetResult(Behind);
            }
        }
    }

    // Batches that certainly follow each other, or one that must be checked. A lane without batches ends.
    private List<WaitingBatch> TakeBatches(Lane lane)
    {
        lock (_lanes)
        {
            Queue<WaitingBatch> queue = _lanes[lane];
            if (queue.TryPeek(out WaitingBatch? first))
                return Take(queue, _order.IsNext(lane, first.Header) ? TopicLimits.AppendBatchesMax : 1);
            _lanes.Remove(lane);
            return [];
        }
    }

    // The next batches of a backlog, if they follow the last one of a window.
    private List<WaitingBatch> TakeBacklog(Lane lane, KafkaBatch? last)
    {
        lock (_lanes)
        {
            return FirstOfBacklog(lane) is { } first && (last is null || Follows(last, first))
                ? Take(_lanes[lane], TopicLimits.AppendBatchesMax)
                : [];
        }
    }

    private KafkaBatch? FirstOfBacklog(Lane lane)
    {
        lock (_lanes)
        {
            Queue<WaitingBatch> queue = _lanes[lane];
            long bytes = queue.Take(TopicLimits.AppendBatchesMax).Sum(waiting => (long)BytesOf(waiting));
            return _lanes.Count <= WindowLanesMax && bytes >= BacklogBytesMin ? queue.Peek().Header : null;
        }
    }

    private static List<WaitingBatch> Take(Queue<WaitingBatch> queue, int countMax)
    {
        List<WaitingBatch> batches = [queue.Dequeue()];
        int bytes = BytesOf(batches[0]);
        while (batches.Count < countMax && queue.TryPeek(out WaitingBatch? next))
        {
            bytes += BytesOf(next);
            if (bytes > SharedBytesMax || !Follows(batches[^1].Header, next.Header))
                break;
            batches.Add(queue.Dequeue());
        }
        return batches;
    }

    private static int BytesOf(WaitingBatch waiting) =>
        waiting.Batch.Excess == BatchExcess.None ? waiting.Batch.Messages.Length : SharedBytesMax;

    private static bool Follows(KafkaBatch first, KafkaBatch second) =>
        (first.Producer == 0 && second.Producer == 0) || ProducerOrder.AreAdjacent(first, second);
}
