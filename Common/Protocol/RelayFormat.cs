using System.Buffers;

namespace Chorus.Common.Protocol;

/// <summary>Reads and writes the <see cref="Relay"/> envelope, and names the failures of a relay.</summary>
internal static class RelayFormat
{
    /// <summary>Most bytes that relaying adds to a frame: the envelope with a host name, or another id.</summary>
    public const int OverheadBytesMax = 320;

    private const int RelayTag = (Requests.RelayFieldNumber << 3) | 2;

    /// <summary>Payload of <see cref="Code.NotLeader"/>: the relay did not send the request on.</summary>
    public static ReadOnlySpan<byte> NotSent => "relay_not_sent"u8;

    /// <summary>Payload of <see cref="Code.OutcomeUnknown"/>: the relay sent it on, and got no response.</summary>
    public static ReadOnlySpan<byte> Lost => "relay_lost"u8;

    /// <summary>The body of a request for a brief status, by a client that uses relays by itself.</summary>
    public static ReadOnlySpan<byte> StatusRequest => [0x80, 0x0F, 1, 0x88, 0x0F, 1];

    /// <summary>Whether a response reports that the relay has no connection to the target.</summary>
    public static bool IsFailure(Code code, ReadOnlySpan<byte> payload) =>
        (code == Code.NotLeader && payload.SequenceEqual(NotSent))
        || (code == Code.OutcomeUnknown && payload.SequenceEqual(Lost));

    /// <summary>Writes a frame that asks a replica to pass <paramref name="requests"/> on to an address.</summary>
    public static void Wrap(IBufferWriter<byte> output, ReadOnlySpan<byte> address, ReadOnlySpan<byte> requests)
    {
        int length = WireWriter.FieldLength(address.Length) + WireWriter.FieldLength(requests.Length);
        Span<byte> into = output.GetSpan(length + 8);
        int at = WireWriter.WriteVarint(into, RelayTag);
        at += WireWriter.WriteVarint(into[at..], (ulong)length);
        at += WireWriter.WriteField(into[at..], Relay.AddressFieldNumber, address);
        at += WireWriter.WriteField(into[at..], Relay.RequestsFieldNumber, requests);
        output.Advance(at);
    }

    /// <summary>Reads a frame that consists of one envelope; false for any other frame.</summary>
    public static bool TryUnwrap(
        ReadOnlySpan<byte> frame, out ReadOnlySpan<byte> address, out ReadOnlySpan<byte> requests)
    {
        address = requests = default;
        if (frame.IsEmpty || frame[0] != ((RelayTag & 0x7F) | 0x80))
            return false;
        var outer = new WireReader(frame);
        if (!outer.Read() || outer.Field != Requests.RelayFieldNumber)
            return false;
        var inner = new WireReader(outer.Bytes);
        while (inner.Read())
        {
            if (inner.Field == Relay.AddressFieldNumber)
                address = inner.Bytes;
            else if (inner.Field == Relay.RequestsFieldNumber)
                requests = inner.Bytes;
        }
        return !inner.IsMalformed && !outer.Read() && !outer.IsMalformed && !requests.IsEmpty;
    }

    /// <summary>The id of a serialized <see cref="Request"/> or <see cref="Response"/>.</summary>
    public static ulong IdOf(ReadOnlySpan<byte> message)
    {
        ulong id = 0;
        var reader = new WireReader(message);
        while (reader.Read())
        {
            if (reader.Field == Request.IdFieldNumber && !reader.IsDelimited)
                id = reader.Number;
        }
        return id;
    }

    /// <summary>
    /// Appends a request or response to a frame under another id. Of two ids the last one counts, so fields that this
    /// version does not know pass unchanged.
    /// </summary>
    public static void Append(IBufferWriter<byte> frame, ReadOnlySpan<byte> message, ulong id)
    {
        int length = message.Length + 1 + WireWriter.VarintLength(id);
        Span<byte> into = frame.GetSpan(length + 6);
        int at = WireWriter.WriteDelimiter(into, Requests.Requests_FieldNumber, length);
        message.CopyTo(into[at..]);
        at += message.Length;
        into[at++] = Request.IdFieldNumber << 3;
        frame.Advance(at + WireWriter.WriteVarint(into[at..], id));
    }
}
