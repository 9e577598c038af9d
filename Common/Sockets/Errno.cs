using System.Runtime.InteropServices;

namespace Chorus.Common.Messaging;

/// <summary>Error numbers of ZeroMQ: the system's, and those that it adds.</summary>
internal static class Errno
{
    private const int Own = 156384712;

    internal const int Interrupted = 4;
    internal const int AccessDenied = 13;
    internal const int NoDevice = 19;
    internal const int Invalid = 22;
    internal const int TooManyFiles = 24;
    internal const int WrongState = Own + 51;
    internal const int Terminated = Own + 53;

    private const int IncompatibleProtocol = Own + 52;

    internal static readonly int Again = OperatingSystem.IsMacOS() ? 35 : 11;
    internal static readonly int AddressInUse = OperatingSystem.IsMacOS() ? 48 : 98;
    internal static readonly int AddressNotAvailable = OperatingSystem.IsMacOS() ? 49 : 99;
    internal static readonly int HostUnreachable = OperatingSystem.IsMacOS() ? 65 : 113;

    /// <summary>What an error number means.</summary>
    internal static string TextOf(int errno) => errno switch
    {
        WrongState => "the operation is not valid in the socket's current state",
        IncompatibleProtocol => "the socket does not support this kind of address",
        Terminated => "the ZeroMQ context is closed",
        // Windows would take these for its own error numbers, which mean something else.
        AccessDenied when OperatingSystem.IsWindows() => "Permission denied",
        NoDevice when OperatingSystem.IsWindows() => "No such device",
        Invalid when OperatingSystem.IsWindows() => "Invalid argument",
        _ when OperatingSystem.IsWindows() && errno == AddressInUse => "Address already in use",
        _ when OperatingSystem.IsWindows() && errno == AddressNotAvailable => "Cannot assign requested address",
        _ when OperatingSystem.IsWindows() && errno == HostUnreachable => "No route to host",
        _ => Marshal.GetPInvokeErrorMessage(errno),
    };
}
