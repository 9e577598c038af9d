using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;

namespace Chorus.Common.Hosting;

/// <summary>
/// The message files of a Logger, and the topics that they belong to. One thread changes it, and takes
/// <see cref="Lock"/> for that; other threads need the lock to read it.
/// </summary>
/// <remarks>
/// A file is durable before the next one of its partition is created. So a crash can tear only the last, and the valid
/// part of that one says where copying continues.
/// </remarks>
internal sealed class TopicArchive(IStorage storage)
{
    private readonly Dictionary<ulong, TopicInfo> _topics = [];
    private readonly Dictionary<(ulong Files, int Number), ArchivedPartition> _partitions = [];
    private readonly HashSet<ExtentKey> _unsynced = [];
    private bool _hasUnsavedTopics;

    /// <summary>Guards everything here.</summary>
    public Lock Lock { get; } = new();

    /// <summary>The folder.</summary>
    public IStorage Storage => storage;

    /// <summary>Whether <see cref="Load"/> has ended.</summary>
    public bool IsLoaded { get; private set; }

    /// <summary>The topics without their partitions, also deleted ones that have files.</summary>
    public IReadOnlyCollection<TopicInfo> Topics => _topics.Values;

    /// <summary>All partitions; the topic of some may be unknown.</summary>
    public IReadOnlyCollection<ArchivedPartition> Partitions => _partitions.Values;

    /// <summary>The highest id that a topic is known to have had. May be read without the lock.</summary>
    public ulong LastId { get; private set; }

    /// <summary>The same as far as a source has said it since the start.</summary>
    public ulong SourceLastId { get; private set; }

    /// <summary>Changes whenever topics or files do.</summary>
    public ulong Version { get; private set; } = (ulong)Random.Shared.NextInt64(1, long.MaxValue);

    /// <summary>The length of all files. May be read without the lock.</summary>
    public long Bytes { get; private set; }

    /// <summary>The extents in which readers have found damage.</summary>
    public HashSet<ArchivedExtent> Damaged { get; } = [];

    /// <summary>Finds a partition.</summary>
    public ArchivedPartition? Find(ulong files, int number) => _partitions.GetValueOrDefault((files, number));

    /// <summary>Finds a topic by its id; with 0, the newest that has the name.</summary>
    public TopicInfo? Find(string name, ulong id) =>
        Topics.Where(topic => topic.Name == name && (id == 0 || topic.Id == id)).MaxBy(topic => topic.Id);

    /// <summary>Finds the files, and verifies the last one of each partition.</summary>
    /// <returns>False if the names of the topics are lost.</returns>
    public bool Load(CancellationToken stop)
    {
        IReadOnlyList<TopicInfo>? topics = CatalogFile.Load(storage);
        foreach (string name in storage.List())
        {
            stop.ThrowIfCancellationRequested();
            if (!ExtentKey.TryParse(name, out ExtentKey key))
                continue;
            using IStorageFile file = storage.Open(name, writable: false);
            // No extent is longer, whatever has happened to its file.
            var extent = new ArchivedExtent(key) { Bytes = (int)Math.Min(file.Length, 16 << 20) };
            lock (Lock)
                Add(key.Files, key.Partition).Extents.Add(extent);
        }
        foreach (ArchivedPartition partition in Partitions)
        {
            stop.ThrowIfCancellationRequested();
            Bytes += partition.Extents.Sum(extent => (long)extent.Bytes);
            Extend(partition, ExtentReader.Verify(storage, partition.Extents[^1].Key, partition.Extents[^1].Bytes));
        }
        lock (Lock)
        {
            foreach (TopicInfo topic in topics ?? [])
                Add(topic);
            LastId = Partitions.Select(one => one.Files).Concat(Topics.Select(one => one.Id)).DefaultIfEmpty().Max();
            (IsLoaded, _hasUnsavedTopics) = (true, false);
        }
        return topics is not null;
    }

    /// <summary>Notes what a source has. A catalog that is older than an earlier one changes nothing.</summary>
    public void Take(TopicCatalog catalog)
    {
        lock (Lock)
        {
            foreach (TopicInfo topic in catalog.Topics.Where(
                topic => topic.Partitions.Count == topic.Settings?.Partitions))
            {
                Add(topic);
                foreach ((int number, PartitionInfo info) in topic.Partitions.Index())
                    Note(Add(topic.Files, number), info.First, info.End);
            }
            foreach (ExtentInfo last in catalog.Deleted.Where(last => last.Partition < TopicLimits.PartitionsMax))
                Note(Add(last.Files, (int)last.Partition), last.End, last.End);
            HashSet<ulong> present = [.. catalog.Topics.Select(topic => topic.Files)];
            foreach (ArchivedPartition partition in Partitions)
            {
                partition.IsDeleted |= partition.Files <= catalog.LastId && !present.Contains(partition.Files);
                if (partition.IsDeleted)
                    partition.TrimmedUntil = Math.Max(partition.Next, partition.SourceEnd);
            }
            (LastId, SourceLastId) = (Math.Max(LastId, catalog.LastId), Math.Max(SourceLastId, catalog.LastId));
            Version++;
        }
    }

