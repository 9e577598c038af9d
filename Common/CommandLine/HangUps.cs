using System.Runtime.InteropServices;

namespace Chorus.Common.Hosting;

/// <summary>
/// Tells the two meanings of SIGHUP apart: the terminal was closed, or somebody asks for a reload. The signal does not
/// say which, so this looks whether the process has lost its controlling terminal at about the same time. A server that
/// has outlived its terminal, or was started with <c>nohup</c>, only ever reloads. Not for Windows.
/// </summary>
internal sealed class HangUps : IDisposable
{
    private const int SignalNumber = 1;
    private const nint DefaultAction = 0;
    private const nint IgnoreAction = 1;
    private const int InputOutputError = 5;
    private const int NoSuchDevice = 6;
    private const int LookMs = 500;

    // A shell passes the signal on before or after the terminal goes, depending on which of them ends first.
    private const int TogetherMs = 3_000;

    private readonly Action _reload;
    private readonly Action _closed;
    private readonly Lock _gate = new();
    private readonly PosixSignalRegistration _registration;
    private readonly Timer? _timer;
    private bool _watchesTerminal;
    private long? _signalAtMs;
    private long? _goneAtMs;

    /// <summary>Begins to handle the signal.</summary>
    /// <param name="reload">Called for a signal while the terminal is there, or without a terminal.</param>
    /// <param name="closed">Called when the terminal has been closed.</param>
    public HangUps(Action reload, Action closed)
    {
        (_reload, _closed) = (reload, closed);
        _watchesTerminal = !TryUnignore() && !IsTerminalGone();
        _registration = PosixSignalRegistration.Create(PosixSignal.SIGHUP, Handle);
        if (_watchesTerminal)
            _timer = new Timer(_ => LookAgain(), null, LookMs, LookMs);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _timer?.Dispose();
        _registration.Dispose();
    }

    // .NET installs no handler for a signal that is ignored, as it is under nohup.
    private static bool TryUnignore()
    {
        // The handler is the first field of struct sigaction, which has at most 152 bytes.
        nint[] action = new nint[64];
        if (GetAction(SignalNumber, 0, action) != 0 || action[0] != IgnoreAction)
            return false;
        _ = SetAction(SignalNumber, DefaultAction);
        return true;
    }

    private static bool IsTerminalGone()
    {
        try
        {
            File.OpenHandle("/dev/tty", FileMode.Open, FileAccess.Read, FileShare.ReadWrite).Dispose();
            return false;
        }
        catch (IOException error)
        {
            return error is FileNotFoundException || error.HResult is NoSuchDevice or InputOutputError;
        }
        catch (UnauthorizedAccessException)
        {
            return true;
        }
    }

    private void Handle(PosixSignalContext context)
    {
        context.Cancel = true;
        if (WasClosed(isSignal: true))
            _closed();
        else
            _reload();
    }

    private void LookAgain()
    {
        if (WasClosed(isSignal: false))
            _closed();
    }

    private bool WasClosed(bool isSignal)
    {
        lock (_gate)
        {
            long nowMs = Environment.TickCount64;
            if (isSignal)
                _signalAtMs = nowMs;
            if (!_watchesTerminal || !IsTerminalGone())
                return false;
            _goneAtMs ??= nowMs;
            _watchesTerminal = nowMs - _goneAtMs < TogetherMs;
            return _watchesTerminal && _goneAtMs - _signalAtMs < TogetherMs;
        }
    }

    [DllImport("libc", EntryPoint = "sigaction")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern int GetAction(int signal, nint action, [Out] nint[] previous);

    [DllImport("libc", EntryPoint = "signal")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern nint SetAction(int signal, nint handler);
}
