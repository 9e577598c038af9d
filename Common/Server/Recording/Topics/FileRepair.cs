using Chorus.Common.KeyValue;

namespace Chorus.Common.Hosting;

/// <summary>One attempt to make a damaged file of an archive whole.</summary>
internal sealed class FileRepair(ArchiveParts parts, ArchivedExtent extent, string[] sources) : CopyJob
{
    private readonly TopicArchive _archive = parts.Archive;

    public override bool TryList(TopicTransferClient client)
    {
        var file = WantedFile.RestOf(extent.Content, _archive.Storage);
        // Without a source, the file may still turn out to be whole.
        Files.Enqueue(sources is [var first, ..] ? file with { Source = first } : file with { Bytes = 0 });
        return true;
    }

    public override ExtentCopy Open(WantedFile file) => extent.IsUnread
        ? new(_archive.Writer, ExtentPrefix.Empty(extent.Key), ArchiveLoader.FileBytesMax, sources)
        : new(_archive.Writer, extent.Content, sources);

    public override void Prepare(ExtentCopy copy)
    {
        // A file that was removed or replaced may still be open.
        _archive.Writer.Files.Sync(extent.Key.FileName);
        copy.Verify();
    }

    public override bool TryWrite(ExtentCopy copy, Action write)
    {
        if (_archive.Has(extent))
            write();
        return _archive.Has(extent);
    }

    public override bool Close(ExtentCopy copy)
    {
        if (!_archive.Has(extent))
            return false;
        // The stream may have appended to the file meanwhile, and those batches must not be cut off.
        ExtentPrefix content = extent.IsUnread ? copy.Prefix : extent.Content;
        bool isWhole = extent.IsUnread ? IsAll(content) : copy.IsWhole;
        // Not every file system lets the verification read past the page cache.
        isWhole = isWhole && _archive.Writer.Rewrite(extent.Key, content.Bytes) == content;
        _archive.Writer.SyncFile(extent.Key);
        if (!isWhole)
            return false;
        _archive.NoteRepaired(extent, content);
        parts.Logger.ArchiveRepaired(parts.Name, _archive.PathOf(extent.Key));
        return true;
    }

    // Whether cutting a file of unknown content after its valid batches loses nothing.
    private bool IsAll(ExtentPrefix valid)
    {
        ArchivedPartition partition = _archive.Find(extent.Key.Files, extent.Key.Partition)!;
        bool isLast = partition.Extents[^1] == extent;
        if (!isLast && valid.End == partition.FirstAfter(extent.Key.First))
            return true;
        return valid.Bytes > 0 && ArchiveTail.Read(_archive.Storage, valid) is { } rest
            && valid.Bytes + rest.Length >= extent.Bytes
            && (isLast ? ArchiveTail.IsTorn(valid, rest) : rest.Length == 0);
    }
}
