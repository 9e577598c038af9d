using Chorus.Common.Protocol;
using Chorus.Raft;
using Body = Chorus.Common.Protocol.TopicRecord.BodyOneofCase;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The replicated state of all topics. It holds no message: it describes the files that hold them, and hands each new
/// batch to <see cref="Sink"/>. Every access needs <see cref="Lock"/>.
/// </summary>
internal sealed class TopicState
{
    private readonly SortedDictionary<string, Topic> _byName = new(StringComparer.Ordinal);
    private readonly Dictionary<ulong, Topic> _byFiles = [];
    private IdCounter _ids = new();
    private AdoptedVersion? _rules;

    /// <summary>Starts without topics.</summary>
    public TopicState(KvStateMachineOptions? options = null)
    {
        Producers = new Producers(this, Digest);
        RequestNames = new RequestNames(this, Digest);
        KafkaProducers = new KafkaProducers(Digest);
        Timers = new TimerTable(this, options ?? new KvStateMachineOptions());
        Transactions = new TransactionTable(this);
    }

    /// <summary>The settings of a topic that names none.</summary>
    public static TopicSettings Defaults => new() { Partitions = 1, AgeMs = 0, Bytes = 0, UntilConsumed = false };

    /// <summary>The command version that is switched on. May be read without the lock.</summary>
    public byte EnabledVersion => _rules?.Version ?? CommandVersions.AlwaysEnabled;

    /// <summary>What <c>Apply</c> does at the version that the log has adopted.</summary>
    public ReplayRules Rules
    {
        get;
        set
        {
            field = value;
            foreach (Topic topic in StoredTopics)
                topic.Rules = value;
        }
    } = new(CommandVersions.Topics);

    /// <summary>Whether this node has ever seen a topic with a <see cref="SizeLimit"/>. Not replicated.</summary>
    public bool HasSizeLimits { get; private set; }

    /// <summary>The extents whose outlines this node needs as leader, each with the topic's newest time.</summary>
    public Queue<(Extent Extent, long UntilMicros)> Unread { get; } = new();

    /// <summary>Whether the cluster has a Logger, which serves trimmed messages. Unknown to <c>Apply</c>.</summary>
    public bool IsArchived { get; set; }

    /// <summary>Held by the thread that applies, and by those that read messages.</summary>
    public Lock Lock { get; } = new();

    /// <summary>Gets the messages; null: they are dropped.</summary>
    public IMessageSink? Sink { get; set; }

    /// <summary>The members of Kafka's consumer groups; null: there are none.</summary>
    public IKafkaGroups? KafkaGroups { get; set; }

    /// <summary>The digest, which must hear of every change.</summary>
    public TopicDigest Digest { get; } = new();

    /// <summary>The producers of all partitions.</summary>
    public Producers Producers { get; }

    /// <summary>The same for Kafka's.</summary>
    public KafkaProducers KafkaProducers { get; }

    /// <summary>The idempotency keys of publishes and transactions.</summary>
    public RequestNames RequestNames { get; }

    /// <summary>Kafka's transactions.</summary>
    public TransactionTable Transactions { get; }

    /// <summary>The timers of all topics.</summary>
    public TimerTable Timers { get; }

    /// <summary>What this node remembers of deleted topics.</summary>
    public DeletedTopics Deleted { get; } = new();

    /// <summary>The highest id that a topic has had; 0 if there never was one. May be read without the lock.</summary>
    public ulong LastId => _ids.Last;

    /// <summary>The topics, by name.</summary>
    public IReadOnlyCollection<Topic> Topics => _byName.Values;

    /// <summary>All that has files: the topics, and then their companions.</summary>
    public IEnumerable<Topic> StoredTopics => Topics.Concat(Topics.Select(topic => topic.Companion).OfType<Topic>());

    /// <summary>All extents, in a fixed order.</summary>
    public IEnumerable<Extent> Extents => ExtentsOf(StoredTopics);

    /// <summary>Partitions of all topics.</summary>
    public int PartitionCount { get; private set; }

    /// <summary>Stored offsets of all consumers.</summary>
    public int PositionCount { get; private set; }

    /// <summary>Members of all consumers.</summary>
    public int MemberCount { get; set; }

