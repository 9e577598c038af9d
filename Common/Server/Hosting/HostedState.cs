using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>The state machine of a replica process, and what belongs to it.</summary>
/// <param name="machine">What is replicated.</param>
internal sealed class HostedState(IStateMachine machine) : IDisposable
{
    /// <summary>What is replicated.</summary>
    public IStateMachine Machine { get; } = machine;

    /// <summary>Its file, for transfer; null: there is none.</summary>
    public IImageSource? Image { get; init; }

    /// <summary>Called when the node stops in good order and nobody applies any more; null: nothing to do.</summary>
    public Action? Stopping { get; init; }

    /// <summary>Called before anything is applied, with the index of the restored state and with the log.</summary>
    internal Action<LogIndex, RecordLog>? Resuming { get; init; }

    /// <summary>What is closed with it, in this order.</summary>
    public IReadOnlyList<IDisposable> Owned { get; init; } = [];

    /// <inheritdoc/>
    public void Dispose()
    {
        foreach (IDisposable owned in Owned)
            owned.Dispose();
    }
}

/// <summary>What a state machine must know when it is opened.</summary>
/// <param name="Storage">The data directory; null with <c>-inmem</c>.</param>
/// <param name="ClusterId">The cluster.</param>
/// <param name="Incarnation">Incarnation of the data directory.</param>
/// <param name="LogEnd">Last index of the log.</param>
/// <param name="HasLogLostEntries">
/// Whether the log has lost its end: a state that knows more than what is left is to be made anew from it.
/// </param>
/// <param name="HasSnapshot">
/// Whether there is a snapshot: then a state in memory is made from that, whatever it begins with.
/// </param>
/// <param name="Restored">
/// The state of that snapshot, where it was restored while it came (<see cref="ReplicaHost.MakeState"/>): to be used
/// as it is. Null: there is none.
/// </param>
internal sealed record StateSetting(
    IStorage? Storage, Guid ClusterId, ulong Incarnation, LogIndex LogEnd, bool HasLogLostEntries = false,
    bool HasSnapshot = false, IStateMachine? Restored = null)
{
    /// <summary>Stops the node when files that the state machine adds to it are lost.</summary>
    internal FileWatcher? Files { get; init; }

    /// <summary>For the threads that the state machine starts, so that the node notices if their files hang.</summary>
    internal DiskMonitor? Disks { get; init; }
}
