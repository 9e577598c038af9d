using System.Buffers;
using System.Buffers.Binary;
using System.Buffers.Text;
using System.Text;
using Chorus.Common.Protocol;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Clients;

/// <summary>
/// Operations as the bytes of the key-value protocol, and back. Every write carries its operation's number, in a field
/// that no state machine knows.
/// </summary>
internal static class KvBytes
{
    private const int NumberField = 15;

    // No counter begins with this byte.
    private const byte Mark = (byte)'v';

    /// <summary>The command or query of an operation.</summary>
    /// <param name="operation">What is asked.</param>
    /// <param name="padding">Bytes added to a value, so that logs grow.</param>
    /// <param name="expected">The value that a compare-and-set expects; null: there is none.</param>
    public static ByteString Encode(Operation operation, int padding, byte[]? expected)
    {
        var output = new ArrayBufferWriter<byte>();
        byte[] key = Encoding.ASCII.GetBytes($"{operation.Key}");
        switch (operation.Kind)
        {
            case OperationKind.CompareAndSet:
                KvCommandView.WriteCompareAndSet(
                    output, key, expected is not null, expected, ValueOf(operation, padding));
                break;
            case OperationKind.Increment:
                KvCommandView.WriteIncrement(output, key, operation.Delta);
                break;
            case OperationKind.Set:
                KvCommandView.Write(output, KvCommand.Types.Operation.Set, key, ValueOf(operation, padding));
                break;
            case OperationKind.Delete:
                KvCommandView.Write(output, KvCommand.Types.Operation.Delete, key, default);
                break;
            default:
                KvCommandView.Write(output, KvCommand.Types.Operation.Get, key, default);
                return ByteString.CopyFrom(output.WrittenSpan);
        }
        output.Advance(WireWriter.WriteField(output.GetSpan(16), NumberField, (ulong)operation.Number));
        return ByteString.CopyFrom(output.WrittenSpan);
    }

    /// <summary>A compare-and-set as an edit: by version where that is known.</summary>
    /// <param name="operation">What is asked.</param>
    /// <param name="padding">Bytes added to the value.</param>
    /// <param name="expected">The value that must stand there; null: there is none.</param>
    /// <param name="version">Its version; 0: not known.</param>
    public static ByteString EncodeEdit(Operation operation, int padding, byte[]? expected, ulong version)
    {
        var command = new KvCommand
        {
            Operation = KvCommand.Types.Operation.Edit,
            Key = ByteString.CopyFromUtf8($"{operation.Key}"),
            Value = ByteString.CopyFrom(ValueOf(operation, padding)),
            Presence = expected is null ? KvPresence.Absent : KvPresence.Present,
        };
        if (version > 0)
            command.Version = version;
        else if (expected is not null)
            command.Expected = ByteString.CopyFrom(expected);
        var output = new ArrayBufferWriter<byte>();
        output.Write(command.ToByteArray());
        output.Advance(WireWriter.WriteField(output.GetSpan(16), NumberField, (ulong)operation.Number));
        return ByteString.CopyFrom(output.WrittenSpan);
    }

    /// <summary>The value in an answer: an edit that was refused tells it with what belongs to it.</summary>
    public static byte[] AnswerOf(ReadOnlySpan<byte> command, Code code, byte[] answer) =>
        code == Code.ConditionFailed && KvCommandView.IsEdit(command)
            ? KvEntry.Parser.ParseFrom(answer).Value.ToByteArray()
            : answer;

    /// <summary>Some edit of keys that no history is about: it must leave the same behind on every replica.</summary>
    public static ByteString EncodeNoise(SeededRandom random)
    {
        int steps = random.Pick([1, 1, 1, 2, 3]);
        KvCommand? command = null;
        for (int i = 0; i < steps; i++)
        {
            var step = new KvCommand
            {
                Key = ByteString.CopyFromUtf8($"n{random.Next(4)}"),
                Value = ByteString.CopyFromUtf8(random.Pick(["7", "12", "x", "18446744073709551615"])),
                Edit = steps > 1
                    ? random.Pick([KvEdit.Put, KvEdit.Put, KvEdit.Delete, KvEdit.Check])
                    : (KvEdit)random.Next((int)KvEdit.Expire + 1),
                Presence = (KvPresence)random.Pick([0, 0, 0, 1, 2]),
                Flags = (uint)random.Next(2),
                Delta = random.Next(20),
            };
            if (step.Edit is KvEdit.Put or KvEdit.Touch)
                step.LifetimeMs = random.Pick([0L, 0, 1, 300, 2_000, -1]);
            if (command is null)
                (command, step.Operation) = (step, KvCommand.Types.Operation.Edit);
            else
                command.Also.Add(step.ToByteString());
        }
        return command!.ToByteString();
    }

    /// <summary>Number of the operation that a command carries; 0 when it carries none.</summary>
    public static int NumberOf(ReadOnlySpan<byte> command)
    {
        var reader = new WireReader(command);
        int number = 0;
        while (reader.Read())
        {
            if (reader is { Field: NumberField, WireType: 0 })
                number = (int)reader.Number;
        }
        return number;
    }

    /// <summary>Number in a value, or the value of a counter; 0 when there is none.</summary>
    public static int ValueOf(ReadOnlySpan<byte> value)
    {
        if (value.Length > 0 && value[0] == Mark)
            return BinaryPrimitives.ReadInt32LittleEndian(value[1..]);
        return Utf8Parser.TryParse(value, out int counter, out _) ? counter : 0;
    }

    /// <summary>The value that a write stores.</summary>
    public static byte[] ValueOf(Operation operation, int padding)
    {
        byte[] value = new byte[5 + padding];
        value[0] = Mark;
        BinaryPrimitives.WriteInt32LittleEndian(value.AsSpan(1), operation.Number);
        return value;
    }
}
