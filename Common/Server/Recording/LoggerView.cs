using Chorus.Common.Client;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>
/// Where a logger shows other threads how it is. Who looks never touches its loop. Written by the loop's thread, read
/// by any.
/// </summary>
internal sealed class LoggerView
{
    private readonly LongestRound _longestRound = new();
    private readonly LoggerView _whole;
    private readonly string? _only;
    private volatile RecordedLog[] _records = [];
    private volatile RecordedCluster[] _clusters = [];
    private long _turnedAtMicros;
    private long _longestMicros;

    /// <summary>Makes the view of a whole process.</summary>
    public LoggerView()
    {
        _whole = this;
        ArchiveChanges = new ArchiveSignal();
    }

    private LoggerView(LoggerView whole, string only)
    {
        _whole = whole;
        _only = only;
        ArchiveChanges = whole.ArchiveChanges;
    }

    /// <summary>The records that are open, in the order of the flags.</summary>
    public IReadOnlyList<RecordedLog> Records =>
        _only is null ? _records : Array.FindAll(_whole._records, record => record.Id == _only);

    /// <summary>When the loop has ended a round, on the monotonic clock; 0 before the first one.</summary>
    public long TurnedAtMicros => Volatile.Read(ref _whole._turnedAtMicros);

    /// <summary>Longest round of the last ten to twenty seconds, in microseconds.</summary>
    public long LongestRoundMicros => Volatile.Read(ref _whole._longestMicros);

    /// <summary>The state of every cluster, also of those whose record could not be opened.</summary>
    internal IReadOnlyList<LoggerStatus> Statuses => Clusters.Length > 0
        ? [.. Clusters.Select(cluster => cluster.Status())]
        :
        [
            .. Records.Select(record => new LoggerStatus(record.Id, record.TransferAddress, record.Describe())
            {
                IsEmpty = record.View.Extent is null,
            }),
        ];

    /// <summary>Shared by all archives, because a reader may not know which of them will get its topic.</summary>
    internal ArchiveSignal ArchiveChanges { get; }

    /// <summary>Whether it shows unrelated clusters, in which one name can stand for different topics.</summary>
    internal bool HasSeveralStores { get; set; }

    private RecordedCluster[] Clusters =>
        _only is null ? _clusters : Array.FindAll(_whole._clusters, cluster => cluster.Options.Id == _only);

    /// <summary>A view for a port that serves one recording, and must show nothing of the others.</summary>
    internal LoggerView Of(string record) => new(_whole, record);

    /// <summary>The archive of the record with a name, or all archives.</summary>
    internal IEnumerable<ArchiveReads> Archives(string? record) =>
        Records.Where(one => record is null || one.Id == record).Select(one => one.Topics).OfType<ArchiveReads>();

    /// <summary>Those of <see cref="Archives"/> from which a topic may be read.</summary>
    /// <remarks>
    /// Every fetch must ask, even one with a topic's id. Clusters that were restored from one backup share their ids,
    /// so an open stream could otherwise continue with the messages of the other cluster.
    /// </remarks>
    /// <exception cref="AmbiguousTopicException">Several clusters have the name.</exception>
    /// <exception cref="TopicException">That is not known yet.</exception>
    internal IEnumerable<ArchiveReads> ArchivesFor(string name, string? record)
    {
        if (record is not null || !HasSeveralStores)
            return Archives(record);
        // It does not wait for a bucket or a cluster, whose outage would then stop the readers of all others.
        string? unopened = _clusters.Where(cluster => cluster.Failure is null).Select(cluster => cluster.Options.Id)
            .FirstOrDefault(id => !Archives(id).Any(one => one.IsOpen));
        if (unopened is not null)
        {
            throw TopicException.Unavailable(
                $"the Logger has not opened the archive of {unopened} yet, which may have a topic of this name. If "
                    + "that lasts, see the Logger's log, or give -http an address for each cluster");
        }
        RecordedLog[] holders = [.. Records.Where(one => one.Topics?.Has(name) == true)];
        if (AreOfSeveralClusters(holders))
            throw new AmbiguousTopicException(name);
        return holders.Length == 0 ? Archives(null) : holders.Select(one => one.Topics!);
    }

    /// <summary>The names of topics that several clusters have.</summary>
    internal HashSet<string> AmbiguousNames()
    {
        if (!HasSeveralStores)
            return [];
        return
        [
            .. from record in Records
               from topic in record.Topics?.List() ?? []
               group record by topic.Name into holders
               where AreOfSeveralClusters(holders)
               select holders.Key,
        ];
    }

    /// <summary>Describes an archived topic, with the offsets that are here; null if there is none.</summary>
    internal TopicInfo? DescribeTopic(string name, string? record = null) =>
        ArchivesFor(name, record).Select(topics => topics.Describe(name)).OfType<TopicInfo>().MaxBy(topic => topic.Id);

    /// <summary>Shows the clusters of the process.</summary>
    internal void Show(RecordedCluster[] clusters) => _clusters = clusters;

    /// <summary>Shows one more record.</summary>
    public void Add(RecordedLog record)
    {
        record.Topics?.Signal = ArchiveChanges;
        _records = [.. _records, record];
    }

    /// <summary>No longer shows a record.</summary>
    internal void Remove(string id) => _records = [.. _records.Where(record => record.Id != id)];

    /// <summary>A round has ended.</summary>
    /// <param name="beganMicros">Monotonic time at its beginning.</param>
    /// <param name="endedMicros">Monotonic time at its end.</param>
    internal void Turned(long beganMicros, long endedMicros)
    {
        _longestRound.Note(beganMicros, endedMicros);
        Volatile.Write(ref _longestMicros, _longestRound.Micros);
        Volatile.Write(ref _turnedAtMicros, endedMicros);
    }

    // An experiment may record one cluster under several names. A log that is not open may be of any cluster.
    private static bool AreOfSeveralClusters(IEnumerable<RecordedLog> records) =>
        records.DistinctBy(record => record.View.Extent?.ClusterId.ToString() ?? record.Id).Count() > 1;
}

/// <summary>A port that serves several clusters was asked for a topic that more than one of them has.</summary>
internal sealed class AmbiguousTopicException(string topic)
    : Exception($"this address serves several clusters, and more than one of them has a topic {topic}");
