using System.CommandLine;
using System.Text;
using System.Text.RegularExpressions;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>
/// The file of <c>-logger-env</c>. It holds the key of a bucket, so no message quotes it, and the plan does not contain
/// it.
/// </summary>
internal static partial class LoggerVariables
{
    /// <summary>The name of its copy in the launch folder and on the machines of Loggers.</summary>
    public const string FileName = "logger.env";

    private const string Form = "Write one NAME=value on each line. Put a value with spaces, $ or \\ in single quotes";

    public static FlagOption<string?> NewFlag() => Flag.Text(
        "logger-env", "FILE", "with systemd: lines of NAME=value for the Loggers, such as the key of the bucket");

    /// <summary>Reads the file that the flag names; null without the flag.</summary>
    public static string? Read(ParseResult parsed, FlagOption<string?> flag, string folder)
    {
        if (parsed.Given(flag) is not { } name)
            return null;
        string text = SettingsFile.Read(Path.GetFullPath(name, folder));
        // A failed export of the key must not replace the key that works.
        FlagChecks.Require(
            !string.IsNullOrWhiteSpace(text), $"{name} is empty", "To set no variables, write a # comment into it");
        return Normalize(text, name);
    }

    /// <summary>Rewrites the assignments in a form that systemd and a shell read alike.</summary>
    /// <param name="text">The content of the file.</param>
    /// <param name="name">The file, for messages.</param>
    public static string Normalize(string text, string name)
    {
        var result = new StringBuilder();
        foreach ((int index, string line) in text.Split('\n', StringSplitOptions.TrimEntries).Index())
        {
            if (line.Length == 0 || line[0] is '#' or ';')
                continue;
            Match match = Assignment().Match(line);
            if (!match.Success)
                throw ChorusException.Usage($"{name}:{index + 1}: this line is not a plain assignment", Form);
            result.Append($"{match.Groups["name"].Value}='{match.Groups["value"].Value}'\n");
        }
        return result.ToString();
    }

    /// <summary>The variables of a cluster; null if its folder has none.</summary>
    public static string? StoredIn(ClusterFolder folder)
    {
        string path = folder.PathOf(FileName);
        return File.Exists(path) ? Normalize(SettingsFile.Read(path), path) : null;
    }

    /// <summary>Replaces the variables of a cluster, unless the new ones are null.</summary>
    public static void Store(string? variables, ClusterFolder folder)
    {
        if (variables is not null)
            KeyFile.Write(folder.PathOf(FileName), variables);
    }

    [GeneratedRegex(
        """
        ^(export\s+)? (?<name>[A-Za-z_][A-Za-z0-9_]*) \s*=(?>\s*)
        ( '(?<value>[^'\p{C}]*)' | "(?<value>[^'"$`\\\p{C}]*)" | (?<value>[^'"$`\\\s\p{C}\p{Pi}\p{Pf}]*) )
        (\s+\#.*)?$
        """,
        RegexOptions.IgnorePatternWhitespace)]
    private static partial Regex Assignment();
}
