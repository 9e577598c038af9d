using Microsoft.Extensions.Logging;

namespace Chorus.Client.Commands;

/// <summary>Prints those warnings of the client library that no command reports itself.</summary>
/// <param name="error">Standard error.</param>
internal sealed class ClusterWarnings(TextWriter error) : ILogger
{
    private const int ClusterReplacedEvent = 842;
    private const int KeepsDeadLettersEvent = 844;
    private const int LockUnavailableEvent = 4601;

    private string? _last;

    public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Warning;

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public void Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter)
    {
        if (eventId.Id is not (ClusterReplacedEvent or KeepsDeadLettersEvent or LockUnavailableEvent))
            return;
        // A load has several connections, and each of them notices.
        string line = formatter(state, exception);
        if (Interlocked.Exchange(ref _last, line) != line)
            error.WriteLine($"warning: {line}");
    }
}
