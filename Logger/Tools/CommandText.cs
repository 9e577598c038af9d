using System.Globalization;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Logger.Tools;

/// <summary>What the tools call the operations of the key-value state.</summary>
internal static class CommandText
{
    /// <summary>Who wrote the command of a record; null if it has none, or the log does not say.</summary>
    public static string? WriterOf(in RecordHeader header, ReadOnlySpan<byte> payload) =>
        CommandPayload.TryRead(header.Kind, payload, out ReadOnlySpan<byte> command)
            ? WriterName.Of(header.CommandVersion, command)
            : null;

    /// <summary>The name of an operation.</summary>
    public static string NameOf(Operation operation) => operation switch
    {
        Operation.CompareAndSet => "compare-and-set",
        _ => operation.ToString().ToLowerInvariant(),
    };

    /// <summary>The steps of an edit, and the conditions under which they are made.</summary>
    /// <param name="bytes">The command.</param>
    /// <param name="width">Most letters of a key or a value.</param>
    public static string StepsOf(ReadOnlySpan<byte> bytes, int width) =>
        string.Join(", ", StepsOf(bytes).Select(step => StepOf(step, width)))
        + (new StoreCommand(bytes).ReadTopicSteps() is { } topics ? $", {TopicStepText.Of(topics.Steps, width)}" : "");

    /// <summary>The steps of an edit; none where a client has sent what only a replica can read.</summary>
    public static IReadOnlyList<KvCommand> StepsOf(ReadOnlySpan<byte> bytes)
    {
        try
        {
            KvCommand command = KvCommand.Parser.ParseFrom(bytes);
            return [command, .. command.Also.Select(KvCommand.Parser.ParseFrom)];
        }
        catch (InvalidProtocolBufferException)
        {
            return [];
        }
    }

    private static string StepOf(KvCommand step, int width)
    {
        string text = $"{step.Edit.ToString().ToLowerInvariant()} {ToolText.OneLine(step.Key.Span, width)}";
        if (step.Edit is KvEdit.Add or KvEdit.Subtract)
            text += string.Create(CultureInfo.InvariantCulture, $" by {(ulong)step.Delta}");
        else if (step.Edit is KvEdit.Put or KvEdit.Append or KvEdit.Prepend)
            text += $" = {ToolText.OneLine(step.Value.Span, width)}";
        if (step.Presence != KvPresence.Any)
            text += $" if {step.Presence.ToString().ToLowerInvariant()}";
        if (step.HasVersion)
            text += string.Create(CultureInfo.InvariantCulture, $" if version {step.Version}");
        return step.HasExpected ? $"{text} if {ToolText.OneLine(step.Expected.Span, width)}" : text;
    }

    /// <summary>What an increment adds, with its sign.</summary>
    public static string DeltaOf(in KvCommandView command) =>
        command.Delta.ToString("+0;-0;0", CultureInfo.InvariantCulture);
}
