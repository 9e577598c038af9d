using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Transactions;
using Chorus.Kafka.Wire;
using Chorus.Simulation.Checks;
using Chorus.Simulation.KafkaClients;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Transactions;

/// <summary>
/// One process with a transactional producer. Like Java's, it may have batches under way to two brokers, and retries
/// only its oldest. Or, like librdkafka, it retries all at once, uses sequences again after an abort, and has
/// connections of their own for its batches.
/// </summary>
internal sealed class TransactionalClient(KafkaWorld world, TransactionLedger ledger, SeededRandom random, string id)
{
    private readonly int _timeoutMs = ledger.NewTimeoutMs();
    private readonly bool _isLikeJava = random.Chance(0.4);
    private readonly Route _control = new();
    private readonly Dictionary<Lane, uint> _sequences = [];
    private TransactionalProducer _producer = new(id, ProducerId: -1, Epoch: -1);
    private ProducerLink? _refusing;
    private Func<Task>? _deliverLateOffsets;

    /// <summary>What a port does for a request.</summary>
    public delegate Task<KafkaOutcome> Handler(ProducerLink link, RequestPlace place);

    /// <summary>Whether it was fenced or has crashed, so that a new process must take over.</summary>
    public bool HasEnded { get; private set; }

    private Route Batches => field ??= _isLikeJava || random.Chance(0.3) ? _control : new Route();

    /// <summary>Gets its first epoch, or the next.</summary>
    public async Task InitAsync()
    {
        TransactionalProducer asking = _producer;
        Dictionary<ProducerLink, TransactionalProducer> given = [];
        KafkaError error = await AskAsync(async (link, _) =>
        {
            (KafkaOutcome outcome, given[link]) = await link.Transactions.InitAsync(asking, _timeoutMs);
            return outcome;
        });
        HasEnded = error != KafkaError.None;
        _producer = given[_control.Link!];
        _sequences.Clear();
        ledger.NoteInitialized(_timeoutMs);
    }

    /// <summary>Runs a transaction, which it may also abort or abandon; true if it is known to be committed.</summary>
    public async Task<bool> TryCommitAsync(ModelTransaction transaction)
    {
        world.Trace.Add(id, $"begins {transaction}");
        _refusing = null;
        KafkaError error = await FillAsync(transaction);
        if (error == KafkaError.None && Happens(0.1))
            error = await RepeatWithOtherMessagesAsync(transaction);
        if (_refusing == _control.Link && !transaction.IsSpread && Happens(0.5))
            await CommitCarelesslyAsync(_refusing!);
        if (Happens(0.25))
            await world.DelayAsync(random.Chance(0.1) ? _timeoutMs * 1_200L : random.Exponential(50_000));
        HasEnded = Happens(0.04);
        if (HasEnded)
            return false;
        bool commits = transaction.WantsCommit = error == KafkaError.None && !Happens(0.15);
        TransactionalProducer producer = _producer;
        error = await AskAsync((link, place) => link.Transactions.EndAsync(producer, commits, place));
        world.Trace.Add(id, $"{(commits ? "commits" : "aborts")} {transaction}: {error}");
        if (error is not (KafkaError.None or KafkaError.ProducerFenced or KafkaError.InvalidProducerIdMapping))
            throw new Violation("only fencing, a timeout or a restore fails a commit", $"{transaction} gets {error}");
        if (error == KafkaError.None && commits != transaction.IsCommitted)
            throw new Violation("a producer is told the true outcome", $"not that of {transaction}");
        HasEnded = error == KafkaError.ProducerFenced;
        if (error == KafkaError.InvalidProducerIdMapping || (!HasEnded && !commits && Happens(0.2)))
            await InitAsync();
        return commits && error == KafkaError.None;
    }

    /// <summary>Sends a request until it gets an error that is not retriable, or none.</summary>
    public Task<KafkaError> AskAsync(Handler handler) => AskAsync(handler, _control);

    public Task<KafkaError> AskOnceAsync(Handler handler) => AskOnceAsync(handler, _control);

    private static bool IsRetriable(KafkaError error) => error is KafkaError.RequestTimedOut
        or KafkaError.ConcurrentTransactions or KafkaError.NotEnoughReplicas or KafkaError.NotLeaderOrFollower
        or KafkaError.UnknownTopicOrPartition or KafkaError.UnstableOffsetCommit or KafkaError.LeaderNotAvailable;

