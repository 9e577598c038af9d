using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>Has the damaged and missing files of an archive fetched again. Used by one thread.</summary>
/// <remarks>
/// A pass tries each of them once, a few at a time, so that backlogs keep their turns in the queue. The pause between
/// passes doubles until new damage is found. See "Gaps and damage" in docs/design/copying.md.
/// </remarks>
internal sealed class ArchiveRepair(ArchiveParts parts)
{
    private const int FilesAtOnceMax = 32;
    private const int NamedMax = 3;
    private const long PauseMicrosMin = 500_000;
    private const long PauseMicrosMax = 60_000_000;

    // Failures are logged only once the pause is so long, because the sources may be starting too.
    private const long ComplainMicros = 4_000_000;

    private readonly TopicArchive _archive = parts.Archive;
    private readonly List<FileRepair> _attempts = [];
    private Queue<ArchivedExtent> _untried = new();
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

    /// <summary>Takes note of new damage and of the attempts that have ended, and begins the next.</summary>
    public void Work(ArchiveSources sources)
    {
        Note();
        if (_attempts.Any(attempt => !attempt.IsOver))
            return;
        if (_attempts.Count > 0)
            Conclude();
        if (_untried.Count == 0 && DamagedCount > 0 && parts.Clock.MonotonicMicros >= _retryAtMicros)
            BeginPass();
        long bytes = 0;
        while (_attempts.Count < FilesAtOnceMax && bytes < RangeCopy.UsualBytesMax
            && _untried.TryDequeue(out ArchivedExtent? extent))
        {
            bytes += extent.Bytes;
            _attempts.Add(new FileRepair(parts, extent, [.. sources.All.OrderBy(parts.Client.IsSilent)]));
        }
        _attempts.ForEach(parts.Queue.Add);
    }

    private void Conclude()
    {
        _errorOfPass ??= _attempts.Find(attempt => attempt.Error is not null)?.Error;
        _attempts.Clear();
        _retryAtMicros = parts.Clock.MonotonicMicros + _pauseMicros;
        Error = _untried.Count == 0 ? _errorOfPass : _errorOfPass ?? Error;
        if (_untried.Count == 0 && DamagedCount > 0 && Error is null && _pauseMicros >= ComplainMicros)
            parts.Logger.ArchiveDamaged(parts.Name, _files, _archive.IndexPath);
    }

    private void BeginPass()
    {
        // After a kill in the middle of a repair the file looks whole, and only the index says that it is not synced.
        if (_hasUnsavedDamage)
            _archive.Flush(savesIndex: true);
        _hasUnsavedDamage = false;
        // The oldest are the next that the replicas trim.
        lock (_archive.Lock)
            _untried = new(_archive.Damaged);
        _pauseMicros = Math.Clamp(2 * _pauseMicros, PauseMicrosMin, PauseMicrosMax);
        _errorOfPass = null;
    }

    // Runs in every round, so its time must not grow with the damage that is known.
    private void Note()
    {
        List<ArchivedExtent> found = _archive.TakeNewDamage();
        lock (_archive.Lock)
            (DamagedCount, _files) = (_archive.Damaged.Count, Describe(_archive.Damaged));
        if (DamagedCount == 0)
            Error = _errorOfPass = null;
        if (found.Count == 0)
            return;
        _archive.NoteChange();
        parts.Logger.ArchiveFindsDamage(parts.Name, Describe(found));
        (_pauseMicros, _retryAtMicros) = (0, 0);
        _hasUnsavedDamage = true;
    }

    private string Describe(IReadOnlyCollection<ArchivedExtent> extents) =>
        string.Join(", ", extents.Take(NamedMax).Select(extent => _archive.PathOf(extent.Key)))
        + (extents.Count > NamedMax ? $" and {Plural.Grouped(extents.Count - NamedMax, "more file")}" : "");
}
