using Chorus.Common.Log;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Compares a snapshot with the digest that its state machine has kept while it applied the log. The log is cut on the
/// strength of a snapshot, so one of a state that has silently lost data must never get its name.
/// </summary>
/// <remarks>Made by the applying thread when the snapshot begins, then used by the thread that writes it.</remarks>
internal sealed class SnapshotCheck
{
    private readonly IStateSnapshot _snapshot;
    private readonly LogIndex _index;
    private readonly ulong _claimed;
    private readonly ulong _expected;
    private ulong? _computed;

    /// <param name="machine">The state machine; nothing was applied since the snapshot began.</param>
    /// <param name="snapshot">Its snapshot.</param>
    /// <param name="index">Last index applied.</param>
    public SnapshotCheck(IStateMachine machine, IStateSnapshot snapshot, LogIndex index)
    {
        (_snapshot, _index, _claimed) = (snapshot, index, snapshot.Digest);
        ulong running = machine.Digest;
        _expected = machine.IsDigest(running) && machine.IsDigest(_claimed) ? running : _claimed;
        _computed = snapshot.AddToDigest(0, default);
    }

    /// <summary>Takes the next piece of the state.</summary>
    public void Add(ReadOnlySpan<byte> piece)
    {
        if (_computed is { } digest)
            _computed = _snapshot.AddToDigest(digest, piece);
    }

    /// <summary>After the last piece.</summary>
    /// <param name="path">The snapshot's temporary file.</param>
    /// <exception cref="LogCorruptionException">The snapshot does not hold the state.</exception>
    public void Verify(string path)
    {
        ulong found = _claimed != _expected ? _claimed : _computed ?? _claimed;
        if (found == _expected)
            return;
        throw new LogCorruptionException(
            $"{path}: the snapshot of index {_index} has the digest {found:x16}, but the log led to {_expected:x16}. "
                + "The state was damaged in memory or in its file, or the state machine writes wrong snapshots. The "
                + "snapshot was discarded; the log and older snapshots are intact. Start the node again; if its state "
                + "is in a file, remove that file first.",
            path);
    }
}
