using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Tests.Replica;

/// <summary>A state machine with snapshots as somebody writes it who leaves out what has a default.</summary>
internal class PlainMachine(IStateMachine inner) : IStateMachine
{
    public ulong Digest => inner.Digest;

    public Code Validate(ReadOnlySpan<byte> command, out string message) => inner.Validate(command, out message);

    public Code Apply(LogIndex index, long timeMicros, ReadOnlySpan<byte> command, IBufferWriter<byte> response) =>
        inner.Apply(index, timeMicros, command, response);

    public Code Query(ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message) =>
        inner.Query(query, response, out message);

    public IStateSnapshot? BeginSnapshot() => inner.BeginSnapshot();

    public void Restore(LogIndex index, SnapshotRestore snapshot) => inner.Restore(index, snapshot);
}

/// <summary>The same with its state in a file: it knows its index, and nothing of sessions.</summary>
internal sealed class PlainFileMachine(IStateMachine inner) : PlainMachine(inner), IStateMachine
{
    private readonly IStateMachine _inner = inner;

    public LogIndex RestoredIndex => _inner.RestoredIndex;

    public bool HasRoom => _inner.HasRoom;

    public void Applied(LogIndex index, SessionTable sessions) => _inner.Applied(index, sessions);
}
