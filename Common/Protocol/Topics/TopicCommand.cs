using System.Buffers;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.Protocol;

/// <summary>Writes the commands and queries of topics. <see cref="StoreCommand"/> reads them.</summary>
internal static class TopicCommand
{
    /// <summary>The one command with a NEW_RULES step.</summary>
    public static byte[] NewRules { get; } = Write(new TopicStep { Kind = Kind.NewRules });

    /// <summary>Whether a command is a TOPIC_WRITE whose step has settings. Allocates nothing.</summary>
    public static bool HasSettings(in StoreCommand command) => command.Operation == Operation.TopicWrite
        && !FieldOf(FieldOf(command.TopicBody, TopicSteps.StepsFieldNumber), TopicStep.SettingsFieldNumber).IsEmpty;

    /// <summary>Whether a command may change which messages its topic keeps. Allocates nothing.</summary>
    public static bool ChangesRetention(in StoreCommand command) => HasSettings(command)
        || (command.Operation == Operation.TopicWrite && KindOf(command).IsShare());

    /// <summary>The kind of step that creates a topic: the oldest that can hold the settings.</summary>
    public static Kind KindToCreate(TopicSettings? settings) => settings switch
    {
        { Compact: true } => Kind.CreateCompacted,
        { HasCompression: true } or { Declared.Count: > 0 } => Kind.CreateConfigured,
        _ => Kind.Create,
    };

    /// <summary>The oldest step that changes them. A compression replaces a codec that Kafka's clients have named.
    /// </summary>
    public static TopicStep StepToSet(TopicSettings settings)
    {
        var step = new TopicStep { Kind = Kind.Set, Settings = settings.Clone() };
        if (settings.HasCompression)
            step.Settings.Declared.Add(new DeclaredSetting { Name = DeclaredSettings.CompressionType });
        if (settings.HasCompact)
            step.Kind = Kind.ConfigureCompaction;
        else if (step.Settings.Declared.Count > 0)
            step.Kind = Kind.Configure;
        return step;
    }

    /// <summary>The kind of a serialized step. Allocates nothing.</summary>
    public static Kind KindOf(ReadOnlySpan<byte> step)
    {
        ulong kind = 0;
        for (var fields = new WireReader(step); fields.Read();)
        {
            if (fields is { Field: TopicStep.KindFieldNumber, WireType: 0 })
                kind = fields.Number;
        }
        return (Kind)kind;
    }

    /// <summary>The kind of the only step of a TOPIC_WRITE; with several, that of the last. Allocates nothing.
    /// </summary>
    public static Kind KindOf(in StoreCommand command) =>
        KindOf(FieldOf(command.TopicBody, TopicSteps.StepsFieldNumber));

    /// <summary>Whether a command has a step that only a certain sender may send. Allocates nothing.</summary>
    public static bool HasStepOf(in StoreCommand command, StepSender sender)
    {
        for (var steps = new WireReader(command.TopicBody); command.ChangesTopics && steps.Read();)
        {
            if (steps.Field == TopicSteps.StepsFieldNumber && KindOf(steps.Bytes).Row()?.Sender == sender)
                return true;
        }
        return false;
    }

    /// <summary>Encodes a step up to its messages, which the caller appends: they are copied only once.</summary>
    public static void BeginWrite(IBufferWriter<byte> output, TopicStep step, int messageBytes)
    {
        var command = new KvCommand { Operation = Operation.TopicWrite, Key = ByteString.CopyFromUtf8(step.Topic) };
        (int commandBytes, int headBytes) = (command.CalculateSize(), step.CalculateSize());
        int stepBytes = headBytes + WireWriter.FieldLength(messageBytes);
        Span<byte> into = output.GetSpan(commandBytes + WireWriter.FieldLength(stepBytes) + 12);
        command.WriteTo(into[..commandBytes]);
        int at = commandBytes + WireWriter.WriteVarint(into[commandBytes..], (KvCommand.TopicFieldNumber << 3) | 2);
        at += WireWriter.WriteVarint(into[at..], (ulong)WireWriter.FieldLength(stepBytes));
        at += WireWriter.WriteDelimiter(into[at..], TopicSteps.StepsFieldNumber, stepBytes);
        step.WriteTo(into.Slice(at, headBytes));
        at += headBytes;
        output.Advance(at + WireWriter.WriteDelimiter(into[at..], TopicStep.MessagesFieldNumber, messageBytes));
    }

    /// <summary>Encodes steps without keys.</summary>
    public static byte[] Write(params IReadOnlyList<TopicStep> steps) =>
        Encode(Operation.TopicWrite, steps[0].Topic, new TopicSteps { Steps = { steps } });

    /// <summary>Encodes an EDIT together with steps.</summary>
    public static byte[] Write(KvCommand edit, IEnumerable<TopicStep> steps)
    {
        var both = new KvCommand(edit) { Topic = new TopicSteps { Steps = { steps } }.ToByteString() };
        if (both.Also.Count == 0)
            both.Also.Add(new KvCommand { Key = edit.Key, Edit = KvEdit.Check }.ToByteString());
        return both.ToByteArray();
    }

    /// <summary>Encodes the query for a <see cref="TopicList"/>.</summary>
    public static byte[] Query(string topic, TopicQuery query) => Encode(Operation.TopicQuery, topic, query);

    /// <summary>Encodes the query for a <see cref="TopicPage"/>.</summary>
    public static byte[] Fetch(string topic, TopicFetch fetch) => Encode(Operation.TopicFetch, topic, fetch);

    private static byte[] Encode(Operation operation, string topic, IMessage body) =>
        new KvCommand { Operation = operation, Key = ByteString.CopyFromUtf8(topic), Topic = body.ToByteString() }
            .ToByteArray();

    /// <summary>A field of a serialized message; empty if it is absent, or the message is malformed.</summary>
    public static ReadOnlySpan<byte> FieldOf(ReadOnlySpan<byte> message, int number)
    {
        ReadOnlySpan<byte> found = default;
        var fields = new WireReader(message);
        while (fields.Read())
        {
            if (fields.Field == number && fields.IsDelimited)
                found = fields.Bytes;
        }
        return fields.IsMalformed ? default : found;
    }
}
