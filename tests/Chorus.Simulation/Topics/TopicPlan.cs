using Chorus.Common.Log;
using Chorus.Common.Store;
using Chorus.Common.Transfer;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Topics;

/// <summary>What a seed decides about message files. All sizes are small, so that caches evict.</summary>
internal sealed class TopicPlan(SeededRandom random)
{
    private readonly int _blockBytes = random.Pick([128, 1_024, 4_096]);
    private readonly long _cacheBytes = random.Pick([2L << 10, 16 << 10, 256 << 10]);
    private readonly long _writeMicros = random.Pick([1_000L, 50_000]);
    private readonly long _reserveBytes = random.Pick([0L, 1_000]);
    private readonly long _graceMicros = random.Pick([0L, 0, 300_000]);
    private readonly long _scrubStepMicros = random.Pick([20_000L, 60_000]);
    private readonly long _fetchTimeoutMicros = random.Pick([50_000L, 300_000]);
    private readonly int _openFilesMax = random.Pick([2, 100]);

    /// <summary>Whether every member loses its data, one after the other.</summary>
    public bool ReplacesAllMembers { get; } = random.Chance(0.25);

    /// <summary>Whether the log is cut early, so that the files are the only copy of most messages.</summary>
    public bool CutsLogEarly { get; } = random.Chance(0.7);

    /// <summary>Whether only a lack of space cuts the log. Until then, each node can rebuild its files.</summary>
    public bool KeepsWholeLog => !CutsLogEarly && _openFilesMax == 2;

    /// <summary>Whether sizes and intervals are the product's after all, as far as a simulated disk allows.</summary>
    public bool HasUsualLimits { get; init; }

    /// <summary>The port of one process.</summary>
    public TopicPort PortOf(IStorage storage, IDiskExecutor executor, ITransferClientTransport fetch) => HasUsualLimits
        ? new() { Storage = storage, Executor = executor, Fetch = fetch, ReserveBytes = 0, GraceMicros = _graceMicros }
        : SmallPortOf(storage, executor, fetch);

    public override string ToString() =>
        $"messages in blocks of {_blockBytes} and a cache of {_cacheBytes}, grace {_graceMicros} us"
        + (ReplacesAllMembers ? ", all members replaced" : "");

    private TopicPort SmallPortOf(IStorage storage, IDiskExecutor executor, ITransferClientTransport fetch) => new()
    {
        Storage = storage,
        Executor = executor,
        Fetch = fetch,
        OpenFilesMax = _openFilesMax,
        BlockBytes = _blockBytes,
        CacheBytes = _cacheBytes,
        WriteMicros = _writeMicros,
        LinkedMicrosMax = _blockBytes == 1_024 ? 1_000_000 : 100 * TimeSpan.MicrosecondsPerDay,
        ListsPerStep = _openFilesMax,
        WriteBackBytes = _blockBytes / 16,
        DeletedBytesPerSecond = _blockBytes * (64L << 10),
        ReserveBytes = _reserveBytes,
        GraceMicros = _graceMicros,
        LeaseGraceMicros = _graceMicros,
        ScrubStepMicros = _scrubStepMicros,
        ScrubPauseMicros = 1_000_000,
        FetchTimeoutMicros = _fetchTimeoutMicros,
    };
}
