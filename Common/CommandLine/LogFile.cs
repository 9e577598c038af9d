using Serilog.Core;
using Serilog.Events;

namespace Chorus.Common.Hosting;

/// <summary>The files of a process's log, which can be opened again after another program has moved them.</summary>
/// <param name="open">Makes what writes the files.</param>
internal sealed class LogFile(Func<Logger> open) : ILogEventSink, IDisposable
{
    private Logger _files = open();
    private volatile bool _mustReopen;

    /// <summary>Has the next line open the file by its name. It never waits for the disk. Any thread.</summary>
    public void Reopen() => _mustReopen = true;

    /// <summary>Writes a line. For one thread.</summary>
    public void Emit(LogEvent logEvent)
    {
        if (_mustReopen)
        {
            _mustReopen = false;
            _files.Dispose();
            _files = open();
        }
        _files.Write(logEvent);
    }

    /// <inheritdoc/>
    public void Dispose() => _files.Dispose();
}
