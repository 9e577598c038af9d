using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// Two lock holders and two consumers keep all threads of their pools busy for longer than their leases, while leaders
/// are killed and frozen. No holder may work, unwarned, beside the next one. Unless the cluster is unavailable for half
/// a lease, no lock may be lost and no message be handled twice.
/// </summary>
internal sealed class StarvationScenario(Run run, Programs programs, Cluster cluster)
{
    public static readonly TimeSpan Lease = TimeSpan.FromSeconds(6);

    // Each consumer has more partitions than threads, and each partition has work for longer than a lease.
    private const int Partitions = 24;
    private const int MessagesEach = 250;

    private readonly Server[] _holders = Pair(run, programs, "holder");
    private readonly Server[] _consumers = Pair(run, programs, "blocker");

    /// <summary>Keeps the pool of this process from growing, so that it starves at once. Returns its size.</summary>
    public static int LimitThreadPool()
    {
        ThreadPool.GetMinThreads(out int workers, out int ports);
        Run.Expect(ThreadPool.SetMaxThreads(workers, ports), "the thread pool cannot be limited", Run.Failed);
        return workers;
    }

    /// <summary>Runs the scenario by itself, and ends with an outage that costs a holder its lock.</summary>
    public async Task PlayAloneAsync()
    {
        await cluster.StartAsync();
        await PlayAsync();
        await FreezeAllAsync();
    }

    public async Task PlayAsync()
    {
        run.Say("holders and consumers use up their thread pools");
        await using var store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        var probe = new OutageProbe(run, cluster);
        Task<TimeSpan> measuring = probe.MeasureAsync();
        Array.ForEach(_holders, holder => Start(holder, "hold"));
        Array.ForEach(_consumers, consumer => Start(consumer, "block"));
        TopicClient topic = store.Topic(BlockingHandler.Topic);
        await PublishAsync(topic);
        await run.UntilAsync("both consumers have joined", async () =>
            (await topic.DescribeAsync())!.Consumers is [{ Members: 2 }]);
        do
        {
            await cluster.FailOverAsync();
            await cluster.HealthyAsync();
            await cluster.FreezeLeaderAsync(1_500);
            await cluster.HealthyAsync();
            run.Count("rounds of faults with starved thread pools");
        }
        while (run.IsStarvationOnly && run.Now < run.Time);

        await run.UntilAsync("each holder has had the lock", () => _holders.All(holder => TenuresOf(holder).Any()));
        await run.AllAsync(
        [
            .. _holders.Select(holder => holder.KillAsync()), .. _consumers.Select(consumer => consumer.StopAsync()),
        ]);
        probe.End();
        TimeSpan outage = await measuring;
        bool leasesMustHold = outage < Lease / 2;
        run.Say($"  the longest outage was {outage.TotalSeconds:F1} s{(leasesMustHold ? "" : ", so leases may end")}");
        VerifyTenures(leasesMustHold);
        await VerifyMessagesAsync(topic, leasesMustHold);
        await topic.DeleteAsync();
    }

    private static Server[] Pair(Run run, Programs programs, string name) =>
        [.. Enumerable.Range(0, 2).Select(i => new Server(run, programs, $"{name}{i}", Environment.ProcessPath!, 0))];

    private static IEnumerable<Tenure> TenuresOf(Server holder) =>
        holder.Output.Split('\n').SkipLast(1).Select(line => JsonSerializer.Deserialize<Tenure>(line)!);

    private static async Task PublishAsync(TopicClient topic)
    {
        await topic.CreateAsync(new TopicOptions { Partitions = Partitions });
        await Task.WhenAll(Enumerable.Range(0, Partitions * MessagesEach)
            .Select(number => topic.PublishAsync(number, new() { Partition = number % Partitions })));
    }

    private void Start(Server process, string role) =>
        process.Start([typeof(StarvationScenario).Assembly.Location, role, cluster.Servers]);

    private void VerifyTenures(bool leasesMustHold)
    {
        Tenure[] tenures = [.. _holders.SelectMany(TenuresOf).OrderBy(tenure => tenure.Token)];
        foreach ((Tenure earlier, Tenure later) in tenures.Zip(tenures.Skip(1)))
        {
            TimeSpan overlap = Stopwatch.GetElapsedTime(later.Began, earlier.LastStep);
            Run.Expect(
                overlap < TimeSpan.Zero,
                $"holder {earlier.Token} worked for {overlap.TotalSeconds:F1} s after {later.Token} had the lock");
        }
        int lost = tenures.Count(tenure => tenure.IsLost);
        Run.Expect(lost == 0 || !leasesMustHold, $"{lost} holders lost the lock while the cluster was available");
    }

    private async Task VerifyMessagesAsync(TopicClient topic, bool leasesMustHold)
    {
        string[] outputs = await Task.WhenAll(_consumers.Select(consumer => consumer.Text));
        int[] calls =
        [
            .. outputs.SelectMany(output => output.Split('\n', StringSplitOptions.RemoveEmptyEntries))
                .Select(line => int.Parse(line, CultureInfo.InvariantCulture)),
        ];
        HashSet<int> handled = [.. calls];
        int repeated = calls.Length - handled.Count;
        Run.Expect(repeated == 0 || !leasesMustHold, $"{repeated} of {handled.Count} messages were handled twice");

        ConsumerDescription consumer = (await topic.DescribeAsync())!.Consumers.Single();
        HashSet<int> committed =
        [
            .. consumer.Offsets.SelectMany((end, partition) =>
                Enumerable.Range(0, (int)end).Select(offset => (offset * Partitions) + partition)),
        ];
        Run.Expect(committed.Count > 0, "no message was committed");
        Run.Expect(committed.IsSubsetOf(handled), "a message was committed, but not handled");
        Run.Expect(
            committed.Count == handled.Count || !leasesMustHold,
            $"the consumers have stopped, and committed {committed.Count} of the {handled.Count} handled messages");
    }

    // No response tells the holder of its loss, so it needs a timer that works without the pool.
    private async Task FreezeAllAsync()
    {
        run.Say("all replicas are frozen under a starved holder");
        await using var store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        Server holder = _holders[0];
        Start(holder, "hold");
        await run.UntilAsync("a new process has the lock", async () =>
            (await store.GetAsync<string>(StarvedHolder.LockName))?.EndsWith($":{holder.Id}", StringComparison.Ordinal)
                == true);
        // The holder may not have its response yet.
        await run.PauseAsync(500);
        Array.ForEach(cluster.Nodes, node => node.Server.Freeze());
        long frozen = Stopwatch.GetTimestamp();
        await run.UntilAsync("the holder ends its work", () => TenuresOf(holder).Any());
        Tenure tenure = TenuresOf(holder).First();
        TimeSpan unwarned = Stopwatch.GetElapsedTime(frozen, tenure.LastStep);
        Run.Expect(unwarned < Lease, $"a holder worked for {unwarned.TotalSeconds:F1} s without a cluster");
        Array.ForEach(cluster.Nodes, node => node.Server.Thaw());
    }
}
