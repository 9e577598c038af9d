using System.Text.Json.Nodes;
using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>How the members of a <see cref="KafkaGroup"/> rebalance.</summary>
internal enum GroupKind
{
    Eager,

    /// <summary>Its members are also static.</summary>
    Cooperative,

    /// <summary>By the consumer protocol. One member subscribes by a pattern.</summary>
    Consumer,

    /// <summary>It begins with a member of each protocol, and each changes its protocol when it restarts.</summary>
    Migrating,
}

/// <summary>Two consumers of librdkafka that share all topics. They may read a message again, but skip none.</summary>
internal sealed class KafkaGroup(Run run, KafkaLoad load, string servers, GroupKind kind)
{
    private readonly Dictionary<TopicPartition, List<string>> _read =
        KafkaLoad.Partitions.ToDictionary(partition => partition, _ => new List<string>());

    private readonly Member?[] _members = new Member?[2];
    private readonly bool[] _isClassic = [kind != GroupKind.Consumer, kind is GroupKind.Eager or GroupKind.Cooperative];
    private int _assignments;

    public string Name => kind.ToString().ToLowerInvariant();

    /// <summary>How often a member was given partitions.</summary>
    public int Assignments => _assignments;

    /// <summary>Starts the members that do not run.</summary>
    public void Start()
    {
        foreach (int number in Enumerable.Range(0, _members.Length).Where(number => _members[number] is null))
        {
            Member member = _members[number] = new Member($"{Name}{number}")
            {
                IsClassic = _isClassic[number],
                UsesPattern = kind == GroupKind.Consumer && number == 0,
            };
            _isClassic[number] ^= kind == GroupKind.Migrating;
            member.Polling = run.Spawn(
                member.Name, () => Task.Factory.StartNew(() => Poll(member), TaskCreationOptions.LongRunning));
        }
    }

    /// <summary>Ends a member. One that crashes neither commits nor leaves.</summary>
    public Task StopAsync(int number, bool crashes)
    {
        (Member member, _members[number]) = (_members[number]!, null);
        member.Crashes = crashes;
        member.IsStopping = true;
        return member.Polling;
    }

    /// <summary>Waits until the members share the partitions, and have read beyond some offsets.</summary>
    public Task ReachAsync(Dictionary<TopicPartition, long> ends) =>
        run.UntilClearAsync($"group {Name} has caught up", () =>
        {
            int[] shares = [.. _members.Select(member => member!.Partitions)];
            lock (_read)
            {
                return Task.FromResult(
                    shares.Any(share => share != KafkaLoad.Partitions.Length / shares.Length)
                        ? $"its members have {string.Join(" and ", shares)} partitions"
                        : ends.Where(end => _read[end.Key].Count < end.Value)
                            .Select(end => $"it is at {_read[end.Key].Count} of {end}{ViewsOf(end.Key)}")
                            .FirstOrDefault());
            }
        });

    /// <summary>After the producers have ended: it has read and committed all messages.</summary>
    public async Task VerifyAsync()
    {
        Dictionary<TopicPartition, long> ends = load.Ends;
        await ReachAsync(ends);
        using IConsumer<Null, string> outsider = BuilderOf(ConfigOf($"{Name}-offsets")).Build();
        await run.UntilAsync(
            $"group {Name} has committed the ends",
            () => outsider.Committed(ends.Keys, Run.Deadline).All(one => one.Offset == ends[one.TopicPartition]));
        await Task.WhenAll(Enumerable.Range(0, _members.Length).Select(number => StopAsync(number, crashes: false)));
        foreach ((TopicPartition partition, List<string> values) in _read)
            load.Verify($"group {Name}", partition, values);
    }

    // These show whether a client fetches the partition at all, and from which broker.
    private string ViewsOf(TopicPartition partition) => string.Concat(
        from member in _members
        let view = member.Statistics?["topics"]?[partition.Topic]?["partitions"]?[$"{partition.Partition.Value}"]
        select $"\n{member.Name}: {view?.ToJsonString()}");

    private ConsumerConfig ConfigOf(string member) => new(load.ConfigOf(servers, member))
    {
        GroupId = Store.Prefix + Name,
        AutoOffsetReset = AutoOffsetReset.Earliest,
        // librdkafka begins a new partition only when no commit is under way. A member that goes on reading in a
        // rebalance must therefore commit less often than a commit takes, also on a busy machine.
        AutoCommitIntervalMs = kind == GroupKind.Eager ? 500 : 5_000,
    };

    private ConsumerConfig ConfigOf(Member member)
    {
        ConsumerConfig config = ConfigOf(member.Name);
        config.StatisticsIntervalMs = 30_000;
        if (!member.IsClassic)
        {
            config.GroupProtocol = GroupProtocol.Consumer;
            return config;
        }
        config.HeartbeatIntervalMs = 500;
        config.SessionTimeoutMs = 20_000;
        config.PartitionAssignmentStrategy =
            kind == GroupKind.Eager ? PartitionAssignmentStrategy.Range : PartitionAssignmentStrategy.CooperativeSticky;
        if (kind == GroupKind.Cooperative)
            config.GroupInstanceId = member.Name;
        return config;
    }

    private ConsumerBuilder<Null, string> BuilderOf(ConsumerConfig config) =>
        new ConsumerBuilder<Null, string>(config).SetLogHandler((_, line) => load.Log(config.ClientId, line.Message));

    private void Poll(Member member)
    {
        ConsumerConfig config = ConfigOf(member);
        using IConsumer<Null, string> consumer = BuilderOf(config).SetPartitionsAssignedHandler((_, given) =>
        {
            Interlocked.Increment(ref _assignments);
            load.Log(member.Name, $"is given {string.Join(", ", given)}");
        }).SetStatisticsHandler((_, json) => member.Statistics = JsonNode.Parse(json)).Build();
        string[] topics = member.UsesPattern ? [$"^({string.Join('|', KafkaLoad.Topics)})"] : KafkaLoad.Topics;
        consumer.Subscribe(topics);
        while (!member.IsStopping && !run.Stop.IsCancellationRequested)
        {
            try
            {
                if (consumer.Consume(50) is { } result)
                    Note(result);
            }
            // The topic's shard was silent for a second. The client would look again only after five minutes.
            catch (ConsumeException error) when (run.IsSharded && error.Error.Code == ErrorCode.UnknownTopicOrPart)
            {
                load.Log(member.Name, error.Error);
                consumer.Unsubscribe();
                consumer.Subscribe(topics);
            }
            member.Partitions = consumer.Assignment.Count;
        }
        if (member is { IsStopping: true, Crashes: false })
            consumer.Close();
    }

    private void Note(ConsumeResult<Null, string> result)
    {
        lock (_read)
        {
            List<string> values = _read[result.TopicPartition];
            Run.Expect(result.Offset <= values.Count, $"it skips from {values.Count} to {result.TopicPartitionOffset}");
            if (result.Offset == values.Count)
                values.Add(result.Message.Value);
            else
                run.Count($"messages that group {Name} has read again");
            Run.Expect(values[(int)result.Offset] == result.Message.Value, $"{result.TopicPartitionOffset} differs");
        }
    }

    private sealed class Member(string name)
    {
        public volatile bool IsStopping;
        public volatile int Partitions;
        public volatile JsonNode? Statistics;

        public string Name => name;

        public bool IsClassic { get; init; }

        public bool UsesPattern { get; init; }

        public bool Crashes { get; set; }

        public Task Polling { get; set; } = Task.CompletedTask;
    }
}
