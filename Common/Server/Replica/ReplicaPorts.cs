using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Transfer;

namespace Chorus.Common.Replica;

/// <summary>What a replica speaks to the world through.</summary>
internal sealed record ReplicaPorts
{
    /// <summary>Messages between replicas.</summary>
    public required IPeerTransport Peers { get; init; }

    /// <summary>The client socket.</summary>
    public required IClientTransport Clients { get; init; }

    /// <summary>The join socket; null when this node takes no joins.</summary>
    public IClientTransport? Joins { get; init; }

    /// <summary>The feed; null when this node publishes none.</summary>
    public IFeedOutlet? Feed { get; init; }

    /// <summary>What observers have reported; null when nobody takes reports.</summary>
    public ObserverReports? Reports { get; init; }

    /// <summary>Where other threads see what they may read of the log; null when nobody does.</summary>
    public LogView? View { get; init; }

    /// <summary>Where other threads see how the node is; null when nobody does.</summary>
    public ReplicaView? Shown { get; init; }

    /// <summary>
    /// Where committed entries are applied; null: by the loop itself, for a state machine that does not block.
    /// </summary>
    public IDiskExecutor? Apply { get; init; }

    /// <summary>
    /// Asks other members for records when this node is far behind; null: only the leader brings them. Used by the loop
    /// alone.
    /// </summary>
    public ITransferClientTransport? Fetch { get; init; }

    /// <summary>
    /// Reads old log and measures the free space; null: the loop does that itself, which suits only storage in memory.
    /// </summary>
    internal IDiskExecutor? Reader { get; init; }

    /// <summary>Answers questions about the past of keys; null: nothing does.</summary>
    internal PastPort? Past { get; init; }

    /// <summary>Watches the calls that the replica's other threads make to files; null: nothing does.</summary>
    internal DiskMonitor? Disks { get; init; }

    /// <summary>Snapshots; null: none are taken, and the log is kept whole.</summary>
    public SnapshotPort? Snapshots { get; init; }

    /// <summary>What the sockets have counted, under the names that status uses; null: nothing.</summary>
    public Func<IEnumerable<KeyValuePair<string, long>>>? Counters { get; init; }

    /// <summary>
    /// Takes a serialized <see cref="Protocol.ChangeFaults"/> and answers it; null: the node makes up no faults.
    /// </summary>
    public Func<byte[], Protocol.Response>? Faults { get; init; }

    /// <summary>Time.</summary>
    public required IClock Clock { get; init; }
}

/// <summary>Answers PAST queries from the files of a replica.</summary>
/// <param name="Answer">Takes the command; blocks.</param>
/// <param name="Executor">Where that runs.</param>
internal sealed record PastPort(Func<byte[], Protocol.Response> Answer, IDiskExecutor Executor);
