using Chorus.Common.Backup;
using Chorus.Common.Log;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Says how much an unattended Logger without a bucket deletes so that it can go on. Thread-safe.</summary>
internal sealed class DiskShortage(string name, IStorage storage, ILogger logger)
{
    private const long ReserveBytes = 512 << 20;

    // Another program may be filling the disk, which must not cost the whole history.
    private const long KeptBytesMin = 1 << 30;

    private bool _hasWarned;

    /// <summary>The bytes to delete from the log, or from the messages.</summary>
    /// <param name="ownBytes">Their present length.</param>
    public long Of(long ownBytes)
    {
        long bytes = Math.Min(ReserveBytes - storage.FreeBytes, ownBytes - KeptBytesMin);
        if (bytes <= 0)
            return 0;
        if (!Interlocked.Exchange(ref _hasWarned, true))
            logger.DeletesForRoom(name);
        return bytes;
    }

    /// <summary>Deletes the oldest log from before a gap, if space is short. Blocks.</summary>
    public void RemoveEarlierRecord()
    {
        if (storage.FreeBytes < ReserveBytes)
            RecordArchive.RemoveExpendable(storage.Location);
    }
}
