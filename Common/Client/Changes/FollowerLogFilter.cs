using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>
/// Drops the error of a follower that records are lost. It knows only the sources that answer; the subscription says so
/// itself, once it knows that no stopped logger may keep them.
/// </summary>
/// <param name="logger">Takes all other lines.</param>
/// <param name="isInGap">Whether the follower is in that state.</param>
internal sealed class FollowerLogFilter(ILogger logger, Func<bool> isInGap) : ILogger
{
    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => logger.BeginScope(state);

    public bool IsEnabled(LogLevel logLevel) => logger.IsEnabled(logLevel);

    public void Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter)
    {
        if (logLevel < LogLevel.Error || !isInGap())
            logger.Log(logLevel, eventId, state, exception, formatter);
    }
}