    private bool Happens(double chance) => world.IsRunning && random.Chance(chance);

    private async Task<KafkaError> AskAsync(Handler handler, Route route)
    {
        while (true)
        {
            KafkaError error = await AskOnceAsync(handler, route);
            if (!IsRetriable(error))
                return error;
            await world.DelayAsync(error == KafkaError.ConcurrentTransactions ? 1_000 : 15_000);
        }
    }

    private async Task<KafkaError> AskOnceAsync(Handler handler, Route route)
    {
        ProducerLink link = await ConnectAsync(route, moves: Happens(0.02));
        Appended result = await link.AskAsync(async place => new(await handler(link, place)), isPipelined: false);
        return result.Outcome.Error;
    }

    // Connections to other brokers stay open, and are used again.
    private async Task<ProducerLink> ConnectAsync(Route route, bool moves)
    {
        while (moves || route.Link is not { IsClosed: false })
        {
            SimulatedNode node = random.Pick(world.Cluster.Nodes);
            if (node.IsPaused || world.DoorOf(node) is not { } door)
            {
                await world.DelayAsync(10_000);
                continue;
            }
            moves = false;
            route.Links.RemoveAll(link => link.IsClosed);
            if (!route.Links.Exists(link => link.Door == door))
                route.Links.Add(new ProducerLink(world, door, random));
            route.Link = route.Links.Find(link => link.Door == door);
        }
        return route.Link;
    }

    // As a caller of kafkajs may after a refusal. The ledger objects if it takes effect.
    private async Task CommitCarelesslyAsync(ProducerLink link)
    {
        TransactionalProducer producer = _producer;
        if (link.IsClosed)
            return;
        await link.AskAsync(
            async place => new(await link.Transactions.EndAsync(producer, commits: true, place)), isPipelined: false);
    }

    // As kafkajs does when it partitions the messages of a retry anew. The topic is one that is never replaced.
    private async Task<KafkaError> RepeatWithOtherMessagesAsync(ModelTransaction transaction)
    {
        if (transaction.Batches.FindLast(batch => batch.Lane.Topic == TransactionOperator.Jobs) is not { } staged)
            return KafkaError.None;
        ledger.AddBatch(transaction, staged.Lane, staged.Messages.Messages.Count, valueBytes: 1);
        ModelBatch other = transaction.Batches[^1];
        other.Sequence = staged.Sequence;
        KafkaError error = await SendAsync([other], isRetry: true);
        return error != KafkaError.None
            ? error
            : throw new Violation("an acknowledged batch is staged", $"one of {transaction} is taken for a repeat");
    }

    private async Task<KafkaError> FillAsync(ModelTransaction transaction)
    {
        TransactionalProducer producer = _producer;
        KafkaError error = await AskAsync((link, place) => link.Transactions.BeginAsync(producer, place));
        if (_deliverLateOffsets is not null)
            await _deliverLateOffsets();
        _deliverLateOffsets = null;
        if (error == KafkaError.None)
            error = await PublishAsync([.. transaction.Batches]);
        if (error == KafkaError.None && transaction.Group is not null)
            error = await AddOffsetsAsync(transaction);
        // After an abort, a batch that reaches another broker before its predecessor takes the place of that.
        bool isGap = error == KafkaError.OutOfOrderSequenceNumber && !transaction.IsSpread;
        if (isGap || error == KafkaError.InvalidTxnState)
            throw new Violation("a transaction fails only for a reason", $"{transaction} gets {error}");
        return error;
    }

    private async Task<KafkaError> AddOffsetsAsync(ModelTransaction transaction)
    {
        TransactionalProducer producer = _producer;
        bool givesUp = Happens(0.1);
        KafkaError error = await AskAsync(
            (link, place) => link.Transactions.BeginAsync(producer, place, announcesOffsets: true),
            givesUp && Happens(0.5) ? new Route() : _control);
        if (error != KafkaError.None)
            return error;
        var number = ByteString.CopyFromUtf8($"{transaction.Number}");
        var offset = new KafkaOffset { Offset = transaction.Offset, Metadata = number };
        Task<KafkaOutcome> AddAsync(ProducerLink link, RequestPlace place) => link.Transactions.AddOffsetsAsync(
            producer, transaction.Group!, transaction.Caller, [new KafkaPartition(TransactionOperator.Input, offset)],
            place);
        if (!givesUp)
            return await (Happens(0.2) ? AskOnceAsync(AddAsync) : AskAsync(AddAsync));
        // As in librdkafka, the offsets have a connection of their own. Their retry is held up, and the client aborts.
        var route = new Route();
        await AskOnceAsync(AddAsync, route);
        _deliverLateOffsets = () => AskOnceAsync(AddAsync, route);
        return KafkaError.RequestTimedOut;
    }

