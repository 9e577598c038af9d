using Chorus.Common.KeyValue;

namespace Chorus.Common.Store;

/// <summary>
/// Hands the message files to the disk in small steps. Otherwise the system or a snapshot would write hundreds of
/// megabytes at once, and the flushes of the log would wait behind them. Durability does not depend on it.
/// </summary>
internal sealed class MessageWriteBack(UnsyncedFiles files, TopicDisk disk, int stepBytes)
{
    private const long PauseMicros = 10_000;

    // A load that outruns the pauses is written back as it comes, once it is so many steps ahead.
    private const int BacklogStepsMax = 16;

    // The allowance grows with the number of files, so that the disk does not get a write for every message.
    private const int FilesPerStep = 16;
    private const int AllowedStepsMax = 128;

    // Where only a sync can write a file back, each costs a flush of the disk, and so must take more.
    private const int SyncAllowanceFactor = 16;

    private volatile bool _isDue;
    private bool _isRunning;
    private long _nextAtMicros;

    private long AllowedBytes =>
        (long)stepBytes * Math.Min(1 + (files.Dirty.Count / FilesPerStep), AllowedStepsMax)
        * (files.WritesBackBySync ? SyncAllowanceFactor : 1);

    /// <summary>Bounds the backlog. Called on the thread of the files, after a write.</summary>
    public void Limit()
    {
        while (files.Dirty.Bytes > AllowedBytes + ((long)BacklogStepsMax * stepBytes))
            files.WriteBackOldest();
        _isDue = files.Dirty.Bytes > AllowedBytes;
    }

    /// <summary>Once a round of the loop.</summary>
    public void Work(long nowMicros)
    {
        if (!_isDue || _isRunning || nowMicros < _nextAtMicros)
            return;
        _isRunning = true;
        _nextAtMicros = nowMicros + PauseMicros;
        disk.Run(Step, _ => _isRunning = false);
    }

    private void Step()
    {
        long leftBytes = files.Dirty.Bytes - stepBytes;
        while (files.Dirty.Bytes > Math.Max(leftBytes, AllowedBytes))
            files.WriteBackOldest();
        _isDue = files.Dirty.Bytes > AllowedBytes;
    }
}
