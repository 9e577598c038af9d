using System.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Common.Log;

namespace Chorus.Logger.Tools;

/// <summary>Flags and arguments that the tools share.</summary>
internal static class ToolFlags
{
    /// <summary><c>-o</c> of a tool that answers once.</summary>
    public static readonly FlagOption<ToolFormat> Format = Flag.Value(
        "o", "table|json", "output format", ParseFormat, ToolFormat.Table, "table");

    /// <summary><c>-o</c> of a tool that gives out records.</summary>
    public static readonly FlagOption<ToolFormat> StreamFormat = Flag.Value(
        "o", "table|ndjson", "output format", ParseFormat, ToolFormat.Any, "table on a terminal, else ndjson");

    /// <summary>A folder with a log.</summary>
    public static Argument<string> Folder(string name) => new(name)
    {
        Description = "a log folder, the data directory of a replica, or a file that -logfolder wrote; opened "
            + "read-only, so its process may be running",
    };

    /// <summary>The name of a kind in flags and in answers.</summary>
    public static string NameOf(RecordKind kind) => kind switch
    {
        RecordKind.Command or RecordKind.SessionCommand => "command",
        RecordKind.Configuration => "configuration",
        RecordKind.Session => "session",
        _ => "noop",
    };

    /// <summary>Reads the name of a kind.</summary>
    public static RecordKind? ParseKind(string text) => text switch
    {
        "command" => RecordKind.Command,
        "configuration" => RecordKind.Configuration,
        "noop" => RecordKind.NoOp,
        "session" => RecordKind.Session,
        _ => throw ChorusException.Usage(
            $"-kind: unknown kind '{text}'", "Use command, configuration, session or noop"),
    };

    private static ToolFormat ParseFormat(string text) => text switch
    {
        "table" => ToolFormat.Table,
        "json" or "ndjson" => ToolFormat.Json,
        _ => throw ChorusException.Usage($"-o: unknown format '{text}'", "Use table or json"),
    };
}

/// <summary>How a tool answers.</summary>
internal enum ToolFormat
{
    /// <summary>As suits whoever reads: people at a terminal, or a program.</summary>
    Any = 0,

    /// <summary>For people.</summary>
    Table = 1,

    /// <summary>JSON; of many records, one to a line.</summary>
    Json = 2,
}
