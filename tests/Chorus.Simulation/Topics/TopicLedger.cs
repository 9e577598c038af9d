using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Compaction;
using Chorus.Simulation.Nodes;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Simulation.Topics;

/// <summary>
/// Follows the commands of topics as they are first applied, and checks the state and all responses against a model.
/// A message is identified by its key, which names its stream, and its time, which is its number in that stream.
/// </summary>
internal sealed class TopicLedger
{
    private readonly AppliedLog _log;
    private readonly Situations _seen;
    private readonly SortedDictionary<string, ModelTopic> _byName = new(StringComparer.Ordinal);
    private readonly Dictionary<ulong, ModelTopic> _byId = [];
    private readonly Dictionary<(string Stream, long Number), ulong> _offsets = [];
    private readonly Dictionary<ByteString, ByteString> _keys = [];
    private readonly KafkaProducerLedger _kafka = new();
    private readonly VersionLedger _versions;
    private readonly CrashLedger _crashes;

    public TopicLedger(SimulationContext context)
    {
        Files = new FileLedger(context);
        (AppliedLog log, Situations seen) = (context.Applied, context.Invariants.Situations);
        Compaction = new CompactionLedger(context);
        (_log, _seen) = (log, seen);
        _versions = new VersionLedger(seen);
        _crashes = new CrashLedger(seen);
        Jobs = new JobLedger(log.Store, seen);
        Names = new NameLedger(log.Store, seen);
        log.Store.Topics.Sink = Files;
        log.Observer = Applied;
    }

    /// <summary>What the message files must hold.</summary>
    public FileLedger Files { get; }

    /// <summary>The jobs of shared consumers.</summary>
    public JobLedger Jobs { get; }

    /// <summary>The idempotency keys.</summary>
    public NameLedger Names { get; }

    /// <summary>What compaction has removed.</summary>
    public CompactionLedger Compaction { get; }

    /// <summary>The topics that exist, by name.</summary>
    public IReadOnlyCollection<ModelTopic> Topics => _byName.Values;

    /// <summary>Also the deleted ones, in the order of their creation.</summary>
    public IReadOnlyCollection<ModelTopic> AllTopics => [.. _byId.Values.Distinct()];

    /// <summary>A message of a stream.</summary>
    public static TopicMessage MessageOf(string stream, long number, int bytes) => new()
    {
        Key = ByteString.CopyFromUtf8(stream),
        TimeMs = number,
        Value = ByteString.CopyFromUtf8(new string((char)('a' + (number % 26)), bytes)),
    };

    /// <summary>The topic that has a name now; null if none has.</summary>
    public ModelTopic? Find(string name) => _byName.GetValueOrDefault(name);

    /// <summary>The topic that has had an id.</summary>
    public ModelTopic Find(ulong id) => _byId[id];

    /// <summary>Whether the consumer of a step is paused.</summary>
    public bool IsPaused(TopicStep step) =>
        _log.Store.Topics.Find(step.Topic)?.Consumers.GetValueOrDefault(step.Consumer)?.Info.Paused ?? false;

    /// <summary>A member of an ordered consumer begins a message.</summary>
    public void CheckBoundary(ulong topicId, string consumer, int partition, ulong offset)
    {
        ModelTopic topic = _byId[topicId];
        _seen.NoteIf(topic.PeriodOf(partition, offset) > 0, Situation.BoundaryPassedByMember);
        if (topic.IsHeldBack(partition, offset, number => topic.Partitions[number].Positions[consumer].Offset))
            throw new Violation("a member waits at a boundary", $"it begins offset {offset} of partition {partition}");
    }

    /// <summary>Whether a message has been published.</summary>
    public bool Has(string stream, long number) => _offsets.ContainsKey((stream, number));

    /// <summary>A producer is told that consecutive messages of its stream are published.</summary>
    public void CheckAcknowledged(string stream, long first, int count, TopicResult result)
    {
        _seen.Note(Situation.BatchAcknowledged);
        int located = result.Skipped < count ? (int)result.Skipped : result.HasOffset ? 0 : count;
        for (int i = 0; i < count; i++)
        {
            if (!_offsets.TryGetValue((stream, first + i), out ulong offset))
                throw new Violation("acknowledged means published", $"message {first + i} of {stream} is not");
            if (i >= located && offset != result.Offset + (ulong)(i - located))
            {
                throw new Violation(
                    "a producer is told the right offset", $"message {first + i} of {stream} is at {offset}: {result}");
            }
        }
    }

