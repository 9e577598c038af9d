using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Verdict = Chorus.Common.Protocol.TransactionReply.Types.Verdict;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Sends the transactional batches of one connection to the store, each at once and in its own command. The store
/// refuses a batch that has overtaken another, and one that may belong to an earlier transaction. Thread-safe.
/// </summary>
internal sealed class BatchStager(StageStore store)
{
    /// <summary>The result of a batch that is accepted when the client sends it again.</summary>
    public static readonly Appended Unconfirmed = new(new(
        KafkaError.NotEnoughReplicas, "this batch follows an abort or a failure; it goes on when it is retried"));

    // Producers and their partitions. Beyond it all are forgotten, which costs retries.
    private const int EntriesMax = TopicLimits.AllPartitionsMax + 1024;

    // Java's producer splits a batch that is too large, and retries at this error. librdkafka does neither.
    private static readonly KafkaOutcome BehindLargeBatch =
        new(KafkaError.OffsetNotAvailable, "an earlier batch of the transaction was too large");

    private readonly Lock _lock = new();
    private readonly Dictionary<(ulong Producer, uint Epoch), StagingOrder> _orders = [];
    private Task _lastSent = Task.CompletedTask;
    private Task _lastEnded = Task.CompletedTask;
    private int _entryCount;
    private long _missedCount;
    private Refusal? _refusal;

    /// <summary>The last transaction of which this connection has refused a part with error 44; 0 if none.</summary>
    public ulong TransactionAtLimit { get; set; }

    /// <summary>Stages a batch, and disposes of its messages. Calls must have the order of the requests.</summary>
    /// <param name="id">The transactional id.</param>
    /// <param name="lane">The partition.</param>
    /// <param name="batch">It has a producer.</param>
    /// <param name="place">That of its request.</param>
    /// <param name="fault">Why the port refuses it, as when its messages could not be read.</param>
    public async Task<Appended> StageAsync(
        string id, Lane lane, ProducedBatch batch, RequestPlace place, KafkaOutcome fault = default)
    {
        Attempt attempt = Begin(id, lane, batch.Header, place);
        try
        {
            StageResult result = await SendAsync(attempt, lane, batch, fault).ConfigureAwait(false);
            await attempt.PreviousEnded.ConfigureAwait(false);
            lock (_lock)
                return End(attempt.Arrival, result);
        }
        finally
        {
            batch.Messages.Dispose();
            attempt.Sent.TrySetResult();
            attempt.Ended.SetResult();
        }
    }

    /// <inheritdoc cref="StagingOrder.Offer"/>
    public void Offer(ProducerEpoch producer, RequestPlace place, ulong index)
    {
        lock (_lock)
            OrderOf(producer.Id, producer.Epoch).Offer(place, index, _missedCount);
    }

    /// <inheritdoc cref="StagingOrder.ControlIndex"/>
    public ulong ControlIndexOf(ProducerEpoch producer)
    {
        lock (_lock)
            return _orders.GetValueOrDefault((producer.Id, producer.Epoch))?.ControlIndex ?? 0;
    }

    /// <summary>The port has refused a batch without reading its header. Later ones must not take its place.</summary>
    public void NoteMissedBatch()
    {
        lock (_lock)
            _missedCount++;
    }

    private StagingOrder OrderOf(ulong producer, uint epoch)
    {
        if (_entryCount >= EntriesMax)
        {
            _orders.Clear();
            _entryCount = 0;
            _missedCount++;
        }
        if (_orders.TryGetValue((producer, epoch), out StagingOrder? order))
            return order;
        _entryCount++;
        return _orders[(producer, epoch)] = new StagingOrder();
    }

    private Attempt Begin(string id, Lane lane, KafkaBatch batch, RequestPlace place)
    {
        lock (_lock)
        {
            StagingOrder order = OrderOf(batch.Producer, batch.Epoch);
            BatchArrival arrival = order.Add(lane, batch, place, _missedCount, out BatchArrival? before);
            if (before is null)
                _entryCount++;
            var target = new StageTarget
            {
                TransactionalId = id,
                Index = arrival.Index,
                Resumes = arrival.IsRetry || arrival.IsFirstOpen,
            };
            var attempt = new Attempt(arrival, before, target, _lastSent, _lastEnded);
            _lastSent = attempt.Sent.Task;
            _lastEnded = attempt.Ended.Task;
            return attempt;
        }
    }

