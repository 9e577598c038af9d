using System.Runtime.InteropServices;
using Chorus.Tests.Log;
using Microsoft.Win32.SafeHandles;

namespace Chorus.Tests.Hosting;

/// <summary>A server in a process of its own, and the signals that administrators and terminals send it.</summary>
public sealed class ServerSignalTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();

    private string Data => Path.Combine(_folder.Path, "a");

    private string LogFolder => Path.Combine(Data, "log");

    public void Dispose() => _folder.Dispose();

    [LinuxFact]
    public void Under_nohup_SIGHUP_reopens_the_log_and_other_signals_leave_a_line()
    {
        using var server = new ReplicaProcess("a", Data) { Wrapper = ["sh", "-c", "trap '' HUP; exec \"$@\"", "sh"] };
        server.Start(("CHORUS_MAX_MEMORY", "64M"), "-maxmemory", "32M");
        AwaitLine("memory quota (-maxmemory): 32 MiB");
        AwaitLine("did you mean CHORUS_MAXMEMORY?");
        AwaitLine(" -maxmemory=32M ");

        File.Move(Assert.Single(Directory.GetFiles(LogFolder)), Path.Combine(_folder.Path, "rotated"));
        server.Signal("HUP");
        AwaitLine("SIGHUP: reopening");
        server.Signal("USR1");
        AwaitLine("ignoring SIGUSR1");
        server.Signal("TERM");

        Assert.Equal(0, server.AwaitExit());
        AwaitLine("stopping at SIGTERM");
    }

    [LinuxFact]
    public void SIGHUP_stops_a_server_only_when_its_terminal_is_closed()
    {
        using SafeFileHandle terminal =
            File.OpenHandle("/dev/ptmx", FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
        Assert.Equal(0, Unlock(terminal));
        string device = Marshal.PtrToStringUTF8(NameOf(terminal))!;
        using var server = new ReplicaProcess("a", Data)
        {
            Wrapper = ["sh", "-c", $"exec setsid --ctty env --default-signal=HUP \"$@\" <>{device}", "sh"],
        };
        server.Start();
        AwaitLine("memory quota");
        server.Signal("HUP");
        AwaitLine("SIGHUP: reopening");

        terminal.Dispose();

        Assert.Equal(0, server.AwaitExit());
        AwaitLine("stopping at SIGHUP from a closed terminal");
        AwaitLine("a stopped");
    }

    private void AwaitLine(string text) => Waiting.Poll(
        () => Directory.Exists(LogFolder) && Directory.GetFiles(LogFolder)
            .Any(file => File.ReadAllText(file).Contains(text, StringComparison.Ordinal)),
        $"'{text}' in the log");

    [DllImport("libc", EntryPoint = "unlockpt")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern int Unlock(SafeFileHandle terminal);

    [DllImport("libc", EntryPoint = "ptsname")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern nint NameOf(SafeFileHandle terminal);
}
