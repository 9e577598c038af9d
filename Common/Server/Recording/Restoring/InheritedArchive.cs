using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>
/// Writes the archive with which the Logger of a restored cluster begins: all messages of the old Logger up to the end
/// of the restored state. The old folder is only read. See docs/design/snapshots.md.
/// </summary>
/// <remarks>
/// The result is an ordinary archive, so the Logger needs to know nothing of its origin. It must not hold a message
/// beyond the restored state: the Logger would serve that one, and never copy the one that gets its offset.
///
/// Files are shared by hard links where possible. Both Loggers may still append to a file, each with the messages of
/// its own cluster, unless the next file continues it within the restored state. So only such files are shared.
/// </remarks>
internal sealed class InheritedArchive : IMessageSink
{
    private readonly FolderArchive _old;
    private readonly RestoredOffsets _offsets;
    private readonly TopicState _state;
    private readonly ExtentWriter _writer;
    private readonly Dictionary<(ulong Files, int Number), ArchivedPartition> _partitions = [];

    // The files that are not shared, as far as they are valid.
    private readonly Dictionary<ExtentKey, ExtentPrefix> _copies = [];

    // The extents whose copies lack a part of what the old index lists.
    private readonly HashSet<ArchivedExtent> _damaged = [];
    private byte[] _buffer = [];

    private InheritedArchive(FolderArchive old, RestoredOffsets offsets, TopicState state, ExtentWriter writer)
    {
        _old = old;
        _offsets = offsets;
        _state = state;
        _writer = writer;
    }

    /// <summary>Writes it durably.</summary>
    /// <param name="old">The archive of the old Logger.</param>
    /// <param name="restored">What the new cluster begins with.</param>
    /// <param name="directory">The new Logger's folder.</param>
    /// <param name="files">Its empty folder of message files.</param>
    /// <param name="stop">Ends it early.</param>
    /// <returns>The older messages that the Logger should have, and that neither its files nor its log hold.</returns>
    /// <exception cref="ChorusException">The archive contradicts the state.</exception>
    public static List<TopicCount> Write(
        FolderArchive old, RestoredTopics restored, IStorage directory, IStorage files, CancellationToken stop)
    {
        using var writer = new ExtentWriter(files);
        var heir = new InheritedArchive(old, restored.Offsets, restored.State, writer);
        heir.TakeFiles(stop);
        heir.AddDeletedTopics();
        // The Logger copies the log and the messages separately, so the log may have some that the archive lacks.
        if (heir._partitions.Values.Any(partition => heir.CountLacking(partition, heir.EndOf(partition)) > 0))
            restored.Replay(heir);
        heir.CompareWithState();
        writer.Sync();
        files.SyncDirectory();
        ArchiveFile.Save(directory, ArchiveFile.Index, heir.MakeIndex());
        return heir.CountLost();
    }

    /// <inheritdoc/>
    public void Append(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies)
    {
        // What the old Logger has removed for its limit does not come back.
        if (!_partitions.TryGetValue((key.Files, key.Partition), out ArchivedPartition? partition)
            || key.First < partition.KeptFrom)
            return;
        ArchivedExtent? extent = partition.Find(key.First);
        ExtentPrefix held = ExtentPrefix.Empty(key);
        bool isShared = extent is not null && !_copies.TryGetValue(key, out held);
        if (isShared || position != held.Bytes)
            return;
        _writer.Write(key, position, header);
        _writer.Write(key, position + header.Length, messages);
        var batch = new BatchFrame(header);
        ulong hash = BatchFrame.AddToHash(held.Hash, batch.Checksum);
        held = new ExtentPrefix(key, held.Bytes + batch.Length, batch.End, hash);
        _copies[key] = held;
        if (extent is null)
        {
            partition.Insert(new ArchivedExtent(held));
        }
        else if (held.Bytes >= extent.Bytes)
        {
            extent.Content = held;
            _damaged.Remove(extent);
        }
    }

    /// <inheritdoc/>
    public void Remove(Extent extent, LogIndex index)
    {
    }

