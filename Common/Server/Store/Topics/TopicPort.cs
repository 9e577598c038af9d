using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Storage;
using Chorus.Common.Transfer;

namespace Chorus.Common.Store;

/// <summary>What a replica needs to store and serve the messages of topics.</summary>
internal sealed record TopicPort
{
    /// <summary>The folder of message files.</summary>
    public required IStorage Storage { get; init; }

    /// <summary>Writes and reads them; not the log's, which must not wait for that.</summary>
    public required IDiskExecutor Executor { get; init; }

    /// <summary>Compresses publishes, which then wait for no flush. Null: <see cref="Executor"/> does.</summary>
    public IDiskExecutor? Compressor { get; init; }

    /// <summary>The folder of the index of keys, and where it is built. Null: reads by key always scan.</summary>
    public (IStorage Storage, IDiskExecutor Executor)? Index { get; init; }

    /// <summary>Begins a round of the loop, from any thread. Null: that waits for its time.</summary>
    public Action? WakeLoop { get; init; }

    /// <summary>Fetches extents from other nodes; used by nothing else.</summary>
    public required ITransferClientTransport Fetch { get; init; }

    /// <summary>
    /// Makes a second state to replay the log into: as before the first entry if the argument is true, else to be
    /// restored. Called on the executor of snapshots. Null: files are not rebuilt from the log.
    /// </summary>
    public Func<bool, IStateMachine?>? MakeState { get; init; }

    /// <summary>How compacted topics are cleaned and served.</summary>
    public CompactionOptions Compaction { get; init; } = new();

    /// <summary>How timers are fired.</summary>
    public TimerOptions Timers { get; init; } = new();

    /// <summary>Closed by the owner when <see cref="Executor"/> has ended.</summary>
    public OpenFiles Files { get; init; } = new();

    /// <summary>Most files that wait for a flush; 0: a share of what the process may open.</summary>
    public int OpenFilesMax { get; init; }

    /// <summary>Largest size of the buffers that hold the newest batches.</summary>
    public int BlockBytes { get; init; } = 32 << 10;

    /// <summary>Memory for those. Applying pauses while as much waits for the disk.</summary>
    public long CacheBytes { get; init; } = MemoryBudget.Share(32, 32 << 20);

    /// <summary>
    /// How long a batch may wait for others before it is written, and up to 20 times as long if many files have new
    /// batches. The log holds it meanwhile.
    /// </summary>
    public long WriteMicros { get; init; } = 50_000;

    /// <summary>Batches of this length or more stay in the log's segments instead of being written again.</summary>
    public int LargeBatchBytes { get; init; } = 64 << 10;

    /// <summary>
    /// The age at which such batches are copied after all, because their segment also holds data that was deleted. It
    /// is above Kafka's default retention of a week.
    /// </summary>
    public long LinkedMicrosMax { get; init; } = 8 * TimeSpan.MicrosecondsPerDay;

    /// <summary>How many lists of such batches are read at once after a start.</summary>
    public int ListsPerStep { get; init; } = 64;

    /// <summary>How much of the files is handed to the disk at once; see <see cref="MessageWriteBack"/>.</summary>
    public int WriteBackBytes { get; init; } = 256 << 10;

    /// <summary>How much faster trimmed files are deleted than new ones grow, while the disk has room.</summary>
    public long DeletedBytesPerSecond { get; init; } = 256 << 20;

    /// <summary>Free space that publishes leave for the log, so that keys can still be written.</summary>
    public long ReserveBytes { get; init; } = 256 << 20;

    /// <summary>Free space beyond the reserve that large topics without a size leave for the other topics.</summary>
    public long HeadroomBytes { get; init; }

    /// <summary>Whether the log is on the same disk, so that a shorter log makes room for messages.</summary>
    public bool SharesDisk { get; init; }

    /// <summary>How long the file of a trimmed extent stays for Loggers and backups that are copying it.</summary>
    public long GraceMicros { get; init; } = 30_000_000;

    /// <summary>How long a new leader ends no lease of a job, so that the workers can renew theirs.</summary>
    public long LeaseGraceMicros { get; init; } = 5_000_000;

    /// <summary>The pause before each extent that the scrub reads; it checks lengths every fourth time.</summary>
    public long ScrubStepMicros { get; init; } = 250_000;

    /// <summary>The pause after the scrub has verified all extents.</summary>
    public long ScrubPauseMicros { get; init; } = 3_600_000_000;

    /// <summary>How long a source may take to respond; for a piece it doubles whenever it runs out.</summary>
    public long FetchTimeoutMicros { get; init; } = 2_000_000;
}
