using Chorus.Common.Hosting;

namespace Chorus.Logger.Tools;

/// <summary>Where the tools write.</summary>
internal sealed record ToolContext
{
    /// <summary>Standard output.</summary>
    public required Stream Output { get; init; }

    /// <summary>Standard error, for notes beside the output.</summary>
    public TextWriter Error { get; init; } = TextWriter.Null;

    /// <summary>Whether somebody reads along.</summary>
    public bool IsTerminal { get; init; }

    /// <summary>Columns of the terminal.</summary>
    public int Width { get; init; } = int.MaxValue;

    /// <summary>Reads the environment.</summary>
    public Func<string, string?> Variable { get; init; } = _ => null;

    /// <summary>The console of this process.</summary>
    public static ToolContext OfProcess() => new()
    {
        Output = StandardStreams.OpenOutput(),
        Error = Console.Error,
        Variable = Environment.GetEnvironmentVariable,
        IsTerminal = !Console.IsOutputRedirected,
        Width = Console.IsOutputRedirected ? int.MaxValue : Math.Max(60, Console.WindowWidth),
    };

    /// <summary>Writes lines of text.</summary>
    public void Tell(string text) => Output.Write(System.Text.Encoding.UTF8.GetBytes(text + "\n"));
}
