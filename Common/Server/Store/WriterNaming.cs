using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Store;

/// <summary>Names the writer in the commands that a leader appends. Used by the loop's thread.</summary>
/// <remarks>
/// A record that names its writer has <see cref="CommandVersions.Writers"/> in its header, which no older leader
/// writes. So a reader can tell a name that the leader has vouched for, wherever it begins in the log.
/// </remarks>
internal sealed class WriterNaming(TopicState state)
{
    private readonly ArrayBufferWriter<byte> _named = new();

    /// <summary>Adds the name, and returns the version for the header of the record.</summary>
    /// <param name="caller">Who sent the command; null without authentication.</param>
    /// <param name="command">A valid command. The one that replaces it is valid until the next call.</param>
    /// <param name="version">The version of the command.</param>
    public byte AddName(Principal? caller, ref ReadOnlySpan<byte> command, byte version)
    {
        bool isBelievedAnyway = version >= CommandVersions.Writers;
        if (!isBelievedAnyway && (caller is null || state.EnabledVersion < CommandVersions.Writers))
            return version;
        // Replicas recognize NewRules by its bytes.
        if (!WriterName.TryFind(command, out ReadOnlySpan<byte> claimed)
            || command.SequenceEqual(TopicCommand.NewRules))
            return version;
        // A member passes on the names of the callers of its ports and of its relay.
        bool isRight = claimed.IsEmpty ? caller is null : caller is not null && caller.Has(Rights.Member);
        if (!isRight)
        {
            _named.ResetWrittenCount();
            _named.Write(command);
            WriterName.Write(_named, caller?.Name ?? "");
            command = _named.WrittenSpan;
        }
        return Math.Max(version, CommandVersions.Writers);
    }
}
