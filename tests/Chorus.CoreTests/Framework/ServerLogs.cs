using System.Collections.Concurrent;

namespace Chorus.Tests;

/// <summary>The logs of the servers that the present test and its fixtures run, for the message of a failure.</summary>
internal static class ServerLogs
{
    public const int LinesMax = 15;

    private static readonly AsyncLocal<ConcurrentDictionary<object, Log>?> Scope = new();

    /// <summary>Separates the caller's servers from those of the tests that run beside it.</summary>
    public static void BeginScope() => Scope.Value = [];

    public static void Add(object server, string name, Func<IEnumerable<string>> readLines) =>
        Scope.Value?[server] = new Log(name, readLines);

    public static void Remove(object server) => Scope.Value?.TryRemove(server, out _);

    /// <summary>The last lines of each log, under its name.</summary>
    public static string Tails() => string.Concat(
        from log in Scope.Value?.Values ?? []
        orderby log.Name
        select $"\n\nThe log of {log.Name} ends with:\n{TailOf(log)}");

    private static string TailOf(Log log)
    {
        try
        {
            return string.Join('\n', log.ReadLines().TakeLast(LinesMax));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return error.Message;
        }
    }

    private sealed record Log(string Name, Func<IEnumerable<string>> ReadLines);
}