    /// <summary>The same for one message, which is in another stream for each id that it was sent to.</summary>
    public void CheckAcknowledged(IReadOnlyCollection<string> streams)
    {
        _seen.NoteIf(streams.Count > 1, Situation.RepeatedAcrossGrowth);
        if (!streams.Any(stream => Has(stream, 1)))
            throw new Violation("acknowledged means published", $"none of {string.Join(", ", streams)} is");
    }

    /// <summary>A replica has answered a fetch that names the id of its topic.</summary>
    public void CheckPage(string server, TopicFetch fetch, TopicPage page)
    {
        ModelTopic topic = _byId[fetch.TopicId];
        ModelPartition partition = topic.Partitions[fetch.Partition];
        if (page.Compacted)
        {
            Compaction.CheckPage(server, partition, fetch, page);
            return;
        }
        _seen.NoteIf(page.State == PageState.Unavailable, Situation.ReaderSentElsewhere);
        _seen.NoteIf(page.State == PageState.Trimmed, Situation.ReaderToldOfGap);
        _seen.NoteIf(page.State == PageState.Ok && page.End < fetch.Offset, Situation.ReaderAheadOfReplica);
        _seen.NoteIf(page.Batches.Any(batch => !batch.Compressed.IsEmpty), Situation.CompressedBatchRead);
        bool isRight = page.State switch
        {
            PageState.NoTopic => topic.IsDeleted || fetch.TopicId != topic.Id,
            _ when page.TopicId != 0 && _byId[page.TopicId] != topic => false,
            PageState.Trimmed => fetch.Offset < page.First && page.First <= partition.FirstOriginal,
            PageState.Ok => HasAllMessages(partition, fetch, page),
            _ => page.Batches.Count == 0,
        };
        if (isRight)
            return;
        throw new Violation(
            "every source has the same messages, without gaps",
            $"{server} answers {fetch} of {topic.Name} with {page.State}, topic {page.TopicId}, first {page.First}, "
                + $"next {page.Next} and {page.Batches.Count} batches; {partition.First}..{partition.End} are kept");
    }

    private static bool HasAllMessages(ModelPartition partition, TopicFetch fetch, TopicPage page)
    {
        ulong next = fetch.Offset;
        bool MaySkipTo(ulong offset) => offset <= next
            || (offset <= partition.End && partition.Messages[(int)offset - 1].TimeMicros < fetch.NotBeforeMicros);
        foreach ((int i, TopicBatch batch) in page.Batches.Index())
        {
            if (!MaySkipTo(batch.Offset) || (i > 0 && batch.Offset != next))
                return false;
            next = batch.Offset;
            ByteString stored = fetch.TakesCompressed && batch.Messages.IsEmpty ? batch.Compressed : batch.Messages;
            foreach (TopicMessage message in Parse(CompressedBatch.Expand(stored.Memory)))
            {
                if (next >= partition.End || !partition.Messages[(int)next++].Equals((message, batch.TimeMicros)))
                    return false;
            }
        }
        return next >= fetch.Offset && page.Next >= next && MaySkipTo(page.Next);
    }

    private static IEnumerable<TopicMessage> Parse(ReadOnlyMemory<byte> batch)
    {
        try
        {
            return TopicMessages.Parser.ParseFrom(batch.Span).Messages;
        }
        catch (InvalidProtocolBufferException error)
        {
            throw new Violation("every batch consists of messages", error.Message);
        }
    }

