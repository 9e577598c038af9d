using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Compaction;
using Chorus.Simulation.Faults;
using Chorus.Simulation.Nodes;

namespace Chorus.Simulation.Topics;

/// <summary>
/// What a run with topics adds to that of a single cluster: programs, faults, and the checks at its end.
/// </summary>
internal sealed class TopicWorkload
{
    private const long PatienceMicros = 60_000_000;
    private const long QuietMicros = 500_000;

    private readonly Cluster _cluster;
    private readonly TopicLedger _ledger;
    private readonly Action _pass;
    private readonly MessageFaults _faults;
    private readonly TopicProducer[] _producers = [];
    private readonly KafkaProducer[] _kafka = [];
    private readonly TopicMember[] _members = [];
    private readonly TopicReader[] _readers;
    private readonly MemberProgram[] _programs = [];
    private readonly CompactionWorkload? _compaction;
    private readonly List<WorkerProgram> _workers = [];
    private readonly HashSet<(string Stream, ulong Offset)> _handledWithoutEffects = [];

    /// <param name="cluster">The cluster.</param>
    /// <param name="operator">Replaces members.</param>
    /// <param name="pass">Runs the world for a moment.</param>
    public TopicWorkload(Cluster cluster, Operator @operator, Action pass)
    {
        (_cluster, _ledger, _pass) = (cluster, cluster.Context.Topics!, pass);
        RunId run = cluster.Context.Run;
        _faults = new MessageFaults(cluster, @operator);
        if (run.Kind == RunKind.Compaction)
        {
            _readers = [new(new(cluster, "r0"))];
            _readers[0].Think();
            _compaction = new CompactionWorkload(cluster);
            if (run.Has("fetching consumer", 0.25))
                new FetchingConsumer(cluster, new(cluster, "fetcher")).Think();
            return;
        }
        string[] topics = [TopicOperator.Feed, TopicOperator.Jobs, TopicOperator.Archive];
        topics = [.. topics, cluster.Context.Random.Pick(topics)];
        string[] consumers = ["a", "a", cluster.Context.Random.Pick(["a", "b"])];
        _producers = [.. topics.Select((topic, i) => new TopicProducer(new(cluster, $"p{i}"), topic))];
        _members =
            [.. consumers.Select((name, i) => new TopicMember(new(cluster, $"m{i}"), TopicOperator.Jobs, name))];
        _readers = [new(new(cluster, "r0")), new(new(cluster, "r1"))];
        Array.ForEach(_members, member => member.Think());
        Array.ForEach(_readers, reader => reader.Think());
        bool hasKafka = cluster.Context.Features.HasKafka;
        _kafka = [.. Enumerable.Range(0, hasKafka ? 3 : 0).Select(i => new KafkaProducer(new(cluster, $"k{i}")))];
        Array.ForEach(_kafka, producer => producer.Think());
        var admin = new TopicOperator(
            new(cluster, "admin"), hasKafka, ignored: run.Has("ignored field", 0.25) ? Partitioner.Murmur2 : default)
        {
            Purges = run.Has("names and purges", 0.25),
        };
        admin.Think();
        if (admin.Purges)
            new CarelessPublisher(new(cluster, "careless"), cluster.Context.Random.Pick(topics)).Think();
        // In half of the runs, because they slow a run down.
        bool[] areHosted = run.Has("member programs", 0.5) ? [true, false, cluster.Context.Random.Chance(0.5)] : [];
        _programs = [.. areHosted.Select(
            (isHosted, i) => new MemberProgram(new(cluster, $"app{i}"), isHosted, _handledWithoutEffects)
            {
                MeetsTrims = run.Has("trims ahead of a reader", 0.4),
            })];
        Array.ForEach(_programs, program => program.Start());
        if (run.Has("fetching consumer", 0.25))
            new FetchingConsumer(cluster, new(cluster, "fetcher")).Think();
        if (!hasKafka)
            return;
        admin.Grow();
        admin.Switch();
        _readers[1].CheckEnds();
        new KafkaPipeline(new(cluster, "pipe")).Think();
        new SpreadingProducer(new(cluster, "spread"), cluster.Context.Random.Pick(topics)).Think();
        if (cluster.Context.Features.HasQueues)
            StartWorkers(cluster.Context.Random.Pick([TopicOperator.Feed, TopicOperator.Feed, TopicOperator.Jobs]));
    }

    private IEnumerable<SimulatedNode> Replicas => _cluster.Nodes.Where(node => !node.IsRetired);

    /// <summary>Ends the faults.</summary>
    public void StopFaults() => _faults.Stop();

