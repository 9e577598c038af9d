using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Fetches the damaged and missing files of an archive again. Used by one thread; blocks.</summary>
internal sealed class ArchiveRepair(
    string name, TopicArchive archive, ExtentCopier copier, IClock clock, ILogger logger)
{
    private const int FilesPerRound = 32;
    private const int RoundBytesMax = 16 << 20;
    private const int NamedMax = 3;
    private const long PauseMicrosMin = 500_000;
    private const long PauseMicrosMax = 60_000_000;

    // Sources may be starting, too.
    private const long PatienceMicros = 4_000_000;

    private readonly Queue<ArchivedExtent> _untried = new();
    private Exception? _errorOfPass;
    private long _pauseMicros;
    private long _retryAtMicros;
    private bool _hasUnsavedDamage;
    private volatile string _files = "";

    /// <summary>Files that are damaged or missing. Any thread.</summary>
    public int DamagedCount { get; private set; }

    /// <summary>Names them; empty if there are none. Any thread.</summary>
    public string Files => _files;

    /// <summary>Why a file could not be written when it was last tried; null if all could.</summary>
    public Exception? Error { get; private set; }

    /// <summary>Takes note of new damage, and tries some files whose turn it is.</summary>
    /// <param name="sources">Transfer addresses of replicas and Loggers.</param>
    /// <returns>Whether another round should follow at once.</returns>
    public bool Work(IReadOnlyList<string> sources)
    {
        Note();
        if (_untried.Count == 0 && DamagedCount > 0 && clock.MonotonicMicros >= _retryAtMicros)
            BeginPass();
        if (_untried.Count == 0)
            return false;
        List<ArchivedExtent> round = NextRound();
        copier.ExpectRepairs(round.Where(extent => !extent.IsUnread).Select(extent => extent.Content));
        foreach (ArchivedExtent extent in round)
        {
            _untried.Dequeue();
            _retryAtMicros = clock.MonotonicMicros + _pauseMicros;
            try
            {
                if (archive.Has(extent))
                    Repair(extent, sources);
            }
            catch (Exception error) when (error is not DiskFullException && archive.MayRetry(error))
            {
                Error = _errorOfPass = error;
            }
        }
        Note();
        if (_untried.Count > 0)
            return true;
        Error = _errorOfPass;
        if (DamagedCount > 0 && Error is null && _pauseMicros >= PatienceMicros)
            logger.ArchiveDamaged(name, _files, archive.IndexPath);
        return false;
    }

    private List<ArchivedExtent> NextRound()
    {
        List<ArchivedExtent> round = [];
        long bytes = 0;
        foreach (ArchivedExtent extent in _untried.Take(FilesPerRound))
        {
            round.Add(extent);
            bytes += extent.Bytes;
            if (bytes >= RoundBytesMax)
                break;
        }
        return round;
    }

    private void BeginPass()
    {
        // A file that was removed or replaced may still be open.
        archive.Flush();
        // After a kill in the middle of a repair the file looks whole, and only the index says that it is not synced.
        if (_hasUnsavedDamage)
            archive.Save();
        _hasUnsavedDamage = false;
        lock (archive.Lock)
        {
            // The oldest are the next that the replicas trim.
            foreach (ArchivedExtent extent in archive.Damaged)
                _untried.Enqueue(extent);
        }
        (_pauseMicros, _errorOfPass) = (Math.Clamp(2 * _pauseMicros, PauseMicrosMin, PauseMicrosMax), null);
    }

    // Runs in every round, so its time must not grow with the damage that is known.
    private void Note()
    {
        bool wasWhole = DamagedCount == 0;
        List<ArchivedExtent> found = archive.TakeNewDamage();
        lock (archive.Lock)
            (DamagedCount, _files) = (archive.Damaged.Count, Describe(archive.Damaged));
        if (DamagedCount == 0)
            Error = _errorOfPass = null;
        if (found.Count == 0)
            return;
        archive.NoteChange();
        logger.ArchiveFindsDamage(name, Describe(found));
        (_pauseMicros, _retryAtMicros) = (0, 0);
        // So that a restart knows it, too. Further damage waits for the next pass or index.
        _hasUnsavedDamage = true;
        if (!wasWhole)
            return;
        archive.Save();
        _hasUnsavedDamage = false;
    }

    private string Describe(IReadOnlyCollection<ArchivedExtent> extents) =>
        string.Join(", ", extents.Take(NamedMax).Select(extent => archive.PathOf(extent.Key)))
        + (extents.Count > NamedMax ? $" and {Plural.Grouped(extents.Count - NamedMax, "more file")}" : "");

    private void Repair(ArchivedExtent extent, IReadOnlyList<string> sources)
    {
        ExtentKey key = extent.Key;
        ExtentPrefix content =
            extent.IsUnread ? copier.Repair(key, ArchiveLoader.FileBytesMax, sources).Prefix : extent.Content;
        bool isWhole = extent.IsUnread ? IsAllOf(extent, content) : copier.Repair(content, sources).IsWhole;
        // The stream may have appended to the file meanwhile, and those batches must not be cut off.
        if (!extent.IsUnread)
            content = extent.Content;
        // Not every file system lets the verification read past the page cache.
        isWhole = isWhole && archive.Writer.Rewrite(key, content.Bytes) == content;
        archive.Writer.SyncFile(key);
        if (!isWhole)
            return;
        archive.NoteRepaired(extent, content);
        logger.ArchiveRepaired(name, archive.PathOf(key));
    }

    // Whether cutting a file of unknown content after its valid batches loses nothing.
    private bool IsAllOf(ArchivedExtent extent, ExtentPrefix valid)
    {
        ArchivedPartition partition = archive.Find(extent.Key.Files, extent.Key.Partition)!;
        bool isLast = partition.Extents[^1] == extent;
        if (!isLast && valid.End == partition.FirstAfter(extent.Key.First))
            return true;
        return valid.Bytes > 0 && ArchiveTail.Read(archive.Storage, valid) is { } rest
            && valid.Bytes + rest.Length >= extent.Bytes
            && (isLast ? ArchiveTail.IsTorn(valid, rest) : rest.Length == 0);
    }
}
