using System.Diagnostics;
using System.Runtime.InteropServices;

namespace Chorus.Common.Hosting;

/// <summary>
/// Ctrl-C and SIGTERM as a token. A second signal ends the process as it would without this; not within a
/// second of the first, for a terminal or a script often sends one signal to a process and to its group.
/// On Windows, Ctrl-Break, closing the console and a shutdown of the system count as SIGTERM.
/// </summary>
internal sealed class StopSignals : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(1);

    // Windows ends a process five seconds after its console was closed.
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(4);

    private readonly CancellationTokenSource _stop = new();
    private readonly TaskCompletionSource _ended = new();
    private readonly PosixSignalRegistration[] _registrations;
    private long _firstTimestamp;

    public StopSignals()
    {
        PosixSignal[] signals = OperatingSystem.IsWindows()
            ? [PosixSignal.SIGINT, PosixSignal.SIGTERM, PosixSignal.SIGQUIT, PosixSignal.SIGHUP]
            : [PosixSignal.SIGINT, PosixSignal.SIGTERM];
        _registrations = [.. signals.Select(signal => PosixSignalRegistration.Create(signal, Handle))];
    }

    /// <summary>Those that belong to the program's entry point; null if it is not <see cref="CommandHost"/>.</summary>
    public static StopSignals? OfProcess { get; set; }

    /// <summary>Why the process is stopping, such as "SIGTERM"; set before <see cref="Token"/> is cancelled.</summary>
    public string Cause { get; private set; } = "";

    /// <summary>Called just before <see cref="Token"/> is cancelled, so that the command cannot end first.</summary>
    public Action? Stopping { get; set; }

    /// <summary>Called with the name of a second signal, just before that ends the process.</summary>
    public Action<string>? Forced { get; set; }

    /// <summary>Cancelled by the first signal.</summary>
    public CancellationToken Token => _stop.Token;

    /// <summary>Whether the first signal was Ctrl-C.</summary>
    public bool IsInterrupted { get; private set; }

    /// <summary>Asks the command to stop, unless it has been asked already.</summary>
    public void Stop(string cause) => TryStop(cause, isInterrupt: false);

    public void Dispose()
    {
        _ended.TrySetResult();
        foreach (PosixSignalRegistration registration in _registrations)
            registration.Dispose();
        _stop.Dispose();
    }

    private void Handle(PosixSignalContext context)
    {
        // A handler that was registered later runs first, and may have passed the signal on to another process.
        if (context.Cancel)
            return;
        bool isFirst = TryStop($"{context.Signal}", isInterrupt: context.Signal == PosixSignal.SIGINT);
        context.Cancel = isFirst || Stopwatch.GetElapsedTime(_firstTimestamp) < Patience;
        if (!context.Cancel)
            Forced?.Invoke($"{context.Signal}");
        if (!isFirst)
            return;
        // These two cannot be cancelled on Windows: the process ends as soon as the handler returns.
        if (OperatingSystem.IsWindows() && context.Signal is PosixSignal.SIGTERM or PosixSignal.SIGHUP)
            _ended.Task.Wait(CloseTimeout);
    }

    private bool TryStop(string cause, bool isInterrupt)
    {
        if (Interlocked.CompareExchange(ref _firstTimestamp, Stopwatch.GetTimestamp(), 0) != 0)
            return false;
        (Cause, IsInterrupted) = (cause, isInterrupt);
        Stopping?.Invoke();
        try
        {
            _stop.Cancel();
        }
        catch (ObjectDisposedException)
        {
            // The command has ended meanwhile.
        }
        return true;
    }
}