    /// <summary>Open jobs of all shared consumers.</summary>
    public int JobCount { get; set; }

    /// <summary>Those of them whose queues have order by key. May be read without the lock.</summary>
    public int KeyedJobCount { get; set; }

    /// <summary>The keys that are paused, in all queues.</summary>
    public int PausedKeyCount { get; set; }

    /// <summary>The length of the errors that those jobs keep. May be read without the lock.</summary>
    public int JobErrorBytes { get; set; }

    /// <summary>What the keys, and the waiting and parked messages, of all queues take of the memory quota.</summary>
    public long LookAheadBytes { get; set; }

    /// <summary>The same with the open jobs of queues with order by key. May be read without the lock.</summary>
    public long KeyOrderBytes => LookAheadBytes + ((long)KeyedJobCount * Job.QuotaBytes);

    /// <summary>Hears of each change of a topic that has shared consumers.</summary>
    public Action<Topic>? QueuesChanged { get; set; }

    /// <summary>Whether this node has led too briefly to end the leases of jobs. Unknown to <c>Apply</c>.</summary>
    public bool SparesLeases { get; set; }

    /// <summary>The length of the metadata of all offsets that Kafka's groups have committed.</summary>
    public long MetadataBytes { get; set; }

    /// <summary>Adopts a version from 4 on, for good. This marks snapshots, which older programs must refuse.</summary>
    public void Adopt(byte version)
    {
        if (version <= _rules?.Version)
            return;
        _rules ??= new AdoptedVersion { Version = version };
        _rules.Version = version;
        Digest.Change(_rules);
        Rules = new ReplayRules(version);
    }

    /// <summary>Finds a topic.</summary>
    public Topic? Find(string name) => _byName.GetValueOrDefault(name);

    /// <summary>Finds a topic of users by its <see cref="Topic.Files"/>.</summary>
    public Topic? FindByFiles(ulong files) => _byFiles.GetValueOrDefault(files) is { Owner: null } topic ? topic : null;

    /// <summary>Finds an extent.</summary>
    public Extent? Find(ExtentKey key) =>
        PartitionOf(key)?.Find(key.First) is { } extent && extent.Key == key ? extent : null;

    /// <summary>Finds the partition of an extent.</summary>
    public Partition? PartitionOf(ExtentKey key) =>
        _byFiles.TryGetValue(key.Files, out Topic? topic) && (uint)key.Partition < topic.Partitions.Length
            ? topic.Partitions[key.Partition]
            : null;

    /// <summary>Whether an extent has existed, and was removed. One that is still to come has not.</summary>
    public bool IsTrimmed(ExtentKey key) => PartitionOf(key) is { } partition
        ? key.First < partition.End && Find(key) is null
        // A topic that exists may still get that partition.
        : key.Files <= LastId && !_byFiles.ContainsKey(key.Files);

    /// <summary>Creates a topic.</summary>
    /// <param name="name">Not in use.</param>
    /// <param name="settings">Those that differ from the defaults.</param>
    /// <param name="timeMicros">The time of the command.</param>
    /// <param name="partitioner">Counts instead of that of the settings, which older replicas do not know.</param>
    public Topic Create(string name, TopicSettings? settings, long timeMicros, Partitioner partitioner = default)
    {
        ulong id = NextId(timeMicros);
        TopicSettings all = Merge(DefaultsFor(settings), settings);
        all.Partitioner = Rules.NewTopicsUseMurmur2 ? Partitioner.Murmur2 : partitioner;
        if (Rules.NewTopicsKeepCompression)
            all.Compression = Compression.Producer;
        return Add(new Topic(new TopicInfo { Name = name, Id = id, Files = id, Settings = all }));
    }

    /// <summary>The companion of a topic, which it creates if it is missing.</summary>
    public Topic CompanionOf(Topic topic, long timeMicros)
    {
        if (topic.Companion is not null)
            return topic.Companion;
        ulong id = NextId(timeMicros);
        var settings = new TopicSettings(Defaults) { Partitions = topic.Settings.Partitions };
        string name = Companions.NameOf(topic.Name, topic.Files);
        var info = new TopicInfo { Name = name, Id = id, Files = id, Settings = settings };
        return Add(new Topic(info) { Owner = topic });
    }

