using System.Diagnostics;
using Chorus.Common.Backup;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Recovery;
using Chorus.Common.Snapshots;
using Chorus.Common.Transfer;

namespace Chorus.Recovery;

/// <summary>The snapshot with which a recovery begins when no source has the log from index 1.</summary>
/// <param name="Snapshot">The snapshot.</param>
/// <param name="Pumped">What fetching and installing it took.</param>
/// <param name="MessageBytes">Bytes of the messages that were fetched with it.</param>
internal sealed record SnapshotStart(SnapshotInfo Snapshot, Pumped Pumped, long MessageBytes)
{
    /// <summary>Whether it is of a custom state machine, and so was only verified.</summary>
    public bool IsCustom { get; init; }

    /// <summary>Fetches a snapshot, and restores a store from it.</summary>
    /// <param name="pump">Reaches the sources.</param>
    /// <param name="sources">The sources.</param>
    /// <param name="to">Last index that is wanted; null: the newest.</param>
    /// <param name="store">An empty store.</param>
    /// <param name="keepIn">
    /// Where the file stays, with its messages; null: it goes to a temporary folder, which is removed.
    /// </param>
    /// <returns>Null if no source has a snapshot that a log continues.</returns>
    /// <exception cref="ChorusException">The snapshot is newer than <paramref name="to"/>.</exception>
    public static SnapshotStart? Fetch(
        Pump pump, SourceChoice sources, ulong? to, KvStateMachine store, IStorage? keepIn)
    {
        if (keepIn is not null)
            return Fetch(
                pump, sources, to, keepIn, store, new MessageDownload(pump, new SystemClock(), sources, keepIn));
        DirectoryInfo temporary = Directory.CreateTempSubdirectory("chorus-recovery-");
        try
        {
            return Fetch(pump, sources, to, new PosixStorage(temporary.FullName), store, messages: null);
        }
        finally
        {
            temporary.Delete(recursive: true);
        }
    }

    private static SnapshotStart? Fetch(
        Pump pump, SourceChoice sources, ulong? to, IStorage storage, KvStateMachine store, MessageDownload? messages)
    {
        long start = Stopwatch.GetTimestamp();
        // The newest snapshot leaves the least log to fetch.
        string[] addresses =
        [
            .. sources.Sources.OrderBy(source => source.Description!.SnapshotIndex > to)
                .ThenByDescending(source => source.Description!.SnapshotIndex).Select(source => source.Address),
        ];
        using var download = new SnapshotDownload(
            pump.Transport, new SystemClock(), storage, sources.ClusterId,
            sources.Sources.Min(source => source.First).Previous)
        {
            Messages = messages,
        };
        if (download.Run(pump, addresses) is not { } snapshot)
            return null;
        messages?.SaveHeld();
        TimeSpan transfer = Stopwatch.GetElapsedTime(start);
        if (snapshot.Index.Value > to)
        {
            throw ChorusException.Failed(
                "gap", $"-to {to}: no source keeps the log from index 1, and the snapshot is of index {snapshot.Index}",
                "Name a later index, or a logger whose log begins earlier");
        }
        bool isCustom = CustomState.HasWritten(storage, snapshot.Name);
        if (!isCustom)
        {
            using SnapshotReader reader = SnapshotReader.Open(storage, snapshot.Name);
            store.Restore(snapshot.Index, new SnapshotRestore(reader));
        }
        TimeSpan wall = Stopwatch.GetElapsedTime(start);
        return new SnapshotStart(
            snapshot,
            new Pumped(
                transfer, wall - transfer, wall,
                [new FetchSourceReport(download.Source, snapshot.LengthBytes, "", IsExcluded: false)]),
            messages?.Bytes ?? 0)
        {
            IsCustom = isCustom,
        };
    }
}
