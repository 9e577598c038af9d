using System.Globalization;
using System.Runtime.InteropServices;
using Chorus.Common.Messaging;

namespace Chorus.Tests.Messaging;

/// <summary>The connections that this process has accepted at a port, as Linux sees them.</summary>
internal static class AcceptedConnections
{
    private const int SocketLevel = 1;
    private const int TcpLevel = 6;
    private const int IsListeningOption = 30;
    private const int TypeOption = 3;
    private const int StreamType = 1;

    // PortBlocks claims each block by a UDP socket, which has the same number as the block's first TCP port.
    public static List<int> At(int port) =>
    [
        .. Directory.EnumerateFileSystemEntries("/proc/self/fd")
            .Select(path => int.Parse(Path.GetFileName(path), CultureInfo.InvariantCulture))
            .Where(descriptor => TcpConnection.Identify(descriptor, port) != 0
                && Option(descriptor, SocketLevel, TypeOption) == StreamType
                && Option(descriptor, SocketLevel, IsListeningOption) == 0),
    ];

    /// <summary>Whether keepalive and the user timeout both end a dead connection at the port in this time.</summary>
    public static bool EndAfter(int port, int seconds) => At(port) is [_, ..] all && all.All(descriptor =>
        Option(descriptor, SocketLevel, 9) == 1 && Option(descriptor, TcpLevel, 18) == seconds * 1_000
        && Option(descriptor, TcpLevel, 4) + (Option(descriptor, TcpLevel, 5) * Option(descriptor, TcpLevel, 6))
            == seconds);

    private static int Option(int descriptor, int level, int option)
    {
        int length = sizeof(int);
        return GetOption(descriptor, level, option, out int value, ref length) == 0 ? value : -1;
    }

    [DllImport("libc", EntryPoint = "getsockopt")]
    private static extern int GetOption(int descriptor, int level, int option, out int value, ref int length);
}
