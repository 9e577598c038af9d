using Chorus.Common.Backup;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>What a restore would make of the folder of a Logger or a backup.</summary>
/// <param name="Last">The last record of the state.</param>
/// <param name="Obstacle">Why there is no such state; null if there is one.</param>
internal sealed record RestorableState(RecordHeader Last, string? Obstacle = null)
{
    /// <summary>Examines a folder whose log and snapshot are verified.</summary>
    /// <remarks>The state may not fit into the memory of a Logger's machine, so it is rebuilt only in doubt.</remarks>
    /// <param name="folder">The folder.</param>
    /// <param name="snapshot">Its newest snapshot; null if it has none that its log continues.</param>
    /// <param name="stop">Ends it early.</param>
    public static RestorableState Of(LogFolder folder, SnapshotInfo? snapshot, CancellationToken stop)
    {
        LogExtent log = folder.Extent;
        RecordHeader last = snapshot is not null && snapshot.Index > log.Limit.Index ? snapshot.Header.Last : log.Limit;
        if (last.Index == LogIndex.Zero)
            return new(last, "it has recorded nothing yet");
        if (snapshot is null && log.First.Value > 1)
            return new(last, $"its log was cut before record {log.First}");
        if (folder.Identity?.NodeId == BackupRun.NodeName
            && UnfinishedBackup.Find(folder.Storage, last.Index) is { HasCompleteRun: false })
            return new(last, "the backup is incomplete");
        if (snapshot is null || HasMessagesOf(folder, snapshot, stop))
            return new(last);
        try
        {
            // Only the replay tells whether the log has trimmed the missing messages.
            return new(last, StateReplay.Run(folder.Location, last.Index, false, stop).Messages!.Lack);
        }
        catch (Exception error) when (error is ChorusException or NodeDirectoryException or ReplicaStoppedException)
        {
            // A restore would fail in the same way, but the folder is not damaged.
            return new(last, error.Message);
        }
    }

    private static bool HasMessagesOf(LogFolder folder, SnapshotInfo snapshot, CancellationToken stop)
    {
        var files = new TopicFolder(RecordArchive.OwnerOf(folder.Storage));
        foreach (ExtentInfo extent in SnapshotExtents.Read(folder.Storage, snapshot.Name))
        {
            stop.ThrowIfCancellationRequested();
            if (!ExtentReader.Verify(files, ExtentKey.Of(extent), (int)extent.Bytes).Is(extent))
                return false;
        }
        return true;
    }
}
