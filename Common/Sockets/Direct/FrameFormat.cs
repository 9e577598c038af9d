using System.Buffers;
using System.Buffers.Binary;
using System.Text;

namespace Chorus.Common.Messaging;

/// <summary>Frames, commands and the greeting of ZMTP 3.0, the protocol of ZeroMQ (RFC 23).</summary>
internal static class FrameFormat
{
    /// <summary>Bytes of a greeting.</summary>
    internal const int GreetingBytes = 64;

    /// <summary>Most bytes before the body of a frame.</summary>
    internal const int HeaderBytesMax = 9;

    /// <summary>Flag: another frame of the same message follows.</summary>
    internal const int More = 1;

    /// <summary>Flag: the frame is for the sockets, not for their users.</summary>
    internal const int Command = 4;

    private const int Long = 2;
    private const int SignatureBytes = 10;
    private const int Version = 3;
    private const int MechanismAt = 12;
    private const int RoleAt = 32;

    private static readonly SearchValues<byte> NameCharacters =
        SearchValues.Create("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.+"u8);

    /// <summary>
    /// What each side says first. 3.0 and not 3.1: subscriptions travel as messages, which every version understands.
    /// </summary>
    internal static ReadOnlySpan<byte> Greeting =>
    [
        0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, Version, 0,
        (byte)'N', (byte)'U', (byte)'L', (byte)'L', 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
        0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    ];

    /// <summary>The greeting with keys (RFC 25). The peer's role in it is ignored: libzmq never sets it.</summary>
    internal static byte[] CurveGreeting(bool isServer)
    {
        byte[] greeting = [.. Greeting];
        "CURVE"u8.CopyTo(greeting.AsSpan(MechanismAt));
        greeting[RoleAt] = isServer ? (byte)1 : (byte)0;
        return greeting;
    }

    /// <summary>Whether these can be the first bytes of a greeting of ZMTP 3 that names a security mechanism.</summary>
    internal static bool IsGreeting(ReadOnlySpan<byte> begin, ReadOnlySpan<byte> mechanism)
    {
        if (begin.Length > 0 && begin[0] != 0xff)
            return false;
        if (begin.Length >= SignatureBytes && (begin[SignatureBytes - 1] & 1) == 0)
            return false;
        if (begin.Length > SignatureBytes && begin[SignatureBytes] < Version)
            return false;
        return begin.Length < GreetingBytes || begin[MechanismAt..RoleAt].TrimEnd((byte)0).SequenceEqual(mechanism);
    }

    /// <summary>The length of the header that <see cref="WriteHeader"/> writes for a body.</summary>
    internal static int HeaderBytesFor(int length) => length <= byte.MaxValue ? 2 : HeaderBytesMax;

    /// <summary>Writes what stands before the body of a frame.</summary>
    /// <returns>Its length.</returns>
    internal static int WriteHeader(Span<byte> to, int flags, int length)
    {
        if (length <= byte.MaxValue)
        {
            (to[0], to[1]) = ((byte)flags, (byte)length);
            return 2;
        }

        to[0] = (byte)(flags | Long);
        BinaryPrimitives.WriteUInt64BigEndian(to[1..], (ulong)length);
        return HeaderBytesMax;
    }

    /// <summary>Reads what stands before the body of a frame.</summary>
    /// <param name="from">Received bytes.</param>
    /// <param name="flags">Those that say something beyond the header.</param>
    /// <param name="length">Bytes of the body.</param>
    /// <returns>Length of the header; 0: there is no whole one yet; -1: it is none.</returns>
    internal static int ReadHeader(ReadOnlySpan<byte> from, out int flags, out long length)
    {
        (flags, length) = (0, 0);
        if (from.IsEmpty)
            return 0;
        flags = from[0] & (More | Command);
        if (from[0] > (More | Long | Command) || flags == (More | Command))
            return -1;
        bool isLong = (from[0] & Long) != 0;
        if (from.Length < (isLong ? HeaderBytesMax : 2))
            return 0;
        length = isLong ? BinaryPrimitives.ReadInt64BigEndian(from[1..]) : from[1];
        return length < 0 ? -1 : isLong ? HeaderBytesMax : 2;
    }

    /// <summary>Splits the body of a command: a byte with the length of its name, the name, and the rest.</summary>
    internal static bool TryReadCommand(
        ReadOnlySpan<byte> body, out ReadOnlySpan<byte> name, out ReadOnlySpan<byte> rest)
    {
        name = rest = default;
        if (body.IsEmpty || body.Length <= body[0])
            return false;
        name = body.Slice(1, body[0]);
        rest = body[(1 + body[0])..];
        return true;
    }

    /// <summary>The frame of a command.</summary>
    internal static byte[] CommandFrame(ReadOnlySpan<byte> body)
    {
        Span<byte> header = stackalloc byte[HeaderBytesMax];
        return [.. header[..WriteHeader(header, Command, body.Length)], .. body];
    }

    /// <summary>The frame that follows the greeting where there are no keys.</summary>
    internal static byte[] ReadyFrame(ReadOnlySpan<byte> metadata) => CommandFrame([.. "\u0005READY"u8, .. metadata]);

    /// <summary>The properties that say what kind of socket this is, and its name if it has one.</summary>
    internal static byte[] Metadata(ReadOnlySpan<byte> type, ReadOnlySpan<byte> identity) =>
        [.. Property("Socket-Type"u8, type), .. identity.IsEmpty ? [] : Property("Identity"u8, identity)];

    /// <summary>Whether metadata consists of well-formed properties.</summary>
    internal static bool AreProperties(ReadOnlySpan<byte> metadata)
    {
        while (TryReadProperty(ref metadata, out _, out _))
        {
        }
        return metadata.IsEmpty;
    }

    /// <summary>The last value of a property; empty if there is none.</summary>
    internal static ReadOnlySpan<byte> ValueOf(ReadOnlySpan<byte> metadata, ReadOnlySpan<byte> wanted)
    {
        ReadOnlySpan<byte> found = default;
        while (TryReadProperty(ref metadata, out ReadOnlySpan<byte> name, out ReadOnlySpan<byte> value))
        {
            if (Ascii.EqualsIgnoreCase(name, wanted))
                found = value;
        }
        return found;
    }

    /// <summary>Takes the next property of metadata. A malformed one is left there.</summary>
    internal static bool TryReadProperty(
        scoped ref ReadOnlySpan<byte> properties, out ReadOnlySpan<byte> name, out ReadOnlySpan<byte> value)
    {
        value = default;
        if (!TryReadCommand(properties, out name, out ReadOnlySpan<byte> rest) || rest.Length < sizeof(int))
            return false;
        if (name.IsEmpty || name.ContainsAnyExcept(NameCharacters))
            return false;
        int length = BinaryPrimitives.ReadInt32BigEndian(rest);
        rest = rest[sizeof(int)..];
        if (length < 0 || length > rest.Length)
            return false;
        value = rest[..length];
        properties = rest[length..];
        return true;
    }

    private static byte[] Property(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        Span<byte> length = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32BigEndian(length, value.Length);
        return [(byte)name.Length, .. name, .. length, .. value];
    }
}
