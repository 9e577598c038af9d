using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;

namespace Chorus.Client.Locks;

/// <summary>A user's command with all its processes, which get this process's signals and do not outlive it.</summary>
/// <remarks>
/// The command stays in this process group, so that it can use the terminal. On Linux a shell beside it delivers the
/// signals, and kills everything if its input ends because this process was killed. Elsewhere the tree is only killed.
/// </remarks>
internal sealed class GuardedCommand(Terminal terminal) : IDisposable
{
    private const int NotStartedExitCode = 127;
    private const int BrokenPipe = 13;

    // $1 is an environment variable of the command, by which its orphans are found. The input is the command's process
    // id, then names of signals.
    private const string Guard = """
        trap '' HUP INT QUIT TERM TSTP
        tree() { echo "$1"; for child in $(cat /proc/"$1"/task/*/children); do tree "$child"; done; }
        send() {
          all=$(for top in $root $(grep -lxz "$1" /proc/[0-9]*/environ | cut -d/ -f3); do tree "$top"; done | sort -u)
          [ -n "$all" ] && kill -s "$2" $all
        }
        exec >/dev/null 2>&1
        read -r root
        while read -r signal; do
          case $signal in
            leave) exit ;;
            exited) root= ;;
            *) send "$1" "$signal" ;;
          esac
        done
        for signal in STOP STOP KILL; do send "$1" $signal; done
        """;

    private static readonly TimeSpan KillPatience = TimeSpan.FromSeconds(5);

    private readonly Lock _gate = new();
    private readonly List<PosixSignalRegistration> _signals = [];
    private Process? _guard;
    private Process? _process;
    private volatile bool _wasSignalled;

    /// <exception cref="ChorusException">The program cannot be started.</exception>
    public void Start(string[] words, (string Name, string Value) variable)
    {
        string mark = $"CHORUS_LOCK_{Guid.NewGuid():N}";
        var start = new ProcessStartInfo(words[0], words[1..])
        {
            WorkingDirectory = terminal.Folder,
            Environment = { [variable.Name] = variable.Value, [mark] = "1" },
        };
        try
        {
            if (OperatingSystem.IsLinux())
            {
                // .NET ignores SIGPIPE, and so would the command. A handler that does nothing is not inherited.
                _ = Signal(BrokenPipe, NativeLibrary.GetExport(NativeLibrary.GetMainProgramHandle(), "getpid"));
                string[] arguments = ["-c", Guard, "chorus-lock-guard", $"{mark}=1"];
                _guard = Process.Start(new ProcessStartInfo("/bin/sh", arguments) { RedirectStandardInput = true });
            }
            _process = Process.Start(start)!;
        }
        catch (Win32Exception error)
        {
            string program = OperatingSystem.IsLinux() && _guard is null ? "/bin/sh" : KeyText.Printable(words[0]);
            throw new ChorusException(
                NotStartedExitCode, "not_started",
                $"cannot run {program}: {Marshal.GetPInvokeErrorMessage(error.NativeErrorCode)}",
                "Name a program and its arguments; write sh -c '...' for a line of the shell");
        }
        Tell($"{_process.Id}");
        PosixSignal[] forwarded = [PosixSignal.SIGHUP, PosixSignal.SIGINT, PosixSignal.SIGQUIT, PosixSignal.SIGTERM];
        _signals.AddRange(forwarded.Select(signal => PosixSignalRegistration.Create(signal, Forward)));
    }

    /// <summary>Waits for the command. What it has left in the background goes on, unless there was a signal.</summary>
    /// <param name="grace">The time between SIGTERM and SIGKILL.</param>
    /// <param name="end">Ends the command.</param>
    /// <returns>Its exit code; null if it was ended.</returns>
    public async Task<int?> WaitAsync(TimeSpan grace, CancellationToken end)
    {
        Task exit = _process!.WaitForExitAsync(CancellationToken.None);
        await exit.WaitAsync(end).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        bool isEnded = !exit.IsCompleted;
        if (isEnded && Tell("TERM"))
            await exit.WaitAsync(grace, CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!Tell(!exit.IsCompleted ? "STOP" : isEnded || _wasSignalled ? "exited" : "leave"))
            _process.Kill(entireProcessTree: true);
        EndGuard();
        await exit.WaitAsync(KillPatience, CancellationToken.None)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!exit.IsCompleted)
        {
            throw new ChorusException(
                ExitCodes.CheckFailed, "lock_lost", $"the lock was lost, and process {_process.Id} cannot be ended",
                "End it yourself. Another user's process is out of reach: put sudo before Client, not after --");
        }
        return isEnded ? null : _process.ExitCode;
    }

    public void Dispose()
    {
        _signals.ForEach(signal => signal.Dispose());
        EndGuard();
        _process?.Dispose();
    }

    [DllImport("libc", EntryPoint = "signal")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern nint Signal(int signal, nint handler);

    private void Forward(PosixSignalContext context)
    {
        context.Cancel = _wasSignalled = true;
        // A terminal has sent these to the command already.
        if (terminal.IsInputTerminal && context.Signal is PosixSignal.SIGINT or PosixSignal.SIGQUIT)
            return;
        if (!Tell(context.Signal.ToString()[3..]))
            _process!.Kill(entireProcessTree: true);
    }

    /// <returns>False if there is no guard.</returns>
    private bool Tell(string line)
    {
        lock (_gate)
        {
            try
            {
                _guard?.StandardInput.WriteLine(line);
                return _guard is not null;
            }
            catch (IOException)
            {
                return false;
            }
        }
    }

    private void EndGuard()
    {
        lock (_gate)
        {
            _guard?.StandardInput.BaseStream.Dispose();
            _guard?.WaitForExit();
            _guard?.Dispose();
            _guard = null;
        }
    }
}
