using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Faults;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Topics;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Compaction;

/// <summary>The programs of a run with compacted topics, and its checks at rest.</summary>
internal sealed class CompactionWorkload
{
    // Longer than every time after which the cleaner looks again.
    private const long RestMicros = 3_000_000;

    private const int FirstRequest = 2_000_000;

    private readonly Cluster _cluster;

    public CompactionWorkload(Cluster cluster)
    {
        _cluster = cluster;
        var admin = new TableOperator(new(cluster, "admin"));
        admin.Think();
        if (cluster.Context.Run.Has("interrupted passes", 0.33))
            admin.Interrupt();
        if (cluster.Context.Run.Has("handovers in passes", 0.33))
            HandOverInPasses(new(cluster, "mover"), new(cluster, cluster.Context.Random.Fork(), FirstRequest));
        foreach ((int number, string topic) in TableOperator.Names.Index())
            new TableWriter(new(cluster, $"w{number}"), topic, number).Think();
        foreach (string name in (string[])["t0", "t1"])
        {
            var caller = new TopicCaller(cluster, name);
            Read(caller, new TableReader(caller, loggers: []));
        }
    }

    /// <summary>Sizes and times with which a run has many passes, each of several blocks and rounds.</summary>
    public static CompactionOptions OptionsOf(RunId run)
    {
        SeededRandom random = run.Random("compaction");
        return new CompactionOptions
        {
            BlockBytes = random.Pick([100, 250, 900]),
            PageBytes = random.Pick([1, 600, 20_000]),
            KeysMax = random.Pick([4, 16, 1_000]),
            LagMicros = random.Pick([0, 150_000]),
            GrowthBytesMin = random.Pick([200, 3_000]),
            PatienceMicros = 1_000_000,
            SearchMicros = 30_000,
            PauseMicros = 20_000,
            ForcedBytesPerSecond = 50_000,
            CountedBytesPerSecond = 200_000,
            FreshMicros = 200_000,
        };
    }

    /// <summary>Waits until each partition is as clean as its settings demand, and no more steps come.</summary>
    public void Drain(Action<Func<string?>> wait)
    {
        TopicLedger ledger = _cluster.Context.Topics!;
        long ableSinceMicros = _cluster.Context.Events.Now;
        wait(() => RestedMicros() < RestMicros
            ? "idle partitions are compacted again and again, or no leader runs"
            : ledger.Topics.Select(Garbage).FirstOrDefault(found => found is not null));
        if (_cluster.Leader?.Process!.StateMachine.Topics is { } topics)
        {
            CheckCatalog(topics.State);
            CheckSizes(topics.State);
        }

        // A cluster that cannot work writes no steps either, and a pause may outlast the other faults.
        long RestedMicros()
        {
            long now = _cluster.Context.Events.Now;
            if (_cluster.Leader is not { IsPaused: false })
                ableSinceMicros = now;
            return now - Math.Max(ableSinceMicros, ledger.Compaction.LastStepMicros);
        }

        string? Garbage(ModelTopic topic)
        {
            bool isForced = CompactionSettings.Of(topic.Settings).LagMsMax is not null;
            foreach ((int number, ModelPartition partition) in topic.Partitions.Index())
            {
                double share = topic.Settings.Compact ? ledger.Compaction.GarbageShareOf(partition) : 0;
                // A trim changes the share, and is no reason to look again.
                if (isForced ? share > 0 : share >= 0.5 && partition.First == 0)
                    return $"{share:P0} of partition {number} of {topic.Name} could go";
            }
            return null;
        }
    }

    // A Logger waits for whatever a catalog offers.
    private static void CheckCatalog(TopicState state)
    {
        var catalog = (TopicCatalog)TopicCatalogs.Answer(new() { Catalog = new() }, state, trimmed: [])!;
        foreach (TopicInfo topic in catalog.Topics)
        {
            foreach ((int number, PartitionInfo range) in topic.Partitions.Index())
            {
                var first = new ExtentKey(topic.Files, number, range.First);
                if (range.First < range.End && state.Extents.All(extent => extent.Key != first))
                    throw new Violation("a catalog offers only files", $"there is no {first.FileName}");
            }
        }
    }

    // At rest a topic has its live data up to the limit, one more block, and less than calls for a pass.
    private static void CheckSizes(TopicState state)
    {
        foreach (SizeLimit limit in state.Topics.SelectMany(SizeLimit.AllOf))
        {
            long bytes = limit.BlockBytes + limit.UncompactedBytes;
            long largestBlockBytes = limit.Partitions.SelectMany(partition => partition.Blocks)
                .Select(block => (long)block.Info.Bytes).DefaultIfEmpty().Max();
            if (bytes > limit.Bytes + largestBlockBytes + (limit.Bytes / 8))
                throw new Violation("a compacted topic keeps to its size", $"{limit.Topic.Name} has {bytes} bytes");
        }
    }

    private static void Read(TopicCaller caller, TableReader reader)
    {
        if (!caller.IsRunning)
            return;
        reader.BeginAny();
        caller.After(50_000, () => Read(caller, reader));
    }

    // So that a node leads again while the pass that it has begun is still under way.
    private void HandOverInPasses(TopicCaller caller, AdminClient admin)
    {
        if (!caller.IsRunning)
            return;
        if (caller.Ledger.Topics.Any(caller.Ledger.Compaction.IsInPass))
            admin.HandOver(caller.Random.Pick(_cluster.Nodes).Name, () => { });
        caller.After(15_000, () => HandOverInPasses(caller, admin));
    }
}
