using System.Globalization;
using System.Text;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Kafka.Topics;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.KafkaClients;
using Chorus.Simulation.Shards;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.KafkaTransactionStep.Types.Kind;
using Verdict = Chorus.Common.Protocol.TransactionReply.Types.Verdict;

namespace Chorus.Simulation.Transactions;

/// <summary>
/// Compares what each command does to partitions and offsets with what the applications have meant. It sees the
/// messages as they go to the files.
/// </summary>
internal sealed class TransactionLedger : IMessageSink
{
    private readonly KafkaWorld _world;
    private readonly List<ModelTransaction> _transactions = [];
    private readonly List<ModelBatch> _batches = [];
    private readonly HashSet<uint> _initialized = [];

    // By transactional id: the transaction whose batches or offsets the state holds.
    private readonly Dictionary<string, ModelTransaction> _open = [];

    // By group: of the committed transactions, the one whose offset was sent last.
    private readonly Dictionary<string, ModelTransaction> _lastSent = [];

    // What the present command has done.
    private readonly List<(ModelBatch Batch, ExtentKey Extent, ulong Offset)> _appended = [];
    private readonly HashSet<Topic> _woken = [];
    private (ulong Files, long Offset) _processed;
    private int _processes;

    public TransactionLedger(KafkaWorld world)
    {
        _world = world;
        world.Store.Ledger.CommandApplied += Applied;
        FollowCluster();
    }

    public int Commits { get; private set; }

    /// <summary>The groups whose offsets are held now.</summary>
    public IEnumerable<string> HeldGroups =>
        _open.Values.Where(one => one.HeldIn != 0 && one.HeldIn == InputFiles).Select(one => one.Group!);

    /// <summary>Of the input topic; 0 while there is none.</summary>
    public ulong InputFiles => State.Find(TransactionOperator.Input)?.Files ?? 0;

    private TopicState State => _world.Cluster.State.Topics;

    /// <summary>The cluster has begun, or was restored.</summary>
    public void FollowCluster()
    {
        State.Sink = this;
        State.QueuesChanged = topic => _woken.Add(topic);
        _open.Clear();
        _lastSent.Clear();
        _processed = (InputFiles, PositionOf(Processor.Group));
    }

    /// <summary>The timeout for a new process. No two have the same, so it tells whose an INIT is.</summary>
    public int NewTimeoutMs() => 400 + ++_processes;

    /// <summary>The process with a timeout has got its first epoch.</summary>
    public void NoteInitialized(int timeoutMs) => _initialized.Add((uint)timeoutMs);

    public ModelTransaction Add(Func<int, ModelTransaction> create)
    {
        _transactions.Add(create(_transactions.Count));
        return _transactions[^1];
    }

    public void AddBatch(ModelTransaction transaction, Lane lane, int count, int valueBytes)
    {
        var message = new TopicMessage
        {
            Key = ByteString.CopyFromUtf8($"{_batches.Count}"),
            Value = ByteString.CopyFrom(new byte[valueBytes]),
        };
        _batches.Add(new ModelBatch(transaction, lane, new() { Messages = { Enumerable.Repeat(message, count) } }));
        transaction.Batches.Add(_batches[^1]);
    }

    void IMessageSink.Append(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies) =>
        _appended.Add((BatchOf(messages.ToArray()), key, new BatchFrame(header).First));

    void IMessageSink.Remove(Extent extent, LogIndex index)
    {
    }

    private static int NumberOf(ByteString text) => int.Parse(text.Span, CultureInfo.InvariantCulture);

    private ModelBatch BatchOf(ReadOnlyMemory<byte> stored)
    {
        TopicMessages messages = TopicMessages.Parser.ParseFrom(CompressedBatch.Expand(stored).Span);
        ModelBatch batch = _batches[NumberOf(messages.Messages[0].Key)];
        return messages.Equals(batch.Messages)
            ? batch
            : throw new Violation("messages are stored as they were sent", $"not those of {batch.Transaction}");
    }

    private long PositionOf(string group) =>
        (long?)State.Find(TransactionOperator.Input)?.Consumers.GetValueOrDefault(group)?.Info.Positions[0].Offset ?? 0;