    private void Applied(ulong index, long timeMicros, AppliedLog.Applied applied)
    {
        Files.EndCommand(index);
        _versions.Apply(index, applied);
        Names.ApplyEdit(applied, timeMicros);
        if (new StoreCommand(applied.Command).ReadTopicSteps()
            is not { Steps: [{ Kind: not Kind.ExpireProducers }, ..] } steps)
            return;
        TopicReply reply = TopicReply.Parser.ParseFrom(applied.Answer);
        Names.ApplyStep(Find(steps.Steps[0].Topic), steps.Steps[0], reply, timeMicros);
        _seen.NoteIf(reply.Failure == Failure.NoKey, Situation.KeylessMessageRefused);
        _seen.NoteIf(reply.Failure == Failure.Full, Situation.FullTopicRefused);
        _seen.NoteIf(reply.Failure == Failure.OutOfOrder, Situation.OvertakingBatchRefused);
        _seen.NoteIf(reply.Failure == Failure.Fenced, Situation.FormerOwnerFenced);
        _seen.NoteIf(applied.Code != Code.Ok && reply.Failure == Failure.None, Situation.ConditionOfKeyFailed);
        _seen.NoteIf(reply.Failure == Failure.StaleReceipt, Situation.StaleEffectsRefused);
        var command = new JobLedger.Command(index, timeMicros, steps.Steps.Any(step => step.Kind.IsPublish()));
        for (int i = 0; applied.Code == Code.Ok && i < steps.Steps.Count; i++)
        {
            TopicStep step = steps.Steps[i];
            Apply(step, reply.Results[i], timeMicros);
            if (step.Kind.IsShare() || step.Kind.IsTake() || step.Kind is Kind.Settle or Kind.Wake
                || step.Kind is Kind.NoteKeys or Kind.Unpark
                || (step.Kind.IsControl() && step.Consumer == WorkerProgram.Consumer))
                Jobs.Apply(Find(step.Topic)!, step, reply.Results[i], command);
        }
        if (steps.Steps[0].Kind == Kind.Skip)
            Jobs.CheckLetter(steps, reply, isApplied: applied.Code == Code.Ok);
        _crashes.Check(_log.Store.Topics, steps.Steps[0]);
        if (KvCommandView.IsEdit(applied.Command))
            CheckKey(KvCommand.Parser.ParseFrom(applied.Command), applied.Code, index);
        foreach (ModelTopic topic in Topics)
            CheckState(topic, index, timeMicros);
    }

    private void Apply(TopicStep step, TopicResult result, long timeMicros)
    {
        if (step.Kind == Kind.NewProducer)
        {
            _kafka.Begin(result.Producer, timeMicros);
            return;
        }
        ModelTopic topic = Find(step.Topic) ?? Create(step, result);
        if ((step.Kind == Kind.Grow ? !_byId.TryAdd(result.TopicId, topic) : result.TopicId != topic.Id)
            || (step.TopicId != 0 && step.TopicId != topic.Id && !MayNameFormerId(step, topic)))
            throw new Violation("an id names one topic", $"{step.Kind} for {step.TopicId} changes {topic.Id}");
        switch (step.Kind)
        {
            case Kind.Publish or Kind.PublishCompressed:
                Publish(topic, step, result, timeMicros);
                break;
            case Kind.Append or Kind.AppendCompressed:
                Append(topic, step, result, timeMicros);
                break;
            case Kind.Grow:
                _seen.NoteIf(topic.Partitions[0].Positions.Count > 0, Situation.TopicGrownWithConsumers);
                topic.Boundaries.Add([.. topic.Partitions.Select(partition => partition.End)]);
                topic.Grow(result.TopicId, step.Settings.Partitions);
                break;
            case Kind.Commit:
                Commit(topic.Partitions[step.Partition].Positions[step.Consumer], step);
                break;
            case Kind.Set or Kind.Configure or Kind.CreateConfigured:
                topic.Configure(SettingsOf(step));
                break;
            case Kind.ConfigureCompaction or Kind.CreateCompacted:
                topic.Configure(step.Settings.Clone());
                Compaction.NoteSettings(topic, isNew: step.Kind == Kind.CreateCompacted);
                break;
            case Kind.Keep:
                Compaction.Apply(topic, step, timeMicros);
                break;
            case Kind.Trim when step.Member != TopicOperator.Signature:
                _seen.Note(Situation.TrimmedByLeader);
                break;
            case Kind.Trim:
                _seen.NoteIf(result.DroppedJobs > 0, Situation.JobsTrimmedByOperator);
                ModelPartition trimmed = topic.Partitions[step.Partition];
                trimmed.Released = Math.Max(trimmed.Released, Math.Min(step.Offset, trimmed.End));
                if (step.Purges && _log.Store.Topics.EnabledVersion >= CommandVersions.Purges)
                    trimmed.Purged = Math.Max(trimmed.Purged, Math.Min(step.Offset, trimmed.End));
                break;
            // The dead letter has stood for the effect of the job, which may now have another.
            case Kind.Reopen:
                string stream = TopicMember.EffectsOf(topic, step.Consumer, (int)step.Partition);
                _offsets.Remove((stream, (long)step.Offset + 1));
                break;
            case Kind.Delete:
                if (step.Seen is not null && step.Seen.Published != (ulong)topic.Partitions.Sum(one => (long)one.End))
                    throw new Violation("a deletion takes only what was seen", $"{step} succeeds");
                topic.IsDeleted = _byName.Remove(topic.Name);
                Array.ForEach(topic.Partitions, one => one.First = one.FirstOriginal = one.End);
                break;
            case Kind.Join:
                if (IsPaused(step) && result.Assigned.Count > 0)
                    throw new Violation("a paused consumer hands out nothing", $"{step} gets {result}");
                foreach (ModelPartition partition in topic.Partitions)
                    partition.Positions.TryAdd(step.Consumer, new ModelPosition(partition.First));
                foreach (ConsumerPosition given in result.Assigned)
                    Assign(topic.Partitions[given.Partition].Positions[step.Consumer], given);
                break;
        }
    }

