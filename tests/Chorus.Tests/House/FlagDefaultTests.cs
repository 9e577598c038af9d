using System.CommandLine;
using System.CommandLine.Parsing;
using System.Text.RegularExpressions;
using Chorus.Common.Hosting;

namespace Chorus.Tests.House;

/// <summary>A script may pass the default that the help names.</summary>
public sealed class FlagDefaultTests
{
    [Fact]
    public void The_default_of_every_flag_is_accepted_as_its_value_or_refused_as_a_usage_error()
    {
        var flags = (
            from program in FlagReference.Programs
            let root = program.Create()
            from entry in FlagReference.Commands([], root)
            from flag in entry.Command.Options
            let text = (flag as IFlag)?.DefaultText
                ?? Regex.Match(flag.Description ?? "", @"(?<=\(default:? )[^)]+").Value
            where text.Length > 0
            select (program.Name, Root: root, Flag: flag, Line: (string[])[.. entry.Path, flag.Name, text])).ToArray();

        Assert.Contains(flags, one => one.Line is ["backup", "-keepfor", "all"]);
        Repository.Expect(
            "The parser of a flag must return a value that is not null, or throw a usage error.",
            from one in flags
            let crash = Record.Exception(() => Read(one.Root, one.Flag, one.Line))
            where crash is not null
            select $"{one.Name} {string.Join(' ', one.Line)}: {crash.GetBaseException().Message}");
    }

    // No command runs. The programs report every error of a parse as a usage error.
    private static void Read(RootCommand root, Option flag, string[] line)
    {
        ParseResult parsed = root.Parse(line);
        OptionResult result = parsed.GetResult(flag)!;
        if (result.Errors.Any())
            return;
        typeof(OptionResult).GetMethod(nameof(result.GetValueOrDefault))!.MakeGenericMethod(flag.ValueType)
            .Invoke(result, null);
    }
}
