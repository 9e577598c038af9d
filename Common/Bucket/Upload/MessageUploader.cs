using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Bucket;

/// <summary>
/// Uploads the message files of a Logger's archive once they no longer grow, and then lets the archive remove them.
/// Used by one thread; blocks.
/// </summary>
/// <param name="folder">The cluster's folder.</param>
/// <param name="archive">Loaded.</param>
/// <param name="stored">What the bucket has.</param>
/// <param name="log">Stops with it if the bucket has another history.</param>
/// <param name="options">Limits.</param>
internal sealed class MessageUploader(
    IBucket folder, TopicArchive archive, StoredMessages stored, LogUploader log, UploadOptions options)
{
    private const int FilesPerRound = 64;

    private readonly ParallelCalls _calls = new(options.CallsMax);
    private ulong? _uploadedVersion;

    /// <summary>The length of the files that waited at the beginning of the last round. Any thread.</summary>
    public long WaitingBytes { get; private set; }

    /// <summary>That of the last listing.</summary>
    public NewestBase Base { private get; set; } = NewestBase.None;

    /// <summary>Forgets which files the bucket has, after a new listing.</summary>
    public void Recheck()
    {
        _uploadedVersion = null;
        lock (archive.Lock)
        {
            foreach (ArchivedExtent extent in archive.Partitions.SelectMany(partition => partition.Extents))
                extent.UploadedBytes = IsStored(extent.Content) ? extent.Bytes : 0;
        }
    }

    /// <summary>Lets the archive remove the files of which a listing shows an exact copy.</summary>
    public void NoteListed(IEnumerable<ExtentObject> listed)
    {
        HashSet<ExtentPrefix> contents = [.. listed.Select(one => one.Content)];
        lock (archive.Lock)
        {
            foreach (ArchivedExtent extent in archive.Partitions.SelectMany(partition => partition.Extents))
            {
                if (contents.Contains(extent.Content))
                    extent.UploadedBytes = extent.Bytes;
            }
        }
    }

    /// <summary>Whether all messages before some offsets are uploaded, or else reported as lost or damaged.</summary>
    public bool HasUploadedBefore(IEnumerable<ExtentKey> places)
    {
        lock (archive.Lock)
            return places.All(place => place.First == 0 || HasUploadedBefore(place));
    }

    /// <summary>Whether a file awaits its upload that the base has trimmed, of a topic that still exists.</summary>
    public bool AwaitsHistory()
    {
        ArchivedExtent?[] oldest;
        lock (archive.Lock)
        {
            if (archive.Version == _uploadedVersion)
                return false;
            oldest = [.. archive.Partitions.Where(partition => !partition.IsDeleted)
                .Select(partition => partition.Extents.Find(extent => IsWaiting(partition, extent) && IsOwed(extent)))];
        }
        return oldest.Any(one => one is not null && Base.HasTrimmed(one.Key, one.FirstMicros(archive.Storage)));
    }

    /// <summary>Uploads some files.</summary>
    /// <param name="isExpired">Whether retention would delete an object.</param>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work(Func<ExtentObject, bool> isExpired)
    {
        TopicInfo[] topics;
        List<(ArchivedExtent Extent, ExtentPrefix Content)> waiting;
        ulong version;
        lock (archive.Lock)
        {
            version = archive.Version;
            if (version == _uploadedVersion)
                return false;
            topics = [.. archive.Topics];
            waiting = [.. Waiting().Select(extent => (extent, extent.Content))];
        }
        WaitingBytes = waiting.Sum(one => (long)one.Content.Bytes);
        foreach (TopicInfo topic in topics)
            stored.Name(topic);
        foreach (((ArchivedExtent extent, ExtentPrefix content), bool isValid) in
            _calls.Run(waiting.Take(FilesPerRound), one => one.Content.Bytes, one => TryUpload(one.Content, isExpired)))
        {
            WaitingBytes -= content.Bytes;
            lock (archive.Lock)
                Note(extent, content, isValid);
        }
        if (waiting.Count > FilesPerRound)
            return true;
        _uploadedVersion = version;
        return false;
    }

    /// <summary>Stores an object that another Logger may have stored already. Any thread.</summary>
    public void Store(ExtentObject extent, ReadOnlyMemory<byte> bytes)
    {
        if (folder.LengthOf(extent.Key) != extent.Bytes)
            folder.PutVerified(extent.Key, bytes[..extent.Bytes]);
        stored.Add(extent);
        // Only a recorded start shows the loss of the first objects.
        if (extent.Extent.First == 0)
            stored.Raise([extent.Extent]);
    }

    /// <summary>Reads the beginning of a file of the archive; null if that fails. Any thread.</summary>
    public byte[]? ReadFile(ExtentKey key, int bytes)
    {
        try
        {
            using IStorageFile file = archive.Storage.Open(key.FileName, writable: false);
            byte[] content = new byte[bytes];
            return file.Read(0, content) == bytes ? content : null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    // The partitions take turns, because the archive removes the oldest files of all.
    private IEnumerable<ArchivedExtent> Waiting() => archive.Partitions
        .SelectMany(partition => partition.Extents.Where(extent => IsWaiting(partition, extent)).Index())
        .OrderBy(one => one.Index)
        .Select(one => one.Item);

    private bool IsWaiting(ArchivedPartition partition, ArchivedExtent extent)
    {
        if (extent.UploadedBytes >= extent.Bytes)
            return false;
        bool isTrimmed = partition.Lag == 0 && partition.Next <= partition.TrimmedUntil;
        return (extent != partition.Extents[^1] || isTrimmed) && !archive.Damaged.Contains(extent);
    }

    private bool HasUploadedBefore(ExtentKey place)
    {
        if (archive.Find(place.Files, place.Partition) is not { } partition)
            return place.Files <= archive.SourceLastId && archive.Find(place.Files, 0) is not { IsDeleted: false };
        return (partition.Next >= place.First || partition is { IsDeleted: true, Lag: 0 })
            && !partition.Extents.TakeWhile(extent => extent.Key.First < place.First).Any(IsOwed);
    }

    private bool IsOwed(ArchivedExtent extent) =>
        extent.UploadedBytes < extent.Bytes && !archive.Damaged.Contains(extent) && !IsStored(extent.Content);

    private bool IsStored(ExtentPrefix content)
    {
        ulong? start = stored.StartOf(content.Key.Files, content.Key.Partition);
        if (content.Key.First < start && content.End <= start)
            return true;
        return stored.FindOwn(content.Key) is { } found && (found.Bytes > content.Bytes || found.Content == content);
    }

    private bool TryUpload(ExtentPrefix content, Func<ExtentObject, bool> isExpired)
    {
        if (IsStored(content))
            return true;
        if (ReadFile(content.Key, content.Bytes) is not { } bytes
            || ExtentObject.Of(content.Key, bytes) is not { } found)
            return false;
        // Of a file that no index has listed, only the length is known.
        if (content.End != content.Key.First && found.Content != content)
            return false;
        if (IsContradicted(found, bytes))
        {
            stored.Withhold();
            throw log.StopAtOtherHistory(log.Uploaded);
        }
        if (!isExpired(found))
            Store(found, bytes);
        else
            stored.Raise([found.Extent with { First = found.End }]);
        return true;
    }

    // HistoryCheck does not see this archive if another Logger has written the first base after a gap.
    private bool IsContradicted(ExtentObject file, byte[] bytes)
    {
        if (Base.Contradicts(file))
            return true;
        if (stored.From(file.Extent, 1) is not [var first] || first.Folder != folder)
            return false;
        ExtentObject other = first.Object;
        return other.Extent == file.Extent
            ? other.Bytes <= file.Bytes && !other.Begins(bytes)
            : other.Extent.First < file.End;
    }

    private void Note(ArchivedExtent extent, ExtentPrefix content, bool isValid)
    {
        if (isValid)
            extent.UploadedBytes = content.Bytes;
        else if (archive.Has(extent))
            archive.NoteDamaged(extent);
    }
}