    private bool MayNameFormerId(TopicStep step, ModelTopic topic) =>
        step.Kind is Kind.Commit or Kind.Mark && _byId.GetValueOrDefault(step.TopicId) == topic;

    private static TopicSettings SettingsOf(TopicStep step)
    {
        TopicSettings settings = step.Settings.Clone();
        if (step.Kind is not (Kind.Configure or Kind.CreateConfigured))
            settings.ClearPartitionBytes();
        return settings;
    }

    private ModelTopic Create(TopicStep step, TopicResult result)
    {
        ulong id = result.TopicId;
        _seen.NoteIf(_byId.Values.Any(former => former.Name == step.Topic), Situation.TopicCreatedAgain);
        if (result.Partitioner != Partitioner.Murmur2)
            throw new Violation("a new topic hashes keys as Kafka does", $"{step.Topic} gets {result.Partitioner}");
        TopicSettings settings = step.Settings is not null ? SettingsOf(step) : new() { Partitions = 1 };
        TopicSettings actual = _log.Store.Topics.Find(step.Topic)!.Settings;
        if (step.Settings is null && (actual.AgeMs, actual.Bytes) != (settings.AgeMs, settings.Bytes))
            throw new Violation("a new topic has the default limits", $"{step.Topic} gets {actual}");
        ModelTopic topic = _byName[step.Topic] = new ModelTopic(step.Topic, id, settings);
        return _byId.TryAdd(id, topic) ? topic : throw new Violation("an id names one topic", $"{id} is used again");
    }

    private void Publish(ModelTopic topic, TopicStep step, TopicResult result, long timeMicros)
    {
        ModelPartition partition = topic.Partitions[result.Partition];
        _seen.NoteIf(result.Skipped > 0, Situation.DuplicateSkipped);
        ulong before = partition.End;
        foreach (TopicMessage message in Parse(StepCompression.Expand(step)).Skip((int)result.Skipped))
        {
            (string stream, long number) = (message.Key.ToStringUtf8(), message.TimeMs);
            if (!_offsets.TryAdd((stream, number), partition.End))
                throw new Violation("exactly once", $"message {number} of {stream} is published again");
            if (step.Producer.Length > 0 && number > 1 && !Has(stream, number - 1))
                throw new Violation("a producer keeps its order", $"message {number} of {stream} has overtaken");
            if (topic.Settings.Compact && !message.HasKey)
                throw new Violation("a compacted topic refuses keyless messages", $"{number} is published");
            partition.Messages.Add((message, timeMicros));
        }
        if (partition.End == before)
            return;
        bool isCompressed = step.Kind == Kind.PublishCompressed;
        _seen.NoteIf(isCompressed && result.Skipped > 0, Situation.CompressedDuplicateSkipped);
        int bytes = MessageBatch.Skip(step.Messages.Span, isCompressed ? 0 : (int)result.Skipped).Length;
        topic.Batches.Add(((int)result.Partition, partition.End, BatchFrame.HeaderBytes + bytes, timeMicros));
    }

    private void Append(ModelTopic topic, TopicStep step, TopicResult result, long timeMicros)
    {
        ModelPartition partition = topic.Partitions[step.Partition];
        ReadOnlyMemory<byte> rest = step.Messages.Memory;
        foreach ((KafkaBatch batch, KafkaBatchResult outcome) in step.Batches.Zip(result.Batches))
        {
            int bytes = CompressedBatch.Begins(rest.Span)
                ? new CompressedBatch(rest.Span).Length
                : MessageBatch.Measure(rest.Span, (int)batch.Count).Length;
            IEnumerable<TopicMessage> own = Parse(CompressedBatch.Expand(rest[..bytes]));
            rest = rest[bytes..];
            _kafka.Check(topic, step.Partition, batch, outcome, timeMicros);
            if (outcome.Verdict != KafkaBatchResult.Types.Verdict.Appended)
                continue;
            partition.Messages.AddRange(own.Select(message => (message, timeMicros)));
            topic.Batches.Add(((int)step.Partition, partition.End, BatchFrame.HeaderBytes + bytes, timeMicros));
        }
    }