    /// <summary>Waits until all is acknowledged and consumed, and checks that every job has had its effect.</summary>
    public void Drain()
    {
        AwaitJobs();
        Await(Unfinished);
        _compaction?.Drain(Await);
        StopWorkers();
        // A consumer may have joined for the first time meanwhile.
        Await(Lag);
        Array.ForEach(_members, member => member.IsStopped = true);
        Array.ForEach(_programs, program => program.Stop());
        foreach ((string effects, ModelPartition partition, ModelPosition position) in Positions())
        {
            for (ulong offset = Math.Max(position.Start, partition.Released); offset < partition.End; offset++)
            {
                if (!_ledger.Has(effects, (long)offset + 1) && !_handledWithoutEffects.Contains((effects, offset)))
                    throw new Violation("every job has its effect", $"offset {offset} of {effects} has none");
            }
        }
    }

    /// <summary>Every replica must hold the files of all messages that are kept, no others, and serve them.</summary>
    public void CheckReplicas()
    {
        Await(() => _ledger.Topics.FirstOrDefault(one => one.IsTooLarge) is { } large
            ? $"{large.Name} keeps more than its size allows"
            : null);
        Await(() => Replicas.Select(_ledger.Files.DifferenceOf).FirstOrDefault(found => found is not null));
        List<string> unread = [];
        foreach (SimulatedNode node in Replicas)
        {
            foreach (ModelTopic topic in _ledger.Topics)
            {
                for (uint partition = 0; partition < topic.Partitions.Length; partition++)
                {
                    string what = $"{node.Name} does not serve partition {partition} of {topic.Name}";
                    var fetch = new TopicFetch { TopicId = topic.Id, Partition = partition };
                    unread.Add(what);
                    _readers[0].ReadAll(node.ClientAddress, topic, fetch, () => unread.Remove(what));
                }
            }
        }
        Await(unread.FirstOrDefault);
    }

    // With tiny limits, replicas refuse idle workers, which then pause. A FIFO queue may so do only a job a second.
    private void AwaitJobs()
    {
        const int jobsPerWait = 20;
        for (long left = JobsLeft(); left > jobsPerWait; left -= jobsPerWait)
            Await(() => JobsLeft() > left - jobsPerWait ? "the jobs make no progress" : null);
    }

    private long JobsLeft() => _ledger.Topics.Sum(topic => topic.Queues.Values.Sum(
        queue => topic.Partitions.Index().Sum(one => (long)(one.Item.End - queue.FloorOf(one.Index)))));

    private string? Unfinished()
    {
        if (!_producers.All(producer => producer.IsIdle))
            return "a publish is not acknowledged";
        if (!_kafka.All(producer => producer.IsIdle))
            return "a batch of Kafka is not acknowledged";
        if (Lag() is { } lag)
            return lag;
        if (_ledger.Topics.Any(topic => topic.Queues.Values.Any(queue => !queue.IsEmpty)))
            return "a job is not finished";
        return _faults.IsReplacing ? "members are replaced" : null;
    }

    private string? Lag() => Positions()
        .Where(one => one.Position.Offset < one.Partition.End)
        .Select(one => $"{one.Effects} lags at {one.Position.Offset} of {one.Partition.End}")
        .FirstOrDefault();

    private void StartWorkers(string topic)
    {
        JobOrder order = _cluster.Context.Features.QueueOrder;
        // The last one stands for the workers of earlier releases, which do not ask for order.
        _workers.AddRange(Enumerable.Range(0, 3).Select(
            i => new WorkerProgram(new(_cluster, $"w{i}"), topic) { Order = i < 2 ? order : JobOrder.None }));
        _workers.ForEach(worker => worker.Start());
        new CarelessWorker(new(_cluster, "script"), topic).Think();
        new ConsumerOperator(new(_cluster, "oncall"), topic).Think();
        if (order != JobOrder.None)
            new OrderOperator(new(_cluster, "sorter"), topic, order).Think();
        if (order != JobOrder.Key)
            return;
        new AccountProducer(new(_cluster, "bank"), topic).Think();
        new KeyOperator(new(_cluster, "support"), topic).Think();
    }

    private void StopWorkers()
    {
        (long Steps, long AtMicros) last = (0, long.MinValue / 2);
        Await(() =>
        {
            long now = _cluster.Context.Events.Now;
            if (last.Steps != _ledger.Jobs.StepCount)
                last = (_ledger.Jobs.StepCount, now);
            return now - last.AtMicros < QuietMicros ? "idle workers keep writing" : null;
        });
        _workers.ForEach(worker => worker.Stop());
    }

    private IEnumerable<(string Effects, ModelPartition Partition, ModelPosition Position)> Positions() =>
        _ledger.Topics.SelectMany(topic => topic.Partitions.SelectMany((partition, number) => partition.Positions
            .Select(one => (TopicMember.EffectsOf(topic, one.Key, number), partition, one.Value))));

    /// <summary>Runs the world until there is no obstacle any more.</summary>
    public void Await(Func<string?> obstacle)
    {
        for (long deadline = _cluster.Context.Events.Now + PatienceMicros; obstacle() is { } what; _pass())
        {
            if (_cluster.Context.Events.Now >= deadline)
                throw new Violation("faults off, all goes well", $"not within {PatienceMicros / 1_000_000} s: {what}");
        }
    }
}