    private void Applied(SimulatedGroup cluster, AppliedLog.Applied applied)
    {
        var command = new StoreCommand(applied.Command);
        if (TransactionRules.ReadStep(command) is { } step)
            Stepped(Encoding.UTF8.GetString(command.Key), step, TransactionReply.Parser.ParseFrom(applied.Answer));
        else if (TransactionRules.IsStage(command) && applied.Code == Code.Ok)
            Staged(command.ReadTopicSteps()!.Steps[0], TopicReply.Parser.ParseFrom(applied.Answer).Results[0].Staged);
        else
            CheckReset(command, applied.Code);
        if (_appended is [var stray, ..])
            throw new Violation("partitions hold only committed messages", $"{stray.Batch.Transaction} is in one");
        if (_processed.Files != InputFiles)
            _processed = (InputFiles, 0);
        if (_processed.Offset != PositionOf(Processor.Group))
            throw new Violation("only a commit moves the processors", $"they no longer stand at {_processed.Offset}");
        long shareBytes = cluster.Context.Plan.MemoryQuotaBytes / 2;
        if (shareBytes > 0 && State.Transactions.StagedBytes > shareBytes)
            throw new Violation("transactions keep to their share", $"they hold {State.Transactions.StagedBytes}");
        _woken.Clear();
    }

    private void Staged(TopicStep step, TransactionReply reply)
    {
        ModelBatch batch = BatchOf(step.Messages.Memory);
        ulong files = State.Find(step.Topic)!.Files;
        _world.Seen.NoteIf(reply.Verdict == Verdict.TooManyBatches, Situation.TransactionHasTooManyBatches);
        _world.Seen.NoteIf(reply.Verdict == Verdict.RepeatDiffers, Situation.DifferentRepeatRefused);
        bool isRefused = reply.Verdict is Verdict.TooManyBatches or Verdict.RepeatDiffers;
        if (isRefused && batch.StagedIn == files && !batch.Transaction.IsCommitted)
            throw new Violation("a repeat is not refused", $"a batch of {batch.Transaction} is");
        if (reply.Verdict != Verdict.Ok)
            return;
        _world.Seen.NoteIf(batch.StagedIn == files, Situation.StagedBatchRepeated);
        _world.Seen.NoteIf(step.Stage is { Resumes: true, Index: > 0 }, Situation.ForgottenSequenceResumed);
        _world.Seen.NoteIf(step.Kind.MayBeCompressed(), Situation.CompressedBatchStaged);
        Bind(step.Stage.TransactionalId, batch.Transaction);
        batch.StagedIn = files;
    }

    private void Stepped(string id, KafkaTransactionStep step, TransactionReply reply)
    {
        _world.Trace.Add(id, $"{step.Kind}: {reply.Verdict}", step.Index, reply.Index);
        _world.Seen.NoteIf(reply.Verdict == Verdict.UnknownId, Situation.TransactionalIdDropped);
        if (reply.Verdict != Verdict.Ok)
            return;
        if (step.Kind == Kind.Init && reply.Producer.Epoch > 0 && _initialized.Contains(step.TimeoutMs))
            throw new Violation("no request affects a later transaction", $"{id} is fenced by its own INIT");
        _world.Seen.NoteIf(step.Producer?.Epoch >= TransactionRules.EpochMax, Situation.EpochsUsedUp);
        _world.Seen.NoteIf(
            step.Kind == Kind.Abort && State.Transactions.Find(id)!.Info.OffsetsIndex != reply.Index,
            Situation.AbortKeptOffsetsIndex);
        if (step.Kind == Kind.Offsets)
            Held(id, step.Offsets.Topics[0]);
        if (State.Transactions.Find(id)?.Open is not null || !_open.Remove(id, out ModelTransaction? ended))
            return;
        _world.Seen.NoteIf(step.Kind == Kind.Init, Situation.OpenTransactionFenced);
        if (step.Kind == Kind.Abort && ended.WantsCommit)
            throw new Violation("no request affects a later transaction", $"{ended} is aborted");
        if (step.Kind == Kind.Commit)
            Committed(ended);
    }

    private void Held(string id, GroupOffsets.Types.Topic offsets)
    {
        ModelTransaction transaction = _transactions[NumberOf(offsets.Offsets[0].Metadata)];
        Bind(id, transaction);
        transaction.HeldIn = offsets.Files;
        transaction.HeldAt = _world.Cluster.Commands[^1].Index;
        if (transaction.Basis is { } basis && basis.InputFiles != offsets.Files)
            throw new Violation("offsets reach only their own topic", $"those of {transaction} reach its successor");
    }

