using System.Text;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Transfer;

/// <summary>The single messages of Transfer, beside its streams.</summary>
internal static class TransferRequests
{
    /// <summary>Asks a source what it has; the answer is read by <see cref="TryReadDescription"/>.</summary>
    /// <param name="transport">Sends.</param>
    /// <param name="address">Transfer address of the source.</param>
    /// <param name="clusterId">The cluster; empty for whichever the source belongs to.</param>
    /// <returns>False when it cannot be sent now.</returns>
    public static bool TrySendDescribe(ITransferClientTransport transport, string address, Guid clusterId)
    {
        Span<byte> frame = stackalloc byte[TransferHeader.SizeBytes];
        new TransferHeader { Type = TransferMessageType.Describe, ClusterId = clusterId }.Encode(frame);
        return transport.TrySend(address, frame, default);
    }

    /// <summary>Reads the answer of a source; false for every other message. Never throws.</summary>
    public static bool TryReadDescription(
        ReadOnlySpan<byte> header, ReadOnlySpan<byte> body, out LogDescription description)
    {
        description = null!;
        if (!TransferHeader.TryDecode(header, out TransferHeader message)
            || message.Type != TransferMessageType.Description)
            return false;
        description = LogDescription.Parser.ParseOrNull(body)!;
        return description is { ClusterId.Length: 16 };
    }

    /// <summary>Says how far an observer's record is durable. Not answered; said again with the next report.</summary>
    /// <param name="transport">Sends.</param>
    /// <param name="address">Transfer address of a replica.</param>
    /// <param name="clusterId">The cluster.</param>
    /// <param name="id">The observer.</param>
    /// <param name="incarnation">Of its data directory.</param>
    /// <param name="durable">Header of its last durable record.</param>
    /// <returns>False when it cannot be sent now.</returns>
    public static bool TrySendReport(
        ITransferClientTransport transport, string address, Guid clusterId, NodeId id, ulong incarnation,
        in RecordHeader durable) =>
        TrySendReport(transport, address, clusterId, id, incarnation, durable, default, commandVersion: 0);

    /// <summary>
    /// The same with <see cref="ObserverReport.ArchivedUntil"/>,
    /// <see cref="ObserverReport.CommandVersion"/>, <see cref="ObserverReport.Findings"/>,
    /// <see cref="ObserverReport.History"/> and <see cref="ObserverReport.Gaps"/>.
    /// </summary>
    internal static bool TrySendReport(
        ITransferClientTransport transport, string address, Guid clusterId, NodeId id, ulong incarnation,
        in RecordHeader durable, LogIndex archivedUntil, byte commandVersion, ulong findings = 0,
        HistoryReport history = default, IReadOnlyList<ReportedGap>? gaps = null)
    {
        Span<byte> frame = stackalloc byte[TransferHeader.SizeBytes];
        Span<byte> name = stackalloc byte[NodeId.LengthMax];
        name = name[..Encoding.ASCII.GetBytes(id.Value, name)];
        var header = new TransferHeader
        {
            Type = TransferMessageType.Report,
            ClusterId = clusterId,
            Stream = incarnation,
            First = durable.Index,
            Until = archivedUntil,
            Count = commandVersion,
            Chain = durable.Chain,
            Position = durable.TimeMicros,
            Length = (long)findings,
            Limit = new LogIndex(((ulong)history.Lacking << 32) | history.Deleted),
            Credit = (uint)history.Traits,
        };
        header.Encode(frame);
        if (gaps is null or [])
            return transport.TrySend(address, frame, name);
        byte[] body = new byte[name.Length + 1 + (gaps.Count * ReportedGap.SizeBytes)];
        name.CopyTo(body);
        for (int at = 0; at < gaps.Count; at++)
            gaps[at].Encode(body.AsSpan(name.Length + 1 + (at * ReportedGap.SizeBytes)));
        return transport.TrySend(address, frame, body);
    }

    /// <summary>Reads the body of a report; false if it is not valid. The gaps are null if it has none.</summary>
    public static bool TryReadReport(ReadOnlySpan<byte> body, out string id, out ReportedGap[]? gaps)
    {
        const int GapBytes = ReportedGap.SizeBytes;
        int end = body.IndexOf((byte)0);
        ReadOnlySpan<byte> name = end < 0 ? body : body[..end];
        ReadOnlySpan<byte> rest = end < 0 ? [] : body[(end + 1)..];
        id = name.Length <= NodeId.LengthMax ? Encoding.ASCII.GetString(name) : "";
        gaps = null;
        if (!NodeId.IsValid(id) || rest.Length % GapBytes != 0 || rest.Length > CopyReport.GapsMax * GapBytes)
            return false;
        if (rest.IsEmpty)
            return true;
        gaps = new ReportedGap[rest.Length / GapBytes];
        for (int at = 0; at < gaps.Length; at++)
            gaps[at] = ReportedGap.Decode(rest[(at * GapBytes)..]);
        return true;
    }
}
