using Chorus.Common.Log;
using Chorus.Common.Snapshots;
using Chorus.Common.Store;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// One replica: the loop, and the services that its state machine needs. Called by one owner, a thread in production
/// and the simulator's event loop in tests; no call blocks.
/// </summary>
internal sealed class Replica
{
    /// <summary>Puts a replica together from its ports.</summary>
    /// <param name="options">Who it is.</param>
    /// <param name="log">Its log, just recovered.</param>
    /// <param name="stateMachine">
    /// What is replicated; the log is applied to it from behind its <see cref="IStateMachine.RestoredIndex"/>, or
    /// from where <see cref="StateRestoring"/> has brought it.
    /// </param>
    /// <param name="ports">What it speaks to the world through.</param>
    /// <param name="logger">Where lines go.</param>
    public Replica(
        ReplicaOptions options, RecordLog log, IStateMachine stateMachine, ReplicaPorts ports, ILogger logger)
        : this(options, log, stateMachine, ports, topics: null, logger)
    {
    }

    /// <summary>The same, with a place for the messages of topics.</summary>
    internal Replica(
        ReplicaOptions options, RecordLog log, IStateMachine stateMachine, ReplicaPorts ports, TopicPort? topics,
        ILogger logger)
    {
        Context = ReplicaContext.Open(options, log, stateMachine, ports, logger);
        Store = new StoreExtension(Context, topics);
        Loop = new ReplicaLoop(Context, Store);
    }

    /// <summary>The core, for looking at.</summary>
    public RaftNode Node => Context.Node;

    /// <summary>Last index applied to the state machine.</summary>
    public LogIndex AppliedIndex => Context.Applier.AppliedIndex;

    /// <summary>Sessions of clients at <see cref="AppliedIndex"/>, and their digest.</summary>
    public (int Count, ulong Digest) Sessions => Context.Applier.Sessions;

    /// <summary>What has been counted.</summary>
    public ReplicaCounters Counters => Context.Counters;

    /// <summary>
    /// When <see cref="DoWork"/> wants to be called again even if nothing arrives, on the monotonic clock; in the past
    /// when work is left over.
    /// </summary>
    public long NextWorkMicros => Loop.NextWorkMicros;

    /// <summary>
    /// A node that is to stop hands its leadership over first, if it has one and somebody can take it: so nobody waits
    /// for an election. Go on with <see cref="DoWork"/> while <see cref="IsHandingOver"/>.
    /// </summary>
    public void BeginHandOver() => Loop.BeginHandOver();

    /// <summary>Whether a transfer of the leadership is under way, or writes wait for its end.</summary>
    public bool IsHandingOver => Loop.IsHandingOver;

    /// <summary>
    /// A snapshot of another member that has become durable and stands for more than this node has: the owner ends this
    /// replica, and makes another one from what is in the directory now. Null as long as there is none.
    /// </summary>
    public SnapshotInfo? Installed => Loop.Snapshots?.Fetch?.Installed;

    /// <summary>What restores the state of that snapshot already; the caller's. Null: nothing does.</summary>
    public StateInstallation? TakeInstallation() => Loop.Snapshots?.Fetch?.TakeInstallation();

    internal ReplicaContext Context { get; }

    internal StoreExtension Store { get; }

    internal ReplicaLoop Loop { get; }

    /// <summary>One round of the loop.</summary>
    /// <returns>Whether anything was done.</returns>
    /// <exception cref="ReplicaStoppedException">
    /// The disk failed, or another process speaks for this member; the node must stop.
    /// </exception>
    /// <exception cref="LogCorruptionException">The log is not what it must be; the node must stop.</exception>
    public bool DoWork() => Loop.DoWork();
}
