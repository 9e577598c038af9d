using System.Runtime.InteropServices;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>
/// What signals mean to a server, beyond <see cref="StopSignals"/>: SIGHUP reloads, every signal leaves a line in the
/// log, and a stop that hangs is cut short.
/// </summary>
internal sealed class ServerSignals : IDisposable
{
    // Each step of a stop has a shorter limit of its own, except for calls to a disk that hangs.
    private const int StopSecondsMax = 15;
    private const int LastLineMs = 1_000;

    private readonly StopSignals _stop;
    private readonly HostLogging _logging;
    private readonly ILogger _logger;
    private readonly List<IDisposable> _registrations = [];
    private readonly TaskCompletionSource _ended = new();
    private bool _isStopping;

    /// <summary>Begins to handle them.</summary>
    /// <param name="stop">Those of the process.</param>
    /// <param name="logging">The server's log.</param>
    /// <param name="reload">Called at SIGHUP, on another thread.</param>
    public ServerSignals(StopSignals stop, HostLogging logging, Action reload)
    {
        (_stop, _logging, _logger) = (stop, logging, logging.Factory.CreateLogger("host"));
        stop.Forced = signal => WriteLastLine(() => _logger.Forced(signal));
        stop.Stopping = BeginStop;
        // The signal may have come before the log was open.
        _registrations.Add(stop.Token.Register(BeginStop));
        if (OperatingSystem.IsWindows())
            return;
        _registrations.Add(new HangUps(reload, () => stop.Stop("SIGHUP from a closed terminal")));
        Register(PosixSignal.SIGQUIT, () => stop.Stop("SIGQUIT"));
        foreach ((int number, string name) in UnusedSignals())
            Register((PosixSignal)number, () => _logger.SignalIgnored(name));
    }

    /// <summary>The server has stopped.</summary>
    public void Dispose()
    {
        _ended.TrySetResult();
        (_stop.Stopping, _stop.Forced) = (null, null);
        foreach (IDisposable registration in _registrations)
            registration.Dispose();
    }

    // Scripts that were written for other servers send these. On macOS, the runtime uses SIGUSR1 itself.
    private static (int Number, string Name)[] UnusedSignals() => OperatingSystem.IsLinux()
        ? [(10, "SIGUSR1"), (12, "SIGUSR2"), (14, "SIGALRM")]
        : [(31, "SIGUSR2"), (14, "SIGALRM")];

    private void Register(PosixSignal signal, Action handle) => _registrations.Add(PosixSignalRegistration.Create(
        signal, context =>
        {
            context.Cancel = true;
            handle();
        }));

    private void BeginStop()
    {
        if (Interlocked.Exchange(ref _isStopping, true))
            return;
        _logger.Stopping(_stop.Cause);
        new Thread(LimitStop) { Name = "stop", IsBackground = true }.Start();
    }

    // To the files this is a crash, which loses nothing that was acknowledged.
    private void LimitStop()
    {
        if (_ended.Task.Wait(TimeSpan.FromSeconds(StopSecondsMax)))
            return;
        WriteLastLine(() => _logger.StopTimedOut(StopSecondsMax));
        Environment.Exit(ExitCodes.Failed);
    }

    // The log may be on the disk that hangs.
    private void WriteLastLine(Action write)
    {
        write();
        var closing = new Thread(_logging.Dispose) { Name = "last line", IsBackground = true };
        closing.Start();
        closing.Join(LastLineMs);
    }
}
