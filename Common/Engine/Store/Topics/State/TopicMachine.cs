using System.Buffers;
using System.Text;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Common.State;
using Chorus.Raft;
using Google.Protobuf;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.KeyValue;

/// <summary>The part of a store that describes topics and their consumers.</summary>
/// <param name="keys">Applies the other half of a transaction.</param>
/// <param name="slots">Says which topics this group serves.</param>
/// <param name="options">Limits.</param>
internal sealed class TopicMachine(IStorePart keys, ISlots slots, KvStateMachineOptions options)
    : IStorePart, IStateExpansion
{
    /// <summary>A job holds its error twice: as a field, and in its record for snapshots.</summary>
    public const int ErrorCopies = 2;

    private const int DueCommandsMax = 64;

    // Of idle topics, messages and the leases of ordered consumers may expire this late. Jobs are never late.
    private const long IdlePauseMicrosMax = 2 * TimeSpan.MicrosecondsPerSecond;

    // Enough for a name in nearly every slot.
    private const int RoutingNamesMax = 16 * ShardSlots.Count;

    private readonly TopicState _state = new(options);

    // Two, because another thread may apply while the loop validates.
    private readonly TopicStepsReader _validated = new();
    private readonly TopicStepsReader _applied = new();
    private readonly Queue<BatchSummary> _validatedBatches = [];
    private readonly Queue<BatchSummary> _appliedBatches = [];
    private readonly TopicScan _dueScan = new(IdlePauseMicrosMax);
    private LogIndex _lastApplied;

    /// <summary>The topics.</summary>
    public TopicState State => _state;

    /// <summary>The leader's <see cref="LagSkip"/>, for <see cref="AddDue"/> alone.</summary>
    public long LagSkippedAtMicros { get; set; }

    /// <summary>The jumps that the leader knows of, for <see cref="AddDue"/> alone.</summary>
    public PauseGrace PauseGrace { get; set; } = new(PauseJumps.None, Seen: default);

    /// <inheritdoc/>
    public ulong Digest
    {
        get
        {
            lock (_state.Lock)
                return _state.Digest.Value + _state.Timers.Digest;
        }
    }

    /// <summary>
    /// Timers, names, Kafka's open transactions, errors of jobs and order by key. All else has fixed limits.
    /// </summary>
    public long UsedBytes => _state.Timers.UsedBytes + NameBytes + _state.Transactions.StagedBytes
        + ((long)ErrorCopies * _state.JobErrorBytes) + _state.KeyOrderBytes;

    /// <summary>The part of that which producers and idempotency keys take.</summary>
    public long NameBytes => _state.Producers.UsedBytes + _state.RequestNames.UsedBytes;

    /// <inheritdoc/>
    public IEnumerable<SlotPin> Pins
    {
        get
        {
            lock (_state.Lock)
                return [.. _state.Topics.Select(one => new SlotPin(one.Slot, "topic", one.Name)), .. Transactions.Pins];
        }
    }

    /// <inheritdoc/>
    public long ExpandedBytes => _state.Timers.ExpandedBytes + _state.Transactions.Activity.CommittedBytes;

    private TopicConditions Conditions => field ??= new(_state, slots);

    private TransactionMachine Transactions => field ??= new(_state, slots);

    private int MessageBytesMax =>
        _state.Rules.AllowsLargeMessages ? TopicLimits.LargeMessageBytesMax : TopicLimits.BatchBytesMax;

    /// <inheritdoc/>
    public long GrowthBytes(in StoreCommand command, bool looksUp) =>
        TransactionRules.GrowthOf(command) + TimerGrowth.Of(_state, command, looksUp)
        + ProducerGrowth.Of(_state, command, looksUp);

    /// <summary>Checks a TOPIC_WRITE, or the topic steps of an EDIT.</summary>
    public Code Validate(in StoreCommand command, out string message)
    {
        if (command.Operation == Operation.KafkaCommit)
            return KafkaOffsets.Validate(command, out message);
        if (command.Operation == Operation.KafkaTransaction)
            return TransactionMachine.Validate(command, out message);
        if (command.Operation == Operation.EnableVersion)
            return ValidateSwitch(command, out message);
        TopicSteps? steps = _validated.Read(command, out StepMessages messages);
        message = TopicRules.Check(command, steps, messages, MessageBytesMax, _validatedBatches, out Code code) ?? "";
        if (message.Length == 0 && steps!.Steps[0].Settings is { } settings
            && Math.Max(settings.Bytes, settings.PartitionBytes) is > 0 and var bytes
            && bytes < (ulong)options.TopicBytesMin)
            message = $"the size limit of a topic must be at least {options.TopicBytesMin} bytes, or 0 for none";
        return message.Length == 0 ? Code.Ok : code;
    }

    /// <summary>Applies a TOPIC_WRITE, or an EDIT with topic steps.</summary>
    public Code Apply(LogIndex index, long timeMicros, in StoreCommand command, IBufferWriter<byte> response)
    {
        _lastApplied = index;
        if (command.Operation == Operation.KafkaCommit)
            return KafkaOffsets.Apply(_state, index, timeMicros, command, response);
        if (command.Operation == Operation.KafkaTransaction)
            return Transactions.Apply(index, timeMicros, command, response);
        if (command.Operation == Operation.EnableVersion && ValidateSwitch(command, out _) != Code.Ok)
            return Code.BadRequest;
        if (command.Operation == Operation.EnableVersion || command.Bytes.SequenceEqual(TopicCommand.NewRules))
        {
            lock (_state.Lock)
                _state.Adopt(command.Version);
            return Code.Ok;
        }
        TopicSteps? steps = _applied.Read(command, out StepMessages messages);
        if (TopicRules.Check(command, steps, messages, MessageBytesMax, _appliedBatches, out Code code) is not null)
            return code;
        lock (_state.Lock)
        {
            if (command.Version is >= CommandVersions.Retention and byte version)
                _state.Adopt(version);
            if (!steps!.Steps[0].RequestName.IsEmpty)
                _state.RequestNames.Expire(timeMicros);
            if (Conditions.Check(steps, index, command.IsTransaction) is { } failure)
            {
                failure.WriteTo(response);
                return Code.ConditionFailed;
            }
            code = command.IsTransaction ? keys.Apply(index, timeMicros, command, response) : Code.Ok;
            if (code != Code.Ok)
                return code;
            var changes = new TopicChanges(_state, index, timeMicros, _appliedBatches);
            var reply = new TopicReply();
            var encoded = new WireReader(command.TopicBody);
            for (int i = 0; i < steps.Steps.Count; i++)
            {
                TopicStep step = steps.Steps[i];
                // The bytes are the same either way. Only the streams to Loggers need their place.
                StepMessages own = _state.IsArchived && encoded.Read()
                    ? messages.Locate(step, encoded.Bytes, command.Bytes)
                    : messages;
                reply.Results.Add(changes.Apply(step, own));
            }
            if (code == Code.Ok)
                reply.WriteTo(response);
            return code;
        }
    }

    /// <summary>Applies an EDIT that begins with a marker, whose value may name an idempotency key.</summary>
    public Code ApplyMarked(LogIndex index, long timeMicros, in StoreCommand edit, IBufferWriter<byte> response)
    {
        IStorePart part = edit.IsTransaction ? this : keys;
        if (RequestNames.Read(RequestNames.OfTransactions, edit.View.Value, edit.Key) is not { } request)
            return part.Apply(index, timeMicros, edit, response);
        _lastApplied = index;
        lock (_state.Lock)
        {
            _state.RequestNames.Expire(timeMicros);
            if (_state.RequestNames.Contradicts(request))
            {
                RequestNames.Refusal.WriteTo(response);
                return Code.ConditionFailed;
            }
            // A transaction that fails leaves its name free, so that its caller may try again with new conditions.
            Code code = part.Apply(index, timeMicros, edit, response);
            if (code == Code.Ok)
                _state.RequestNames.Note(request, timeMicros);
            return code;
        }
    }

    /// <summary>Answers a TOPIC_QUERY. A replica answers a TOPIC_FETCH itself, from its files.</summary>
    public Code Query(in StoreCommand command, IBufferWriter<byte> response, out string message)
    {
        if (command.Operation == Operation.KafkaTransactionQuery)
            return Transactions.Query(command, response, out message);
        if (command.Operation == Operation.KafkaTransactionList)
            return Transactions.List(command, response, out message);
        if (command.Operation != Operation.TopicQuery
            || TopicQuery.Parser.ParseOrNull(command.TopicBody) is not { } query)
        {
            message = command.Operation switch
            {
                Operation.TopicWrite => "a read cannot change a topic; send this as a write",
                Operation.TopicFetch => "this server stores no messages; use Kvstore",
                _ => "the query is not a TopicQuery",
            };
            return Code.BadRequest;
        }
        message = "";
        string name = Encoding.UTF8.GetString(command.Key);
        var list = new TopicList();
        lock (_state.Lock)
        {
            IEnumerable<Topic> topics = query.Prefix
                ? _state.Topics.Where(topic => topic.Name.StartsWith(name, StringComparison.Ordinal))
                : _state.Find(name) is { } found ? [found] : [];
            list.Topics.Add(topics.Where(IsServed).Select(topic => Describe(topic, query)));
        }
        list.WriteTo(response);
        return Code.Ok;
    }

    /// <summary>Adds the commands that remove old messages, and that end the leases and delays that are over.</summary>
    public void AddDue(long timeMicros, List<byte[]> commands)
    {
        Transactions.AddDue(commands);
        if ((_state.LastId == 0 && NameBytes == 0) || slots.IsUnbound)
            return;
        lock (_state.Lock)
        {
            if (!_dueScan.TryBegin(_lastApplied.Value, _state.Topics.Count, timeMicros))
                return;
            int foundBefore = commands.Count;
            _state.Unread.Clear();
            AddReplayers(commands);
            foreach (Topic topic in _state.Topics.Where(IsServed).TakeWhile(_ => commands.Count < DueCommandsMax))
            {
                foreach (TopicStep step in DueSteps(topic, timeMicros))
                    commands.Add(slots.RouteOf(topic.Slot).AddTo(TopicCommand.Write(step)));
            }
            AddWakes(timeMicros, commands);
            AddProducerExpiry(timeMicros, commands);
            // What was found may not get into the log, and what was left out or is still being read needs another look.
            bool isUnfinished = commands.Count > Math.Min(foundBefore, DueCommandsMax - 1) || _state.Unread.Count > 0;
            if (isUnfinished)
                _dueScan.EndPauseAt(timeMicros);
        }
    }

    /// <inheritdoc/>
    public void Save(StoreSnapshot snapshot)
    {
        if (_state.EnabledVersion >= CommandVersions.CheckedRepeats)
            snapshot.Section = SnapshotSection.Version11;
        else if (_state.EnabledVersion >= CommandVersions.SafeDefaults)
            snapshot.Section = SnapshotSection.Version10;
        foreach (byte[] record in _state.Encode())
            snapshot.Add(StorePart.Topics, record);
        lock (_state.Lock)
            snapshot.Timers = _state.Timers.BeginSnapshot();
    }

    /// <inheritdoc/>
    public void BeginNewCluster(LogIndex last, long timeMicros) => _state.Renumber(timeMicros);

    /// <inheritdoc/>
    public void Clear() => _state.Clear();

    /// <inheritdoc/>
    public bool TryLoad(ReadOnlySpan<byte> record) => _state.TryLoad(record);

    private static Code ValidateSwitch(in StoreCommand command, out string message)
    {
        bool isKnown = command.View.Delta is > CommandVersions.AlwaysEnabled and <= CommandVersions.Newest;
        message = isKnown ? "" : $"this program cannot switch command version {command.View.Delta} on";
        return isKnown ? Code.Ok : Code.BadRequest;
    }

    // Dead letters stay until their replayer has committed them. Workers before 0.6.0 have not created it, so the other
    // readers of their topic would use them up. This must come before an EXPIRE. A topic without readers stays as it
    // is, because it removes nothing.
    private void AddReplayers(List<byte[]> commands)
    {
        Dictionary<string, Topic> candidates = _state.Topics
            .Where(topic => topic is { Settings.UntilConsumed: true, Bytes: > 0, Consumers.Count: > 0 })
            .Where(IsServed)
            .ToDictionary(topic => topic.Name);
        if (candidates.Count == 0)
            return;
        foreach (Consumer consumer in _state.Topics.SelectMany(topic => topic.Consumers.Values))
        {
            if (!candidates.TryGetValue(consumer.DeadLetters, out Topic? letters)
                || letters.Consumers.ContainsKey(consumer.ReplayerName))
                continue;
            var create = new TopicStep
            {
                Kind = TopicStep.Types.Kind.Reset,
                Topic = letters.Name,
                TopicId = letters.Id,
                Consumer = consumer.ReplayerName,
            };
            // At the limit of consumers it would be written again and again.
            if (Conditions.Check(new TopicSteps { Steps = { create } }, LogIndex.Zero, isEdit: false) is null)
                commands.Add(slots.RouteOf(letters.Slot).AddTo(TopicCommand.Write(create)));
            if (commands.Count >= DueCommandsMax)
                return;
        }
    }

    // Publishes drop old producers too, but at the memory quota none may come.
    private void AddProducerExpiry(long timeMicros, List<byte[]> commands)
    {
        if (!_state.Producers.NeedsExpiry(timeMicros) && !_state.RequestNames.NeedsExpiry(timeMicros))
            return;
        // The name only routes the step, and the producers' topics may all have been deleted.
        foreach (string name in Enumerable.Range(0, RoutingNamesMax).Select(number => $"producers-{number}"))
        {
            int slot = ShardSlots.Of(Encoding.ASCII.GetBytes(name));
            if (!slots.Serves(slot))
                continue;
            var expiry = new TopicStep { Kind = TopicStep.Types.Kind.ExpireProducers, Topic = name };
            commands.Add(slots.RouteOf(slot).AddTo(TopicCommand.Write(expiry)));
            return;
        }
    }

    // The most overdue first, so that no consumer starves.
    private void AddWakes(long timeMicros, List<byte[]> commands)
    {
        if (_state.JobCount == 0)
            return;
        bool sparesLeases = _state.SparesLeases;
        List<JobQueue> due = [];
        foreach (JobQueue queue in _state.Topics.Where(IsServed).SelectMany(topic => topic.Queues))
        {
            _dueScan.EndPauseAt(queue.DueMicros(sparesLeases: false));
            if (queue.DueMicros(sparesLeases) <= timeMicros)
                due.Add(queue);
        }
        foreach (JobQueue queue in due.OrderBy(queue => queue.DueMicros(sparesLeases)).Take(DueCommandsMax))
        {
            var wake = new TopicStep
            {
                Kind = TopicStep.Types.Kind.Wake,
                Topic = queue.Topic.Name,
                Consumer = queue.Name,
                SparesLeases = sparesLeases,
            };
            commands.Add(slots.RouteOf(queue.Topic.Slot).AddTo(TopicCommand.Write(wake)));
        }
    }

    private List<TopicStep> DueSteps(Topic topic, long timeMicros)
    {
        bool isSuspended = topic.HasAgeLimit && LagSkip.Suspends(LagSkippedAtMicros, topic.AgeMicros, timeMicros);
        isSuspended |= RestoreGrace.Holds(topic, timeMicros);
        long? heldMicros = PauseGrace.TimeFor(topic, timeMicros);
        if (!isSuspended && heldMicros is null)
        {
            return TopicChanges.HasExpired(topic, timeMicros)
                ? [new TopicStep { Kind = TopicStep.Types.Kind.Expire, Topic = topic.Name }]
                : TrimPlanner.Plan(topic, topic.AgeMicros, timeMicros, _state.Unread);
        }
        // EXPIRE would also remove messages. Any LEAVE removes the members whose lease has ended; this one names none,
        // because a renewal may come before it in the log.
        IEnumerable<TopicStep> leaves = topic.Consumers.Values.Where(one => one.HasEndedLease(timeMicros)).Select(
            consumer => new TopicStep
            {
                Kind = TopicStep.Types.Kind.Leave,
                Topic = topic.Name,
                TopicId = topic.Id,
                Consumer = consumer.Info.Name,
                Member = $"expired-{timeMicros}",
            });
        long ageMicros = isSuspended ? 0 : topic.AgeMicros;
        return [.. leaves, .. TrimPlanner.Plan(topic, ageMicros, heldMicros ?? timeMicros, _state.Unread)];
    }

    private TopicInfo Describe(Topic topic, TopicQuery query)
    {
        bool isNamed = query.Consumer.Length > 0;
        TopicInfo info = topic.Describe(query.Consumers && !isNamed);
        info.RestoredMicros = topic.RestoredMicros;
        info.Compacted = topic.IsCompacted;
        info.LiveExceedsLimit = SizeLimit.AllOf(topic).Any(limit => limit.IsExceeded);
        info.Archived = _state.IsArchived && !topic.IsCompacted;
        info.CommandVersion = _state.EnabledVersion;
        if (topic.Consumers.TryGetValue(query.Consumer, out Consumer? named))
            info.Consumers.Add(named.Describe());
        info.HasFormerPublishes = _state.Producers.HasAnyBeforeBoundary(topic);
        if (info.HasFormerPublishes && query is { Producer.Length: > 0, Prefix: false })
            info.FormerPublishes.Add(_state.Producers.BeforeBoundaries(topic, query.Producer));
        if (query is { CurrentPublishes: true, Prefix: false })
            info.CurrentPublishes.Add(_state.Producers.SinceBoundary(topic, query.Producer));
        info.Timers = (ulong)_state.Timers.CountOf(topic);
        if (query is { Timers: { } timers, Prefix: false })
        {
            int limit = timers.Limit is 0 or > TimerRules.ListedMax ? TimerRules.ListedMax : (int)timers.Limit;
            info.TimerPage = _state.Timers.List(topic, timers.Prefix, timers.After, limit);
        }
        if (query is { OpenJobs: true, Prefix: false })
            info.OpenJobs = named?.Queue?.List(query.JobsFrom, query.TakenBy) ?? new OpenJobs();
        else if (query is { ErrorsOf.Count: > 0, Prefix: false })
            info.OpenJobs = new OpenJobs { Jobs = { named?.Queue?.ListErrors(query.ErrorsOf) ?? [] } };
        foreach (ConsumerInfo consumer in info.Consumers)
            KafkaOffsets.Describe(_state, consumer, withMetadata: isNamed);
        info.HasOpenTransactions = _state.Transactions.Open.Count > 0;
        if (query is { EndsInDoubt: true, Prefix: false })
            TransactionQueries.MarkEndsInDoubt(_state, info);
        if (query is { KafkaProducers: true, Prefix: false })
        {
            info.KafkaProducers = new ActiveProducers
            {
                Entries = { _state.KafkaProducers.Of(topic), TransactionViews.ProducersOf(_state.Transactions, topic) },
            };
        }
        if (query.Search is { } search && search.Partition < topic.Partitions.Length)
            info.Found = topic.Partitions[search.Partition].Search(search);
        if (query.Check is { Batch: { } batch } check && check.Partition < topic.Partitions.Length)
            info.Checked = _state.KafkaProducers.Check(topic.Partitions[check.Partition], batch);
        return info;
    }

    private bool IsServed(Topic topic) => slots.Serves(topic.Slot);
}
