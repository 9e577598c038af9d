using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>A state as it is before the log is applied to it.</summary>
/// <param name="Index">The last index whose effect is in it.</param>
/// <param name="Sessions">The sessions of clients as of that index.</param>
internal sealed record RestoredState(LogIndex Index, SessionTable Sessions)
{
    /// <summary>The sessions of a snapshot whose state has been read to its end by a state machine.</summary>
    /// <param name="stateMachine">It may hold them as well: then one copy is enough.</param>
    /// <param name="snapshot">What it was restored from.</param>
    internal static SessionTable SessionsOf(IStateMachine stateMachine, SnapshotRestore snapshot)
    {
        // A state machine may have stopped at its last piece.
        while (snapshot.TryRead(out _))
        {
        }
        SessionTable sessions = SessionTable.Of(snapshot);
        SessionTable own = stateMachine.RestoredSessions();
        return own.Digest == sessions.Digest ? own : sessions;
    }
}
