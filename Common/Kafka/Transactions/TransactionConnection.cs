using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Kind = Chorus.Common.Protocol.KafkaTransactionStep.Types.Kind;
using Verdict = Chorus.Common.Protocol.TransactionReply.Types.Verdict;

namespace Chorus.Kafka.Transactions;

/// <summary>A transactional producer, as its requests name it.</summary>
internal readonly record struct TransactionalProducer(string Id, long ProducerId, short Epoch)
{
    public ProducerEpoch ToMessage() => new() { Id = unchecked((ulong)ProducerId), Epoch = unchecked((uint)Epoch) };
}

/// <summary>
/// The requests of one connection that begin and end transactions, or add offsets to them. Each call must follow the
/// end of the one before. After COORDINATOR_NOT_AVAILABLE the outcome is unknown, and the connection is to be closed.
/// </summary>
/// <param name="client">The way to the store.</param>
/// <param name="groups">The same for the rules of groups.</param>
/// <param name="stager">Sends the batches of the same connection.</param>
/// <param name="hasClientClosed">Asks whether the client has closed the connection.</param>
internal sealed class TransactionConnection(
    ICommandClient client, IKafkaGroupStore groups, BatchStager stager, Func<bool> hasClientClosed)
{
    // Beyond it all are forgotten, which costs each of them one retry.
    private const int ProducersMax = 1024;

    // Each further attempt means that another process has taken the id meanwhile.
    private const int InitAttemptsMax = 4;

    private readonly Dictionary<TransactionalProducer, ProducerState> _producers = [];
    private readonly TransactionOffsets _offsets = new(groups);

    /// <summary>Begins a new epoch of an id, and returns its producer.</summary>
    /// <param name="asking">With a negative producer id: a new process.</param>
    /// <param name="timeoutMs">Of each of its transactions.</param>
    public async Task<(KafkaOutcome Outcome, TransactionalProducer Producer)> InitAsync(
        TransactionalProducer asking, int timeoutMs)
    {
        if (timeoutMs is <= 0 or > TransactionRules.TimeoutMsMax)
        {
            string cause = $"transaction.timeout.ms is {timeoutMs}, and must be between 1 ms and a day";
            return (TransactionOutcomes.About(asking.Id, KafkaError.InvalidTransactionTimeout, cause), default);
        }
        var raise = new KafkaTransactionStep
        {
            Kind = Kind.Raise,
            Producer = asking.ToMessage(),
            TimeoutMs = (uint)timeoutMs,
        };
        Answer answer = asking.ProducerId < 0
            ? await TakeOverAsync(asking.Id, (uint)timeoutMs).ConfigureAwait(false)
            : await WriteAsync(asking.Id, raise).ConfigureAwait(false);
        if (answer.Reply is not { Verdict: Verdict.Ok } reply)
            return (answer.Outcome, default);
        var producer = new TransactionalProducer(asking.Id, (long)reply.Producer.Id, (short)reply.Producer.Epoch);
        ProducerState state = StateOf(producer);
        state.Control.Note(Kind.Init, place: default, reply);
        state.MayBeOpen = false;
        return (default, producer);
    }

    /// <summary>Opens a transaction, unless one is open.</summary>
    /// <param name="producer">Its producer.</param>
    /// <param name="place">That of the request.</param>
    /// <param name="announcesOffsets">Whether the request is an AddOffsetsToTxn.</param>
    public async Task<KafkaOutcome> BeginAsync(
        TransactionalProducer producer, RequestPlace place, bool announcesOffsets = false)
    {
        ProducerState state = StateOf(producer);
        Answer answer = await FindOrBeginAsync(producer, state, place, announcesOffsets).ConfigureAwait(false);
        state.ExpectsOffsets |= announcesOffsets;
        state.MayBeOpen = true;
        state.HasBeginFailed = answer.Outcome.Error != KafkaError.None;
        return answer.Outcome;
    }

    /// <summary>The port has refused to open a transaction, which the producer may now abort.</summary>
    public void NoteFailedBegin(TransactionalProducer producer) => StateOf(producer).HasBeginFailed = true;

    /// <summary>Commits or aborts.</summary>
    public async Task<KafkaOutcome> EndAsync(TransactionalProducer producer, bool commits, RequestPlace place)
    {
        ProducerState state = StateOf(producer);
        if (commits && await CheckWholeAsync(producer).ConfigureAwait(false) is { Error: not KafkaError.None } refusal)
            return refusal;
        // An abort after this commit must hear whether it has taken place.
        if (commits)
            state.HasBeginFailed = false;
        var step = new KafkaTransactionStep
        {
            Kind = commits ? Kind.Commit : Kind.Abort,
            AfterFailedBegin = state.HasBeginFailed,
        };
        Answer answer = await ControlAsync(producer, step, state, place).ConfigureAwait(false);
        if (answer.Outcome.Error == KafkaError.None)
        {
            state.MayBeOpen = false;
            state.HasBeginFailed = false;
        }
        return answer.Outcome;
    }

    /// <summary>Adds offsets of a group to the open transaction: all of them, or none.</summary>
    public async Task<KafkaOutcome> AddOffsetsAsync(
        TransactionalProducer producer, string group, KafkaCaller caller, IReadOnlyList<KafkaPartition> partitions,
        RequestPlace place)
    {
        if (partitions.Count == 0)
            return default;
        var offsets = new GroupOffsets { Group = group, Caller = caller };
        KafkaGroupError error = await _offsets.BindAsync(offsets, partitions).ConfigureAwait(false);
        if (error != KafkaGroupError.None)
            return new((KafkaError)error);
        var step = new KafkaTransactionStep { Kind = Kind.Offsets, Offsets = offsets };
        Answer answer = await WriteAsync(producer, step, StateOf(producer).Offsets, place).ConfigureAwait(false);
        if (answer.Reply is { } reply && await _offsets.TryResolveAsync(offsets, reply).ConfigureAwait(false))
            return new(KafkaError.ConcurrentTransactions);
        if (answer.Outcome.Error != KafkaError.PolicyViolation)
            return answer.Outcome;
        Answer found = await FindAsync(producer).ConfigureAwait(false);
        if (found.Reply is null)
            return found.Outcome;
        stager.TransactionAtLimit = found.Reply.Transaction;
        return answer.Outcome;
    }

    /// <summary>Whether an id has an open transaction without offsets. May be called at any time.</summary>
    public async Task<bool> LacksOffsetsAsync(string id)
    {
        Answer found = await ReadAsync(id, new TransactionQuery { Describes = true }).ConfigureAwait(false);
        return found.Reply?.Description is { State: TransactionDescription.Types.State.Ongoing, HasOffsets: false };
    }

    private static Answer AnswerOf(string id, in ClientResult result)
    {
        if (result.IsAnswer)
        {
            TransactionReply reply = TransactionReply.Parser.ParseFrom(result.Payload.Span);
            return new(TransactionOutcomes.Of(id, reply), reply);
        }
        return TransactionOutcomes.IsLasting(result)
            ? new(TransactionOutcomes.RefusalOf(id, result))
            : new(new KafkaOutcome(KafkaError.CoordinatorNotAvailable, $"{result.Message}. {result.Cure}"));
    }

    // Some clients do not retry this request, so the open socket must show that it is not a late one.
    private async Task<Answer> TakeOverAsync(string id, uint timeoutMs)
    {
        for (int attempt = 1; ; attempt++)
        {
            Answer found = await ReadAsync(id, new TransactionQuery()).ConfigureAwait(false);
            if (found.Reply is not { Verdict: Verdict.Ok, Producer: var present })
                return found;
            // A client that has given up may have got its epoch elsewhere by now, and this request would fence it.
            if (hasClientClosed())
                return new(new KafkaOutcome(KafkaError.CoordinatorNotAvailable));
            var step = new KafkaTransactionStep { Kind = Kind.Init, Producer = present, TimeoutMs = timeoutMs };
            Answer answer = await WriteAsync(id, step).ConfigureAwait(false);
            if (answer.Reply?.Verdict != Verdict.Stale || attempt == InitAttemptsMax)
                return answer;
        }
    }

    // kafkajs lets its caller commit after a refusal. The state cannot tell whether the client has got that refusal,
    // or has lost it and retried with success.
    private async ValueTask<KafkaOutcome> CheckWholeAsync(TransactionalProducer producer)
    {
        if (stager.TransactionAtLimit == 0)
            return default;
        Answer found = await FindAsync(producer).ConfigureAwait(false);
        if (found.Outcome.Error != KafkaError.None)
            return found.Outcome;
        if (found.Reply!.Transaction != stager.TransactionAtLimit)
        {
            stager.TransactionAtLimit = 0;
            return default;
        }
        return TransactionOutcomes.About(
            producer.Id, KafkaError.PolicyViolation, "a part of the transaction was refused; abort it");
    }

    private Task<Answer> FindAsync(TransactionalProducer producer) =>
        ReadAsync(producer.Id, new TransactionQuery { Producer = producer.ToMessage() });

    // Clients announce each further partition and group of a transaction, which usually needs no record. But offsets
    // need one if another connection has opened the transaction, or that one's abort would not know of them.
    private async Task<Answer> FindOrBeginAsync(
        TransactionalProducer producer, ProducerState state, RequestPlace place, bool announcesOffsets)
    {
        if (state.MayBeOpen)
        {
            Answer found = await FindAsync(producer).ConfigureAwait(false);
            if (found.Reply is not { Verdict: Verdict.Ok, Transaction: var open })
                return found;
            bool needsRecord = open == 0 || (announcesOffsets && open != state.OwnBegin);
            if (!needsRecord)
                return found;
        }
        var step = new KafkaTransactionStep { Kind = Kind.Begin };
        Answer answer = await ControlAsync(producer, step, state, place).ConfigureAwait(false);
        if (answer.Reply is { Verdict: Verdict.Ok } begun)
        {
            state.OwnBegin = begun.Index;
            state.ExpectsOffsets = false;
        }
        return answer;
    }

    private Task<Answer> ControlAsync(
        TransactionalProducer producer, KafkaTransactionStep step, ProducerState state, RequestPlace place)
    {
        // An accepted batch belongs to the transaction that was open then. The client has sent this request after
        // that batch, so it cannot be a late one of an earlier transaction.
        state.Control.Raise(stager.ControlIndexOf(producer.ToMessage()));
        if (step.Kind == Kind.Abort)
            step.WithoutOffsets = !state.ExpectsOffsets && state.Control.For(step.Kind, place) == state.OwnBegin;
        return WriteAsync(producer, step, state.Control, place);
    }

    private async Task<Answer> WriteAsync(
        TransactionalProducer producer, KafkaTransactionStep step, KnownIndex index, RequestPlace place)
    {
        step.Producer = producer.ToMessage();
        step.Index = index.For(step.Kind, place);
        Answer answer = await WriteAsync(producer.Id, step).ConfigureAwait(false);
        if (answer.Reply is { } reply)
            index.Note(step.Kind, place, reply);
        if (answer.Reply is { SequencesIndex: > 0 and var sequencesIndex })
            stager.Offer(step.Producer, place, sequencesIndex);
        return answer;
    }

    private async Task<Answer> WriteAsync(string id, KafkaTransactionStep step) =>
        AnswerOf(id, await client.WriteAsync(TransactionRules.Write(id, step)).ConfigureAwait(false));

    private async Task<Answer> ReadAsync(string id, TransactionQuery query) =>
        AnswerOf(id, await client.ReadAsync(TransactionRules.Query(id, query)).ConfigureAwait(false));

    private ProducerState StateOf(TransactionalProducer producer)
    {
        if (_producers.TryGetValue(producer, out ProducerState? state))
            return state;
        if (_producers.Count >= ProducersMax)
            _producers.Clear();
        return _producers[producer] = new ProducerState();
    }

    // The reply is null if the state has not answered.
    private readonly record struct Answer(KafkaOutcome Outcome, TransactionReply? Reply = null);

    private sealed class ProducerState
    {
        public KnownIndex Control { get; } = new();

        public KnownIndex Offsets { get; } = new();

        // False if the last step of this connection has left no transaction open.
        public bool MayBeOpen { get; set; } = true;

        public bool HasBeginFailed { get; set; }

        // The index of this connection's last accepted BEGIN.
        public ulong? OwnBegin { get; set; }

        // Whether this connection has had an AddOffsetsToTxn with or after that BEGIN.
        public bool ExpectsOffsets { get; set; }
    }
}