    private async Task<StageResult> SendAsync(Attempt attempt, Lane lane, ProducedBatch batch, KafkaOutcome fault)
    {
        StageTarget target = attempt.Target;
        if (fault.Error == KafkaError.None)
            target.Fingerprint = batch.ComputeFingerprint();
        (ProduceRules? rules, KafkaOutcome failure) = await store.RulesOfAsync(lane.Topic).ConfigureAwait(false);
        await attempt.PreviousSent.ConfigureAwait(false);
        if (rules is null)
            return new StageResult(new Appended(failure));
        KafkaOutcome refusal = fault.Error == KafkaError.None ? rules.Enforce(batch) : fault;
        if (refusal.Error != KafkaError.None)
        {
            attempt.Sent.SetResult();
            return await store.RefuseAsync(target, lane, batch.Header, refusal).ConfigureAwait(false);
        }
        using PooledBuffer command = store.Encode(target, lane, batch);
        Task<StageResult> sending = store.SendAsync(target, lane, batch.Header, command);
        attempt.Sent.SetResult();
        StageResult result = await sending.ConfigureAwait(false);
        if (result.Reply?.Verdict != Verdict.OutOfOrder)
            return result;
        // A busy leader may have put off the batch before it.
        await attempt.PreviousEnded.ConfigureAwait(false);
        bool hasOvertaken =
            attempt.Before is { IsStaged: true } before && ProducerOrder.AreAdjacent(before.Batch, batch.Header);
        return hasOvertaken ? await store.SendAsync(target, lane, batch.Header, command).ConfigureAwait(false) : result;
    }

    // In the order of the requests.
    private Appended End(BatchArrival arrival, StageResult staged)
    {
        (Appended result, TransactionReply? reply, bool isFinal) = staged;
        arrival.IsStaged = result.IsStored;
        if (reply is { ControlIndex: > 0 })
            OrderOf(arrival.Batch.Producer, arrival.Batch.Epoch).ControlIndex = reply.ControlIndex;
        if (result.IsStored)
            return result;
        if (isFinal)
        {
            _refusal = new Refusal(arrival, reply?.Transaction ?? 0, result.Outcome);
            if (result.Outcome.Error == KafkaError.PolicyViolation)
                TransactionAtLimit = _refusal.Transaction;
            return result;
        }
        if (reply?.Verdict == Verdict.Stale)
            arrival.OfferedIndex = reply.Index;
        bool isGap = reply?.Verdict == Verdict.OutOfOrder && arrival.IsRetry;
        // librdkafka sends nothing after a refusal, so its commit would wait for the retry until the timeout.
        if (result.Outcome.Error != KafkaError.RequestTimedOut && IsBehindRefusal(arrival, reply))
        {
            if (_refusal!.Outcome.Error != KafkaError.MessageTooLarge)
                return new(_refusal.Outcome with { Records = null });
            return isGap ? result : new(BehindLargeBatch);
        }
        return reply is null || isGap ? result : Unconfirmed;
    }

    private bool IsBehindRefusal(BatchArrival arrival, TransactionReply? reply)
    {
        if (_refusal is null)
            return false;
        if (!ProducerOrder.ShareEpoch(_refusal.Arrival.Batch, arrival.Batch))
            return false;
        // The refusal of a fenced producer names no transaction.
        return reply is null || _refusal.Transaction == 0
            ? !arrival.Place.FollowsResponseTo(_refusal.Arrival.Place)
            : reply.Transaction == _refusal.Transaction;
    }

    // The last batch that was refused for good.
    private sealed record Refusal(BatchArrival Arrival, ulong Transaction, KafkaOutcome Outcome);

    // Batches are sent in order, and end in order.
    private sealed record Attempt(
        BatchArrival Arrival, BatchArrival? Before, StageTarget Target, Task PreviousSent, Task PreviousEnded)
    {
        public TaskCompletionSource Sent { get; } = new();

        public TaskCompletionSource Ended { get; } = new();
    }
}