    /// <summary>Adds partitions. The new id keeps clients from going on with the old number of them.</summary>
    public void Grow(Topic topic, uint partitions, LogIndex index, long timeMicros)
    {
        int before = topic.Partitions.Length;
        Sink?.NoteTopicChange();
        // A repeat may now go to another partition, where a higher sequence would make it pass for a duplicate.
        if (Rules.GrowthRecordsBoundary)
        {
            topic.AddBoundary();
            Producers.PutBeforeBoundary(topic);
        }
        else
        {
            Producers.Forget(topic);
        }
        topic.Grow(NextId(timeMicros), partitions);
        Partition[] added = topic.Partitions[before..];
        PartitionCount += added.Length;
        PositionCount += added.Length * topic.Consumers.Count;
        Digest.Change(topic);
        Array.ForEach(added, Digest.Change);
        if (topic.Companion is { } companion)
        {
            companion.Grow(companion.Id, partitions);
            Digest.Change(companion);
            Array.ForEach(companion.Partitions, Digest.Change);
        }
        foreach (Consumer consumer in topic.Consumers.Values)
        {
            consumer.Info.Positions.Add(added.Select(partition => new ConsumerPosition
            {
                Partition = (uint)partition.Number,
                Kafka = consumer.Info.Kafka is null ? null : new KafkaPosition { Uncommitted = true },
            }));
            foreach (Partition partition in added)
                consumer.Queue?.Reset(partition, 0);
            consumer.Rebalance(index.Value);
            Digest.Change(consumer);
        }
    }

    /// <summary>
    /// Settings with some of them replaced. Unknown fields are dropped: a digest must not cover them.
    /// </summary>
    public static TopicSettings Merge(TopicSettings all, TopicSettings? some)
    {
        var merged = new TopicSettings
        {
            Partitions = some is { HasPartitions: true } ? some.Partitions : all.Partitions,
            AgeMs = some is { HasAgeMs: true } ? some.AgeMs : all.AgeMs,
            Bytes = some is { HasBytes: true } ? some.Bytes : all.Bytes,
            UntilConsumed = some is { HasUntilConsumed: true } ? some.UntilConsumed : all.UntilConsumed,
            Partitioner = all.Partitioner,
            Declared = { all.Declared },
        };
        if (all.HasPartitionBytes && some is not { HasBytes: true })
            merged.PartitionBytes = all.PartitionBytes;
        if (all.HasCompression)
            merged.Compression = all.Compression;
        if (all.Compact)
            merged.Compact = true;
        return merged;
    }

    /// <summary>As <see cref="Merge"/>, and also takes the settings of version 5.</summary>
    public static TopicSettings MergeAll(TopicSettings all, TopicSettings some)
    {
        TopicSettings merged = Merge(all, some);
        merged.Declared.Clear();
        merged.Declared.Add(DeclaredSettings.Merge(all.Declared, some.Declared));
        if (some.HasCompression)
            merged.Compression = some.Compression;
        if (some.HasPartitionBytes)
        {
            merged.PartitionBytes = some.PartitionBytes;
            merged.Bytes = some.PartitionBytes * merged.Partitions;
        }
        return merged;
    }

    /// <summary>As <see cref="MergeAll"/>, and also takes whether the topic is compacted.</summary>
    public static TopicSettings MergeWithCompaction(TopicSettings all, TopicSettings some)
    {
        TopicSettings merged = MergeAll(all, some);
        if (some is { HasCompact: true, Compact: false })
            merged.ClearCompact();
        if (!some.Compact || all.Compact)
            return merged;
        merged.Compact = true;
        // Nobody has chosen these limits, and they would remove the only message of a key.
        if (!some.HasAgeMs && merged.AgeMs == TopicLimits.DefaultAgeMs)
            merged.AgeMs = 0;
        if (!some.HasBytes && merged is { Bytes: TopicLimits.DefaultBytes, HasPartitionBytes: false })
            merged.Bytes = 0;
        return merged;
    }

