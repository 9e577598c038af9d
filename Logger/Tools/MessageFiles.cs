using Chorus.Common.Backup;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Logger.Tools;

/// <summary>Counts and verifies the message files of a folder.</summary>
internal sealed class MessageFiles(LogFolder folder)
{
    private const string Remedy = "A replica fetches it again, and so does a logger when it is read or the next run "
        + "of a backup, while another node has it. Otherwise copy it from a backup";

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
        foreach (FileInfo file in Keys().Select(key => new FileInfo(PathOf(key))).Where(file => file.Exists))
            (Files, Bytes) = (Files + 1, Bytes + file.Length);
        return this;
    }

    /// <summary>Verifies every batch; of a backup also that its state lacks none.</summary>
    /// <exception cref="LogCorruptionException">A file is damaged or missing.</exception>
    public void Verify(CancellationToken stop)
    {
        ExtentKey[] keys = [.. Keys()];
        Dictionary<ExtentKey, int> valid = [];
        foreach ((int at, ExtentKey key) in keys.Index())
        {
            stop.ThrowIfCancellationRequested();
            bool isLast = at + 1 == keys.Length || keys[at + 1] with { First = key.First } != key;
            if (Verify(key, isLast) is not { } prefix)
                continue;
            (Files, Bytes, Messages) = (Files + 1, Bytes + prefix.Bytes, Messages + prefix.End - key.First);
            Gaps += !isLast && prefix.End < keys[at + 1].First ? 1 : 0;
            valid[key] = prefix.Bytes;
        }
        if (folder.Identity is { IsObserver: true, NodeId: BackupRun.NodeName }
            && SnapshotStore.Indexes(folder.Storage).Take(1).ToArray() is [var index]
            && SnapshotExtents.Read(folder.Storage, SnapshotNames.Of(index))
                .Exists(extent => valid.GetValueOrDefault(ExtentKey.Of(extent)) < extent.Bytes)
            // Only the replay tells whether the log has trimmed them.
            && StateReplay.Run(folder.Location, LogIndex.Max(index, folder.Extent.Limit.Index), false, stop).Messages
                is { Lack: { } lack } messages)
        {
            throw new LogCorruptionException(
                $"{lack}. Run Client backup again", PathOf(ExtentKey.Of(messages.Missing[0])));
        }
    }

    private string PathOf(ExtentKey key) => Path.Combine(_storage.Location, key.FileName);

    private IEnumerable<ExtentKey> Keys()
    {
        foreach (string name in _storage.List())
        {
            if (ExtentKey.TryParse(name, out ExtentKey key))
                yield return key;
        }
    }

    // Null if a running process has removed the file. The last of a partition may end with an incomplete write.
    private ExtentPrefix? Verify(ExtentKey key, bool isLast)
    {
        byte[] bytes;
        try
        {
            using IStorageFile file = _storage.Open(key.FileName, writable: false);
            bytes = new byte[Math.Min(file.Length, 16 << 20)];
            Array.Resize(ref bytes, file.Read(0, bytes));
        }
        catch (FileNotFoundException)
        {
            return null;
        }
        ExtentPrefix prefix = ExtentPrefix.Empty(key).Extend(bytes);
        ReadOnlySpan<byte> rest = bytes.AsSpan(prefix.Bytes);
        return rest.IsEmpty || (isLast && (!new BatchFrame(rest).IsWhole || !rest.ContainsAnyExcept((byte)0)))
            ? prefix
            : throw new LogCorruptionException(
                $"{PathOf(key)}, offset {prefix.Bytes}: the batch of message {prefix.End} is damaged. {Remedy}.",
                PathOf(key), prefix.Bytes);
    }
}