    /// <summary>Stores the names of new topics, and forgets deleted ones that have no files.</summary>
    public void SaveTopics()
    {
        lock (Lock)
        {
            foreach (ulong files in Partitions.Where(one => one.IsDeleted).GroupBy(one => one.Files)
                .Where(same => same.All(one => one is { Extents.Count: 0, Lag: 0 })).Select(same => same.Key).ToArray())
            {
                _hasUnsavedTopics |= _topics.Remove(files);
                for (int number = 0; number < TopicLimits.PartitionsMax; number++)
                    _partitions.Remove((files, number));
            }
        }
        if (_hasUnsavedTopics)
            CatalogFile.Save(storage, Topics);
        _hasUnsavedTopics = false;
    }

    /// <summary>
    /// Closes the last file of a partition, and begins the one at <see cref="ArchivedPartition.Next"/>.
    /// </summary>
    public void Begin(ArchivedPartition partition)
    {
        SkipTo(partition, partition.Next);
        var key = new ExtentKey(partition.Files, partition.Number, partition.Next);
        lock (Lock)
        {
            partition.Extents.Add(new ArchivedExtent(key));
            partition.Tail = ExtentPrefix.Empty(key);
        }
    }

    /// <summary>The last file of a partition holds this now.</summary>
    public void Extend(ArchivedPartition partition, ExtentPrefix tail)
    {
        _unsynced.Add(tail.Key);
        lock (Lock)
        {
            Bytes += tail.Bytes - partition.Extents[^1].Bytes;
            (partition.Extents[^1].Bytes, partition.Tail, partition.Next) = (tail.Bytes, tail, tail.End);
            Version++;
        }
    }

    /// <summary>Cuts the last file of a partition to its valid part, flushes it, and continues at an offset.</summary>
    public void SkipTo(ArchivedPartition partition, ulong offset)
    {
        if (partition.Tail is { Bytes: 0 })
            Remove(partition, partition.Extents.Count - 1);
        else if (partition.Tail is { } tail && storage.Exists(tail.Key.FileName))
        {
            using IStorageFile file = storage.Open(tail.Key.FileName, writable: true);
            if (file.Length > tail.Bytes)
                file.SetLength(tail.Bytes);
            file.Sync();
            _unsynced.Remove(tail.Key);
        }
        if (partition.Tail is not null)
            storage.SyncDirectory();
        lock (Lock)
        {
            (partition.Tail, partition.Next) = (null, offset);
            Version++;
        }
    }

    /// <summary>Makes the last files durable, too.</summary>
    public void Sync()
    {
        if (_unsynced.Count == 0)
            return;
        foreach (ExtentKey key in _unsynced)
            ExtentCopier.Sync(storage, key);
        _unsynced.Clear();
        storage.SyncDirectory();
    }

    /// <summary>
    /// Deletes the oldest files of all topics while they exceed a size. The last file of a partition stays until its
    /// topic is deleted, because it says where copying continues.
    /// </summary>
    public void TrimTo(long bytesMax)
    {
        while (Bytes > bytesMax
            && Partitions.Where(one => one.Extents.Count > (one is { IsDeleted: true, Lag: 0 } ? 0 : 1))
                .MinBy(one => one.Extents[0].FirstMicros(storage) ?? 0) is { } oldest)
            Remove(oldest, 0);
    }

    private static void Note(ArchivedPartition partition, ulong trimmedUntil, ulong end)
    {
        partition.TrimmedUntil = Math.Max(partition.TrimmedUntil, trimmedUntil);
        partition.SourceEnd = Math.Max(partition.SourceEnd, end);
    }

    private void Remove(ArchivedPartition partition, int at)
    {
        ArchivedExtent extent = partition.Extents[at];
        lock (Lock)
        {
            partition.Extents.RemoveAt(at);
            partition.Tail = partition.Tail?.Key == extent.Key ? null : partition.Tail;
            Damaged.Remove(extent);
            Bytes -= extent.Bytes;
        }
        if (storage.Exists(extent.Key.FileName))
            storage.Delete(extent.Key.FileName);
    }

    private void Add(TopicInfo topic)
    {
        var bare = new TopicInfo { Name = topic.Name, Id = topic.Id, Files = topic.Files, Settings = topic.Settings };
        _hasUnsavedTopics |= !bare.Equals(_topics.GetValueOrDefault(topic.Files));
        _topics[topic.Files] = bare;
        for (int number = 0; number < topic.Settings.Partitions; number++)
            Add(topic.Files, number);
    }

    private ArchivedPartition Add(ulong files, int number) =>
        Find(files, number) ?? (_partitions[(files, number)] = new ArchivedPartition(files, number));
}