    /// <summary>Replaces the settings of a topic.</summary>
    public void Configure(Topic topic, TopicSettings settings)
    {
        topic.Settings = settings;
        Sink?.NoteTopicChange();
        HasSizeLimits |= SizeLimit.AppliesTo(settings);
        Digest.Change(topic);
    }

    /// <summary>Removes a topic with its messages and consumers.</summary>
    public void Delete(Topic topic, LogIndex index)
    {
        foreach (Consumer consumer in topic.Consumers.Values.ToArray())
            Delete(topic, consumer);
        Timers.Forget(topic);
        RemoveFiles(topic, index);
        if (topic.Companion is not null)
            RemoveFiles(topic.Companion, index);
        KafkaProducers.Forget(topic);
        Transactions.ForgetSequences(topic, index);
        _byName.Remove(topic.Name);
        PartitionCount -= topic.Partitions.Length;
    }

    /// <summary>Creates a consumer.</summary>
    public Consumer Create(Topic topic, ConsumerInfo info, long timeMicros)
    {
        if (Rules.ConsumersRecordCreation)
            info.CreatedMicros = timeMicros;
        return Add(topic, info);
    }

    /// <summary>Adds a consumer.</summary>
    public Consumer Add(Topic topic, ConsumerInfo info)
    {
        Consumer consumer = topic.Consumers[info.Name] = new Consumer(topic, info);
        PositionCount += info.Positions.Count;
        MemberCount += info.Members.Count;
        MetadataBytes += info.Positions.Sum(KafkaOffsets.MetadataBytesOf);
        if (info.Shared is not null)
            AddQueue(topic, consumer);
        Digest.Change(consumer);
        return consumer;
    }

    /// <summary>Makes an ordered consumer a shared one, which begins at its offsets.</summary>
    public void Share(Topic topic, Consumer consumer)
    {
        consumer.Info.Shared = new SharedConsumer();
        JobQueue queue = AddQueue(topic, consumer);
        foreach (Partition partition in topic.Partitions)
            consumer.Reset(partition, queue.FloorOf(partition));
    }

    /// <summary>Makes a shared consumer an ordered one, which begins at its oldest unfinished jobs.</summary>
    public void Unshare(Topic topic, Consumer consumer)
    {
        consumer.Queue!.Clear();
        topic.Queues.Remove(consumer.Queue);
        consumer.Queue = null;
        consumer.Info.Shared = null;
        foreach (ConsumerPosition position in consumer.Info.Positions)
            position.ClearUntaken();
        Digest.Change(consumer);
    }

    /// <summary>Removes a consumer.</summary>
    public void Delete(Topic topic, Consumer consumer)
    {
        if (consumer.Queue is { } queue)
        {
            queue.Clear();
            topic.Queues.Remove(queue);
        }
        topic.Consumers.Remove(consumer.Info.Name);
        PositionCount -= consumer.Info.Positions.Count;
        MemberCount -= consumer.Info.Members.Count;
        MetadataBytes -= consumer.Info.Positions.Sum(KafkaOffsets.MetadataBytesOf);
        Digest.Remove(consumer);
    }

    /// <summary>Stops the process unless this thread holds <see cref="Lock"/>.</summary>
    public void CheckLocked() => Check.That(Lock.IsHeldByCurrentThread, "the lock of the topics is held");

    /// <summary>Appends a valid batch, plain or compressed.</summary>
    public void Append(
        Partition partition, ReadOnlySpan<byte> messages, in BatchSummary batch, long timeMicros,
        BatchSource source = default, bool beginsExtent = false, uint? messagesChecksum = null,
        ReadOnlyMemory<byte> immutableMessages = default)
    {
        if (beginsExtent || partition.Extents is not [.., { } extent] || partition.Topic.Closes(extent, timeMicros))
        {
            var key = new ExtentKey(partition.Topic.Files, partition.Number, partition.End);
            partition.Extents.Add(extent = new Extent(key) { FirstMicros = timeMicros });
        }
        Span<byte> header = stackalloc byte[BatchFrame.HeaderBytes];
        uint checksum = BatchFrame.WriteHeader(
            header, extent.Key, partition.End, batch.Count, timeMicros, messages, messagesChecksum);
        // Compaction needs the space of a partition back at once, and soon rewrites its batches anyway.
        BatchSource inLog = partition.Topic.IsCompacted || source.IsAlwaysCopied ? default : source;
        var copies = new BatchCopies(inLog, immutableMessages) { Origin = source };
        Sink?.Append(extent.Key, extent.Bytes, header, messages, copies);
        if (Rules.ExtentsRecordTimes)
            extent.NoteTimes(batch, timeMicros);
        if (partition.Topic.Queues.Count > 0)
            partition.Times.Note(partition.End, timeMicros);
        int length = header.Length + messages.Length;
        extent.End = partition.End += (ulong)batch.Count;
        (extent.Hash, extent.LastMicros) = (BatchFrame.AddToHash(extent.Hash, checksum), timeMicros);
        extent.Bytes += length;
        Count(partition, length);
        Digest.Change(extent);
        Digest.Change(partition);
    }

