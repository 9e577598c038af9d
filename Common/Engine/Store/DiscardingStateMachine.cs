using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.State;
using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Keeps nothing: every command is agreed on, applied as nothing and answered. For measuring consensus alone.
/// </summary>
/// <remarks>
/// It has no snapshots, so the log is kept whole, and no digest, so states are not compared.
/// </remarks>
internal sealed class DiscardingStateMachine : IStateMachine, IKeyValueState
{
    /// <summary>What it begins with, in words: replicas that keep something do not join its cluster.</summary>
    public const string Base = "discard";

    /// <inheritdoc/>
    public ulong Digest => 0;

    /// <inheritdoc/>
    public Code Validate(ReadOnlySpan<byte> command, out string message)
    {
        message = "";
        return Code.Ok;
    }

    /// <inheritdoc/>
    public Code Apply(LogIndex index, long timeMicros, ReadOnlySpan<byte> command, IBufferWriter<byte> response) =>
        Code.Ok;

    /// <summary>No key has a value.</summary>
    public Code Query(ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message)
    {
        message = "";
        return Code.NotFound;
    }
}
