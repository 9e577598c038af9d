using System.Text;

namespace Chorus.Client.Prompt;

/// <summary>A terminal that hands over single keys and knows the escape sequences of a VT100.</summary>
/// <param name="Read">Waits for a key, without an echo.</param>
/// <param name="HasMore">Whether the next key has arrived already.</param>
/// <param name="Columns">The present width; 0: unknown.</param>
internal sealed record Keyboard(Func<ConsoleKeyInfo> Read, Func<bool> HasMore, Func<int> Columns)
{
    /// <summary>That of this process; null where lines cannot be edited, or the console does so itself.</summary>
    public static Keyboard? OfProcess() =>
        OperatingSystem.IsWindows()
        || Console.IsInputRedirected || Console.IsOutputRedirected || Console.IsErrorRedirected
        || Environment.GetEnvironmentVariable("TERM") is null or "" or "dumb"
        || Console.InputEncoding.CodePage != Encoding.UTF8.CodePage
            ? null
            : new Keyboard(
                () => Console.ReadKey(intercept: true), () => Console.KeyAvailable, () => Console.WindowWidth);
}