    /// <summary>Removes the messages before an offset, and the blocks and extents that hold no others.</summary>
    public void Trim(Partition partition, ulong offset, LogIndex index)
    {
        partition.First = Math.Clamp(offset, partition.First, partition.End);
        if (partition.Compaction is not null)
            TrimBlocks(partition, index);
        int count = 0;
        for (; count < partition.Extents.Count && partition.Extents[count].End <= partition.FirstOriginal; count++)
        {
            Extent extent = partition.Extents[count];
            Count(partition, -extent.Bytes);
            Digest.Remove(extent);
            Sink?.Remove(extent, index);
        }
        partition.Extents.RemoveRange(0, count);
        Sink?.NoteTrim(partition);
        Digest.Change(partition);
    }

    /// <summary>Lists a block at a position among those of its partition.</summary>
    public void AddBlock(Partition partition, int position, BlockInfo info)
    {
        var block = new Block(info);
        partition.Blocks.Insert(position, block);
        Count(partition, block, sign: 1);
        Digest.Change(block);
    }

    /// <summary>Forgets the blocks between two positions. The next <see cref="Trim"/> frees their files.</summary>
    public void RemoveBlocks(Partition partition, int from, int until)
    {
        foreach (Block block in partition.Blocks[from..until])
        {
            Count(partition, block, sign: -1);
            Digest.Remove(block);
        }
        partition.Blocks.RemoveRange(from, until - from);
    }

    /// <summary>
    /// Gives every topic a new id, for a restored cluster: it will use offsets again that readers may have seen.
    /// Consumers keep their offsets and lose their members and leases, which were clients of the old cluster.
    /// </summary>
    public void Renumber(long timeMicros)
    {
        foreach (Topic topic in Topics)
        {
            topic.Renumber(NextId(timeMicros));
            Digest.Change(topic);
            // Readers have had no time to see the tombstones of an old backup.
            foreach (Partition partition in topic.Partitions.Where(partition => partition.Compaction?.Mark > 0))
            {
                partition.Compaction!.MarkMicros = timeMicros;
                Digest.Change(partition);
            }
            foreach (Consumer consumer in topic.Consumers.Values)
            {
                consumer.Info.Members.Clear();
                consumer.Queue?.EndLeases();
                consumer.Rebalance(generation: 0);
                KafkaOffsets.BeginNewCluster(consumer.Info, timeMicros);
                Digest.Change(consumer);
            }
        }
        MemberCount = 0;
        KafkaProducers.NoteRestore(timeMicros);
        Transactions.BeginNewCluster();
    }

    /// <summary>The entries of a snapshot, in the order in which <see cref="TryLoad"/> needs them.</summary>
    public List<byte[]> Encode()
    {
        IEnumerable<TopicEntry> entries = LastId == 0 ? [] :
        [
            _ids, .. StoredTopics, .. StoredTopics.SelectMany(topic => topic.Partitions), .. ExtentsOf(StoredTopics),
            .. Topics.SelectMany(topic => topic.Partitions).SelectMany(partition => partition.Blocks),
            .. Topics.SelectMany(topic => topic.Consumers.Values), .. Producers.All, .. Timers.Entries,
        ];
        entries = entries.Concat(RequestNames.All);
        entries = entries.Concat(KafkaProducers.All).Concat(Transactions.All);
        entries = entries.Concat(
            Topics.SelectMany(topic => topic.Consumers.Values).SelectMany(one => one.Queue?.Entries ?? []));
        return [.. (_rules is null ? entries : entries.Prepend(_rules)).Select(one => one.Encode())];
    }

