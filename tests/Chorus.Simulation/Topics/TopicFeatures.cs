using Chorus.Common.Protocol;
using Chorus.Simulation.Nodes;

namespace Chorus.Simulation.Topics;

/// <summary>
/// Which command versions a run uses. Some runs go without the newer ones, because upgraded clusters keep the older
/// rules until they are switched.
/// </summary>
internal sealed class TopicFeatures
{
    public TopicFeatures(RunId run)
    {
        HasKafka = run.Kind == RunKind.Topics && run.Has("Kafka's producers", 0.75);
        HasQueues = HasKafka && run.Has("work queues", 0.7);
        HasFifoQueue = HasQueues && run.Has("FIFO", 0.3);
        bool needsNewerVersions = HasKafka || run.Kind == RunKind.Compaction;
        HasOnlyNewestVersion = needsNewerVersions && run.Has("only the newest version", 0.33);
        SwitchesByItself = needsNewerVersions && run.Has("no operator's switch", 0.5);
        bool isFoundedToday = HasOnlyNewestVersion || run.Has("founded by this release", 0.4);
        byte olderVersion = run.Has("founded by 0.7.0", 0.3) ? CommandVersions.JobErrors : CommandVersions.Jobs;
        FoundingVersion = isFoundedToday ? CommandVersions.Newest : olderVersion;
        bool hasLargeBatches = run.Kind != RunKind.KafkaClients && run.Has("large batches", 0.9);
        LargeBatchBytes = hasLargeBatches ? run.Pick("length of large batches", [1, 1, 60, 60, 200]) : int.MaxValue;
    }

    /// <summary>Whether a run of a single cluster with topics uses the commands of versions 4 and 5.</summary>
    public bool HasKafka { get; }

    /// <summary>Whether it also has shared consumers.</summary>
    public bool HasQueues { get; }

    /// <summary>Whether its shared consumer keeps order for most of the run.</summary>
    public bool HasFifoQueue { get; }

    /// <summary>Whether a single cluster begins at the newest command version, as with <c>-init-newest</c>.</summary>
    public bool HasOnlyNewestVersion { get; }

    /// <summary>Whether a single cluster switches at its first need. If not, an older release has founded it.</summary>
    public bool SwitchesByItself { get; }

    /// <summary>The founding version of a cluster that needs no operator's switch.</summary>
    public byte FoundingVersion { get; }

    /// <summary>The length from which batches stay in the log, once command version 7 is on.</summary>
    public int LargeBatchBytes { get; }
}
