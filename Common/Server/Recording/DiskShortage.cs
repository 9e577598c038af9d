using Chorus.Common.Backup;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Overview;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Says how much an unattended Logger without a bucket deletes so that it can go on. Thread-safe.</summary>
/// <remarks>
/// A restore with -inherit shares message files with another folder by hard links, and deleting those frees nothing.
/// The Logger would go on deleting until its whole history and its log are gone. So it deletes only once
/// <see cref="Maintain"/> has seen that no file is shared, and otherwise stops at a full disk like an attended one.
/// </remarks>
internal sealed class DiskShortage(string name, IStorage storage, ILogger logger)
{
    /// <summary>The free space below which it deletes.</summary>
    public const long ReserveBytes = 512 << 20;

    // Another program may be filling the disk, which must not cost the whole history.
    private const long KeptBytesMin = 1 << 30;

    private bool _hasWarned;
    private bool _hasWarnedOfSharing;
    private volatile bool _mayDelete;
    private volatile bool _isMarkOwed;
    private volatile int _baseFailures;

    /// <summary>Whether it has deleted anything since an operator removed the mark, also before a restart.</summary>
    public bool HasDeleted => _isMarkOwed || storage.Exists(LoggerStatus.DeletionMark);

    /// <summary>The space that the index of keys gives up first.</summary>
    public Func<long> ReclaimableBytes { private get; set; } = () => 0;

    /// <summary>The free space beyond the reserve.</summary>
    /// <remarks>The size of a snapshot that did not fit is not known, so each failed attempt frees some more.</remarks>
    public long SpareBytes => storage.FreeBytes - (ReserveBytes * (1 + _baseFailures));

    private long LackingBytes => -ReclaimableBytes() - Math.Min(0, SpareBytes);

    /// <summary>Says how often the snapshot for the present gap has not fitted.</summary>
    public void Observe(int baseFailures) => _baseFailures = baseFailures;

    /// <summary>The bytes to delete from the log, or from the messages.</summary>
    /// <param name="ownBytes">Their present length.</param>
    public long Of(long ownBytes)
    {
        long bytes = Math.Min(LackingBytes, ownBytes - KeptBytesMin);
        if (bytes <= 0 || !_mayDelete)
            return 0;
        NoteDeletion();
        return bytes;
    }

    /// <summary>Deletes the oldest log from before a gap if space is short, and stores the mark. Blocks.</summary>
    public void Maintain()
    {
        _mayDelete = LackingBytes > 0 && !SharesFiles();
        if (LackingBytes > 0 && RecordArchive.RemoveExpendable(storage.Location))
            NoteDeletion();
        if (!_isMarkOwed)
            return;
        try
        {
            if (!storage.Exists(LoggerStatus.DeletionMark))
                storage.CreateAnew(LoggerStatus.DeletionMark).Dispose();
            _isMarkOwed = false;
        }
        catch (DiskFullException)
        {
            // The deletion makes room for the next attempt.
        }
    }

    private bool SharesFiles()
    {
        var files = new TopicFolder(storage);
        bool shares = files.List().Any(file => LibC.HasOtherNames(Path.Combine(files.Location, file)));
        if (shares && !Interlocked.Exchange(ref _hasWarnedOfSharing, true))
            logger.CannotMakeRoom(name);
        return shares;
    }

    private void NoteDeletion()
    {
        _isMarkOwed = true;
        if (!Interlocked.Exchange(ref _hasWarned, true))
            logger.DeletesForRoom(name);
    }
}
