using System.Buffers.Binary;
using System.Net;
using System.Runtime.InteropServices;

namespace Chorus.Common.Messaging;

/// <summary>
/// What the system knows of a TCP connection, by its descriptor. Linux only; elsewhere nothing is known of any.
/// </summary>
internal static unsafe partial class TcpConnection
{
    private const int SocketLevel = 1;
    private const int LingerOption = 13;
    private const int CookieOption = 57;
    private const int TcpLevel = 6;
    private const int InfoOption = 11;
    private const int BothDirections = 2;
    private const nuint UnreadRequest = 0x541B;
    private const nuint UnacknowledgedRequest = 0x5411;

    // Places in the system's struct tcp_info, which only ever grows at its end.
    private const int AcknowledgedAt = 120;
    private const int ReceivedAt = 128;
    private const int RoundTripAt = 68;
    private const int InfoBytes = 136;
    private const int OutOfOrderSegmentsAt = 224;

    private const int AddressBytesMax = 128;

    /// <summary>The number that the system has given the connection; no other one ever has it.</summary>
    /// <param name="descriptor">Anything; it may have been closed, and given to something else.</param>
    /// <param name="port">Port at which the connection came in.</param>
    /// <returns>0 when the descriptor is none of such a connection.</returns>
    internal static ulong Identify(int descriptor, int port)
    {
        if (!OperatingSystem.IsLinux() || descriptor < 0)
            return 0;
        byte* address = stackalloc byte[AddressBytesMax];
        int length = AddressBytesMax;
        if (LocalAddress(descriptor, address, &length) != 0 || length < 4
            || BinaryPrimitives.ReadUInt16BigEndian(new ReadOnlySpan<byte>(address + 2, 2)) != port)
        {
            return 0;
        }

        ulong cookie = 0;
        length = sizeof(ulong);
        return GetOption(descriptor, SocketLevel, CookieOption, &cookie, &length) == 0 ? cookie : 0;
    }

    /// <summary>
    /// Bytes that have come in, and those that the other side's system has taken, since the beginning.
    /// </summary>
    /// <returns>False when the descriptor is none of a TCP connection, or the system does not count.</returns>
    internal static bool TryMeasure(int descriptor, out long received, out long acknowledged)
    {
        byte* info = stackalloc byte[InfoBytes];
        int length = InfoBytes;
        bool isKnown = GetOption(descriptor, TcpLevel, InfoOption, info, &length) == 0 && length == InfoBytes;
        received = isKnown ? *(long*)(info + ReceivedAt) : 0;
        acknowledged = isKnown ? *(long*)(info + AcknowledgedAt) : 0;
        return isKnown;
    }

    /// <summary>TCP's smoothed round trip; 0 if it is not known.</summary>
    internal static long RoundTripMicros(int descriptor)
    {
        byte* info = stackalloc byte[InfoBytes];
        int length = InfoBytes;
        return GetOption(descriptor, TcpLevel, InfoOption, info, &length) == 0 ? *(uint*)(info + RoundTripAt) : 0;
    }

    /// <summary>
    /// The segments that have come in behind a lost one; 0 if that is not known, as before Linux 5.4. Their bytes count
    /// only when the lost one has come, which takes many seconds if it is sent again through a long queue. Duplicates
    /// of what has been received in order do not count: a peer that hears no acknowledgments keeps sending those.
    /// </summary>
    internal static uint OutOfOrderSegments(int descriptor)
    {
        const int Bytes = OutOfOrderSegmentsAt + sizeof(uint);
        byte* info = stackalloc byte[Bytes];
        int length = Bytes;
        bool isKnown = GetOption(descriptor, TcpLevel, InfoOption, info, &length) == 0 && length == Bytes;
        return isKnown ? *(uint*)(info + OutOfOrderSegmentsAt) : 0;
    }

    /// <summary>The other side's <c>host:port</c>; null if the connection has ended.</summary>
    internal static string? PeerOf(int descriptor)
    {
        const ushort InternetFamily = 2, Internet6Family = 10;
        byte* address = stackalloc byte[AddressBytesMax];
        int length = AddressBytesMax;
        if (!OperatingSystem.IsLinux() || PeerAddress(descriptor, address, &length) != 0)
            return null;
        var bytes = new ReadOnlySpan<byte>(address, AddressBytesMax);
        int port = BinaryPrimitives.ReadUInt16BigEndian(bytes[2..]);
        return *(ushort*)address switch
        {
            InternetFamily => PeerAddresses.TextOf(new IPAddress(bytes.Slice(4, 4)), port),
            Internet6Family => PeerAddresses.TextOf(new IPAddress(bytes.Slice(8, 16)), port),
            _ => null,
        };
    }

    /// <summary>Bytes that have come in and that the driver has not read yet.</summary>
    internal static long Unread(int descriptor)
    {
        int bytes = 0;
        return Control(descriptor, UnreadRequest, &bytes) == 0 ? bytes : 0;
    }

    /// <summary>Bytes that are written, and that the other side's system has not taken yet.</summary>
    internal static long Unacknowledged(int descriptor)
    {
        int bytes = 0;
        return Control(descriptor, UnacknowledgedRequest, &bytes) == 0 ? bytes : 0;
    }

    /// <summary>Ends the connection at once, with what waits on it; its driver finds it broken.</summary>
    internal static void End(int descriptor)
    {
        long atOnce = 1;
        _ = SetOption(descriptor, SocketLevel, LingerOption, &atOnce, sizeof(long));
        _ = Shutdown(descriptor, BothDirections);
    }

    [LibraryImport("libc", EntryPoint = "getsockname")]
    private static partial int LocalAddress(int descriptor, void* address, int* length);

    [LibraryImport("libc", EntryPoint = "getpeername")]
    private static partial int PeerAddress(int descriptor, void* address, int* length);

    [LibraryImport("libc", EntryPoint = "getsockopt")]
    private static partial int GetOption(int descriptor, int level, int option, void* value, int* length);

    [LibraryImport("libc", EntryPoint = "setsockopt")]
    private static partial int SetOption(int descriptor, int level, int option, void* value, int length);

    [LibraryImport("libc", EntryPoint = "ioctl")]
    private static partial int Control(int descriptor, nuint request, void* value);

    [LibraryImport("libc", EntryPoint = "shutdown")]
    private static partial int Shutdown(int descriptor, int how);
}
