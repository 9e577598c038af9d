using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Passes on all lines but some.</summary>
/// <param name="logger">Takes them.</param>
/// <param name="isDropped">Says which are left out, by their level and exception.</param>
internal sealed class FilteredLogger(ILogger logger, Func<LogLevel, Exception?, bool> isDropped) : ILogger
{
    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => logger.BeginScope(state);

    public bool IsEnabled(LogLevel logLevel) => logger.IsEnabled(logLevel);

    public void Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter)
    {
        if (!isDropped(logLevel, exception))
            logger.Log(logLevel, eventId, state, exception, formatter);
    }
}
