using System.CommandLine;
using System.Text.RegularExpressions;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>What a server says about its settings when it starts.</summary>
/// <param name="Given">The flags from the command line and from variables.</param>
/// <param name="Defaults">The other flags, as far as they have a default value.</param>
/// <param name="Warnings">About variables that look misspelt.</param>
internal sealed partial record StartSettings(string Given, string Defaults, IReadOnlyList<string> Warnings)
{
    /// <summary>Describes a command line and its environment.</summary>
    public static StartSettings Read(ParseResult parsed)
    {
        Command command = parsed.CommandResult.Command;
        List<string> given = [];
        List<string> defaults = [];
        foreach (Option option in command.Options)
        {
            if (option is not IFlag flag)
                continue;
            if (parsed.GetResult(option) is { Implicit: false } result)
            {
                string values = string.Join(',', result.Tokens.Select(token => Shown(token.Value)));
                given.Add(result.Tokens.Count == 0 ? option.Name : $"{option.Name}={values}");
            }
            else if (Flag.FromVariable(parsed.CommandResult, flag.Variable) is { } text
                && flag.TakesVariable(text, parsed.CommandResult))
            {
                given.Add($"{flag.Variable}={Shown(text)}");
            }
            else if (flag.DefaultText is { } value)
            {
                defaults.Add($"{option.Name}={value}");
            }
        }
        return new StartSettings(string.Join(' ', given), string.Join(' ', defaults), MisspeltVariables.Find(command));
    }

    /// <summary>Writes the warnings to standard error, for a run without a log.</summary>
    public void Warn()
    {
        foreach (string warning in Warnings)
            Console.Error.WriteLine($"warning: {warning}");
    }

    /// <summary>Writes it to the log.</summary>
    public void Log(ILogger logger)
    {
        logger.GivenSettings(Given);
        logger.DefaultSettings(Defaults);
        foreach (string warning in Warnings)
            logger.MisspeltVariable(warning);
    }

    // Flags name the files that hold secrets, never the secrets. Only a URL could carry one.
    private static string Shown(string value) => CommandErrors.Printable(SecretOfUrl().Replace(value, "***"));

    [GeneratedRegex(@"(?<=://).*(?=@)|(?<=://[^?]*\?).+")]
    private static partial Regex SecretOfUrl();
}
