using System.Runtime.InteropServices;
using System.Runtime.Versioning;

namespace Chorus.Common.Messaging;

/// <summary>Waits for sockets on Windows, which has no <c>poll</c> of a C library.</summary>
[SupportedOSPlatform("windows")]
internal static unsafe partial class WinSock
{
    private const short ReadNormal = 0x100;

    [ThreadStatic]
    private static PollSocket[]? t_items;

    /// <summary>Waits until a socket is readable, and sets <see cref="PollItem.Ready"/> of every item.</summary>
    /// <param name="items">Their descriptors are socket handles, which Windows keeps within 32 bits.</param>
    /// <param name="timeoutMs">-1 waits for ever.</param>
    /// <returns>The number of readable sockets.</returns>
    internal static int Poll(Span<PollItem> items, int timeoutMs)
    {
        // WSAPoll refuses an empty set.
        if (items.IsEmpty)
        {
            Thread.Sleep(timeoutMs);
            return 0;
        }

        if (t_items is null || t_items.Length < items.Length)
            t_items = new PollSocket[2 * items.Length];
        fixed (PollSocket* sockets = t_items)
        {
            for (int i = 0; i < items.Length; i++)
                sockets[i] = new PollSocket { Handle = items[i].Descriptor, Events = ReadNormal };
            int ready = Poll(sockets, (uint)items.Length, timeoutMs);
            if (ready < 0)
                throw ZmqException.Last("waiting for sockets");
            for (int i = 0; i < items.Length; i++)
                items[i].Ready = sockets[i].Ready;
            return ready;
        }
    }

    [LibraryImport("ws2_32.dll", EntryPoint = "WSAPoll", SetLastError = true)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int Poll(PollSocket* sockets, uint count, int timeoutMs);

    /// <summary>WSAPOLLFD.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct PollSocket
    {
        internal nint Handle;
        internal short Events;
        internal short Ready;
    }
}
