using System.Text;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Messaging;

/// <summary>What a port of a node is for. Each speaks a protocol of its own.</summary>
internal enum PortUse
{
    /// <summary>Requests of clients: <c>-port</c>.</summary>
    Clients,

    /// <summary>Messages between replicas: <c>-raft</c>.</summary>
    Replicas,

    /// <summary>Nodes that want to join: <c>-hjoin</c>.</summary>
    Joins,

    /// <summary>State transfer: <c>-hrecov</c>.</summary>
    Transfer,
}

/// <summary>
/// Stands at one port of a node and tells whoever has taken it for another one where to connect, in the protocol that
/// the message speaks. Used by the thread that owns the port.
/// </summary>
/// <param name="node">Name of the node.</param>
/// <param name="here">What this port is for.</param>
/// <param name="addresses">The node's ports as others reach them, <c>host:port</c>; those that it has.</param>
/// <param name="logger">Hears of it once for each kind; nobody when null.</param>
internal sealed class Signpost(
    string node, PortUse here, IReadOnlyDictionary<PortUse, string> addresses, ILogger? logger = null)
{
    // Whoever asks for more at once learns it from the first answers.
    private const int AnswersMax = 16;

    private readonly ILogger _logger = logger ?? NullLogger.Instance;
    private readonly HashSet<PortUse> _told = [];

    /// <summary>Looks whether a message belongs to another port.</summary>
    /// <param name="frame">Its first frame.</param>
    /// <returns>
    /// The frames of the answer, none where its sender hears no answer; null: it does not belong to another port.
    /// </returns>
    public byte[][]? Redirect(ReadOnlySpan<byte> frame)
    {
        if (frame.IsEmpty || IsUsual(frame) || UseOf(frame) is not { } meant || meant == here)
            return null;
        (string who, string flag) = NameOf(here);
        (string others, string right) = NameOf(meant);
        string message = $"{others} must connect to another port: {addresses[here]} is for {who} ({flag} of {node})";
        string cure = addresses.TryGetValue(meant, out string? address)
            ? $"Name {address}, the {right} of {node}"
            : $"Name the {right} address of a member that has one";
        if (_told.Add(meant))
            MessagingLog.ConnectionTrouble(_logger, $"{message}. {cure}");
        return Answer(meant, frame, message, cure);
    }

    // Says at a glance of nearly every message that it is where it belongs.
    private bool IsUsual(ReadOnlySpan<byte> frame) => here switch
    {
        PortUse.Clients => frame[0] == WireTag(Requests.Requests_FieldNumber, isDelimited: true)
            || TextCommand.IsText(frame),
        PortUse.Joins => frame[0] == WireTag(JoinRequest.ProtocolVersionFieldNumber, isDelimited: false),
        PortUse.Transfer => frame.Length == TransferHeader.SizeBytes,
        _ => PeerCodec.HasMagic(frame),
    };

    private static int WireTag(int field, bool isDelimited) => (field << 3) | (isDelimited ? 2 : 0);

    private static PortUse? UseOf(ReadOnlySpan<byte> frame)
    {
        if (PeerCodec.IsWhole(frame))
            return PortUse.Replicas;
        if (TransferHeader.TryDecode(frame, out _))
            return PortUse.Transfer;
        if (TextCommand.IsText(frame) || IdsOf(frame).Count > 0)
            return PortUse.Clients;
        return JoinRequest.Parser.ParseOrNull(frame) is { Member: not null } ? PortUse.Joins : null;
    }

    private static List<ulong> IdsOf(ReadOnlySpan<byte> frame) =>
        [.. (Requests.Parser.ParseOrNull(frame)?.Requests_ ?? []).Take(AnswersMax).Select(request => request.Id)];

    private static byte[][] Answer(PortUse meant, ReadOnlySpan<byte> frame, string message, string cure)
    {
        switch (meant)
        {
            case PortUse.Clients when TextCommand.IsText(frame):
                return [Encoding.UTF8.GetBytes($"error: {message}. {cure}.")];
            case PortUse.Clients:
                var responses = new Responses();
                foreach (ulong id in IdsOf(frame))
                    responses.Responses_.Add(
                        new Response { Id = id, Code = Code.BadRequest, Message = message, Cure = cure });
                return [responses.ToByteArray()];
            case PortUse.Joins:
                return [new JoinReply { Code = Code.BadRequest, Message = message, Cure = cure }.ToByteArray()];
            case PortUse.Transfer:
                TransferHeader.TryDecode(frame, out TransferHeader request);
                byte[] header = new byte[TransferHeader.SizeBytes];
                new TransferHeader
                {
                    Type = TransferMessageType.Refused,
                    Refusal = TransferRefusal.BadRequest,
                    Stream = request.Stream,
                }.Encode(header);
                return [header, Encoding.UTF8.GetBytes($"{message}. {cure}.")];
            default:
                return [];
        }
    }

    private static (string Who, string Flag) NameOf(PortUse use) => use switch
    {
        PortUse.Clients => ("clients", "-port"),
        PortUse.Replicas => ("the other replicas", "-raft"),
        PortUse.Joins => ("nodes that join", "-hjoin"),
        _ => ("state transfer", "-hrecov"),
    };
}
