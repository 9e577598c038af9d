using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;
using Chorus.Client.Commands;

namespace Chorus.Client.Locks;

/// <summary>A user's command on a system other than Linux, where its processes can only be killed.</summary>
internal sealed class PortableCommand(Terminal terminal) : IRunningCommand
{
    private readonly List<PosixSignalRegistration> _registrations = [];
    private Process? _process;

    public void Start(string[] words, string variable, string value, CancellationToken stop)
    {
        stop.ThrowIfCancellationRequested();
        string[] line = OperatingSystem.IsWindows() ? words : [.. LinuxProcess.ThroughShell, .. words];
        var start = new ProcessStartInfo(line[0], line[1..])
        {
            WorkingDirectory = terminal.Folder,
            Environment = { [variable] = value },
        };
        try
        {
            _process = Process.Start(start)!;
        }
        catch (Win32Exception error)
        {
            throw IRunningCommand.NotStarted(line[0], error);
        }
        PosixSignal[] signals = [PosixSignal.SIGHUP, PosixSignal.SIGINT, PosixSignal.SIGQUIT, PosixSignal.SIGTERM];
        _registrations.AddRange(signals.Select(signal => PosixSignalRegistration.Create(signal, Handle)));
    }

    public async Task<int?> WaitAsync(TimeSpan grace, CancellationToken lost)
    {
        await _process!.WaitForExitAsync(lost).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (_process.HasExited)
            return _process.ExitCode;
        _process.Kill(entireProcessTree: true);
        _process.WaitForExit(grace);
        return null;
    }

    public void Dispose()
    {
        _registrations.ForEach(registration => registration.Dispose());
        _process?.Dispose();
    }

    private void Handle(PosixSignalContext context)
    {
        context.Cancel = true;
        // A terminal has sent these to the command already.
        if (terminal.IsInputTerminal && context.Signal is PosixSignal.SIGINT or PosixSignal.SIGQUIT)
            return;
        _process!.Kill(entireProcessTree: true);
    }
}