    /// <summary>Forgets everything, before a snapshot is loaded.</summary>
    public void Clear()
    {
        _byName.Clear();
        _byFiles.Clear();
        Producers.Clear();
        RequestNames.Clear();
        KafkaProducers.Clear();
        Transactions.Clear();
        Digest.Clear();
        Unread.Clear();
        Timers.Clear();
        JobCount = 0;
        KeyedJobCount = 0;
        PausedKeyCount = 0;
        JobErrorBytes = 0;
        LookAheadBytes = 0;
        Rules = new ReplayRules(CommandVersions.Topics);
        (_ids, _rules, PartitionCount, PositionCount, MemberCount, MetadataBytes) = (new IdCounter(), null, 0, 0, 0, 0);
    }

    /// <summary>Takes an entry of a snapshot; false if it does not fit.</summary>
    public bool TryLoad(ReadOnlySpan<byte> bytes)
    {
        switch (TopicRecord.Parser.ParseOrNull(bytes))
        {
            case { Rules: >= CommandVersions.Retention and <= CommandVersions.Newest } record:
                Adopt((byte)record.Rules);
                return true;
            case { BodyCase: Body.LastTimerSerial } record:
                Timers.NoteSerial(record.LastTimerSerial);
                return true;
            case { BodyCase: Body.LastId } record:
                _ids.Last = record.LastId;
                Deleted.Forget(record.LastId);
                Digest.Change(_ids);
                return true;
            case { Topic: { Settings.Partitions: > 0 and <= TopicLimits.PartitionsMax } info } record:
                return TryAdd(new Topic(info, record.HasRestoredMicros ? record.RestoredMicros : null));
            case { Partition: { } info } when PartitionOf(new(info.Files, (int)info.Number, 0)) is { } partition:
                (partition.First, partition.End) = (info.First, info.End);
                (partition.Compaction, partition.FirstOriginal) = (info.Compaction, info.FirstOriginal);
                partition.Purged = info.Purged;
                Digest.Change(partition);
                return true;
            case { Block: { } info } when PartitionOf(new(info.Files, (int)info.Partition, 0)) is { } partition:
                AddBlock(partition, partition.Blocks.Count, info);
                return partition.Topic.Companion is not null;
            case { Extent: { } info } record when PartitionOf(ExtentKey.Of(info)) is { } partition:
                partition.Extents.Add(Extent.Of(info, record.HighestTimeMs));
                Count(partition, (int)info.Bytes);
                Digest.Change(partition.Extents[^1]);
                return true;
            case { Consumer: { Info: { } info } record } when _byFiles.TryGetValue(record.Files, out Topic? topic):
                Add(topic, info);
                return info.Positions.Count == topic.Partitions.Length;
            case { Job: { } job } when _byFiles.TryGetValue(job.Files, out Topic? topic):
                return topic.Consumers.GetValueOrDefault(job.Consumer)?.Queue?.TryLoad(job) ?? false;
            case { Waiting: { } waiting } when _byFiles.TryGetValue(waiting.Files, out Topic? topic):
                return topic.Consumers.GetValueOrDefault(waiting.Consumer)?.Queue?.Waiting.TryLoad(waiting) ?? false;
            case { Key: { } key } when _byFiles.TryGetValue(key.Files, out Topic? topic):
                return topic.Consumers.GetValueOrDefault(key.Consumer)?.Queue?.KeyStates.TryLoad(key) ?? false;
            case { Parked: { } parked } when _byFiles.TryGetValue(parked.Files, out Topic? topic):
                return topic.Consumers.GetValueOrDefault(parked.Consumer)?.Queue?.Parked.TryLoad(parked) ?? false;
            case { Producer: { Sequences.Count: > 0 } producer }:
                Producers.Load(producer);
                return producer.Contents.Count == 0 || producer.Contents.Count == producer.Sequences.Count;
            case { RequestName: { } name }:
                return RequestNames.TryLoad(name);
            case { TransactionalId: { } id }:
                return Transactions.TryLoad(id);
            case { BodyCase: Body.Staged } record:
                return Transactions.TryLoadStaged(record);
            case { KafkaProducerTimes: { } times }:
                KafkaProducers.Load(times);
                return true;
            case { KafkaProducer: { Batches.Count: > 0 } producer }:
                KafkaProducers.Load(producer);
                return true;
            default:
                return false;
        }
    }

