using System.Buffers;

namespace Chorus.Common.Protocol;

/// <summary>
/// A <see cref="KvCommand"/> read in place: key and value are parts of the bytes that were given, valid as
/// long as those. Reads the same commands as Google.Protobuf does, without allocating.
/// </summary>
internal readonly ref struct KvCommandView
{
    private const int OperationField = 1;
    private const int KeyField = 2;
    private const int ValueField = 3;
    private const int ExpectedField = 4;
    private const int DeltaField = 5;

    internal KvCommandView(bool isConditional) => _isConditional = isConditional;

    /// <summary>What to do; one of the known operations.</summary>
    public KvCommand.Types.Operation Operation { get; internal init; }

    /// <summary>The key; empty only as the prefix of a listing.</summary>
    public ReadOnlySpan<byte> Key { get; internal init; }

    /// <summary>The value of a set, or of a compare-and-set; otherwise without meaning.</summary>
    public ReadOnlySpan<byte> Value { get; internal init; }

    /// <summary>What a compare-and-set expects, where <see cref="ExpectsValue"/>.</summary>
    public ReadOnlySpan<byte> Expected { get; internal init; }

    /// <summary>Whether a compare-and-set expects a value; otherwise it expects that there is none.</summary>
    public bool ExpectsValue { get; internal init; }

    /// <summary>What an increment adds.</summary>
    public long Delta { get; internal init; }

    /// <summary>Whether it has a value that is stored: a set or a compare-and-set.</summary>
    public bool HasValue => Operation is KvCommand.Types.Operation.Set or KvCommand.Types.Operation.CompareAndSet;

    /// <summary>Whether it can change something.</summary>
    public bool IsWrite => Operation is not (KvCommand.Types.Operation.Get or KvCommand.Types.Operation.Read
        or KvCommand.Types.Operation.List or KvCommand.Types.Operation.ReadMany or KvCommand.Types.Operation.Changes
        or KvCommand.Types.Operation.Past);

    /// <summary>
    /// Whether what it leaves behind depends on what was there: then a log without the commands before it does not say
    /// what stands under the key, and applying it twice is not the same as once.
    /// </summary>
    public bool IsRelative =>
        Operation is KvCommand.Types.Operation.CompareAndSet or KvCommand.Types.Operation.Increment || _isConditional;

    // Of an edit: whether it is more than to put a value.
    private readonly bool _isConditional;

    /// <summary>What is wrong with a command whose operation is not known.</summary>
    public const string UnknownOperation = "the bytes are not a KvCommand with a known operation";

    /// <summary>What is wrong with bytes that <see cref="TryRead"/> refuses.</summary>
    public static string Objection(ReadOnlySpan<byte> bytes)
    {
        try
        {
            var command = KvCommand.Parser.ParseFrom(bytes);
            if (command.Key.IsEmpty)
                return "the key is empty: it must have at least one byte";
            if (command.Operation == KvCommand.Types.Operation.Edit)
                return KvEditView.Unsound;
        }
        catch (Google.Protobuf.InvalidProtocolBufferException)
        {
        }
        return UnknownOperation;
    }

    /// <summary>Whether a command that <see cref="TryRead"/> accepts is an edit.</summary>
    internal static bool IsEdit(ReadOnlySpan<byte> bytes) => OperationOf(bytes) == KvCommand.Types.Operation.Edit;

    /// <summary>The operation of a valid command.</summary>
    internal static KvCommand.Types.Operation OperationOf(ReadOnlySpan<byte> bytes)
    {
        ulong operation = 0;
        var reader = new WireReader(bytes);
        while (reader.Read())
        {
            if (reader is { Field: OperationField, WireType: 0 })
                operation = reader.Number;
        }
        return (KvCommand.Types.Operation)(int)(uint)operation;
    }

    /// <summary>Reads a command. Unknown fields are passed over.</summary>
    /// <param name="bytes">A serialized <see cref="KvCommand"/>, unchecked.</param>
    /// <param name="view">The command.</param>
    /// <returns>False when the bytes are no command: no such message, an unknown
    /// operation, an empty key, or an operation of sharding or of topics.</returns>
    public static bool TryRead(ReadOnlySpan<byte> bytes, out KvCommandView view)
    {
        var command = new StoreCommand(bytes);
        view = command.Part == StorePart.Keys ? command.View : default;
        return command.Part == StorePart.Keys;
    }

    /// <summary>Writes a command: the bytes that Google.Protobuf would write.</summary>
    /// <param name="output">Where to.</param>
    /// <param name="operation">What to do.</param>
    /// <param name="key">The key.</param>
    /// <param name="value">The value of a set, otherwise empty.</param>
    public static void Write(
        IBufferWriter<byte> output,
        KvCommand.Types.Operation operation,
        ReadOnlySpan<byte> key,
        ReadOnlySpan<byte> value)
    {
        Span<byte> into = output.GetSpan(2 + WireWriter.FieldLength(key.Length) + WireWriter.FieldLength(value.Length));
        int at = WireWriter.WriteField(into, OperationField, (ulong)operation);
        at += WireWriter.WriteField(into[at..], KeyField, key);
        at += WireWriter.WriteField(into[at..], ValueField, value);
        output.Advance(at);
    }

    /// <summary>Writes a compare-and-set.</summary>
    /// <param name="output">Where to.</param>
    /// <param name="key">The key.</param>
    /// <param name="expectsValue">Whether a value must stand there; otherwise none must.</param>
    /// <param name="expected">The value that must stand there.</param>
    /// <param name="value">The value to set.</param>
    public static void WriteCompareAndSet(
        IBufferWriter<byte> output, ReadOnlySpan<byte> key, bool expectsValue, ReadOnlySpan<byte> expected,
        ReadOnlySpan<byte> value)
    {
        Write(output, KvCommand.Types.Operation.CompareAndSet, key, value);
        if (!expectsValue)
            return;
        // Written also when it is empty: that it is there says that a value is expected.
        Span<byte> into = output.GetSpan(6 + expected.Length);
        int at = WireWriter.WriteDelimiter(into, ExpectedField, expected.Length);
        expected.CopyTo(into[at..]);
        output.Advance(at + expected.Length);
    }

    /// <summary>Writes an increment.</summary>
    /// <param name="output">Where to.</param>
    /// <param name="key">The key.</param>
    /// <param name="delta">What to add.</param>
    public static void WriteIncrement(IBufferWriter<byte> output, ReadOnlySpan<byte> key, long delta)
    {
        Write(output, KvCommand.Types.Operation.Increment, key, default);
        Span<byte> into = output.GetSpan(11);
        output.Advance(WireWriter.WriteField(into, DeltaField, (ulong)(delta << 1) ^ (ulong)(delta >> 63)));
    }
}
