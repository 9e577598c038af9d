using System.Text;
using System.Text.Json;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;

namespace Chorus.Logger.Tools;

/// <summary>The steps of sharding in words. The log does not say whether a step was refused.</summary>
internal static class ShardStepText
{
    private const int WidthMax = 400;

    /// <summary>The step that a record holds, and its description on one line; null if it holds none.</summary>
    public static (ShardStep Step, string Text)? Read(RecordKind kind, ReadOnlySpan<byte> payload) =>
        CommandPayload.TryRead(kind, payload, out ReadOnlySpan<byte> bytes)
        && ShardCommand.TryReadStep(bytes, out ShardStep? step, out ReadOnlySpan<byte> entries)
            ? (step, ToolText.OneLine(Encoding.UTF8.GetBytes(Describe(step, entries)), WidthMax))
            : null;

    /// <summary>The name of a step, such as <c>set-map</c>.</summary>
    public static string NameOf(Kind kind) => JsonNamingPolicy.KebabCaseLower.ConvertName(kind.ToString());

    /// <summary>The version of a write, where it is not the index: in a slot that has moved.</summary>
    public static ulong? VersionOf(in RecordHeader header, ReadOnlySpan<byte> payload) =>
        CommandPayload.TryRead(header.Kind, payload, out ReadOnlySpan<byte> command)
        && KvCommandView.TryRead(command, out _) && new StoreCommand(command).Route is { VersionOffset: not 0 } stamp
            ? stamp.VersionAt(header.Index.Value)
            : null;

    private static string Describe(ShardStep step, ReadOnlySpan<byte> entries)
    {
        ShardLayout? layout = ShardLayout.Parse(step.Map);
        string details = step.Kind switch
        {
            Kind.Piece => $"{step.Number} of move {step.Move}, attempt {step.Attempt}: {KeysOf(entries)}",
            Kind.Purge => $"{KeysOf(entries)} of slots that other groups serve",
            Kind.Index => "more keys by slot",
            Kind.Fence => $"this cluster, which the rebind of generation {step.Number} has left out",
            _ when layout is null => "",
            Kind.Join => $"the store of home {layout.Home.Name}",
            Kind.Arrive or Kind.Release => MoveOf(layout),
            Kind.Serve => $"{MoveOf(layout)}, released at index {step.Release?.Index}",
            _ => $"version {layout.Map.Version}{ChangeOf(layout)}",
        };
        return $"{NameOf(step.Kind)} {details}".TrimEnd();
    }

    private static string ChangeOf(ShardLayout layout) =>
        layout.Map.History is [.., var last] && last.Version == layout.Map.Version
            ? $": {(last.Slots.Count > 0 ? $"slots {ShardSlots.Text(last.Slots)} " : "")}{last.Text}"
            : layout.Map.Move is { } move ? $": {MoveOf(layout)}, {(move.Decided ? "decided" : "planned")}" : "";

    private static string MoveOf(ShardLayout layout) => layout.Map.Move is { } move
        ? $"slots {ShardSlots.Text(move.Slots)} from {layout.Group(move.Source).Name} to "
            + $"{layout.Group(move.Target).Name} in move {move.Number}"
        : "";

    private static string KeysOf(ReadOnlySpan<byte> entries)
    {
        int count = 0;
        while (KvPieces.TryRead(ref entries, out _, out _, out _))
            count++;
        return count == 1 ? "1 key" : $"{count} keys";
    }
}
