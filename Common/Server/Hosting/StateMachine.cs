using System.Buffers;
using System.Buffers.Binary;
using System.Numerics;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Hosting;

/// <summary>
/// Base class of a custom replicated state machine. Every replica applies the same commands in the same order, one at a
/// time, and so has the same state. Chorus handles the log, elections, sessions and files.
/// </summary>
/// <remarks>
/// <para>
/// <b>Apply must depend only on the state and the command.</b> No clock (<see cref="LogEntry.Time"/> is the time), no
/// random numbers, no new <see cref="Guid"/> (<see cref="LogEntry.Index"/> is unique), no order of a
/// <see cref="HashSet{T}"/>, no files, no network. Otherwise replicas differ. <c>StateMachineCheck</c> in
/// Chorus.Testing finds most such mistakes in a unit test, and a running cluster reports replicas that returned
/// different responses.
/// </para>
/// <para>
/// All members are called by one thread at a time, which may block without harm to the cluster's elections. An
/// exception in <see cref="Apply"/> becomes the command's response on every replica; changes made before it remain.
/// </para>
/// <para>
/// A snapshot is one array of bytes, made while nothing is applied: suitable for states up to about 100 MB. For larger
/// ones implement <see cref="IStateMachine"/>, which writes a snapshot in chunks.
/// </para>
/// </remarks>
/// <typeparam name="TCommand">
/// The command type; <c>byte[]</c> for raw bytes. For several kinds of commands, use records with a common base that
/// lists them in <c>JsonDerivedType</c> attributes.
/// </typeparam>
/// <typeparam name="TQuery">The query type.</typeparam>
/// <typeparam name="TAnswer">The response type of commands and queries.</typeparam>
public abstract class StateMachine<TCommand, TQuery, TAnswer> : StateMachine
{
    /// <summary>Applies one committed command.</summary>
    /// <param name="command">The command.</param>
    /// <param name="entry">Its log index and time.</param>
    /// <returns>The response for the client, which may have disconnected.</returns>
    public abstract TAnswer Apply(TCommand command, LogEntry entry);

    /// <summary>
    /// Answers a query without changing the state. The state reflects every command acknowledged before the query.
    /// </summary>
    /// <param name="query">The query.</param>
    public abstract TAnswer Query(TQuery query);

    /// <summary>
    /// Serializes the whole state. A node restarts from the snapshot, and the log before it can be removed.
    /// </summary>
    /// <returns>
    /// The snapshot, or null to disable snapshots; the log then grows without limit, and every start replays all of it.
    /// </returns>
    public abstract byte[]? WriteSnapshot();

    /// <summary>Replaces the whole state with a snapshot. Called at most once, before anything else.</summary>
    /// <param name="snapshot">From <see cref="WriteSnapshot"/>, perhaps of an earlier version of the program.</param>
    public abstract void ReadSnapshot(byte[] snapshot);

    /// <summary>
    /// The <see cref="StateMachine.CommandVersion"/> that introduced a command. Default 0: the first version.
    /// </summary>
    /// <param name="command">A command.</param>
    public virtual byte VersionOf(TCommand command) => 0;

    private protected sealed override void Check(ReadOnlySpan<byte> command)
    {
        StateBytes.Require<TAnswer>(Serializer);
        StateBytes.Read<TCommand>(Serializer, command);
    }

    private protected sealed override byte VersionOfBytes(ReadOnlySpan<byte> command) =>
        VersionOf(StateBytes.Read<TCommand>(Serializer, command));

    private protected sealed override byte[] ApplyBytes(LogEntry entry, ReadOnlySpan<byte> command) =>
        StateBytes.Write(Serializer, Apply(StateBytes.Read<TCommand>(Serializer, command), entry));

    private protected sealed override byte[] QueryBytes(ReadOnlySpan<byte> query) =>
        StateBytes.Write(Serializer, Query(StateBytes.Read<TQuery>(Serializer, query)));

    private protected sealed override byte[]? Save() => WriteSnapshot();

    private protected sealed override void Load(byte[] snapshot) => ReadSnapshot(snapshot);
}

/// <summary>
/// The non-generic base of custom state machines; derive from <see cref="StateMachine{TCommand,TQuery,TAnswer}"/>.
/// </summary>
public abstract class StateMachine : IStateMachine
{
    private const int DigestBytes = sizeof(ulong);

    // Not 0: that says that there is no digest.
    private ulong _answers = 0x9E3779B97F4A7C15;
    private LogIndex _restored;

    private protected StateMachine()
    {
    }

    /// <summary>Serializes commands, queries and responses. Default: JSON.</summary>
    public virtual IStateSerializer Serializer => JsonStateSerializer.Default;

    /// <summary>
    /// Highest version of commands that this program applies. Default 0. A program with a new command raises it by one,
    /// and returns that number from <c>VersionOf</c>: the cluster then refuses the command until every member runs the
    /// new program.
    /// </summary>
    public virtual byte CommandVersion => 0;