    private void Bind(string id, ModelTransaction transaction)
    {
        if (transaction.IsCommitted || (!_open.TryAdd(id, transaction) && _open[id] != transaction))
            throw new Violation("no request affects a later transaction", $"{id} mixes {transaction} with another");
    }

    private void Committed(ModelTransaction transaction)
    {
        if (!transaction.WantsCommit)
            throw new Violation("partitions hold only committed messages", $"nobody has committed {transaction}");
        transaction.IsCommitted = true;
        Commits++;
        CheckMessages(transaction);
        CheckOffsets(transaction);
        foreach (Topic topic in _appended.Select(one => State.FindByFiles(one.Extent.Files)!).Distinct())
            CheckTopic(topic);
        _appended.Clear();
    }

    private void CheckMessages(ModelTransaction transaction)
    {
        ModelBatch[] expected =
            [.. transaction.Batches.Where(one => one.StagedIn == 0 || State.FindByFiles(one.StagedIn) is not null)];
        _world.Seen.NoteIf(expected.Length < transaction.Batches.Count, Situation.CommitSkippedDeletedTopic);
        bool isWhole = _appended.Count == expected.Length && expected.GroupBy(one => one.Lane).All(
            lane => lane.SequenceEqual(_appended.Select(one => one.Batch).Where(one => one.Lane == lane.Key)));
        if (!isWhole)
            throw new Violation("a transaction takes effect once and whole", $"{transaction} does not");
        foreach ((ModelBatch batch, ExtentKey extent, ulong offset) in _appended)
        {
            if (extent.Files != batch.StagedIn || extent.Partition != batch.Lane.Partition)
                throw new Violation("batches reach only their own partition", $"not one of {transaction}");
            if (batch.ReportedOffset > (long)offset)
                throw new Violation("a reported offset is a lower bound", $"not one of {transaction}");
        }
    }

    private void CheckOffsets(ModelTransaction transaction)
    {
        if (transaction.Basis is { } restored && _appended[0].Offset != restored.ChangelogEnd)
            throw new Violation("a processor has its whole changelog", $"{transaction} lacks a part");
        if (transaction.Group is null || (transaction.HeldIn != 0 && transaction.HeldIn != InputFiles))
            return;
        bool isOvertaken = _lastSent.GetValueOrDefault(transaction.Group)?.HeldAt > transaction.HeldAt;
        if (!isOvertaken)
            _lastSent[transaction.Group] = transaction;
        if (transaction.HeldIn == 0 || PositionOf(transaction.Group) != _lastSent[transaction.Group].Offset)
            throw new Violation("a transaction takes effect once and whole", $"{transaction} lacks its offset");
        if (transaction.Basis is not { } basis)
            return;
        if (basis.Position != _processed.Offset)
            throw new Violation("each input is processed once", $"{transaction} begins at {basis.Position}");
        _processed.Offset = transaction.Offset;
    }

    // A second trim changes the state only if the commit has left one out.
    private void CheckTopic(Topic topic)
    {
        (ulong index, long timeMicros, _) = _world.Cluster.Commands[^1];
        long bytes = topic.Bytes;
        Retention.TrimToSize(State, topic, new LogIndex(index), timeMicros);
        if (topic.Bytes != bytes)
            throw new Violation("a commit trims its topics", $"{topic.Name} keeps {bytes} bytes");
        if (topic.Queues.Count > 0 && !_woken.Contains(topic))
            throw new Violation("a commit wakes its queues", $"not those of {topic.Name}");
    }

    private void CheckReset(in StoreCommand command, Code code)
    {
        string? group = command.Operation == KvCommand.Types.Operation.KafkaCommit
            ? KafkaCommit.Parser.ParseFrom(command.TopicBody).Group
            : command.ReadTopicSteps()?.Steps[0].Consumer;
        if (!HeldGroups.Contains(group))
            return;
        if (code == Code.Ok)
            throw new Violation("held offsets keep their consumer", $"{group} is reset or deleted");
        _world.Seen.Note(Situation.ResetOfHeldOffsetsRefused);
    }
}
