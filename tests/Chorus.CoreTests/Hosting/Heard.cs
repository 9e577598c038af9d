using Microsoft.Extensions.Logging;

namespace Chorus.Tests.Hosting;

/// <summary>Keeps the lines of a log.</summary>
internal sealed class Heard : ILogger
{
    public List<string> Lines { get; } = [];

    /// <summary>Those of them that are warnings, or worse.</summary>
    public List<string> Warnings { get; } = [];

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => true;

    public void Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter)
    {
        string line = formatter(state, exception);
        lock (Lines)
        {
            Lines.Add(line);
            if (logLevel >= LogLevel.Warning)
                Warnings.Add(line);
        }
    }
}

/// <summary>Gives all categories the same logger.</summary>
internal sealed class OneLogger(ILogger logger) : ILoggerFactory
{
    public ILogger CreateLogger(string categoryName) => logger;

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    public void Dispose()
    {
    }
}
