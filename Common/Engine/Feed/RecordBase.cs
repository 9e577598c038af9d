using Chorus.Common.Log;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Common.Feed;

/// <summary>The snapshot after which a logger's record begins, if it does not begin at index 1.</summary>
/// <remarks>
/// A fetched snapshot waits under <see cref="NextName"/> until the log is closed. <see cref="Open"/> then moves the
/// previous record away and renames the snapshot last. After a crash it repeats these steps, so a log never stands
/// beside the snapshot of another record.
/// </remarks>
internal static class RecordBase
{
    /// <summary>A verified, durable snapshot with which the next record begins.</summary>
    public const string NextName = "snapshot.next";

    /// <summary>Completes a pending switch to a new record, and verifies the snapshot. Blocks.</summary>
    /// <param name="storage">The logger's folder; its log is closed.</param>
    /// <param name="clusterId">The cluster.</param>
    /// <param name="archive">
    /// Durably moves the named files of the previous record out of the folder. Gets the first index of the new record.
    /// </param>
    public static SnapshotStore Open(
        IStorage storage, Guid clusterId, Action<LogIndex, IReadOnlyList<string>> archive)
    {
        if (!storage.Exists(NextName))
            return SnapshotStore.Open(storage, clusterId);
        SnapshotInfo next;
        using (SnapshotReader reader = SnapshotReader.Open(storage, NextName))
            next = reader.Info;
        string[] snapshots = [.. SnapshotStore.Indexes(storage).Select(SnapshotNames.Of)];
        string[] segments =
            [.. storage.List().Where(name => SegmentHeader.TryParseName(name, out _)).Order(StringComparer.Ordinal)];
        // Snapshots move first, so one that is left without segments never had records after it.
        if (segments.Length > 0)
            archive(next.Index.Next, [.. snapshots, .. segments]);
        else
            Array.ForEach(snapshots, storage.Delete);
        storage.SyncDirectory();
        storage.Rename(NextName, SnapshotNames.Of(next.Index));
        return SnapshotStore.Open(storage, clusterId);
    }
}

/// <summary>What a recorder needs to begin its record with a snapshot, and to serve that snapshot.</summary>
/// <param name="Store">What <see cref="RecordBase.Open"/> found.</param>
/// <param name="Executor">Writes a fetched snapshot.</param>
/// <param name="View">Shows the snapshot to the transfer service while the log continues it.</param>
internal sealed record RecordBasePorts(SnapshotStore Store, IDiskExecutor Executor, SnapshotView View)
{
    /// <summary>Whether the disk counts as full for a snapshot, although it has room.</summary>
    public Func<bool> IsAtReserve { get; init; } = () => false;
}
