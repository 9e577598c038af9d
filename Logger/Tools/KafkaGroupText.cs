using System.Text;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Logger.Tools;

/// <summary>
/// The commands of Kafka's consumer groups and transactions in words. The log does not say whether one was refused.
/// </summary>
internal static class KafkaGroupText
{
    private const int WidthMax = 400;

    /// <summary>The command that a record holds, on one line; null if it holds none.</summary>
    public static string? Read(RecordKind kind, ReadOnlySpan<byte> payload) =>
        CommandPayload.TryRead(kind, payload, out ReadOnlySpan<byte> bytes) && Describe(new(bytes)) is { } text
            ? ToolText.OneLine(Encoding.UTF8.GetBytes(text), WidthMax)
            : null;

    private static string? Describe(in StoreCommand command) => command.Operation switch
    {
        Operation.KafkaGroupWrite when KafkaGroupStep.Parser.ParseOrNull(command.TopicBody) is { } step =>
            $"{step.Kind.ToString().ToLowerInvariant()} group {Encoding.UTF8.GetString(command.Key)}"
            + string.Concat(step.Members.Prepend(step.Member).OfType<KafkaMember>()
                .Select(member => $" {(member.Id.Length > 0 ? member.Id : member.Instance)}"))
            + (step.Kind == KafkaGroupStep.Types.Kind.Depart ? $" {step.Caller?.Id}" : ""),
        Operation.KafkaCommit when KafkaCommit.Parser.ParseOrNull(command.TopicBody) is { } commit =>
            $"{commit.Kind.ToString().ToLowerInvariant()} offsets of group {commit.Group} in "
            + Encoding.UTF8.GetString(command.Key)
            + string.Concat(commit.Offsets.Select(one => $" {one.Partition}:{one.Offset}")),
        Operation.KafkaTransaction when TransactionRules.ReadStep(command) is { } step =>
            $"{step.Kind.ToString().ToLowerInvariant()} transaction {Encoding.UTF8.GetString(command.Key)}"
            + (step.Offsets is { } offsets ? $" group {offsets.Group}" : ""),
        _ => null,
    };
}
