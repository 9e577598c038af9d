using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// What is replicated. Deterministic: the same commands in the same order give the same state and the same answers
/// on every replica. Called by one thread: the loop's, where it must not block, or one of its own. Only
/// <see cref="Validate"/> is always the loop's, perhaps while the other applies.
/// </summary>
public interface IStateMachine
{
    /// <summary>
    /// Looks at a command before it is proposed, on the leader only: a command that is refused here never reaches the
    /// log. Looks at nothing that applying changes.
    /// </summary>
    /// <param name="command">Bytes from a client, unchecked.</param>
    /// <param name="message">Cause and cure when refused.</param>
    /// <returns>
    /// <see cref="Code.Ok"/>, or why it is refused (<see cref="Code.BadRequest"/>, <see cref="Code.TooLarge"/>).
    /// </returns>
    Code Validate(ReadOnlySpan<byte> command, out string message);

    /// <summary>
    /// Applies a committed command. Never throws for bad bytes: they too are applied, as nothing, everywhere.
    /// </summary>
    /// <param name="index">Index of the command's entry; rises from call to call.</param>
    /// <param name="timeMicros">
    /// The leader's clock at append, microseconds since 1970; never falls along the log.
    /// </param>
    /// <param name="command">The bytes that were proposed.</param>
    /// <param name="response">Where the answer's payload goes.</param>
    Code Apply(LogIndex index, long timeMicros, ReadOnlySpan<byte> command, IBufferWriter<byte> response);

    /// <summary>
    /// Highest version of commands that it applies. Constant; default 0. For a new command, raise it by one and return
    /// that number from <see cref="VersionOf"/>. Then a cluster refuses the command until all members know it, and a
    /// member that does not know it stops instead of skipping it.
    /// </summary>
    byte CommandVersion => 0;

    /// <summary>
    /// The version from which on a command is known. Asked of what <see cref="Validate"/> has found valid, on the same
    /// thread. Default 0: all commands were there from the beginning.
    /// </summary>
    /// <param name="command">Bytes from a client.</param>
    byte VersionOf(ReadOnlySpan<byte> command) => 0;

    /// <summary>
    /// Commands that it wants to have in the log because a time has come, such as the removal of what has expired.
    /// Asked of the leader's, some times a second, by the loop's thread while nothing is being applied. Default: none.
    /// </summary>
    /// <param name="timeMicros">Time in the log, microseconds since 1970.</param>
    IReadOnlyList<byte[]> Due(long timeMicros) => [];

    /// <summary>
    /// How many commands ahead it wants to be told what is coming, where that is known: 0 for not at all.
    /// </summary>
    int ExpectsAhead => 0;

    /// <summary>
    /// A command will be applied soon, behind others: the moment to bring close what it needs. A hint without any
    /// effect on the state; the command may be of no sense, or not be applied after all.
    /// </summary>
    /// <param name="command">The bytes that were proposed.</param>
    void Expect(ReadOnlySpan<byte> command)
    {
    }

    /// <summary>Answers a query from the current state, without changing it.</summary>
    /// <param name="query">Bytes from a client, unchecked.</param>
    /// <param name="response">Where the answer's payload goes.</param>
    /// <param name="message">Cause and cure when the query makes no sense.</param>
    Code Query(ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message);

    /// <summary>
    /// Answers a query as of a time, for a state in which things expire. Replicas call this one. The time advances
    /// while no command is applied, and must not change the state. Default: <see cref="Query"/>.
    /// </summary>
    /// <param name="timeMicros">Time in the log, microseconds since 1970; may lie before the last command's.</param>
    /// <param name="query">Bytes from a client, unchecked.</param>
    /// <param name="response">Where the answer's payload goes.</param>
    /// <param name="message">Cause and cure when the query makes no sense.</param>
    Code QueryAt(long timeMicros, ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message) =>
        Query(query, response, out message);

    /// <summary>
    /// Everything up to an index is applied, entries without a command included. Called after each batch: the moment to
    /// make durable what has gathered, where the state is kept in a file.
    /// </summary>
    /// <param name="index">Last index applied.</param>
    /// <param name="sessions">
    /// The sessions of clients as of that index; later calls change them. A state machine that keeps its state in a
    /// file may keep them beside it, in the same flush: only then a client that asks again after a restart gets the
    /// first answer, rather than an unknown outcome.
    /// </param>
    void Applied(LogIndex index, SessionTable sessions)
    {
    }

    /// <summary>
    /// The sessions as of <see cref="RestoredIndex"/>, where the state machine has kept them. Called before anything is
    /// applied. Default: it keeps none, and the replica takes them from the snapshot and the log.
    /// </summary>
    SessionTable RestoredSessions() => new();

    /// <summary>
    /// False while nothing can be applied, because too much of what was applied waits for the disk. Asked only
    /// while nothing is being applied.
    /// </summary>
    bool HasRoom => true;

    /// <summary>
    /// When it was opened, the state was exactly that of this index: applying begins behind it. 0 for a state that
    /// begins empty. Behind <see cref="Restore"/> applying begins behind the snapshot, whatever this says.
    /// </summary>
    LogIndex RestoredIndex => LogIndex.Zero;

    /// <summary>
    /// Begins a snapshot of the state as it is now, of the last index applied. What is applied later does not change
    /// what it hands out. One at a time: it is disposed of before the next one begins.
    /// </summary>
    /// <returns>Null: this state machine makes none. Then the log is kept whole, for ever.</returns>
    IStateSnapshot? BeginSnapshot() => null;

    /// <summary>
    /// Replaces the whole state by that of a snapshot, at the start and before anything is applied; never beside
    /// <see cref="Apply"/>. Where the state is kept in a file it is durable when this returns, and a crash before
    /// leaves a state whose <see cref="RestoredIndex"/> is 0. Behind it, <see cref="RestoredIndex"/> is the snapshot's
    /// index.
    /// </summary>
    /// <param name="index">Index of the snapshot.</param>
    /// <param name="snapshot">Its pieces, to be read to their end, and then its digest.</param>
    /// <exception cref="Log.LogCorruptionException">The snapshot is not what a state machine of this kind
    /// wrote.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    void Restore(LogIndex index, SnapshotRestore snapshot) =>
        throw new InvariantViolationException("a state machine that makes no snapshots is given one");

    /// <summary>
    /// Digest of the whole state: equal for equal states, independent of how they were reached. Replicas whose states
    /// differ are found by it.
    /// </summary>
    ulong Digest { get; }

    /// <summary>
    /// Whether a digest says something of the state. Default: 0 does not, for a state machine that has no digest; then
    /// operators are told that states are not compared. Any thread.
    /// </summary>
    /// <param name="digest">A value of <see cref="Digest"/>.</param>
    bool IsDigest(ulong digest) => digest != 0;
}
