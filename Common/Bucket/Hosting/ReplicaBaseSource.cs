using Chorus.Common.Backup;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Recovery;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Bucket;

/// <summary>Fetches snapshots and extents from the transfer ports of replicas. Used by one thread; blocks.</summary>
/// <param name="pump">Has the sockets.</param>
/// <param name="clusterId">The cluster.</param>
/// <param name="replicas">Their transfer addresses, the preferred first.</param>
/// <param name="open">Creates an empty folder for the snapshot.</param>
/// <param name="clock">Time.</param>
internal sealed class ReplicaBaseSource(
    Pump pump, Guid clusterId, Func<string[]> replicas, Func<IStorage> open, IClock clock) : IBaseSource
{
    // One replica at a time is asked to take a snapshot, so that no majority is slowed down.
    private const long TurnMicros = 300_000_000;

    private readonly TopicTransferClient _client = new(pump.Transport, clusterId, clock);
    private (LogIndex Index, long SinceMicros) _demand;

    public IStorage Storage { get; private set; } = new MemoryStorage();

    /// <summary>What the replicas said when none had a snapshot; empty after one had. Any thread.</summary>
    public string Refusals { get; private set; } = "";

    public SnapshotInfo? FetchSnapshot(LogIndex atLeast)
    {
        string[] sources = replicas();
        if (sources.Length == 0)
            return null;
        if (_demand.Index != atLeast)
            _demand = (atLeast, clock.MonotonicMicros);
        long turn = (clock.MonotonicMicros - _demand.SinceMicros) / TurnMicros;
        Storage = open();
        using var download = new SnapshotDownload(pump.Transport, clock, Storage, clusterId, atLeast)
        {
            DemandsOf = sources[turn % sources.Length],
        };
        try
        {
            SnapshotInfo? snapshot = download.Run(pump, sources);
            Refusals = snapshot is null ? string.Join("; ", download.Refusals) : "";
            return snapshot;
        }
        finally
        {
            // A part of a snapshot would keep a full disk full.
            download.Dispose();
            Storage.DeleteIfExists(SnapshotNames.Fetched);
        }
    }

    public byte[]? FetchExtent(ExtentPrefix extent)
    {
        var memory = new MemoryStorage();
        using var writer = new ExtentWriter(memory);
        var copy = new ExtentCopy(writer, extent, replicas());
        var fetch = new ExtentFetch(_client);
        fetch.Begin(copy, copy.Verify, expected: [], done: _ => { });
        pump.WorkUntil(() => !fetch.IsActive, fetch.Work, () => _client.NextWorkMicros);
        return copy.IsWhole ? memory.ReadAll(extent.Key.FileName).ToArray() : null;
    }
}