    private void TakeFiles(CancellationToken stop)
    {
        foreach (Partition kept in _state.StoredTopics.SelectMany(topic => topic.Partitions))
        {
            ulong files = kept.Topic.Files;
            if (_old.Erased.Contains(files))
                continue;
            _partitions[(files, kept.Number)] =
                new(files, kept.Number) { OwedFrom = FirstAtReplicas(kept), Purged = kept.Purged };
        }
        foreach (ArchivedPartition old in _old.Partitions)
        {
            ulong end = _offsets.EndOf(old.Files, old.Number);
            if (end == 0)
                continue;
            ArchivedPartition partition = _partitions[(old.Files, old.Number)] = Continue(old, end);
            ArchivedExtent[] extents = [.. old.Extents.TakeWhile(extent => extent.Key.First < end)];
            foreach ((int at, ArchivedExtent extent) in extents.Index())
            {
                stop.ThrowIfCancellationRequested();
                bool isContinued = at + 1 < extents.Length && extents[at + 1].Key.First == extent.Content.End;
                if (isContinued && !_old.IsDamaged(extent) && TryShare(extent.Key))
                    partition.Extents.Add(extent);
                else if (Copy(extent, end) is { } copy)
                    partition.Extents.Add(copy);
            }
        }
    }

    // The archive may not have heard of a topic, or of some partitions, that the log has created and deleted. One that
    // it has heard of and no longer names was removed for its limit.
    private void AddDeletedTopics()
    {
        foreach (TopicInfo topic in _offsets.Deletions.Values.Where(one => !_old.Erased.Contains(one.Files)))
        {
            if (Companions.IsName(topic.Name) || (topic.Files <= _old.LastId && _old.TopicOf(topic.Files) is null))
                continue;
            ulong? owedFrom = topic.Files > _old.SinceId ? 0 : null;
            for (int number = 0; number < topic.Partitions.Count; number++)
            {
                _partitions.TryAdd(
                    (topic.Files, number),
                    new(topic.Files, number) { IsDeleted = true, OwedFrom = owedFrom, KeptFrom = owedFrom });
                ArchivedPartition partition = _partitions[(topic.Files, number)];
                partition.Purged = Math.Max(partition.Purged, topic.Partitions[number].Purged);
            }
        }
    }

    private ArchivedPartition Continue(ArchivedPartition old, ulong end)
    {
        Partition? kept = _state.PartitionOf(new ExtentKey(old.Files, old.Number, 0));
        ulong firstAtReplicas = kept is null ? end : FirstAtReplicas(kept);
        return new ArchivedPartition(old.Files, old.Number)
        {
            // Messages that the old Logger has given up stay so, unless the new replicas have them.
            Next = Math.Min(old.Next, firstAtReplicas),
            OwedFrom = kept is null ? old.OwedFrom : Math.Min(old.OwedFrom ?? end, firstAtReplicas),
            KeptFrom = old.KeptFrom > end ? end : old.KeptFrom,
            AcceptedLoss = old.AcceptedLoss,
            // No replica of the new cluster knows of a purge in a topic that was deleted.
            Purged = kept?.Purged ?? old.Purged,
            IsDeleted = _offsets.IsDeleted(old.Files),
        };
    }

    private static ulong FirstAtReplicas(Partition kept) => kept.Extents.FirstOrDefault()?.Key.First ?? kept.End;

    private bool TryShare(ExtentKey key) =>
        _writer.Storage.Link(_old.Files, key.FileName, key.FileName) == LinkOutcome.Created;

    // Returns null if nothing of the extent is inherited.
    private ArchivedExtent? Copy(ArchivedExtent extent, ulong end)
    {
        ReadOnlySpan<byte> bytes = _old.Read(extent, ref _buffer).Span;
        ExtentPrefix valid = ExtentPrefix.Empty(extent.Key).Extend(bytes[..LengthBefore(bytes, end)]);
        // Readers can pass a damaged batch, so the rest of such a file is worth having, unless it may be newer.
        bool isDamaged = valid != extent.Content && extent.Content.End <= end;
        if (valid.Bytes == 0 && !isDamaged)
            return null;
        _writer.Write(extent.Key, 0, isDamaged ? bytes : bytes[..valid.Bytes]);
        _copies[extent.Key] = valid;
        var copy = new ArchivedExtent(isDamaged ? extent.Content : valid);
        if (isDamaged)
            _damaged.Add(copy);
        return copy;
    }

    // The length of the batches that end at or before an offset. It trusts their headers.
    private static int LengthBefore(ReadOnlySpan<byte> batches, ulong end)
    {
        int length = 0;
        while (true)
        {
            var batch = new BatchFrame(batches[length..]);
            if (!batch.IsWhole || batch.End > end)
                return length;
            length += batch.Length;
        }
    }

