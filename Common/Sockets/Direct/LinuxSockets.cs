using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace Chorus.Common.Messaging;

/// <summary>
/// TCP sockets that never wait, and epoll, as Linux has them. What goes wrong is returned as an error number below 0.
/// </summary>
internal static unsafe partial class LinuxSockets
{
    /// <summary>EPOLLIN: there is something to read, or the end.</summary>
    internal const uint Readable = 1;

    /// <summary>EPOLLOUT: there is room to write.</summary>
    internal const uint Writable = 4;

    /// <summary>EINPROGRESS.</summary>
    internal const int UnderWay = 115;

    private const int NotPermitted = 1;
    private const int Again = 11;
    private const int NotThere = 38;
    private const int CloseOnExec = 0x80000;
    private const int NonBlocking = 0x800;
    private const int NoSignal = 0x4000;
    private const int SocketLevel = 1;
    private const int TcpLevel = 6;
    private const int IPv6Level = 41;
    private const int WaitInNanoseconds = 441;
    private const int AddressBytesMax = 128;

    // struct epoll_event is packed on x86-64 only.
    private static readonly int EventBytes = RuntimeInformation.ProcessArchitecture == Architecture.X64 ? 12 : 16;
    private static readonly int EventDataAt = EventBytes - sizeof(long);

    private static bool _knowsNanoseconds = true;

    /// <summary>Opens a TCP socket.</summary>
    internal static int Open(AddressFamily family)
    {
        int systems = family == AddressFamily.InterNetworkV6 ? 10 : 2;
        return Result(Socket(systems, 1 | CloseOnExec | NonBlocking, 0));
    }

    /// <summary>Listens.</summary>
    /// <returns>The port.</returns>
    internal static int Listen(int descriptor, IPEndPoint at, int backlog)
    {
        Set(descriptor, SocketLevel, 2, 1);
        if (at.AddressFamily == AddressFamily.InterNetworkV6)
            Set(descriptor, IPv6Level, 26, at.Address.Equals(IPAddress.IPv6Any) ? 0 : 1);
        ReadOnlySpan<byte> address = at.Serialize().Buffer.Span;
        fixed (byte* bytes = address)
        {
            if (Bind(descriptor, bytes, address.Length) != 0 || Listen(descriptor, backlog) != 0)
                return Result(-1);
        }

        byte* local = stackalloc byte[AddressBytesMax];
        int length = AddressBytesMax;
        return LocalAddress(descriptor, local, &length) != 0
            ? Result(-1)
            : BinaryPrimitives.ReadUInt16BigEndian(new ReadOnlySpan<byte>(local + 2, 2));
    }

    /// <summary>Begins to connect: <see cref="UnderWay"/> as an error is the usual answer.</summary>
    internal static int Connect(int descriptor, IPEndPoint to)
    {
        ReadOnlySpan<byte> address = to.Serialize().Buffer.Span;
        fixed (byte* bytes = address)
            return Result(Connect(descriptor, bytes, address.Length));
    }

    /// <summary>How a connect that was under way ended: 0, or the error number.</summary>
    internal static int ErrorOf(int descriptor)
    {
        int error = 0;
        int length = sizeof(int);
        return GetOption(descriptor, SocketLevel, 4, &error, &length) == 0 ? error : Marshal.GetLastPInvokeError();
    }

    /// <summary>Takes a connection that has come in.</summary>
    internal static int Accept(int descriptor) =>
        Result(Accept(descriptor, null, null, CloseOnExec | NonBlocking));

    /// <summary>Sends small messages at once, and finds out that the other machine is gone where that is wanted.
    /// </summary>
    internal static void Prepare(int descriptor, SocketSettings settings)
    {
        Set(descriptor, TcpLevel, 1, 1);
        if (!settings.TcpKeepAlive)
            return;
        Set(descriptor, SocketLevel, 9, 1);
        Set(descriptor, TcpLevel, 4, settings.TcpKeepAliveIdle);
        Set(descriptor, TcpLevel, 5, settings.TcpKeepAliveInterval);
        Set(descriptor, TcpLevel, 6, settings.TcpKeepAliveCount);
        Set(descriptor, TcpLevel, 18, settings.TcpUserTimeoutMs);
    }