    private static void Count(Partition partition, int bytes)
    {
        partition.Bytes += bytes;
        partition.Topic.Bytes += bytes;
    }

    private static void Count(Partition partition, Block block, int sign)
    {
        Count(partition, sign * (int)block.Info.Bytes);
        partition.BlockBytes += sign * block.Info.Bytes;
        partition.BlockMessages += sign * block.Info.Count;
    }

    private static IEnumerable<Extent> ExtentsOf(IEnumerable<Topic> topics) =>
        topics.SelectMany(topic => topic.Partitions).SelectMany(partition => partition.Extents);

    // During a pass, the old blocks stand before the new ones in the companion.
    private void TrimBlocks(Partition partition, LogIndex index)
    {
        RemoveBlocks(partition, 0, partition.CountBlocksUpTo(partition.First));
        Partition companion = partition.Topic.Companion!.Partitions[partition.Number];
        Block? oldest = partition.FirstOldBlock ?? partition.Blocks.FirstOrDefault();
        Trim(companion, oldest?.Info.Number ?? companion.End, index);
    }

    private void RemoveFiles(Topic topic, LogIndex index)
    {
        foreach (Partition partition in topic.Partitions)
        {
            Trim(partition, partition.End, index);
            Digest.Remove(partition);
        }
        Deleted.Add(topic, index);
        _byFiles.Remove(topic.Files);
        Sink?.NoteTopicChange();
        Digest.Remove(topic);
    }

    private TopicSettings DefaultsFor(TopicSettings? chosen)
    {
        if (!Rules.NewTopicsKeepAll)
            return new(Defaults) { AgeMs = TopicLimits.DefaultAgeMs, Bytes = TopicLimits.DefaultBytes };
        // The size of such a topic removes nothing. It makes the producers wait for a consumer that has stopped.
        return chosen is { UntilConsumed: true } ? new(Defaults) { Bytes = TopicLimits.DefaultBytes } : Defaults;
    }

    private bool TryAdd(Topic topic)
    {
        if (Companions.IsName(topic.Name))
        {
            topic.Owner = Find(Companions.OwnerOf(topic.Name));
            if (topic.Owner?.Partitions.Length != topic.Partitions.Length)
                return false;
        }
        Add(topic);
        return true;
    }

    private Topic Add(Topic topic)
    {
        _byFiles[topic.Files] = topic;
        Sink?.NoteTopicChange();
        HasSizeLimits |= SizeLimit.AppliesTo(topic.Settings);
        topic.Rules = Rules;
        if (topic.Owner is { } owner)
        {
            owner.Companion = topic;
        }
        else
        {
            _byName[topic.Name] = topic;
            PartitionCount += topic.Partitions.Length;
        }
        Digest.Change(topic);
        foreach (Partition partition in topic.Partitions)
            Digest.Change(partition);
        return topic;
    }

    private JobQueue AddQueue(Topic topic, Consumer consumer)
    {
        consumer.Queue = new JobQueue(this, topic, consumer);
        topic.Queues.Add(consumer.Queue);
        return consumer.Queue;
    }

    // By the time, so that ids also differ between the groups of a sharded store.
    private ulong NextId(long timeMicros)
    {
        _ids.Last = Math.Max(_ids.Last + 1, (ulong)Math.Max(timeMicros, 0));
        Digest.Change(_ids);
        return _ids.Last;
    }

    private sealed class AdoptedVersion : TopicEntry
    {
        public byte Version { get; set; }

        public override TopicRecord ToRecord() => new() { Rules = Version };
    }

    private sealed class IdCounter : TopicEntry
    {
        public ulong Last { get; set; }

        public override TopicRecord ToRecord() => new() { LastId = Last };
    }
}
