using System.Buffers;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Makes a state from a snapshot, at the start, before the log is applied to it; and the sessions of clients beside it,
/// for every state machine: none has to keep them.
/// </summary>
internal static class StateRestoring
{
    private const long BytesPerStep = 4 << 20;

    /// <summary>Restores where that is needed.</summary>
    /// <param name="stateMachine">Nothing has been applied to it yet.</param>
    /// <param name="store">The snapshots.</param>
    /// <param name="log">The log, recovered beside them.</param>
    /// <returns>Whether the state is that of a snapshot now.</returns>
    /// <remarks>
    /// A state that is kept in a file, and from which the log still leads on, is left as it is: that is less work.
    /// </remarks>
    /// <exception cref="LogCorruptionException">The snapshot is damaged, or not one of such a state.</exception>
    /// <exception cref="ReplicaStoppedException">Nobody knows the sessions of a state that is kept in a file.
    /// </exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public static bool Run(IStateMachine stateMachine, SnapshotStore store, RecordLog log)
    {
        if (store.Restored is not null)
            return false;
        LogIndex own = stateMachine.RestoredIndex;
        SessionTable? sessions = null;
        bool leadsOn = store.Start is not { } newest || newest.Index <= own
            || (own > LogIndex.Zero && own >= log.Base.Index);
        if (leadsOn)
            sessions = SessionsAt(own, stateMachine, store, log);
        if (sessions is not null)
        {
            store.Restored = new RestoredState(own, sessions);
            return false;
        }
        store.Restored = Restore(stateMachine, store, store.Start ?? throw Unknown(own, log));
        return true;
    }

    /// <summary>Restores one of the snapshots.</summary>
    internal static RestoredState Restore(IStateMachine stateMachine, SnapshotStore store, SnapshotInfo snapshot)
    {
        using SnapshotReader reader = SnapshotReader.Open(store.Storage, snapshot.Name);
        var restore = new SnapshotRestore(reader);
        stateMachine.Restore(snapshot.Index, restore);
        return new RestoredState(snapshot.Index, RestoredState.SessionsOf(stateMachine, restore));
    }

    /// <summary>The sessions of a state that a state machine has kept itself; null: nobody knows them.</summary>
    private static SessionTable? SessionsAt(
        LogIndex index, IStateMachine stateMachine, SnapshotStore store, RecordLog log)
    {
        SessionTable own = stateMachine.RestoredSessions();
        // A table that never had a session is also what a state machine says that keeps none.
        if (index == LogIndex.Zero || own.TimeoutMicros != 0)
            return own;
        SnapshotInfo? snapshot = store.Kept.FirstOrDefault(kept => kept.Index <= index);
        LogIndex from = snapshot?.Index ?? LogIndex.Zero;
        if (from < log.Base.Index || index > log.LastIndex)
            return null;
        return Replay(snapshot is null ? own : Read(store, snapshot), log, from.Next, index.Next);
    }

    private static SessionTable Read(SnapshotStore store, SnapshotInfo snapshot)
    {
        using SnapshotReader reader = SnapshotReader.Open(store.Storage, snapshot.Name);
        var restore = new SnapshotRestore(reader);
        while (restore.TryRead(out _))
        {
        }
        return SessionTable.Of(restore);
    }

    private static SessionTable Replay(SessionTable sessions, RecordLog log, LogIndex from, LogIndex until)
    {
        var state = new ReplicatedState(new AppliedBefore(sessions), null);
        var answers = new ArrayBufferWriter<byte>();
        for (LogIndex next = from; next < until;)
        {
            LogIndex limit = log.Fit(next, until, BytesPerStep, out _);
            var reader = new RecordReader(log.Read(next, limit, out LogIndex end), next, verify: false);
            while (reader.Read())
                state.Apply(reader.Header, reader.Payload, answers);
            Check.That(reader.Error is null, "the log returns whole records");
            next = end;
        }
        return state.Sessions;
    }

    private static ReplicaStoppedException Unknown(LogIndex index, RecordLog log) => new(
        $"the state machine's file holds the state of index {index} without the client sessions, and the log, which is "
            + $"from {log.FirstIndex} to {log.LastIndex}, does not contain them",
        "Remove the file: the state is rebuilt from the log, or fetched from another member. A state machine that "
            + "keeps its state in a file needs KeepsStateInFile, and should store the sessions that Applied hands to "
            + "it",
        null);

    /// <summary>
    /// Stands for a state that holds the commands already. What they were answered is not known any more: to a client
    /// that sends one again, and only to it, an expired session means that the outcome is unknown.
    /// </summary>
    private sealed class AppliedBefore(SessionTable sessions) : IStateMachine
    {
        public ulong Digest => 0;

        public byte CommandVersion => byte.MaxValue;

        public Code Validate(ReadOnlySpan<byte> command, out string message)
        {
            message = "";
            return Code.Ok;
        }

        public Code Apply(LogIndex index, long timeMicros, ReadOnlySpan<byte> command, IBufferWriter<byte> response) =>
            Code.SessionExpired;

        public Code Query(ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message)
        {
            message = "";
            return Code.NotFound;
        }

        public SessionTable RestoredSessions() => sessions;
    }
}
