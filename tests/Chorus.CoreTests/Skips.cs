using System.Diagnostics;
using System.Net;
using System.Net.Sockets;

namespace Chorus.Tests;

/// <summary>A test that is reported as skipped on other systems than Linux.</summary>
public sealed class LinuxFactAttribute : FactAttribute
{
    public LinuxFactAttribute() => Skip = OperatingSystem.IsLinux() ? null : "needs Linux";
}

/// <summary>A theory that is reported as skipped on other systems than Linux.</summary>
public sealed class LinuxTheoryAttribute : TheoryAttribute
{
    public LinuxTheoryAttribute() => Skip = OperatingSystem.IsLinux() ? null : "needs Linux";
}

/// <summary>A test that is reported as skipped where loopback has no IPv6 address.</summary>
public sealed class IPv6FactAttribute : FactAttribute
{
    public IPv6FactAttribute()
    {
        try
        {
            using var listener = new TcpListener(IPAddress.IPv6Loopback, 0);
            listener.Start();
        }
        catch (SocketException)
        {
            Skip = "needs IPv6 on loopback";
        }
    }
}

/// <summary>A test that is reported as skipped where a process cannot get another user id.</summary>
public sealed class UnknownUserFactAttribute : FactAttribute
{
    /// <summary>Runs a command with a user id that has no name and no home directory.</summary>
    internal static readonly string[] Wrapper = ["env", "-u", "HOME", "unshare", "--map-user=1234567"];

    public UnknownUserFactAttribute() => Skip = OperatingSystem.IsLinux() && Works() ? null : "needs user namespaces";

    private static bool Works()
    {
        using Process probe = Process.Start(
            new ProcessStartInfo(Wrapper[0], [.. Wrapper[1..], "true"]) { RedirectStandardError = true })!;
        probe.WaitForExit();
        return probe.ExitCode == 0;
    }
}