    private void CompareWithState()
    {
        foreach (ExtentInfo kept in _state.Extents.Select(extent => extent.Describe()))
        {
            ArchivedExtent? own = _partitions.GetValueOrDefault((kept.Files, (int)kept.Partition))?.Find(kept.First);
            if (own is null || own.Content.End < kept.End || own.Content.Is(kept))
                continue;
            throw new ChorusException(
                ExitCodes.Corruption, "other_history",
                $"{Path.Combine(_old.Files.Location, own.Key.FileName)} holds other messages than the log, as after "
                    + "the cluster was set back",
                "Inherit from another Logger, or restore without -inherit");
        }
    }

    private ulong EndOf(ArchivedPartition partition)
    {
        if (!partition.IsDeleted)
            return _offsets.EndOf(partition.Files, partition.Number);
        ulong archived = Math.Max(partition.Next, partition.Extents.LastOrDefault()?.Content.End ?? 0);
        TopicInfo? deleted = _offsets.Deletions.GetValueOrDefault(partition.Files);
        return Math.Max(archived, deleted?.Partitions.ElementAtOrDefault(partition.Number)?.End ?? 0);
    }

    private TopicInfo? DescribeDeleted(ulong files) => _offsets.Deletions.GetValueOrDefault(files) is { } topic
        ? new TopicInfo
        {
            Name = topic.Name,
            Id = topic.Id,
            Files = files,
            Settings = topic.Settings,
            Boundaries = { topic.Boundaries },
        }
        : _old.TopicOf(files);

    // The messages before an offset that the Logger should have, and that are in no valid part of a file.
    private ulong CountLacking(ArchivedPartition partition, ulong until)
    {
        ulong from = Math.Min(partition.KeptFrom ?? 0, until);
        ulong count = until - from;
        foreach (ArchivedExtent extent in partition.Extents)
        {
            ulong validEnd = _copies.GetValueOrDefault(extent.Key, extent.Content).End;
            count -= Math.Min(count, Math.Clamp(validEnd, from, until) - Math.Clamp(extent.Key.First, from, until));
        }
        return count;
    }

    private List<TopicCount> CountLost()
    {
        List<TopicCount> lost = [];
        foreach (ArchivedPartition partition in _partitions.Values.Where(one => one.KeptFrom is not null))
        {
            string name = _state.FindByFiles(partition.Files)?.Name ?? DescribeDeleted(partition.Files)?.Name
                ?? _old.NameOf(partition.Files);
            ulong until = Math.Min(EndOf(partition), _offsets.FirstOf(partition.Files, partition.Number));
            ulong lacking = CountLacking(partition, until);
            if (!Companions.IsName(name) && lacking > partition.AcceptedLoss)
                lost.Add(new TopicCount(name, lacking - partition.AcceptedLoss));
        }
        return TopicCount.Sum(lost);
    }

    private ArchiveIndex MakeIndex()
    {
        var index = new ArchiveIndex
        {
            Version = ArchiveFile.IndexVersion,
            LastId = _state.LastId,
            SinceId = _state.LastId,
            // A topic that the restore has brought back must be archived again.
            Erased = { _old.Erased.Where(_offsets.IsDeleted) },
        };
        index.Topics.Add(_state.StoredTopics.Select(one => one.ToRecord().Topic));
        IEnumerable<ulong> deleted = _partitions.Values.Where(one => one.IsDeleted).Select(one => one.Files).Distinct();
        index.Topics.Add(deleted.Select(DescribeDeleted).OfType<TopicInfo>());
        foreach (ArchivedPartition partition in _partitions.Values)
        {
            partition.Next = Math.Max(partition.Next, partition.Extents.LastOrDefault()?.Content.End ?? 0);
            partition.SourceEnd = EndOf(partition);
            index.Partitions.Add(ArchiveLoader.EntryOf(partition, _damaged));
        }
        return index;
    }
}

/// <summary>The topics with which a restored cluster begins.</summary>
/// <param name="State">With the ids of the new cluster.</param>
/// <param name="Offsets">Of the same state.</param>
/// <param name="Replay">Hands the messages of the log, up to that state, to a sink.</param>
internal sealed record RestoredTopics(TopicState State, RestoredOffsets Offsets, Action<IMessageSink> Replay);
