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
/// A state machine of one's own: derive from it, and every replica has the same state. One command is applied at a
/// time, on every replica the same ones in the same order, and all else is done for you: the log, elections, sessions,
/// files.
/// </summary>
/// <remarks>
/// <para>
/// <b>The one rule: apply by nothing but the state and the command.</b> No clock (<see cref="LogEntry.Time"/> is the
/// time), no random numbers, no new <see cref="Guid"/> (<see cref="LogEntry.Index"/> is unique), no order of a <see
/// cref="HashSet{T}"/>, no files, no network. Otherwise replicas differ. <c>StateMachineCheck</c> in Chorus.Testing
/// finds most such mistakes in a unit test, and a running cluster reports replicas that have answered differently.
/// </para>
/// <para>
/// All members are called by one thread at a time, which may block without harm to the cluster's elections. An
/// exception in <see cref="Apply"/> is what its command is answered, on every replica; what it had changed by then
/// stays.
/// </para>
/// <para>
/// A snapshot is one array of bytes, made while nothing is applied: right for states up to about 100 MB. For larger
/// ones implement <see cref="IStateMachine"/>, which hands a snapshot out piece by piece.
/// </para>
/// </remarks>
/// <typeparam name="TCommand">
/// What changes the state; <c>byte[]</c> for bytes as they are. Several kinds of commands are records with a common
/// base, which names them in <c>JsonDerivedType</c> attributes.
/// </typeparam>
/// <typeparam name="TQuery">What asks the state.</typeparam>
/// <typeparam name="TAnswer">What commands and queries are answered.</typeparam>
public abstract class StateMachine<TCommand, TQuery, TAnswer> : StateMachine
{
    /// <summary>Applies one command that the cluster has agreed on.</summary>
    /// <param name="command">What to do.</param>
    /// <param name="entry">Where it stands in the log, and its time.</param>
    /// <returns>What the client gets, who may have died since.</returns>
    public abstract TAnswer Apply(TCommand command, LogEntry entry);

    /// <summary>Answers from the state without changing it. What was answered before is in it.</summary>
    /// <param name="query">What is asked.</param>
    public abstract TAnswer Query(TQuery query);

    /// <summary>The whole state as bytes: a node starts from them, and the log before them is removed.</summary>
    /// <returns>Null: none are made. Then the log grows for ever, and each start applies all of it.</returns>
    public abstract byte[]? WriteSnapshot();

    /// <summary>Replaces the whole state by that of a snapshot. Called at most once, before anything else.</summary>
    /// <param name="snapshot">From <see cref="WriteSnapshot"/>, perhaps of an earlier version of the program.</param>
    public abstract void ReadSnapshot(byte[] snapshot);

    /// <summary>
    /// The version from which on a command is known, where <see cref="StateMachine.CommandVersion"/> was raised.
    /// Default 0: it was there from the beginning.
    /// </summary>
    /// <param name="command">A command.</param>
    public virtual byte VersionOf(TCommand command) => 0;

    private protected sealed override void Check(ReadOnlySpan<byte> command) =>
        StateBytes.Read<TCommand>(Serializer, command);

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
/// What all state machines of one's own have in common: derive from
/// <see cref="StateMachine{TCommand,TQuery,TAnswer}"/>.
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

    /// <summary>Turns commands, queries and answers into bytes and back. Default: JSON.</summary>
    public virtual IStateSerializer Serializer => JsonStateSerializer.Default;

    /// <summary>
    /// Highest version of commands that this program applies. Default 0. A program with a new command raises it by one,
    /// and says that number for the new command: then the cluster refuses it until every member runs the new program.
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
            throw snapshot.Damage($"no {GetType().Name} has written it");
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

/// <summary>Where a command stands in the log.</summary>
/// <param name="Index">Its index: rises from command to command, and is the same on every replica.</param>
/// <param name="Time">
/// The leader's clock when it took the command, in UTC: the time to reckon with. It never falls from one command to the
/// next.
/// </param>
public readonly record struct LogEntry(ulong Index, DateTimeOffset Time);
