using System.ComponentModel;
using Chorus.Common.Client;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;

namespace Chorus.Common.Hosting;

/// <summary>
/// Where a logger shows other threads how it is. Who looks never touches its loop. Written by the loop's thread, read
/// by any.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class LoggerView
{
    private readonly LongestRound _longestRound = new();
    private volatile RecordedLog[] _records = [];
    private volatile RecordedCluster[] _clusters = [];
    private long _turnedAtMicros;
    private long _longestMicros;

    /// <summary>The records that are open, in the order of the flags.</summary>
    public IReadOnlyList<RecordedLog> Records => _records;

    /// <summary>When the loop has ended a round, on the monotonic clock; 0 before the first one.</summary>
    public long TurnedAtMicros => Volatile.Read(ref _turnedAtMicros);

    /// <summary>Longest round of the last ten to twenty seconds, in microseconds.</summary>
    public long LongestRoundMicros => Volatile.Read(ref _longestMicros);

    /// <summary>The state of every cluster, also of those whose record could not be opened.</summary>
    internal IReadOnlyList<LoggerStatus> Statuses => _clusters.Length > 0
        ? [.. _clusters.Select(cluster => cluster.Status())]
        :
        [
            .. _records.Select(record => new LoggerStatus(record.Id, record.TransferAddress, record.Describe())
            {
                IsEmpty = record.View.Extent is null,
            }),
        ];

    /// <summary>Shared by all archives, because a reader may not know which of them will get its topic.</summary>
    internal ArchiveSignal ArchiveChanges { get; } = new();

    /// <summary>The archive of the record with a name, or all archives.</summary>
    internal IEnumerable<ArchiveReads> Archives(string? record) =>
        _records.Where(one => record is null || one.Id == record).Select(one => one.Topics).OfType<ArchiveReads>();

    /// <summary>Describes an archived topic, with the offsets that are here; null if there is none.</summary>
    internal TopicInfo? DescribeTopic(string name, string? record = null) =>
        Archives(record).Select(topics => topics.Describe(name)).OfType<TopicInfo>().MaxBy(topic => topic.Id);

    /// <summary>
    /// Reads a page of an archived topic from the disk, without waiting for messages. If several clusters have the name
    /// and the fetch has no id, the newest topic is meant.
    /// </summary>
    /// <param name="name">The topic.</param>
    /// <param name="fetch">What is wanted.</param>
    /// <param name="record">The name of a record; null: any.</param>
    /// <param name="downloads">Gets what is to be awaited before the next attempt, if the page is unavailable.</param>
    internal FetchedPage FetchTopic(string name, TopicFetch fetch, string? record = null, List<Task>? downloads = null)
    {
        FetchedPage Fetch(ArchiveReads topics, TopicFetch exact)
        {
            var page = new FetchedPage(topics.Fetch(name, exact, out Task? download));
            if (download is not null)
                downloads?.Add(download);
            return page;
        }

        ulong id = fetch.TopicId != 0 ? fetch.TopicId : DescribeTopic(name, record)?.Id ?? 0;
        var exact = new TopicFetch(fetch) { TopicId = id, TakesCompressed = true };
        return Archives(record).Select(topics => Fetch(topics, exact))
            .OrderByDescending(page => (page.Head.TopicId != 0, page.Head.Lagging)).FirstOrDefault()
            ?? new FetchedPage(new TopicPage { Lagging = true, Next = fetch.Offset }.ToByteArray());
    }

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
}
