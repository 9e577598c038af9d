using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Recovery;
using Chorus.Common.Replica;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Fetches the damaged and missing files of an archive again. Used by one thread; blocks.</summary>
internal sealed class ArchiveRepair(
    string name, TopicArchive archive, ExtentCopier copier, IClock clock, ILogger logger)
{
    private const int FilesPerRound = 4;
    private const int NamedMax = 3;
    private const long PauseMicrosMin = 500_000;
    private const long PauseMicrosMax = 60_000_000;

    // Sources may be starting, too.
    private const long PatienceMicros = 4_000_000;

    private readonly Queue<ArchivedExtent> _untried = new();
    private HashSet<ArchivedExtent> _known = [];
    private long _pauseMicros;
    private long _retryAtMicros;
    private volatile string _files = "";

    /// <summary>Files that are damaged or missing. Any thread.</summary>
    public int DamagedCount { get; private set; }

    /// <summary>Names them; empty if there are none. Any thread.</summary>
    public string Files => _files;

    /// <summary>Takes note of new damage, and tries some files whose turn it is.</summary>
    /// <param name="sources">Transfer addresses of replicas and Loggers.</param>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work(IReadOnlyList<string> sources)
    {
        Note();
        if (_untried.Count == 0 && _known.Count > 0 && clock.MonotonicMicros >= _retryAtMicros)
        {
            // The oldest are the next that the replicas trim.
            foreach (ArchivedExtent extent in _known.OrderBy(extent => extent.Key.FileName, StringComparer.Ordinal))
                _untried.Enqueue(extent);
            _pauseMicros = Math.Clamp(2 * _pauseMicros, PauseMicrosMin, PauseMicrosMax);
        }
        if (_untried.Count == 0)
            return false;
        // A file that was removed or replaced may still be open.
        archive.Flush();
        for (int i = 0; i < FilesPerRound && _untried.TryDequeue(out ArchivedExtent? extent); i++)
        {
            _retryAtMicros = clock.MonotonicMicros + _pauseMicros;
            if (archive.Has(extent))
                Repair(extent, sources);
        }
        Note();
        if (_untried.Count == 0 && _known.Count > 0 && _pauseMicros >= PatienceMicros)
            logger.ArchiveDamaged(name, _files, archive.IndexPath);
        return _untried.Count > 0;
    }

    private void Note()
    {
        HashSet<ArchivedExtent> before = _known;
        lock (archive.Lock)
        {
            if (archive.Damaged.SetEquals(before))
                return;
            _known = [.. archive.Damaged];
        }
        (DamagedCount, _files) = (_known.Count, Describe(_known));
        archive.NoteChange();
        if (_known.Except(before).ToArray() is not [_, ..] found)
            return;
        logger.ArchiveFindsDamage(name, Describe(found));
        (_pauseMicros, _retryAtMicros) = (0, 0);
        // So that a restart knows it, too.
        archive.Save();
    }

    private string Describe(IReadOnlyCollection<ArchivedExtent> extents) =>
        string.Join(", ", extents.Take(NamedMax).Select(extent => archive.PathOf(extent.Key)))
        + (extents.Count > NamedMax ? $" and {Plural.Grouped(extents.Count - NamedMax, "more file")}" : "");

    private void Repair(ArchivedExtent extent, IReadOnlyList<string> sources)
    {
        ExtentKey key = extent.Key;
        ExtentPrefix content =
            extent.IsUnread ? copier.Complete(key, ArchiveLoader.FileBytesMax, sources) : extent.Content;
        bool isWhole = extent.IsUnread
            ? content.Bytes >= extent.Bytes
                || content.End == archive.Find(key.Files, key.Partition)!.FirstAfter(key.First)
            : copier.TryComplete(content, sources);
        // Not every file system lets the verification read past the page cache.
        isWhole = isWhole && ExtentCopier.Rewrite(archive.Storage, archive.Writer, key, content.Bytes) == content;
        archive.Writer.SyncFile(key);
        if (!isWhole)
            return;
        archive.Describe(extent, content);
        lock (archive.Lock)
            archive.Damaged.Remove(extent);
        logger.ArchiveRepaired(name, archive.PathOf(key));
    }
}
