using System.Diagnostics.CodeAnalysis;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.Protocol;

/// <summary>Reads and writes the commands and queries of sharding.</summary>
internal static class ShardCommand
{
    /// <summary>Encodes a step.</summary>
    /// <param name="step">The step.</param>
    /// <param name="entries">The entries of a piece, or the keys to purge.</param>
    public static byte[] Encode(ShardStep step, ByteString? entries = null) => new KvCommand
    {
        Operation = OperationOf(step.Kind),
        Shard = step.ToByteString(),
        Value = entries ?? ByteString.Empty,
    }.ToByteArray();

    /// <summary>Encodes the query for a <see cref="ShardReport"/>.</summary>
    public static byte[] Report(bool withSlots = false, bool withTopics = false) =>
        Encode(Operation.ShardReport, new ShardQuery { WithSlots = withSlots, WithTopics = withTopics });

    /// <summary>Encodes the same query with <see cref="ShardQuery.ClosesMicros"/>.</summary>
    public static byte[] ReportAfter(long timeMicros) =>
        Encode(Operation.ShardReport, new ShardQuery { ClosesMicros = timeMicros });

    /// <summary>Encodes a group's query for a report that has a map only if that is of a later generation.</summary>
    public static byte[] Check(ShardGroup caller, ulong generation) =>
        Encode(Operation.ShardReport, new ShardQuery { Caller = caller, Generation = generation });

    /// <summary>Encodes the query for a <see cref="ShardPiece"/>.</summary>
    public static byte[] Export(ShardQuery query) => Encode(Operation.ShardExport, query);

    /// <summary>Reads a step; false for any other command, and for a step under the wrong operation.</summary>
    public static bool TryReadStep(
        ReadOnlySpan<byte> command, [NotNullWhen(true)] out ShardStep? step, out ReadOnlySpan<byte> entries)
    {
        step = TrySplit(command, out Operation operation, out ReadOnlySpan<byte> body, out entries)
            && operation is Operation.ShardChange or Operation.ShardStep ? ShardStep.Parser.ParseOrNull(body) : null;
        return step is { Kind: not Kind.Unknown } && Enum.IsDefined(step.Kind) && OperationOf(step.Kind) == operation;
    }

    /// <summary>Reads a query; false for any other command.</summary>
    public static bool TryReadQuery(
        ReadOnlySpan<byte> command, out Operation operation, [NotNullWhen(true)] out ShardQuery? query)
    {
        query = TrySplit(command, out operation, out ReadOnlySpan<byte> body, out _)
            && operation is Operation.ShardReport or Operation.ShardExport ? ShardQuery.Parser.ParseOrNull(body) : null;
        return query is not null;
    }

    /// <summary>The route that a response names; null if it names none.</summary>
    public static ShardRoute? MovedOf(Code code, ReadOnlySpan<byte> payload) =>
        RefusalReason.IsMoved(code, payload)
        && ShardRoute.Parser.ParseOrNull(payload[RefusalReason.Moved.Length..])
            is { Slot: < ShardSlots.Count, Group.ClusterId.Length: ShardLayout.ClusterIdBytes } route
            ? route
            : null;

    // Access control goes by the operation, so a step of a move must not pass as an operator's.
    private static Operation OperationOf(Kind kind) =>
        kind < Kind.CopyMap ? Operation.ShardChange : Operation.ShardStep;

    private static byte[] Encode(Operation operation, ShardQuery query) =>
        new KvCommand { Operation = operation, Shard = query.ToByteString() }.ToByteArray();

    private static bool TrySplit(
        ReadOnlySpan<byte> command, out Operation operation, out ReadOnlySpan<byte> body, out ReadOnlySpan<byte> value)
    {
        operation = Operation.Get;
        body = value = default;
        var fields = new WireReader(command);
        while (fields.Read())
        {
            if (fields is { Field: KvCommand.OperationFieldNumber, WireType: 0 })
                operation = (Operation)(int)(uint)fields.Number;
            else if (fields is { Field: KvCommand.ShardFieldNumber, WireType: 2 })
                body = fields.Bytes;
            else if (fields is { Field: KvCommand.ValueFieldNumber, WireType: 2 })
                value = fields.Bytes;
        }
        return !fields.IsMalformed;
    }
}