    /// <summary>Where exceptions of the state machine go.</summary>
    internal ILogger Logger { get; set; } = NullLogger.Instance;

    LogIndex IStateMachine.RestoredIndex => _restored;

    // A digest of all answers so far, which costs nothing that grows with the state. The state's own bytes would not
    // do: equal dictionaries may write their entries in another order once one of them was restored.
    ulong IStateMachine.Digest => _answers;

    Code IStateMachine.Validate(ReadOnlySpan<byte> command, out string message)
    {
        message = "";
        try
        {
            Check(command);
            return Code.Ok;
        }
#pragma warning disable CA1031 // whatever a serializer throws, these bytes are no command
        catch (Exception error)
#pragma warning restore CA1031
        {
            message = $"{GetType().Name} has no such command: {error.Message}";
            return Code.BadRequest;
        }
    }

    byte IStateMachine.VersionOf(ReadOnlySpan<byte> command) =>
        CommandVersion == 0 ? (byte)0 : VersionOfBytes(command);

    Code IStateMachine.Apply(
        LogIndex index, long timeMicros, ReadOnlySpan<byte> command, IBufferWriter<byte> response)
    {
        var entry = new LogEntry(index.Value, DateTimeOffset.UnixEpoch.AddMicroseconds(timeMicros));
        Code code = Code.Ok;
        byte[] answer;
        try
        {
            answer = ApplyBytes(entry, command);
        }
        catch (MissingJsonTypeException) when (!JsonStateSerializer.CanReflect)
        {
            // Only this build of the program fails, so it must not pass over an entry that others apply.
            throw;
        }
#pragma warning disable CA1031 // it is thrown on every replica: a node that stopped would stop again at each start
        catch (Exception error) when (error is not OutOfMemoryException)
#pragma warning restore CA1031
        {
            Logger.StateMachineThrew(error, GetType().Name, index);
            code = Code.BadRequest;
            answer = Encoding.UTF8.GetBytes(
                $"{GetType().Name} threw {error.GetType().Name} at entry {index}: {error.Message}");
        }
        _answers = BitOperations.RotateLeft(_answers, 5) * 0x100000001B3 ^ Crc32C.Compute(answer) ^ (uint)code;
        response.Write(answer);
        return code;
    }

    Code IStateMachine.Query(ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message)
    {
        message = "";
        try
        {
            response.Write(QueryBytes(query));
            return Code.Ok;
        }
#pragma warning disable CA1031 // a question must not stop a node
        catch (Exception error) when (error is not OutOfMemoryException)
#pragma warning restore CA1031
        {
            message = $"{GetType().Name} threw {error.GetType().Name}: {error.Message}";
            return Code.BadRequest;
        }
    }

    IStateSnapshot? IStateMachine.BeginSnapshot() => Save() is { } state ? new Snapshot(_answers, state) : null;

    void IStateMachine.Restore(LogIndex index, SnapshotRestore snapshot)
    {
        var bytes = new ArrayBufferWriter<byte>();
        while (snapshot.TryRead(out ReadOnlySpan<byte> piece))
            bytes.Write(piece);
        if (bytes.WrittenCount < DigestBytes
            || BinaryPrimitives.ReadUInt64LittleEndian(bytes.WrittenSpan) != snapshot.Digest)
            throw snapshot.Damage($"it was not written by {GetType().Name}");
        Load(bytes.WrittenSpan[DigestBytes..].ToArray());
        (_answers, _restored) = (snapshot.Digest, index);
    }

    private protected abstract void Check(ReadOnlySpan<byte> command);

    private protected abstract byte VersionOfBytes(ReadOnlySpan<byte> command);

    private protected abstract byte[] ApplyBytes(LogEntry entry, ReadOnlySpan<byte> command);

    private protected abstract byte[] QueryBytes(ReadOnlySpan<byte> query);

    private protected abstract byte[]? Save();

    private protected abstract void Load(byte[] snapshot);

    private sealed class Snapshot(ulong digest, byte[] state) : IStateSnapshot
    {
        private int _written = -1;

        public ulong Digest => digest;

        public bool IsLost => false;

        public bool TryWrite(IBufferWriter<byte> piece, int bytesMax)
        {
            if (_written < 0)
            {
                BinaryPrimitives.WriteUInt64LittleEndian(piece.GetSpan(DigestBytes), digest);
                piece.Advance(DigestBytes);
                _written = 0;
                return true;
            }
            int length = Math.Min(bytesMax, state.Length - _written);
            if (length == 0)
                return false;
            piece.Write(state.AsSpan(_written, length));
            _written += length;
            return true;
        }

        public void Dispose()
        {
        }
    }
}

/// <summary>The position and time of a command in the log.</summary>
/// <param name="Index">Its index: increases from command to command, and is the same on every replica.</param>
/// <param name="Time">
/// The leader's time when it accepted the command, in UTC; use it instead of the system clock. It never decreases from
/// one command to the next.
/// </param>
public readonly record struct LogEntry(ulong Index, DateTimeOffset Time);
