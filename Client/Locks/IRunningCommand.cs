using System.ComponentModel;
using System.Runtime.InteropServices;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;

namespace Chorus.Client.Locks;

/// <summary>The command that runs under a lock.</summary>
internal interface IRunningCommand : IDisposable
{
    private const int NotStartedExitCode = 127;
    private const int PermissionDenied = 13;

    /// <summary>Starts it with one more environment variable, unless a signal has come first.</summary>
    /// <exception cref="ChorusException">The program cannot be started.</exception>
    void Start(string[] words, string variable, string value, CancellationToken stop);

    /// <summary>Waits for it.</summary>
    /// <param name="grace">The time between SIGTERM and SIGKILL.</param>
    /// <param name="lost">Ends the command.</param>
    /// <returns>Its exit code; null if it was ended.</returns>
    Task<int?> WaitAsync(TimeSpan grace, CancellationToken lost);

    static ChorusException NotStarted(string program, Win32Exception error) => new(
        NotStartedExitCode, "not_started",
        $"cannot run {KeyText.Printable(program)}: {Marshal.GetPInvokeErrorMessage(error.NativeErrorCode)}",
        error.NativeErrorCode == PermissionDenied && !OperatingSystem.IsWindows()
            ? "Name a file that this user may execute; chmod +x makes a script executable"
            : "Name a program in PATH, or its path as in ./deploy.sh; write sh -c '...' for a line of the shell");
}