    /// <summary>Reads.</summary>
    /// <returns>0 is the end; <see cref="IsNothing"/> says whether an error is none.</returns>
    internal static int Read(int descriptor, Span<byte> into)
    {
        fixed (byte* bytes = into)
            return Result((int)Receive(descriptor, bytes, (nuint)into.Length, 0));
    }

    /// <summary>Writes what there is room for.</summary>
    /// <param name="descriptor">Where.</param>
    /// <param name="first">Bytes.</param>
    /// <param name="second">What follows them; may be empty.</param>
    internal static int Write(int descriptor, ReadOnlySpan<byte> first, ReadOnlySpan<byte> second)
    {
        fixed (byte* a = first, b = second)
        {
            if (second.IsEmpty)
                return Result((int)Send(descriptor, a, (nuint)first.Length, NoSignal));
            Part* parts = stackalloc Part[2];
            parts[0] = new Part { Bytes = a, Length = (nuint)first.Length };
            parts[1] = new Part { Bytes = b, Length = (nuint)second.Length };
            var message = new Message { Parts = parts, Count = 2 };
            return Result((int)Send(descriptor, &message, NoSignal));
        }
    }

    /// <summary>Whether an error only says that there is nothing to do at the moment.</summary>
    internal static bool IsNothing(int result) => result is -Again or -Errno.Interrupted;

    /// <summary>Closes a descriptor.</summary>
    internal static void Close(int descriptor) => _ = CloseDescriptor(descriptor);

    /// <summary>Makes something to wait for many descriptors with.</summary>
    internal static int OpenWaiter() => Result(EpollCreate(CloseOnExec));

    /// <summary>Makes a descriptor that others can make readable.</summary>
    internal static int OpenAlarm() => Result(EventDescriptor(0, CloseOnExec | NonBlocking));

    /// <summary>Makes an alarm readable.</summary>
    internal static void Ring(int alarm)
    {
        ulong one = 1;
        _ = Write(alarm, &one, sizeof(ulong));
    }

    /// <summary>Makes an alarm silent.</summary>
    internal static void Silence(int alarm)
    {
        ulong rung;
        _ = Read(alarm, &rung, sizeof(ulong));
    }

    /// <summary>Begins, changes or ends waiting for a descriptor.</summary>
    /// <param name="waiter">Who waits.</param>
    /// <param name="descriptor">For what.</param>
    /// <param name="before">Events that were waited for.</param>
    /// <param name="events">Events to wait for; 0: none, not even its end.</param>
    internal static int Await(int waiter, int descriptor, uint before, uint events)
    {
        const int Add = 1, Remove = 2, Change = 3;
        byte* what = stackalloc byte[16];
        *(uint*)what = events;
        *(long*)(what + EventDataAt) = descriptor;
        return before == events
            ? 0
            : Result(EpollControl(waiter, before == 0 ? Add : events == 0 ? Remove : Change, descriptor, what));
    }

    /// <summary>Waits.</summary>
    /// <param name="waiter">Who waits.</param>
    /// <param name="news">Receives what has happened.</param>
    /// <param name="micros">How long at most; -1 is for ever.</param>
    /// <returns>How much has happened.</returns>
    internal static int Wait(int waiter, Span<(int Descriptor, uint Events)> news, long micros)
    {
        byte* events = stackalloc byte[16 * news.Length];
        int count = Wait(waiter, events, news.Length, micros);
        for (int i = 0; i < count; i++)
        {
            byte* one = events + (i * EventBytes);
            news[i] = ((int)*(long*)(one + EventDataAt), *(uint*)one);
        }

        return count;
    }

