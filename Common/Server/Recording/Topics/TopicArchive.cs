using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>
/// The message files of a Logger, and the topics that they belong to. One thread changes it, and takes
/// <see cref="Lock"/> for that; other threads need the lock to read it.
/// </summary>
/// <remarks>
/// The index lists what is durable, and so tells a lost file from a gap. It is a few seconds behind. A file is durable
/// before the next one of its partition is created, so a crash can tear only the last.
/// </remarks>
/// <param name="directory">The Logger's folder, which holds the index.</param>
/// <param name="storage">The folder of message files.</param>
/// <param name="keepBytes">The size limit; null: none.</param>
internal sealed class TopicArchive(IStorage directory, IStorage storage, long? keepBytes)
    : IScrubbedFiles, IDisposable
{
    private readonly Dictionary<ulong, TopicInfo> _topics = [];
    private readonly Dictionary<string, HashSet<ulong>> _filesByName = [];
    private readonly Dictionary<(ulong Files, int Number), ArchivedPartition> _partitions = [];

    // Files that may end in a torn write; true: an earlier process has written them, and its sync may have failed.
    private readonly Dictionary<ExtentKey, bool> _unsettled = [];

    // Trimmed files that the stored index still lists, and their length.
    private readonly Dictionary<ExtentKey, int> _garbage = [];
    private readonly SortedSet<ArchivedExtent> _damaged = new(Comparer<ArchivedExtent>.Create((one, other) =>
        (one.Key.Files, one.Key.Partition, one.Key.First)
            .CompareTo((other.Key.Files, other.Key.Partition, other.Key.First))));

    private List<ArchivedExtent> _newDamage = [];
    private bool _hasUnsavedTopics;
    private bool _hasUnsavedIndex;
    private ulong _gapVersion;
    private ulong _savedVersion;

    // Counts the writes to message files, and those of them that are durable.
    private long _writes;
    private long _flushedWrites;

    /// <summary>Guards everything here.</summary>
    public Lock Lock { get; } = new();

    /// <summary>The folder.</summary>
    public IStorage Storage => storage;

    /// <summary>Writes the message files.</summary>
    public ExtentWriter Writer { get; } = new(storage);

    /// <summary>Tells the streams to other Loggers what has changed.</summary>
    public MarkSets Marks { get; } = new();

    /// <summary>Lets those streams pass on the references that this Logger has got.</summary>
    public BatchOrigins Origins { get; } = new();

    /// <summary>The Logger's folder, which also holds its log.</summary>
    public IStorage Directory => directory;

    /// <summary>Where the index is, for people.</summary>
    public string IndexPath => Path.Combine(directory.Location, ArchiveFile.Index);

    /// <summary>The length of the index when it was last stored.</summary>
    public int IndexBytes { get; private set; }

    /// <summary>Whether messages were given up after that index was put together.</summary>
    public bool HasUnsavedGap => _gapVersion > _savedVersion;

    /// <summary>Whether old files are removed.</summary>
    public bool HasLimit => keepBytes is not null;

    /// <summary>Whether this process has removed any.</summary>
    public bool HasRemoved { get; private set; }

    /// <summary>Whether a file stays, beyond the limit too, until a bucket has it.</summary>
    public bool WaitsForUpload { get; set; }

    /// <summary>Whether the partitions know what they lack. With a bucket, that takes its listing.</summary>
    public bool AreLossesCounted { get; set; }

    /// <summary>Whether the disk counts as full for further messages, although it has room.</summary>
    public Func<bool> IsAtReserve { get; set; } = () => false;

    /// <summary>What that bucket has; null until its uploader runs.</summary>
    public IStoredOffsets? Stored { get; set; }

    /// <summary>The <see cref="TopicInfo.Files"/> of the topics that an operator has erased.</summary>
    public HashSet<ulong> Erased { get; } = [];

    /// <summary>How many of those have no files any more, durably. May be read without the lock.</summary>
    public int ErasedCount { get; private set; }

    /// <summary>All that the cluster has trimmed up to this index is copied or given up. Needs no lock.</summary>
    public ulong CopiedIndex { get; set; }

    /// <summary>See <see cref="ArchiveIndex.CompleteAtMicros"/>. Needs no lock.</summary>
    public long CompleteAtUnixMicros { get; set; }

    /// <summary>Whether <see cref="Load"/> has ended.</summary>
    public bool IsLoaded { get; private set; }

    /// <summary>The topics without their partitions, also deleted ones that have files.</summary>
    public IReadOnlyCollection<TopicInfo> Topics => _topics.Values;

    /// <summary>The deleted topics that it no longer has among <see cref="Topics"/>.</summary>
    public ForgottenTopics Forgotten { get; } = new();

    /// <summary>All partitions; the topic of some may be unknown.</summary>
    public IReadOnlyCollection<ArchivedPartition> Partitions => _partitions.Values;

    /// <summary>Those that have changed, and those that lag.</summary>
    public PartitionChanges Changes { get; } = new();

    /// <summary>The sum of the ends of all partitions.</summary>
    public ulong EndsTotal { get; private set; }

    /// <summary>The highest id that a topic is known to have had. May be read without the lock.</summary>
    public ulong LastId { get; private set; }

    /// <summary>The same as far as a source has said it since the start.</summary>
    public ulong SourceLastId { get; private set; }

    /// <summary>Topics with a higher id are younger than the archive, so all their messages belong into it.</summary>
    public ulong SinceId { get; private set; }

    /// <summary>A deleted topic up to this id that is not here was removed for room, and must not come back.</summary>
    public ulong ForgottenUntil => HasLimit || HasRemoved ? LastId : 0;

    /// <summary>The index of the last deletion of a topic that a source has described.</summary>
    public ulong DeletedAfter { get; private set; }

    /// <summary>Changes whenever topics or files do.</summary>
    public ulong Version { get; private set; } = (ulong)Random.Shared.NextInt64(1, long.MaxValue);

    /// <summary>The length of all files. May be read without the lock.</summary>
    public long Bytes { get; private set; }

    /// <summary>The extents whose files are damaged or missing, oldest first. Readers add to it, too.</summary>
    public IReadOnlySet<ArchivedExtent> Damaged => _damaged;

    /// <summary>Finds a partition.</summary>
    public ArchivedPartition? Find(ulong files, int number) => _partitions.GetValueOrDefault((files, number));

    /// <summary>Finds a topic by its id; with 0, the newest that has the name.</summary>
    public TopicInfo? Find(string name, ulong id) => _filesByName.GetValueOrDefault(name)
        ?.Select(files => _topics[files]).Where(topic => id == 0 || topic.Id == id).MaxBy(topic => topic.Id);

    /// <summary>The name of the topic that some files belong to, or a word for a topic that has none any more.
    /// </summary>
    public string NameOf(ulong files) => _topics.GetValueOrDefault(files)?.Name ?? "(deleted)";

    /// <summary>Whether files are those of a companion, whose old blocks no reader or restore can miss.</summary>
    public bool IsCompanion(ulong files) =>
        _topics.TryGetValue(files, out TopicInfo? one) && Companions.IsName(one.Name);

    /// <summary>See <see cref="TopicInfo.Deleted"/>.</summary>
    public bool IsEnded(TopicInfo topic) => Enumerable.Range(0, (int)topic.Settings.Partitions)
        .All(number => Find(topic.Files, number) is null or { IsDeleted: true, Lag: 0 });

    /// <summary>Where a message file is, for people.</summary>
    public string PathOf(ExtentKey key) => Path.Combine(storage.Location, key.FileName);

    /// <summary>Reads the index, and compares it with the names and lengths of the files.</summary>
    /// <param name="unixMicros">The time, with which a new archive begins.</param>
    /// <param name="stop">Ends it early.</param>
    /// <returns>The paths of the index and of the catalog, if they are damaged.</returns>
    public List<string> Load(long unixMicros, CancellationToken stop)
    {
        ArchiveIndex? index = ArchiveFile.LoadIndex(directory);
        TopicList? catalog = ArchiveFile.LoadCatalog(storage);
        bool hasCatalog = storage.Exists(ArchiveFile.Catalog);
        var loader = new ArchiveLoader(storage, index, stop);
        lock (Lock)
        {
            foreach (ArchivedPartition partition in loader.Partitions)
                _partitions[(partition.Files, partition.Number)] = partition;
            foreach (TopicInfo topic in index?.Forgotten ?? [])
                Forgotten.Add(topic);
            foreach (TopicInfo topic in (index?.Topics ?? []).Concat(catalog?.Topics ?? []))
                Add(topic);
            _damaged.UnionWith(loader.Damaged);
            _newDamage = [.. _damaged];
            loader.Unsettled.ForEach(key => _unsettled[key] = true);
            foreach (ArchivedPartition partition in Partitions)
            {
                partition.Bytes = partition.Extents.Sum(extent => (long)extent.Bytes);
                EndsTotal += partition.Next;
                NoteChange(partition);
            }
            Bytes = Partitions.Sum(partition => partition.Bytes);
            LastId = Partitions.Select(one => one.Files).Concat(Topics.Select(one => one.Id))
                .Append(index?.LastId ?? 0).Max();
            // The id of a topic is the time of its creation. An archive without an index need not be a new one.
            SinceId = index is { Version: > 0 } ? index.SinceId
                : Math.Min((ulong)Math.Max(unixMicros, 0), hasCatalog || LastId > 0 ? LastId : ulong.MaxValue);
            DeletedAfter = index?.DeletedAfter ?? 0;
            CompleteAtUnixMicros = index?.CompleteAtMicros ?? 0;
            Erased.UnionWith(index?.Erased ?? []);
            _hasUnsavedTopics = catalog?.Topics.Count != Topics.Count;
            IsLoaded = _hasUnsavedIndex = true;
        }
        List<string> damaged = index is null ? [IndexPath] : [];
        if (catalog is null)
            damaged.Add(Path.Combine(storage.Location, ArchiveFile.Catalog));
        return damaged;
    }

    /// <summary>Notes what a source has. A catalog that is older than an earlier one changes nothing.</summary>
    public void Take(TopicCatalog catalog)
    {
        lock (Lock)
        {
            foreach (TopicInfo topic in catalog.Topics.Concat(catalog.Deletions?.Topics ?? [])
                .Where(topic => topic.Partitions.Count == topic.Settings?.Partitions && !Erased.Contains(topic.Files)))
            {
                bool wasRemoved = topic.Deleted && topic.Files <= ForgottenUntil && Find(topic.Files, 0) is null;
                if (wasRemoved || Forgotten.Covers(topic))
                    continue;
                Add(topic);
                foreach ((int number, PartitionInfo info) in topic.Partitions.Index())
                    Note(Add(topic.Files, number), info);
            }
            foreach (ExtentInfo last in catalog.Deleted.Where(
                last => catalog.Deletions is null && last.Partition < TopicLimits.PartitionsMax))
                Note(Add(last.Files, (int)last.Partition), new PartitionInfo { First = last.End, End = last.End });
            HashSet<ulong> present = [.. catalog.Topics.Where(topic => !topic.Deleted).Select(topic => topic.Files)];
            foreach (ArchivedPartition partition in Partitions)
            {
                bool wasDeleted = partition.IsDeleted;
                partition.IsDeleted |= partition.Files <= catalog.LastId && !present.Contains(partition.Files);
                ulong end = Math.Max(partition.Next, partition.SourceEnd);
                if (!partition.IsDeleted || (wasDeleted && partition.TrimmedUntil == end))
                    continue;
                partition.TrimmedUntil = end;
                NoteChange(partition);
                Mark(partition);
            }
            if (catalog.LastId > SourceLastId)
                Marks.MarkCatalog();
            (LastId, SourceLastId) = (Math.Max(LastId, catalog.LastId), Math.Max(SourceLastId, catalog.LastId));
            DeletedAfter = Math.Max(DeletedAfter, catalog.Deletions?.LastIndex ?? 0);
            NoteChange();
        }
    }

    /// <summary>Notes what a source has of some partitions. Unlike a catalog, it says nothing of the others.</summary>
    public void TakeRanges(IEnumerable<ChangedRange> ranges)
    {
        lock (Lock)
        {
            foreach (ChangedRange changed in ranges.Where(changed => !Erased.Contains(changed.Files)))
            {
                if (Find(changed.Files, (int)changed.Partition) is { } partition)
                    Note(partition, changed.Range);
            }
        }
    }

    /// <summary>Stores the names of new topics, and forgets deleted ones that neither have nor lack files.</summary>
    public void SaveTopics()
    {
        if (AreLossesCounted || !WaitsForUpload)
            ForgetEmptyTopics();
        SaveNames();
    }

    /// <summary>Stores the names of new topics.</summary>
    public void SaveNames()
    {
        if (_hasUnsavedTopics)
            ArchiveFile.Save(storage, ArchiveFile.Catalog, new TopicList { Topics = { Topics } });
        _hasUnsavedTopics = false;
    }

    /// <summary>Lets a copy begin or continue its file.</summary>
    /// <returns>False if the file has been removed or changed since the last step of the copy.</returns>
    public bool TryExtend(ArchivedPartition partition, ExtentCopy copy, Action write)
    {
        ExtentPrefix before = copy.Prefix;
        if (!IsWanted(partition) || partition.ContentOf(before.Key.First) != before)
            return false;
        RequireRoom();
        // Otherwise that would later cut off what is being copied.
        if (_unsettled.ContainsKey(before.Key))
            Settle();
        try
        {
            write();
        }
        catch (IOException)
        {
            _unsettled.TryAdd(before.Key, false);
            throw;
        }
        NoteCopied(partition, before, copy);
        return true;
    }

    /// <summary>Begins or continues a file that holds a prefix, as far as some batches are valid.</summary>
    /// <returns>Null if there still is no such file, or its topic is being erased.</returns>
    public ArchivedExtent? Append(ArchivedPartition partition, ExtentPrefix before, ReadOnlySpan<byte> batches)
    {
        if (!IsWanted(partition))
            return null;
        RequireRoom();
        var copy = new ExtentCopy(Writer, before, before.Bytes + batches.Length, sources: []);
        try
        {
            copy.TakeBytes(batches, goesOn: false);
        }
        catch (IOException)
        {
            _unsettled.TryAdd(before.Key, false);
            throw;
        }
        return NoteCopied(partition, before, copy);
    }

    /// <summary>A file holds this now.</summary>
    public void Describe(ArchivedExtent extent, ExtentPrefix content)
    {
        lock (Lock)
        {
            ArchivedPartition partition = Find(content.Key.Files, content.Key.Partition)!;
            Bytes += content.Bytes - extent.Bytes;
            partition.Bytes += content.Bytes - extent.Bytes;
            extent.Content = content;
            Advance(partition, content.End);
            Mark(partition);
        }
    }

    /// <inheritdoc/>
    /// <remarks>Unread files come first, because only their ends show whether files between them are lost.</remarks>
    public IEnumerable<(ExtentKey Key, int Bytes)> ListExtents() => Partitions.SelectMany(one => one.Extents)
        .OrderBy(extent => !extent.IsUnread).Select(extent => (extent.Key, extent.Bytes));

    /// <inheritdoc/>
    public ExtentPrefix ContentOf(ExtentKey key) => Find(key)?.Content ?? ExtentPrefix.Empty(key);

    /// <summary>An unread file holds this. It is synced before the index says so.</summary>
    public void NoteRead(ExtentPrefix content)
    {
        try
        {
            // Without the index, a start cannot tell which file a killed process has just put into a gap.
            Writer.Write(content.Key, 0, []);
            _writes++;
        }
        catch (UnauthorizedAccessException)
        {
            // Then no process of this Logger has written it.
        }
        Describe(Find(content.Key)!, content);
    }

    /// <summary>Gives up the messages before an offset.</summary>
    public void SkipTo(ArchivedPartition partition, ulong offset)
    {
        Check.That(offset > partition.Next, "a partition never goes back");
        lock (Lock)
        {
            Advance(partition, offset);
            Mark(partition);
            _gapVersion = Version;
        }
    }

    /// <summary>New messages are about to go into an extent. If it is new, the one before it is made durable.</summary>
    public void PrepareAppend(ArchivedPartition partition, ulong extentFirst, long nowMicros)
    {
        lock (Lock)
            partition.NoteCopying(nowMicros);
        if (partition.Tail?.Key.First == extentFirst)
            return;
        Settle();
        if (partition.Extents is not [.., { } last])
            return;
        Writer.SyncFile(last.Key);
        // The file is in the page cache now, so searches by time need not read it from the disk later.
        long? highestTimeMs = last.HighestTimeMs ?? ArchivedExtent.ReadHighestTimeMs(storage, last.Content);
        lock (Lock)
            last.HighestTimeMs = highestTimeMs;
    }

    /// <summary>Makes all that was written before this call durable, and closes its files.</summary>
    /// <param name="savesIndex">Whether to list it in the index, and then to delete the trimmed files.</param>
    public void Flush(bool savesIndex)
    {
        using IEnumerator<bool> steps = FlushInSteps(savesIndex).GetEnumerator();
        while (steps.MoveNext())
        {
        }
    }

    /// <summary>The same, one file in each step. Between steps it may append and take catalogs, but no more.</summary>
    public IEnumerable<bool> FlushInSteps(bool savesIndex)
    {
        WithRoom(Settle);
        // The index must not describe bytes that a power failure could still take away, so it is put together first.
        (ArchiveIndex? index, ulong version) = savesIndex && _hasUnsavedIndex ? DraftIndex() : default;
        long writes = _writes;
        if (writes > _flushedWrites)
        {
            Writer.Files.BeginSync();
            while (Writer.Files.ContinueSync())
                yield return true;
            _flushedWrites = writes;
        }
        if (index is not null)
        {
            WithRoom(() => IndexBytes = ArchiveFile.Save(directory, ArchiveFile.Index, index));
            _savedVersion = version;
            // Messages may have come meanwhile, or an operator may have accepted a loss.
            lock (Lock)
                _hasUnsavedIndex = version != Version;
        }
        if (savesIndex)
            DeleteGarbage();
    }

    /// <summary>Makes the next <see cref="Save"/> write the index and the catalog, which may be damaged.</summary>
    /// <param name="onlyIfMissing">Whether to leave them alone if both are there.</param>
    public void Refresh(bool onlyIfMissing)
    {
        _hasUnsavedIndex |= !onlyIfMissing || !directory.Exists(ArchiveFile.Index);
        _hasUnsavedTopics |= Topics.Count > 0 && (!onlyIfMissing || !storage.Exists(ArchiveFile.Catalog));
    }

    /// <summary>Makes everything durable and lists it in the index. Then deletes the trimmed files.</summary>
    public void Save()
    {
        Flush(savesIndex: true);
        SaveTopics();
    }

    /// <summary>
    /// Removes the oldest files of all topics while they exceed the limit. The last file of a partition stays until its
    /// topic is deleted, because without an index it says where copying continues.
    /// </summary>
    /// <param name="shortageBytes">Space that the disk lacks, which is freed below the limit too.</param>
    /// <returns>The length of the files that the next <see cref="Save"/> deletes.</returns>
    public long Trim(long shortageBytes = 0)
    {
        long limit = Math.Min(keepBytes ?? long.MaxValue, Bytes - shortageBytes);
        while (Bytes > limit
            && Partitions.Select(NextToRemove).OfType<ArchivedExtent>()
                .MinBy(extent => extent.FirstMicros(storage) ?? 0) is { } oldest)
            Remove(oldest);
        return _garbage.Values.Sum(bytes => (long)bytes);
    }

    /// <summary>The length of the files that <see cref="Trim"/> could remove now, because a bucket has them.</summary>
    public long CountUploadedBytes()
    {
        lock (Lock)
        {
            return Partitions
                .SelectMany(one => one.Extents.SkipLast(1).TakeWhile(extent => extent.UploadedBytes >= extent.Bytes))
                .Sum(extent => (long)extent.Bytes);
        }
    }

    /// <summary>Deletes the files of the topics that were added to <see cref="Erased"/>.</summary>
    public void Erase()
    {
        int count;
        lock (Lock)
        {
            count = Erased.Count;
            if (count == ErasedCount)
                return;
            foreach (ArchivedPartition partition in Partitions.Where(one => Erased.Contains(one.Files)))
            {
                Array.ForEach([.. partition.Extents], Remove);
                partition.IsDeleted = true;
                Advance(partition, partition.SourceEnd);
            }
            NoteChange();
        }
        Save();
        ErasedCount = count;
    }

    /// <summary>The index is out of date.</summary>
    public void NoteChange() => (Version, _hasUnsavedIndex) = (Version + 1, true);

    /// <summary>The offsets, the files or the losses of a partition have changed. Needs the lock.</summary>
    public void NoteChange(ArchivedPartition partition)
    {
        Changes.Note(partition);
        NoteChange();
    }

    /// <summary>The file of an extent is not what it should be.</summary>
    public void NoteDamaged(ArchivedExtent extent)
    {
        lock (Lock)
        {
            if (_damaged.Add(extent))
                _newDamage.Add(extent);
        }
    }

    void IScrubbedFiles.NoteDamaged(ExtentKey key) => NoteDamaged(Find(key)!);

    /// <summary>The file of a damaged extent holds this now, durably.</summary>
    public void NoteRepaired(ArchivedExtent extent, ExtentPrefix content)
    {
        lock (Lock)
        {
            Describe(extent, content);
            extent.Repairs++;
            _damaged.Remove(extent);
        }
    }

    /// <summary>The extents that were found damaged since the last call.</summary>
    public List<ArchivedExtent> TakeNewDamage()
    {
        lock (Lock)
        {
            (List<ArchivedExtent> found, _newDamage) = (_newDamage, []);
            return found;
        }
    }

    /// <summary>Whether an error is one of a file, after which work may go on. A failed sync is final.</summary>
    public bool MayRetry(Exception error) =>
        error is (IOException and not FailedSyncException) or UnauthorizedAccessException && !Writer.HasFailed;

    /// <summary>Whether an extent has not been trimmed.</summary>
    public bool Has(ArchivedExtent extent) => Find(extent.Key) == extent;

    /// <summary>Whether a partition has not been forgotten.</summary>
    public bool Has(ArchivedPartition partition) => Find(partition.Files, partition.Number) == partition;

    /// <summary>Closes the files, without a flush.</summary>
    public void Dispose() => Writer.Dispose();

    private void RequireRoom()
    {
        if (IsAtReserve())
            throw new DiskFullException($"{storage.Location} has only the space left that is reserved for replicas");
    }

    private void Remove(ArchivedExtent extent)
    {
        HasRemoved = true;
        _garbage[extent.Key] = extent.Bytes;
        _unsettled.Remove(extent.Key);
        lock (Lock)
        {
            ArchivedPartition partition = Find(extent.Key.Files, extent.Key.Partition)!;
            partition.Extents.Remove(extent);
            if (!WaitsForUpload)
                partition.KeptFrom = extent.IsUnread ? partition.First : extent.Content.End;
            _damaged.Remove(extent);
            Bytes -= extent.Bytes;
            partition.Bytes -= extent.Bytes;
            NoteChange(partition);
        }
    }

    private ArchivedExtent? NextToRemove(ArchivedPartition partition)
    {
        int kept = partition is { IsDeleted: true, Lag: 0 } ? 0 : 1;
        foreach (ArchivedExtent extent in partition.Extents.SkipLast(kept))
        {
            if (!WaitsForUpload || extent.UploadedBytes >= extent.Bytes)
                return extent;
            // A damaged file may never be uploaded, and must not keep all later ones on the disk.
            if (!_damaged.Contains(extent))
                break;
        }
        return null;
    }

    private ArchivedExtent? Find(ExtentKey key) => Find(key.Files, key.Partition)?.Find(key.First);

    private ArchivedExtent? NoteCopied(ArchivedPartition partition, ExtentPrefix before, ExtentCopy copy)
    {
        ArchivedExtent? extent = partition.Find(before.Key.First);
        if (copy.Prefix == before)
            return extent;
        _garbage.Remove(before.Key);
        _writes++;
        lock (Lock)
        {
            if (extent is null)
                partition.Insert(extent = new ArchivedExtent(before));
            Describe(extent, copy.Prefix);
            if (copy.WasCut)
                NoteDamaged(extent);
        }
        return extent;
    }

    private void Note(ArchivedPartition partition, PartitionInfo range)
    {
        partition.OwedFrom ??= partition.Files > SinceId ? 0 : range.First;
        if (partition.Next == 0)
            partition.KeptFrom ??= partition.OwedFrom;
        if (range.First > partition.TrimmedUntil || range.TableFirst > partition.TableFirst
            || range.Purged > partition.Purged)
            Mark(partition);
        partition.TrimmedUntil = Math.Max(partition.TrimmedUntil, range.First);
        partition.TableFirst = Math.Max(partition.TableFirst, range.TableFirst);
        partition.Purged = Math.Max(partition.Purged, range.Purged);
        partition.SourceEnd = Math.Max(partition.SourceEnd, range.End);
        NoteChange(partition);
    }

    private void Advance(ArchivedPartition partition, ulong offset)
    {
        ulong next = Math.Max(partition.Next, offset);
        EndsTotal += next - partition.Next;
        partition.Next = next;
        NoteChange(partition);
    }

    private void Mark(ArchivedPartition partition)
    {
        Marks.MarkPartition(partition.Files, partition.Number);
        // Only a catalog tells the Loggers that follow this one that a topic has ended.
        if (partition is { IsDeleted: true, Lag: 0 })
            Marks.MarkCatalog();
    }

    private void Settle()
    {
        foreach ((ExtentKey key, bool isInDoubt) in _unsettled)
        {
            _writes++;
            if (Find(key) is not { } extent)
                Writer.Delete(key);
            else if (!isInDoubt)
                Writer.Cut(key, extent.Bytes);
            else if (Writer.Rewrite(key, extent.Bytes) != extent.Content)
                NoteDamaged(extent);
            _unsettled.Remove(key);
        }
    }

    private bool IsWanted(ArchivedPartition partition)
    {
        lock (Lock)
            return !Erased.Contains(partition.Files) && Has(partition);
    }

    private (ArchiveIndex Index, ulong Version) DraftIndex()
    {
        var index = new ArchiveIndex
        {
            Version = ArchiveFile.IndexVersion,
            Topics = { Topics },
            LastId = LastId,
            SinceId = SinceId,
            DeletedAfter = DeletedAfter,
            CompleteAtMicros = CompleteAtUnixMicros,
        };
        lock (Lock)
        {
            index.Partitions.Add(Partitions.Select(partition => ArchiveLoader.EntryOf(partition, Damaged)));
            index.Erased.Add(Erased);
            index.Forgotten.Add(Forgotten.All);
            return (index, Version);
        }
    }

    // On a full disk, trimmed files go although the stored index still lists them.
    private void WithRoom(Action write)
    {
        try
        {
            write();
        }
        catch (DiskFullException) when (_garbage.Count > 0)
        {
            DeleteGarbage();
            write();
        }
    }

    private void DeleteGarbage()
    {
        foreach (ExtentKey key in _garbage.Keys)
            Writer.Delete(key);
        _garbage.Clear();
    }

    private void Add(TopicInfo topic)
    {
        // From a source that has not applied a GROW yet.
        if (_topics.GetValueOrDefault(topic.Files)?.Settings.Partitions > topic.Settings.Partitions)
            return;
        var bare = new TopicInfo { Name = topic.Name, Id = topic.Id, Files = topic.Files, Settings = topic.Settings };
        bare.Boundaries.Add(topic.Boundaries);
        if (bare.Equals(_topics.GetValueOrDefault(topic.Files)))
            return;
        RemoveName(topic.Files);
        Forgotten.Remove(topic.Files);
        _topics[topic.Files] = bare;
        _filesByName.TryAdd(topic.Name, []);
        _filesByName[topic.Name].Add(topic.Files);
        _hasUnsavedTopics = true;
        Marks.MarkCatalog();
        for (int number = 0; number < topic.Settings.Partitions; number++)
            Add(topic.Files, number);
    }

    private void ForgetEmptyTopics()
    {
        static bool IsEmpty(ArchivedPartition partition) =>
            partition is { Extents.Count: 0, Lag: 0 } && partition.Missing <= partition.AcceptedLoss;

        lock (Lock)
        {
            foreach (ulong files in Changes.TakeDeleted().Where(IsEmpty).Select(one => one.Files).Distinct())
            {
                IEnumerable<int> numbers = Enumerable.Range(0, TopicLimits.PartitionsMax);
                if (numbers.Select(number => Find(files, number)).All(one => one is null || IsEmpty(one)))
                    Forget(files);
            }
        }
    }

    private void Forget(ulong files)
    {
        if (_topics.TryGetValue(files, out TopicInfo? topic) && !Erased.Contains(files))
        {
            IEnumerable<int> numbers = Enumerable.Range(0, (int)topic.Settings.Partitions);
            Forgotten.Add(topic, numbers.Select(number => Find(files, number)?.Next ?? 0));
        }
        RemoveName(files);
        _hasUnsavedTopics |= _topics.Remove(files);
        for (int number = 0; number < TopicLimits.PartitionsMax; number++)
        {
            if (_partitions.Remove((files, number), out ArchivedPartition? partition))
                EndsTotal -= partition.Next;
        }
        NoteChange();
        Marks.MarkCatalog();
    }

    private void RemoveName(ulong files)
    {
        if (!_topics.TryGetValue(files, out TopicInfo? topic))
            return;
        _filesByName[topic.Name].Remove(files);
        if (_filesByName[topic.Name].Count == 0)
            _filesByName.Remove(topic.Name);
    }

    private ArchivedPartition Add(ulong files, int number) =>
        Find(files, number) ?? (_partitions[(files, number)] = new ArchivedPartition(files, number));
}