    private async Task<KafkaError> PublishAsync(List<ModelBatch> open)
    {
        foreach (ModelBatch batch in open)
        {
            batch.Sequence = _sequences.GetValueOrDefault(batch.Lane);
            _sequences[batch.Lane] = batch.Sequence + (uint)batch.Messages.Messages.Count;
        }
        KafkaError error = await SendAsync(open, isRetry: false);
        while (open.Count > 0 && (error == KafkaError.None || IsRetriable(error)))
        {
            if (error == KafkaError.RequestTimedOut && Happens(0.3))
                break;
            await world.DelayAsync(error is KafkaError.None or KafkaError.NotEnoughReplicas ? 1_000 : 15_000);
            error = await SendAsync(open, isRetry: true);
        }
        foreach (ModelBatch oldest in open.DistinctBy(batch => batch.Lane).Where(_ => !_isLikeJava))
            _sequences[oldest.Lane] = oldest.Sequence;
        return open.Count == 0 ? KafkaError.None : error;
    }

    // Removes the batches that are acknowledged, and returns the gravest error.
    private async Task<KafkaError> SendAsync(List<ModelBatch> open, bool isRetry)
    {
        ProducerLink link = await ConnectAsync(Batches, moves: !isRetry && Happens(0.03));
        List<(ModelBatch Batch, Task<Appended> Result)> sent = [];
        foreach (ModelBatch batch in _isLikeJava && isRetry ? open.DistinctBy(batch => batch.Lane) : open)
        {
            if (_isLikeJava && Happens(0.04))
            {
                link = await ConnectAsync(Batches, moves: true);
                batch.Transaction.IsSpread = true;
            }
            sent.Add((batch, ProduceAsync(link, batch)));
        }
        KafkaError error = KafkaError.None;
        foreach ((ModelBatch batch, Task<Appended> pending) in sent)
        {
            Appended result = await pending;
            world.Trace.Add(id, $"{batch.Lane.Topic}: {result.Outcome.Error}", batch.Sequence);
            if (!_isLikeJava && error == KafkaError.PolicyViolation && result == BatchStager.Unconfirmed)
                throw new Violation("no client hangs at a limit", $"{batch.Transaction} is to retry after a refusal");
            if (result.IsStored)
                Acknowledge(open, batch, result.Offset);
            else if (error == KafkaError.None || IsRetriable(error))
                error = result.Outcome.Error;
        }
        _refusing = error == KafkaError.PolicyViolation ? link : null;
        return error;
    }

    // librdkafka takes a success for that of all earlier batches, too.
    private void Acknowledge(List<ModelBatch> open, ModelBatch batch, long offset)
    {
        batch.ReportedOffset = offset;
        open.Remove(batch);
        if (!_isLikeJava)
            open.RemoveAll(one => one.Lane == batch.Lane && one.Sequence < batch.Sequence);
    }

    private Task<Appended> ProduceAsync(ProducerLink link, ModelBatch batch)
    {
        var header = new KafkaBatch
        {
            Producer = (ulong)_producer.ProducerId,
            Epoch = (uint)_producer.Epoch,
            Sequence = batch.Sequence,
            Count = (uint)batch.Messages.Messages.Count,
        };
        Task<Appended> StageAsync(RequestPlace place)
        {
            var messages = new PooledBuffer(link.Door.Budget);
            batch.Messages.WriteTo(messages.Append(batch.Messages.CalculateSize()));
            return link.Stager.StageAsync(id, batch.Lane, new ProducedBatch(header, messages, messages.Length), place);
        }
        return link.AskAsync(StageAsync, isPipelined: true);
    }

    private sealed class Route
    {
        public List<ProducerLink> Links { get; } = [];

        public ProducerLink? Link { get; set; }
    }
}