    private static int Wait(int waiter, byte* events, int room, long micros)
    {
        if (micros <= 0)
            return Result(EpollWait(waiter, events, room, micros < 0 ? -1 : 0));
        if (_knowsNanoseconds)
        {
            long* time = stackalloc long[2] { micros / 1_000_000, micros % 1_000_000 * 1_000 };
            int count = Result((int)EpollWait(WaitInNanoseconds, waiter, events, room, time, null, 0));
            if (count is not (-NotThere or -NotPermitted))
                return count;
            // Linux before 5.11, or a container whose filter of system calls is older than this one.
            _knowsNanoseconds = false;
        }

        return Result(EpollWait(waiter, events, room, (int)Math.Min((micros + 999) / 1_000, int.MaxValue)));
    }

    private static int Result(int returned) => returned >= 0 ? returned : -Marshal.GetLastPInvokeError();

    private static void Set(int descriptor, int level, int option, int value) =>
        _ = SetOption(descriptor, level, option, &value, sizeof(int));

    private struct Part
    {
        internal byte* Bytes;
        internal nuint Length;
    }

    // struct msghdr.
    private struct Message
    {
        internal void* Name;
        internal nuint NameLength;
        internal Part* Parts;
        internal nuint Count;
        internal void* Control;
        internal nuint ControlLength;
        internal long Flags;
    }

    [LibraryImport("libc", EntryPoint = "socket", SetLastError = true)]
    private static partial int Socket(int family, int type, int protocol);

    [LibraryImport("libc", EntryPoint = "bind", SetLastError = true)]
    private static partial int Bind(int descriptor, void* address, int length);

    [LibraryImport("libc", EntryPoint = "listen", SetLastError = true)]
    private static partial int Listen(int descriptor, int backlog);

    [LibraryImport("libc", EntryPoint = "accept4", SetLastError = true)]
    private static partial int Accept(int descriptor, void* address, int* length, int flags);

    [LibraryImport("libc", EntryPoint = "connect", SetLastError = true)]
    private static partial int Connect(int descriptor, void* address, int length);

    [LibraryImport("libc", EntryPoint = "getsockname", SetLastError = true)]
    private static partial int LocalAddress(int descriptor, void* address, int* length);

    [LibraryImport("libc", EntryPoint = "getsockopt", SetLastError = true)]
    private static partial int GetOption(int descriptor, int level, int option, void* value, int* length);

    [LibraryImport("libc", EntryPoint = "setsockopt", SetLastError = true)]
    private static partial int SetOption(int descriptor, int level, int option, void* value, int length);

    [LibraryImport("libc", EntryPoint = "recv", SetLastError = true)]
    private static partial nint Receive(int descriptor, void* bytes, nuint length, int flags);

    [LibraryImport("libc", EntryPoint = "send", SetLastError = true)]
    private static partial nint Send(int descriptor, void* bytes, nuint length, int flags);

    [LibraryImport("libc", EntryPoint = "sendmsg", SetLastError = true)]
    private static partial nint Send(int descriptor, Message* message, int flags);

    [LibraryImport("libc", EntryPoint = "close")]
    private static partial int CloseDescriptor(int descriptor);

    [LibraryImport("libc", EntryPoint = "epoll_create1", SetLastError = true)]
    private static partial int EpollCreate(int flags);

    [LibraryImport("libc", EntryPoint = "epoll_ctl", SetLastError = true)]
    private static partial int EpollControl(int waiter, int what, int descriptor, void* events);

    [LibraryImport("libc", EntryPoint = "epoll_wait", SetLastError = true)]
    private static partial int EpollWait(int waiter, void* events, int room, int timeoutMs);

    // epoll_pwait2, which older C libraries do not have.
    [LibraryImport("libc", EntryPoint = "syscall", SetLastError = true)]
    private static partial nint EpollWait(
        nint call, nint waiter, void* events, nint room, void* time, void* signals, nint signalsLength);

    [LibraryImport("libc", EntryPoint = "eventfd", SetLastError = true)]
    private static partial int EventDescriptor(uint value, int flags);

    [LibraryImport("libc", EntryPoint = "write")]
    private static partial nint Write(int descriptor, void* bytes, nuint length);

    [LibraryImport("libc", EntryPoint = "read")]
    private static partial nint Read(int descriptor, void* bytes, nuint length);
}
