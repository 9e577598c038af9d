using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text;

namespace Chorus.Common.Hosting;

/// <summary>
/// Gives a program on Windows what it has by default elsewhere: UTF-8 and LF on the standard streams, a terminal
/// that understands escape sequences, and timeouts that are exact to a millisecond.
/// </summary>
internal static class WindowsProcess
{
    private const string Kernel = "kernel32.dll";
    private const int StandardOutput = -11;
    private const int StandardError = -12;
    private const uint Utf8CodePage = 65001;
    private const uint ProcessesEscapeSequences = 0x4;

    private static int _isPrepared;

    /// <summary>The handle of standard output.</summary>
    [SupportedOSPlatform("windows")]
    public static nint OutputHandle => GetHandle(StandardOutput);

    /// <summary>Call before the first use of <see cref="Console"/>. Does nothing on other systems, or again.</summary>
    public static void Prepare()
    {
        if (!OperatingSystem.IsWindows() || Interlocked.Exchange(ref _isPrepared, 1) != 0)
            return;
        // By default every wait is rounded up to 15.6 ms, which is more than a tick of the loop.
        _ = SetTimerPeriodMs(1);
        Console.SetOut(WriterOf(Console.OpenStandardOutput()));
        Console.SetError(WriterOf(Console.OpenStandardError()));
        PrepareConsole();
    }

    private static StreamWriter WriterOf(Stream stream) =>
        new(stream, new UTF8Encoding(encoderShouldEmitUTF8Identifier: false)) { AutoFlush = true, NewLine = "\n" };

    // The console belongs to the shell, which gets its settings back. Without a console these calls fail harmlessly.
    [SupportedOSPlatform("windows")]
    private static void PrepareConsole()
    {
        if (!Console.IsInputRedirected && GetInputCodePage() is var input && SetInputCodePage(Utf8CodePage) != 0)
            AtExit(() => SetInputCodePage(input));
        if (Console.IsOutputRedirected && Console.IsErrorRedirected)
            return;
        if (GetOutputCodePage() is var output && SetOutputCodePage(Utf8CodePage) != 0)
            AtExit(() => SetOutputCodePage(output));
        nint screen = GetHandle(Console.IsOutputRedirected ? StandardError : StandardOutput);
        if (GetMode(screen, out uint mode) != 0 && SetMode(screen, mode | ProcessesEscapeSequences) != 0)
            AtExit(() => SetMode(screen, mode));
    }

    private static void AtExit(Func<int> restore) => AppDomain.CurrentDomain.ProcessExit += (_, _) => restore();

    [DllImport("winmm.dll", EntryPoint = "timeBeginPeriod")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static extern uint SetTimerPeriodMs(uint periodMs);

    [DllImport(Kernel, EntryPoint = "GetStdHandle")]
    private static extern nint GetHandle(int stream);

    [DllImport(Kernel, EntryPoint = "GetConsoleMode")]
    private static extern int GetMode(nint console, out uint mode);

    [DllImport(Kernel, EntryPoint = "SetConsoleMode")]
    private static extern int SetMode(nint console, uint mode);

    [DllImport(Kernel, EntryPoint = "GetConsoleCP")]
    private static extern uint GetInputCodePage();

    [DllImport(Kernel, EntryPoint = "SetConsoleCP")]
    private static extern int SetInputCodePage(uint codePage);

    [DllImport(Kernel, EntryPoint = "GetConsoleOutputCP")]
    private static extern uint GetOutputCodePage();

    [DllImport(Kernel, EntryPoint = "SetConsoleOutputCP")]
    private static extern int SetOutputCodePage(uint codePage);
}
