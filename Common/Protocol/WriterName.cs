using System.Buffers;
using System.Text;

namespace Chorus.Common.Protocol;

/// <summary>Reads and writes <see cref="KvCommand.Writer"/> without parsing the command.</summary>
internal static class WriterName
{
    /// <summary>Stands for the leader when it removes expired keys. No key or token can have such a name.</summary>
    public const string Expiry = "(expiry)";

    /// <summary>Stands for the leader when it publishes the messages of timers.</summary>
    public const string Timer = "(timer)";

    private const int Tag = (KvCommand.WriterFieldNumber << 3) | 2;
    private const int FramingBytesMax = 8;

    /// <summary>Whether bytes are exactly this field, with a name of up to 127 bytes.</summary>
    public static bool IsField(ReadOnlySpan<byte> bytes) =>
        bytes is [(Tag & 0x7F) | 0x80, Tag >> 7, < 0x80 and var length, ..] && bytes.Length == length + 3;

    /// <summary>Finds the name that a command claims.</summary>
    /// <param name="command">Unchecked.</param>
    /// <param name="name">Empty if it claims none.</param>
    /// <returns>False if the command is malformed. Its last field could then swallow a name that is appended.</returns>
    public static bool TryFind(ReadOnlySpan<byte> command, out ReadOnlySpan<byte> name)
    {
        name = default;
        var fields = new WireReader(command);
        while (fields.Read())
        {
            if (fields is { Field: KvCommand.WriterFieldNumber, IsDelimited: true })
                name = fields.Bytes;
        }
        return !fields.IsMalformed;
    }

    /// <summary>Who wrote the command of a record; null if the log does not say.</summary>
    /// <param name="recordVersion">The version in the record's header. An older leader stores any claim.</param>
    /// <param name="command">The command.</param>
    public static string? Of(byte recordVersion, ReadOnlySpan<byte> command)
    {
        if (recordVersion >= CommandVersions.Writers && TryFind(command, out ReadOnlySpan<byte> name) && !name.IsEmpty)
            return Encoding.UTF8.GetString(name);
        var read = new StoreCommand(command);
        if (read.IsExpiry)
            return Expiry;
        return read.Operation == KvCommand.Types.Operation.TopicWrite
            && TopicCommand.KindOf(read) == TopicStep.Types.Kind.Fire ? Timer : null;
    }

    /// <summary>Writes the field. An empty name is written too, because it overrides an earlier one.</summary>
    public static void Write(IBufferWriter<byte> output, string name)
    {
        int length = Encoding.UTF8.GetByteCount(name);
        Span<byte> into = output.GetSpan(FramingBytesMax + length);
        int at = WireWriter.WriteVarint(into, Tag);
        at += WireWriter.WriteVarint(into[at..], (ulong)length);
        output.Advance(at + Encoding.UTF8.GetBytes(name, into[at..]));
    }

    /// <summary>A copy of a well-formed command that names a writer.</summary>
    public static ReadOnlyMemory<byte> AddTo(ReadOnlySpan<byte> command, string name)
    {
        var named = new ArrayBufferWriter<byte>(command.Length + FramingBytesMax + Encoding.UTF8.GetByteCount(name));
        named.Write(command);
        Write(named, name);
        return named.WrittenMemory;
    }
}
