using Confluent.Kafka;

namespace Chorus.SystemTest;

/// <summary>
/// Two consumers of librdkafka that share all topics. They may read a message again, but never skip one. A cooperative
/// group has static members, an eager one has none.
/// </summary>
internal sealed class KafkaGroup(Run run, KafkaLoad load, string servers, bool isCooperative)
{
    private readonly Dictionary<TopicPartition, List<string>> _read =
        KafkaLoad.Partitions.ToDictionary(partition => partition, _ => new List<string>());

    private readonly Member?[] _members = new Member?[2];
    private int _assignments;

    public string Name => isCooperative ? "cooperative" : "eager";

    /// <summary>How often a member was given partitions.</summary>
    public int Assignments => _assignments;

    /// <summary>Starts the members that do not run.</summary>
    public void Start()
    {
        foreach (int number in Enumerable.Range(0, _members.Length).Where(number => _members[number] is null))
        {
            Member member = _members[number] = new Member($"{Name}{number}");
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
                            .Select(end => $"it is at {_read[end.Key].Count} of {end}").FirstOrDefault());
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

    private ConsumerConfig ConfigOf(string member) => new(load.ConfigOf(servers, member))
    {
        GroupId = Store.Prefix + Name,
        AutoOffsetReset = AutoOffsetReset.Earliest,
        AutoCommitIntervalMs = 500,
        HeartbeatIntervalMs = 500,
        SessionTimeoutMs = 20_000,
        PartitionAssignmentStrategy =
            isCooperative ? PartitionAssignmentStrategy.CooperativeSticky : PartitionAssignmentStrategy.Range,
    };

    private ConsumerBuilder<Null, string> BuilderOf(ConsumerConfig config) =>
        new ConsumerBuilder<Null, string>(config).SetLogHandler((_, line) => load.Log(config.ClientId, line.Message));

    private void Poll(Member member)
    {
        ConsumerConfig config = ConfigOf(member.Name);
        if (isCooperative)
            config.GroupInstanceId = member.Name;
        using IConsumer<Null, string> consumer = BuilderOf(config).SetPartitionsAssignedHandler((_, given) =>
        {
            Interlocked.Increment(ref _assignments);
            load.Log(member.Name, $"is given {string.Join(", ", given)}");
        }).Build();
        consumer.Subscribe(KafkaLoad.Topics);
        while (!member.IsStopping && !run.Stop.IsCancellationRequested)
        {
            if (consumer.Consume(50) is { } result)
                Note(result);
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

        public string Name => name;

        public bool Crashes { get; set; }

        public Task Polling { get; set; } = Task.CompletedTask;
    }
}
