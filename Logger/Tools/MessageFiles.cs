using Chorus.Common.Backup;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Logger.Tools;

/// <summary>Counts and verifies the message files of a folder.</summary>
internal sealed class MessageFiles(LogFolder folder)
{
    private const string Remedy = "A running replica or logger fetches it again, and so does the next run of a backup, "
        + "while another node has it. Otherwise copy it from a backup";

    private readonly TopicFolder _storage = new(folder.Storage);

    /// <summary>Files that were counted or verified.</summary>
    public int Files { get; private set; }

    /// <summary>Their length.</summary>
    public long Bytes { get; private set; }

    /// <summary>Messages that were verified.</summary>
    public ulong Messages { get; private set; }

    /// <summary>Places at which messages are missing between two files.</summary>
    public int Gaps { get; private set; }

    /// <summary>Counts the files without reading them.</summary>
    public MessageFiles Count()
    {
        foreach (ExtentKey key in ExtentKey.In(_storage))
            (Files, Bytes) = (Files + 1, Bytes + ExtentReader.LengthOf(_storage, key));
        return this;
    }

    /// <summary>Verifies every batch, and that the files hold what the snapshot or a logger's index lists.</summary>
    /// <exception cref="LogCorruptionException">A file is damaged or missing.</exception>
    public void Verify(CancellationToken stop)
    {
        bool isLogger = folder.Identity is { IsObserver: true, NodeId: not BackupRun.NodeName };
        // Before the files, which a running process only extends or removes.
        ExtentPrefix[] listed = isLogger ? Archived() : OfSnapshot();
        ExtentKey[] keys = [.. ExtentKey.In(_storage)];
        bool isReplica = folder.Identity is { IsObserver: false };
        Dictionary<ExtentKey, int> flushed = isReplica ? listed.ToDictionary(one => one.Key, one => one.Bytes) : [];
        Dictionary<ExtentKey, ExtentPrefix> valid = [];
        foreach ((int at, ExtentKey key) in keys.Index())
        {
            stop.ThrowIfCancellationRequested();
            bool isLast = at + 1 == keys.Length || keys[at + 1] with { First = key.First } != key;
            if (Verify(key, isLast, isReplica ? flushed.GetValueOrDefault(key) : int.MaxValue) is not { } prefix)
                continue;
            (Files, Bytes, Messages) = (Files + 1, Bytes + prefix.Bytes, Messages + prefix.End - key.First);
            Gaps += !isLast && prefix.End < keys[at + 1].First ? 1 : 0;
            valid[key] = prefix;
        }
        // An index knows only the length of a file that its logger has not read yet.
        ExtentPrefix[] lacking =
        [
            .. listed.Where(one => valid.GetValueOrDefault(one.Key) is var found
                && (found.Bytes < one.Bytes || (found.Bytes == one.Bytes && one.End > one.Key.First && found != one))),
        ];
        if (lacking.Length > 0 && isLogger)
            CheckArchived(lacking, valid);
        else if (lacking.Length > 0)
            CheckNeeded(stop);
    }

    private ExtentPrefix[] OfSnapshot()
    {
        try
        {
            return SnapshotStore.Indexes(folder.Storage).Take(1).ToArray() is [var index]
                ? [.. SnapshotExtents.Read(folder.Storage, SnapshotNames.Of(index)).Select(ExtentPrefix.Of)]
                : [];
        }
        catch (FileNotFoundException)
        {
            // A running replica has replaced it.
            return OfSnapshot();
        }
    }

    private ExtentPrefix[] Archived()
    {
        LogCorruptionException Damaged(IStorage storage, string name) => new(
            $"{Path.Combine(storage.Location, name)} is damaged. The logger writes it again when it starts.",
            Path.Combine(storage.Location, name));
        _ = ArchiveFile.LoadCatalog(_storage) ?? throw Damaged(_storage, ArchiveFile.Catalog);
        ArchiveIndex index = ArchiveFile.LoadIndex(folder.Storage) ?? throw Damaged(folder.Storage, ArchiveFile.Index);
        return [.. index.Partitions.SelectMany(one => one.Extents, ArchiveLoader.ContentOf)];
    }

    // A running logger may have removed them for its limit meanwhile.
    private void CheckArchived(ExtentPrefix[] lacking, Dictionary<ExtentKey, ExtentPrefix> valid)
    {
        if (lacking.IntersectBy(Archived().Select(one => one.Key), one => one.Key).ToArray() is not [var first, ..] all)
            return;
        string path = PathOf(first.Key);
        string what = !valid.TryGetValue(first.Key, out ExtentPrefix found) ? "is missing"
            : found.Bytes < first.Bytes ? $"holds only {found.Bytes} of its {first.Bytes} bytes"
            : "holds other messages than were archived";
        string others = all.Length > 1 ? $", and {Plural.Grouped(all.Length - 1, "more file")} likewise" : "";
        throw new LogCorruptionException($"{path} {what}{others}. {Remedy}.", path, found.Bytes);
    }

    // Only the replay tells whether the log has trimmed them.
    private void CheckNeeded(CancellationToken stop)
    {
        LogIndex? end = folder.Identity is { IsObserver: true }
            ? LogIndex.Max(SnapshotStore.Indexes(folder.Storage).First(), folder.Extent.Limit.Index)
            : null;
        if (StateReplay.Run(folder.Location, end, false, stop).Messages is not { Lack: { } lack } messages)
            return;
        throw new LogCorruptionException(
            $"{lack}. {(end is null ? $"{Remedy}." : "Run Client backup again")}",
            PathOf(ExtentKey.Of(messages.Missing[0])));
    }

    private string PathOf(ExtentKey key) => Path.Combine(_storage.Location, key.FileName);

    // Null if a running process has removed the file. The last of a partition may end with an incomplete write.
    private ExtentPrefix? Verify(ExtentKey key, bool isLast, int flushedBytes)
    {
        long listedBytes = BatchPlace.ReadList(_storage, key) is [.., { } last] ? last.End : 0;
        long length = Math.Max(listedBytes, ExtentReader.LengthOf(_storage, key));
        byte[] bytes = new byte[Math.Min(length, ArchiveLoader.FileBytesMax)];
        bool isRead = ExtentReader.Read(_storage, key, 0, bytes, isCold: true) == bytes.Length;
        if (!_storage.Exists(key.FileName) && !_storage.Exists(key.ListName))
            return null;
        ExtentPrefix prefix = ExtentPrefix.Empty(key).Extend(bytes);
        ReadOnlySpan<byte> rest = bytes.AsSpan(prefix.Bytes);
        bool isTorn = !new BatchFrame(rest).IsWhole || !rest.ContainsAnyExcept((byte)0);
        // A power failure can take the places that came after a replica's snapshot. Its next start writes them again.
        bool lacksPlace = prefix.Bytes >= flushedBytes && rest.StartsWith(new byte[BatchFrame.HeaderBytes]);
        return rest.IsEmpty || (isRead && (lacksPlace || (isLast && isTorn)))
            ? prefix
            : throw new LogCorruptionException(
                $"{PathOf(key)}, offset {prefix.Bytes}: the batch of message {prefix.End} is damaged. {Remedy}.",
                PathOf(key), prefix.Bytes);
    }
}