    private static void Commit(ModelPosition position, TopicStep step)
    {
        // Generation 0 is that of a consumer without members.
        if (step.From != position.Offset || (step.Generation != 0 && step.Generation < position.Generation))
        {
            throw new Violation(
                "only the owner commits, from the stored offset",
                $"{step} is taken at offset {position.Offset} in generation {position.Generation}");
        }
        position.Offset = step.Offset;
    }

    private static void Assign(ModelPosition position, ConsumerPosition given)
    {
        if (given.Offset != position.Offset || given.Generation < position.Generation)
            throw new Violation("a member continues at the stored offset", $"{given} instead of {position.Offset}");
        position.Generation = given.Generation;
    }

    private void CheckKey(KvCommand edit, Code code, ulong index)
    {
        if (code == Code.Ok)
            _keys[edit.Key] = edit.Value;
        var value = new ArrayBufferWriter<byte>();
        _log.Store.Query(new KvCommand { Key = edit.Key }.ToByteArray(), value, out _);
        if (!value.WrittenSpan.SequenceEqual(_keys.GetValueOrDefault(edit.Key, ByteString.Empty).Span))
            throw new Violation("a transaction is atomic", $"its key is wrong after {code} at {index}");
    }

    private void CheckState(ModelTopic topic, ulong index, long timeMicros)
    {
        Topic actual = _log.Store.Topics.Find(topic.Name)
            ?? throw new Violation("only DELETE removes a topic", $"{topic.Name} is gone at {index}");
        Jobs.CheckFloors(topic, actual, index);
        foreach (Partition kept in actual.Partitions)
        {
            ModelPartition partition = topic.Partitions[kept.Number];
            ulong first = Math.Max(partition.First, partition.Released);
            if (kept.End != partition.End || kept.First < first)
            {
                throw new Violation(
                    "only a publish that succeeds takes offsets",
                    $"{topic.Name} has {kept.First}..{kept.End} at {index}, not {first}..{partition.End}");
            }
            if (kept.Purged != partition.Purged)
                throw new Violation("a purge lasts", $"{topic.Name} has {kept.Purged}, not {partition.Purged}");
            if (kept.First > first && topic.Name == ConsumerOperator.Dead)
            {
                bool areUsed = Enumerable.Sequence(first, kept.First - 1, 1ul).All(Jobs.UsedLetters.Contains);
                // Their consumer may have been deleted before a leader had seen them.
                if (!areUsed && !_byId.Values.Any(former => former is { IsDeleted: true, Queues.Count: > 0 }))
                    throw new Violation("dead letters stay", $"{first}..{kept.First} are gone at {index}");
            }
            else if (kept.First > first)
            {
                Situation? reason = WhyTrimmed(topic, partition, kept.First, timeMicros);
                _seen.Note(reason ?? throw new Violation(
                    "only retention removes messages", $"{topic.Name} drops {first}..{kept.First} at {index}"));
            }
            if (kept.First > partition.First)
                Compaction.NoteTrim(partition);
            partition.First = kept.First;
            partition.FirstOriginal = kept.FirstOriginal;
        }
    }

    private Situation? WhyTrimmed(ModelTopic topic, ModelPartition partition, ulong first, long timeMicros)
    {
        TopicSettings limits = topic.Settings;
        if (limits.UntilConsumed)
        {
            bool hasConsumers = partition.Positions.Count + topic.Queues.Count > 0;
            return hasConsumers && partition.Positions.Values.All(one => one.Offset >= first)
                ? Situation.TrimmedWhenConsumed
                : null;
        }
        long newestMicros = partition.Messages[(int)first - 1].TimeMicros;
        bool hasExpired = limits.AgeMs > 0 && timeMicros - newestMicros > (long)limits.AgeMs * 1_000;
        if (limits is { Compact: true, Bytes: > 0 } && !hasExpired)
        {
            return CompactionLedger.HasHadLiveBytes(topic, limits.Bytes)
                ? Situation.LiveDataTrimmed
                : throw new Violation(
                    "a size limit removes nothing that a pass would save", $"{topic.Name} is trimmed to {first}");
        }
        if (limits.HasPartitionBytes && topic.BytesFrom(partition, first) >= (long)limits.PartitionBytes)
            return Situation.TrimmedByPartitionSize;
        // A block of one short message takes twice the space of its batch.
        if (!limits.HasPartitionBytes && topic.MayDrop(newestMicros, limits.Bytes / (topic.WasCompacted ? 2u : 1)))
        {
            topic.DroppedMicros = Math.Max(topic.DroppedMicros, newestMicros);
            return Situation.TrimmedBySize;
        }
        return hasExpired ? Situation.TrimmedByAge : null;
    }
}
